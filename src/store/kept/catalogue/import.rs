//! Makes entries for stored runs that the catalogue lacks: those of earlier versions, and of programs.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use super::entry::{Command, Entry, Role, Scope};
use crate::{
    store::{
        Disk, Origin, StateDir,
        kept::{requests::RequestFile, summary::Summary},
    },
    system::clock::unix_ms,
};

/// The file with which version 0.5.0 marked a helper's run.
const HELPED: &str = "helped";

pub(super) fn unlisted_runs(state: &StateDir, listed: &BTreeSet<PathBuf>) -> Vec<Entry> {
    let folders =
        fs::read_dir(state.path()).into_iter().flatten().flatten().map(|entry| entry.path());
    folders
        .filter(|folder| !listed.contains(folder))
        .filter_map(|folder| import(state, &folder))
        .collect()
}

fn import(state: &StateDir, folder: &Path) -> Option<Entry> {
    let origins: Vec<_> =
        Disk::stores(folder).iter().flat_map(|store| Origin::all(store)).collect();
    let latest = origins.iter().max_by_key(|origin| origin.opened)?;
    let flags = origins.iter().find_map(|origin| origin.flags.clone());
    let is_disposable = flags.is_none() && folder.join(HELPED).is_file();
    let role = if is_disposable { Role::Helped } else { Role::Asked };
    let entry = Entry::new(&latest.spec, role, Scope::new(None, None));
    let run = entry.run.to_string();
    let shared_as = |origin: &Origin| RequestFile::in_folder(&entry.folder_in(&origin.store)).id();
    (state.folder_of(&run) == folder).then_some(Entry {
        network_id: origins.iter().find_map(shared_as).unwrap_or(entry.run),
        name: Summary::stored(state, &run).and_then(|summary| summary.name),
        stamp: unix_ms(latest.opened),
        command: flags.map(|flags| Command::new(&latest.spec, flags, None)),
        is_disposable,
        ..entry
    })
}
