//! `ffp2p forget`: lists or deletes everything that this user's commands keep on this machine.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ffp2p_files::{check_own_folder, host::local_folder};

use crate::commands::shared::{error::CommandError, network::rendezvous::default_folders};
use crate::{
    cli::ForgetArgs, folders, project::Projects, store::StateDir, text::shown_path, view::line,
};

/// The existing folders that `forget` deletes, each with its content.
fn traces(with_projects: bool) -> Vec<(PathBuf, &'static str)> {
    let in_home = [
        (folders::home_state(), "runs with their models, and the identity"),
        (folders::home_cache(), "data sets, features and the pretrained network"),
    ];
    let projects = Projects::usual_path().and_then(|it| Some(it.parent()?.to_owned()));
    // Anybody can make these names, so another user's folder is left alone.
    let elsewhere = default_folders()
        .map(|it| (it, "addresses of nodes"))
        .chain([(local_folder(), "runs and data sets")])
        .filter(|(folder, _)| check_own_folder(folder).is_ok());
    let all = in_home.into_iter().filter_map(|(folder, content)| Some((folder.ok()?, content)));
    let all =
        all.chain(elsewhere).chain(projects.filter(|_| with_projects).map(|it| (it, "projects")));
    all.filter(|(folder, _)| folder.exists()).collect()
}

pub(crate) fn forget(args: &ForgetArgs) -> Result<(), CommandError> {
    let runs = StateDir::of_user()?.runs();
    if let Some(run) = runs.iter().find(|run| run.in_use && args.all) {
        let id = run.id().short();
        return Err(CommandError::Usage(format!(
            "run {id} is in use: stop the process that trains it first"
        )));
    }
    let (traces, projects) =
        (traces(args.projects), Projects::usual_path().filter(|it| !args.projects && it.exists()));
    for (folder, content) in &traces {
        if args.all {
            remove(folder, projects.as_deref()).map_err(|error| {
                CommandError::Failed(format!("{}: {error}; delete it yourself", shown_path(folder)))
            })?;
        }
        line(&format!(
            "{}{}: {content}",
            if args.all { "deleted " } else { "" },
            shown_path(folder)
        ));
    }
    if traces.is_empty() {
        line("no runs and no data sets are kept on this machine");
    } else if !args.all {
        line("`ffp2p forget --all` deletes these; export the models that you need first");
    }
    if let Some(folder) = projects {
        line(&format!(
            "your projects stay in {}; add --projects to delete them too",
            shown_path(&folder)
        ));
    }
    Ok(())
}

/// Empties a folder, even through a link, and removes it. With equal XDG variables it also holds `kept`.
fn remove(folder: &Path, kept: Option<&Path>) -> io::Result<()> {
    // Two of the folders may be the same.
    if !folder.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(folder)? {
        let (kind, path) = entry.and_then(|it| Ok((it.file_type()?, it.path())))?;
        match kind.is_dir() {
            _ if kept.is_some_and(|kept| kept.starts_with(&path)) => {}
            true => fs::remove_dir_all(path)?,
            false => fs::remove_file(path)?,
        }
    }
    // A link or a mount point stays, and so does a folder with projects.
    let _ = fs::remove_dir(folder);
    Ok(())
}
