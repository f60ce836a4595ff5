//! Records that a run was protected, so that it is not resumed unprotected. Neither the secret nor
//! the allow list is stored.

use std::path::PathBuf;

use super::{disk::Disk, error::StoreError, files::write_atomic};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Guard {
    Secret,
    AllowList,
}

impl Guard {
    fn file(self, disk: &Disk) -> PathBuf {
        disk.blobs().with_file_name(match self {
            Self::Secret => "needs-secret",
            Self::AllowList => "needs-allow-list",
        })
    }

    pub(crate) fn record(self, disk: &Disk) -> Result<(), StoreError> {
        write_atomic(&self.file(disk), b"")
    }

    /// The marker file in this store or, with `siblings`, in another store of the run.
    pub(crate) fn recorded(self, disk: &Disk, siblings: bool) -> Option<PathBuf> {
        let own = self.file(disk);
        let within = own.strip_prefix(disk.store()).ok()?.to_owned();
        let others = disk.store().parent().filter(|_| siblings).into_iter().flat_map(Disk::stores);
        [own].into_iter().chain(others.map(|store| store.join(&within))).find(|file| file.exists())
    }
}
