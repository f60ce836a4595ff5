//! `ffp2p forget`: lists or deletes everything that this user's commands keep on this machine.
//!
//! Rule: only entries with our names are deleted. A folder called `ffp2p` may be a link, or hold other things.

use std::{fs, io, path::PathBuf};

use ffp2p_files::{check_own_folder, host::local_folder};

use crate::{
    cli::ForgetArgs,
    commands::shared::{error::CommandError, network::rendezvous::default_folders},
    folders,
    project::Projects,
    store::StateDir,
    text::shown_path,
    view::line,
};

/// A folder with entries of ours.
struct Trace {
    folder: PathBuf,
    content: &'static str,
    entries: Vec<PathBuf>,
}

impl Trace {
    /// `names` are separated by spaces; a `*` at the end of one stands for any ending.
    fn find(folder: PathBuf, names: &str, content: &'static str) -> Option<Self> {
        let is_ours = |entry: &fs::DirEntry| {
            let found = entry.file_name().to_string_lossy().into_owned();
            names.split(' ').any(|name| {
                name.strip_suffix('*').map_or(found == name, |start| found.starts_with(start))
            })
        };
        let entries: Vec<_> =
            fs::read_dir(&folder).ok()?.flatten().filter(is_ours).map(|it| it.path()).collect();
        (!entries.is_empty()).then_some(Self { folder, content, entries })
    }

    fn delete(&self) -> io::Result<()> {
        for entry in &self.entries {
            match fs::symlink_metadata(entry) {
                Ok(found) if found.is_dir() => fs::remove_dir_all(entry)?,
                Ok(_) => fs::remove_file(entry)?,
                // Two of the folders may be the same.
                Err(_) => {}
            }
        }
        // It stays if it holds anything else.
        let _ = fs::remove_dir(&self.folder);
        Ok(())
    }
}

fn traces(with_projects: bool) -> Vec<Trace> {
    let projects = Projects::usual_path().and_then(|it| Some(it.parent()?.to_owned()));
    // Anybody can make these names, so another user's folder is left alone.
    let if_own = |folder: PathBuf| check_own_folder(&folder).is_ok().then_some(folder);
    let places = [
        (
            folders::home_state().ok(),
            "runs identity identity-* host pause",
            "runs with their models, and the identity",
        ),
        (
            folders::home_cache().ok(),
            "data models host",
            "data sets, features and the pretrained network",
        ),
        (if_own(local_folder()), "state cache", "runs and data sets"),
        (projects.filter(|_| with_projects), "projects", "projects"),
    ];
    // Those files are named by peer id.
    let addresses = default_folders().map(|it| (if_own(it), "12D3KooW*", "addresses of nodes"));
    let all = places.into_iter().chain(addresses);
    all.filter_map(|(folder, names, content)| Trace::find(folder?, names, content)).collect()
}

pub(crate) fn forget(args: &ForgetArgs) -> Result<(), CommandError> {
    let runs = StateDir::of_user()?.runs();
    if let Some(run) = runs.iter().find(|run| run.in_use && args.all) {
        let id = run.id().short();
        return Err(CommandError::Usage(format!(
            "run {id} is in use: stop the process that trains it first"
        )));
    }
    let traces = traces(args.projects);
    for trace in &traces {
        let (folder, content) = (shown_path(&trace.folder), trace.content);
        if args.all {
            trace.delete().map_err(|error| {
                CommandError::Failed(format!("{folder}: {error}; delete it yourself"))
            })?;
        }
        line(&format!("{}{content}, in {folder}", if args.all { "deleted " } else { "" }));
    }
    if args.all {
        // Nodes that ended cleanly have left these empty.
        default_folders().chain([local_folder()]).for_each(|it| _ = fs::remove_dir(it));
    }
    if traces.is_empty() {
        line("no runs and no data sets are kept on this machine");
    } else if !args.all {
        line("`ffp2p forget --all` deletes these; export the models that you need first");
    }
    if let Some(folder) = Projects::usual_path().filter(|it| !args.projects && it.exists()) {
        line(&format!(
            "your projects stay in {}; add --projects to delete them too",
            shown_path(&folder)
        ));
    }
    Ok(())
}
