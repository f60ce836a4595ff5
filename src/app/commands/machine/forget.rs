//! `ffp2p forget`: lists or deletes everything that this user's commands keep on this machine.
//!
//! Rule: only what ffp2p wrote is deleted, and the rest is named. A folder called `ffp2p` may be a link.

use std::path::{Path, PathBuf};

use ffp2p_files::{
    check_own_folder,
    host::{is_record, local_folder},
};

use super::withdrawal::{Withdrawal, is_untold};
use crate::{
    app::dashboard::home::together::INVITATION_CODE,
    app::{
        cli::ForgetArgs,
        commands::shared::{error::CommandError, signals::is_pause_file},
        view::line,
    },
    cache::owned_files::{self, Kind, Layout, OwnedFiles},
    env::Env,
    node::joining::network::default_folders,
    project::Projects,
    store::{StateDir, kept::catalogue::Catalogue},
    system::folders,
    text::{megabytes, shown_path},
};

/// The size of a machine's key.
const IDENTITY_BYTES: u64 = 64;

/// One of ffp2p's folders.
struct Location {
    folder: PathBuf,
    content: &'static str,
    files: OwnedFiles,
}

fn state(name: &str, path: &Path) -> Option<Kind> {
    let is_host =
        |host: &str| host.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
    let is_identity = name.strip_prefix("identity-").is_some_and(is_host)
        && path.metadata().is_ok_and(|file| file.len() == IDENTITY_BYTES);
    match name {
        "catalogue" => Some(Kind::Folder(owned_files::catalogue)),
        "runs" => Some(Kind::Folder(owned_files::runs)),
        "sweeps" => Some(Kind::Folder(owned_files::sweeps)),
        "identity" => Some(Kind::File),
        _ => (is_identity
            || ffp2p_net::is_room_file(name)
            || is_pause_file(name, path)
            || is_record(name))
        .then_some(Kind::File),
    }
}

fn local(name: &str, _: &Path) -> Option<Kind> {
    match name {
        "state" => Some(Kind::Folder(state)),
        "cache" => Some(Kind::Folder(owned_files::cache)),
        _ => is_record(name).then_some(Kind::File),
    }
}

fn user_data(name: &str, _: &Path) -> Option<Kind> {
    (name == "projects").then_some(Kind::Folder(projects))
}

/// Every folder is a project, and the files are those of a running page.
fn projects(name: &str, path: &Path) -> Option<Kind> {
    (path.is_dir() || [".address", ".invitation", ".lock", ".ticket"].contains(&name))
        .then_some(Kind::Whole)
}

/// The files are named by peer id.
fn addresses(name: &str, _: &Path) -> Option<Kind> {
    let is_id =
        name.starts_with("12D3KooW") && name.chars().all(|letter| letter.is_ascii_alphanumeric());
    (is_id || [ffp2p_net::ROOM_POINTER, INVITATION_CODE].contains(&name)).then_some(Kind::File)
}

/// Anybody can make a folder of these names, so another user's is left alone.
fn if_own(folder: PathBuf) -> Option<PathBuf> {
    check_own_folder(&folder).is_ok().then_some(folder)
}

fn locations(with_projects: bool) -> Vec<Location> {
    let around_projects = match Projects::usual_path() {
        Some(folder) if with_projects => folder.parent().map(Path::to_owned),
        _ => None,
    };
    let mut all: Vec<(_, Layout, _)> = vec![
        (
            folders::home_state().ok(),
            state,
            "runs with their models, the identity and the room's code",
        ),
        (
            folders::home_cache().ok(),
            owned_files::cache,
            "data sets, features and fetched networks",
        ),
        (if_own(local_folder()), local, "runs, data sets or names of this host"),
        (around_projects, user_data, "projects with their photos"),
    ];
    for folder in default_folders() {
        all.push((if_own(folder), addresses, "addresses of nodes"));
    }

    let mut locations = Vec::new();
    for (folder, layout, content) in all {
        let Some(folder) = folder else { continue };
        locations.push(Location { files: OwnedFiles::find(&folder, layout), folder, content });
    }
    locations
}

/// Two locations may be one folder, as on Windows, and then each finds the other's files.
fn foreign(locations: &[Location], with_projects: bool) -> Vec<PathBuf> {
    let mut foreign: Vec<_> =
        locations.iter().flat_map(|location| location.files.foreign()).cloned().collect();
    foreign.retain(|path| !locations.iter().any(|location| location.files.contains(path)));
    // The projects get a line of their own.
    if !with_projects && let Some(projects) = Projects::usual_path() {
        foreign.retain(|path| *path != projects);
    }
    foreign.sort();
    foreign.dedup();
    foreign
}

pub(crate) fn forget(args: &ForgetArgs) -> Result<(), CommandError> {
    let runs = StateDir::of_user()?.runs();
    if let Some(run) = runs.iter().find(|run| run.in_use && args.all) {
        let id = run.id().short();
        return Err(CommandError::Usage(format!(
            "run {id} is in use: stop the process that trains it first"
        )));
    }

    // Without its identity, this machine could never release what the helpers keep for it.
    let index = Catalogue::of(Env::process()).read();
    let own = index
        .entries
        .iter()
        .filter(|entry| args.all && (!entry.is_removed || is_untold(&index, entry)));
    let withdrawal = Withdrawal::send(own.collect(), &args.network)?;

    let locations = locations(args.projects);
    for Location { folder, content, files } in &locations {
        let folder = shown_path(folder);
        let size = megabytes(files.bytes());
        if args.all {
            files.delete().map_err(|error| {
                CommandError::Failed(format!("{folder}: {error}; delete it yourself"))
            })?;
        }
        if !files.is_empty() {
            line(&format!(
                "{}{content}, {size}, in {folder}",
                if args.all { "deleted " } else { "" }
            ));
        }
    }

    if locations.iter().all(|location| location.files.is_empty()) {
        line("no runs and no data sets are kept on this machine");
    } else if !args.all {
        let flags = if args.projects { "--all --projects" } else { "--all" };
        line(&format!(
            "`ffp2p forget {flags}` deletes these; export the models that you need first"
        ));
    }
    let verb = if args.all { "kept" } else { "keeps" };
    for text in foreign_in_words(verb, &foreign(&locations, args.projects)) {
        line(&text);
    }
    warn_of_projects(args);
    let remedy =
        "`ffp2p stop` on any member ends a job, and `ffp2p runs rm` on a helper removes its copy";
    withdrawal.map_or(Ok(()), |withdrawal| withdrawal.report(remedy, false))
}

/// Says what deleting the projects would cost.
fn warn_of_projects(args: &ForgetArgs) {
    const WARNING: &str = "photos from the camera have no other copy";
    let Some(folder) = Projects::usual_path() else { return };
    let files = OwnedFiles::find(&folder, projects);
    if files.is_empty() {
        return;
    }
    if !args.projects {
        let folder = shown_path(&folder);
        let size = megabytes(files.bytes());
        line(&format!(
            "your projects stay in {folder}, {size}; --projects deletes them too, and {WARNING}"
        ));
    } else if !args.all {
        line(&format!("deleted projects cannot be restored, and {WARNING}"));
    }
}

const MAX_NAMED: usize = 50;

/// Names the files that a deletion leaves alone. `verb` is "kept" after a deletion, and "keeps" before one.
fn foreign_in_words(verb: &str, paths: &[PathBuf]) -> Vec<String> {
    if paths.is_empty() {
        return Vec::new();
    }

    let mut lines = vec![format!("ffp2p {verb} these, because it has no record of writing them:")];
    lines.extend(paths.iter().take(MAX_NAMED).map(|path| format!("  {}", shown_path(path))));
    if paths.len() > MAX_NAMED {
        lines.push(format!("  and {} more", paths.len() - MAX_NAMED));
    }
    lines
}

/// Names what is left in a folder after its deletion; beside JSON, on standard error.
pub(crate) fn report_kept(folder: &Path, layout: Layout, is_json: bool) {
    for text in foreign_in_words("kept", OwnedFiles::find(folder, layout).foreign()) {
        if is_json { tracing::warn!("{text}") } else { line(&text) }
    }
}
