//! Counts the nodes that watch a pause file. Each locks a file beside it, which the system releases even after a kill.

use std::{
    fs::{File, TryLockError},
    path::{Path, PathBuf},
};

use ffp2p_files::{LockedFile, create_private_folder, open_private_file};

/// Further nodes pause too, but are not counted.
const MAX_NODES: usize = 256;

fn names() -> impl Iterator<Item = String> {
    (0..MAX_NODES).map(|number| format!("node-{number}.lock"))
}

/// The locks beside `pause-HOST` end in `-HOST` too.
fn paths(pause_file: &Path) -> impl Iterator<Item = PathBuf> {
    let name = pause_file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let host = name.find('-').map_or("", |dash| &name[dash..]);
    names().map(move |name| pause_file.with_file_name(name + host))
}

pub(super) fn is_lock(name: &str, path: &Path) -> bool {
    let is_empty = || path.metadata().is_ok_and(|file| file.is_file() && file.len() == 0);
    names().any(|own| {
        name.strip_prefix(&own)
            .is_some_and(|host| host.is_empty() || host.starts_with('-') && is_empty())
    })
}

/// This process counts until the lock is dropped. `None` if the folder cannot be used.
pub(super) fn register(pause_file: &Path) -> Option<LockedFile> {
    create_private_folder(pause_file.parent()?).ok()?;
    for path in paths(pause_file) {
        match LockedFile::try_lock(open_private_file(&path).ok()?) {
            Err(TryLockError::WouldBlock) => {}
            lock => return lock.ok(),
        }
    }
    None
}

pub(super) fn count(pause_file: &Path) -> usize {
    let open = |path| File::options().read(true).write(true).open(path).ok();
    let locks = paths(pause_file).filter_map(open).map(LockedFile::try_lock);
    locks.filter(|lock| matches!(lock, Err(TryLockError::WouldBlock))).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_live_nodes_count_and_their_files_are_reused() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pause");
        assert_eq!(count(&file), 0);
        let first = register(&file);
        let _second = register(&file);
        assert_eq!(count(&file), 2);
        drop(first);
        assert_eq!(count(&file), 1);
        let _third = register(&file);
        assert_eq!(count(&file), 2);
        assert_eq!(folder.path().read_dir().unwrap().count(), 2);
    }
}
