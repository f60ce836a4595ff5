//! Counts the nodes that watch a pause file. Each locks a file beside it, which the system releases even after a kill.

use std::{
    fs::{File, TryLockError},
    path::Path,
};

use ffp2p_files::{LockedFile, create_private_folder, open_private_file};

/// Further nodes pause too, but are not counted.
const MAX_NODES: usize = 256;

fn names() -> impl Iterator<Item = String> {
    (0..MAX_NODES).map(|number| format!("node-{number}.lock"))
}

pub(crate) fn is_node_lock(name: &str) -> bool {
    names().any(|own| own == name)
}

/// This process counts until the lock is dropped. `None` if the folder cannot be used.
pub(super) fn register(pause_file: &Path) -> Option<LockedFile> {
    create_private_folder(pause_file.parent()?).ok()?;
    for name in names() {
        match LockedFile::try_lock(open_private_file(&pause_file.with_file_name(name)).ok()?) {
            Err(TryLockError::WouldBlock) => {}
            lock => return lock.ok(),
        }
    }
    None
}

pub(super) fn count(pause_file: &Path) -> usize {
    let open =
        |name| File::options().read(true).write(true).open(pause_file.with_file_name(name)).ok();
    let locks = names().filter_map(open).map(LockedFile::try_lock);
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
