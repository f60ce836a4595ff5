//! The database's file: redb's own backend, except that it accepts a file system that cannot sync.

use std::{fs::File, io, ops::Bound};

use redb::{BackendError, StorageBackend, backends::FileBackend};

type BackendResult<T> = Result<T, BackendError>;

#[derive(Debug)]
pub(super) struct DatabaseFile {
    backend: FileBackend,
    /// The backend's file, for syncing.
    file: File,
}

impl DatabaseFile {
    pub(super) fn new(file: File) -> io::Result<Self> {
        Ok(Self { backend: FileBackend::new(file.try_clone()?), file })
    }
}

impl StorageBackend for DatabaseFile {
    fn sync_data(&self) -> BackendResult<()> {
        Ok(ffp2p_files::sync::data(&self.file)?)
    }

    fn len(&self) -> BackendResult<u64> {
        self.backend.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> BackendResult<()> {
        self.backend.read(offset, out)
    }

    fn set_len(&self, len: u64) -> BackendResult<()> {
        self.backend.set_len(len)
    }

    fn write(&self, offset: u64, data: &[u8]) -> BackendResult<()> {
        self.backend.write(offset, data)
    }

    fn close(&self) -> BackendResult<()> {
        self.backend.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> BackendResult<bool> {
        self.backend.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> BackendResult<bool> {
        self.backend.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> BackendResult<()> {
        self.backend.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> BackendResult<()> {
        self.backend.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> BackendResult<()> {
        self.backend.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> BackendResult<bool> {
        self.backend.query_lock_range(start, end)
    }
}
