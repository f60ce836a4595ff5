//! The bytes of a large file: on disk, where they survive a restart, or in memory if the disk cannot take them.

use std::{
    fs::TryLockError,
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    ops::ControlFlow,
    path::PathBuf,
    time::Duration,
};

use bytes::Bytes;
use ffp2p_files::{LockedFile, open_private_file};

use crate::{
    cache::{Cache, files::PARTIAL},
    data::{
        disk_room,
        memory::{require, zeroed},
    },
    env::Env,
    events::{
        EventSink,
        notes::{WaitReporter, note},
    },
    text::{megabytes, shown_path},
};

const LOCK_POLL: Duration = Duration::from_millis(200);

/// Downloads that were given up, and are kept to be resumed.
const MAX_UNFINISHED: usize = 4;

#[derive(Debug)]
pub(crate) enum Spool {
    Disk { file: LockedFile, path: PathBuf },
    Memory(Vec<u8>),
}

impl Spool {
    /// The unfinished download of `id` in the cache, or else what `cached` finds: another process may be fetching it.
    pub(super) async fn open<T>(
        env: &Env,
        id: &str,
        cached: impl Fn() -> Option<T>,
        sink: &mut dyn EventSink,
    ) -> ControlFlow<T, Self> {
        let mut notes = WaitReporter::default();
        let problem = loop {
            if let Some(found) = cached() {
                return ControlFlow::Break(found);
            }
            let path = match Cache::of(env).and_then(|cache| cache.partial_path(id)) {
                Ok(path) => path,
                Err(error) => break error.to_string(),
            };
            match open_private_file(&path)
                .map_err(TryLockError::Error)
                .and_then(LockedFile::try_lock)
            {
                Ok(file) => {
                    remove_oldest_unfinished(env);
                    let spool = ControlFlow::Continue(Self::Disk { file, path });
                    return cached().map_or(spool, ControlFlow::Break);
                }
                Err(TryLockError::Error(error)) => break format!("{}: {error}", shown_path(&path)),
                Err(TryLockError::WouldBlock) => {}
            }
            notes.update(
                sink,
                Some("waiting for another node here, which fetches the same file".into()),
            );
            tokio::time::sleep(LOCK_POLL).await;
        };
        note(sink, format!("the download stays in memory: {problem}"));
        ControlFlow::Continue(Self::Memory(Vec::new()))
    }

    /// Moves these bytes to a file that ends with the process, if there is room for one.
    pub(crate) fn temporary(bytes: Vec<u8>) -> Self {
        let written = tempfile::tempfile().and_then(LockedFile::lock).and_then(|mut file| {
            file.write_all(&bytes)?;
            Ok(Self::Disk { file, path: std::env::temp_dir() })
        });
        written.unwrap_or(Self::Memory(bytes))
    }

    /// Sets its length. Returns whether it has bytes of an earlier download.
    pub(super) fn resize(&mut self, len: u64, sink: &mut dyn EventSink) -> io::Result<bool> {
        if let Self::Disk { file, path } = self {
            let is_resumed = file.metadata()?.len() > 0;
            if !is_resumed && len > disk_room(path) && require(len).is_err() {
                let text = format!(
                    "it takes {}, which {} does not have; free some space, or name another disk in XDG_CACHE_HOME",
                    megabytes(len),
                    shown_path(path)
                );
                return Err(io::Error::new(io::ErrorKind::StorageFull, text));
            }
            match file.set_len(len) {
                Ok(()) => return Ok(is_resumed),
                Err(error) => self.leave_disk(&error, sink),
            }
        }
        *self = Self::Memory(zeroed(len as usize)?);
        Ok(false)
    }

    pub(crate) fn read(&mut self, offset: u64, len: u64) -> io::Result<Vec<u8>> {
        let mut bytes = zeroed(len as usize)?;
        match self {
            Self::Disk { file, .. } => {
                file.seek(SeekFrom::Start(offset))?;
                file.read_exact(&mut bytes)?;
            }
            Self::Memory(all) => {
                all.get(offset as usize..).unwrap_or_default().read_exact(&mut bytes)?
            }
        }
        Ok(bytes)
    }

    /// As [`Spool::read`], for a peer.
    pub(crate) fn part(&mut self, offset: u64, len: u32) -> Option<Bytes> {
        self.read(offset, len.into()).ok().map(Bytes::from)
    }

    pub(super) fn write(
        &mut self,
        offset: u64,
        bytes: &[u8],
        sink: &mut dyn EventSink,
    ) -> io::Result<()> {
        match self {
            Self::Memory(all) => {
                all.get_mut(offset as usize..).unwrap_or_default().write_all(bytes)
            }
            Self::Disk { file, .. } => {
                let written =
                    file.seek(SeekFrom::Start(offset)).and_then(|_| file.write_all(bytes));
                let Err(error) = written else { return Ok(()) };
                let len = file.metadata()?.len();
                let all = self.read(0, len);
                self.leave_disk(&error, sink);
                *self = Self::Memory(all?);
                self.write(offset, bytes, sink)
            }
        }
    }

    /// Names the problem, and gives the space back.
    fn leave_disk(&self, error: &io::Error, sink: &mut dyn EventSink) {
        let Self::Disk { path, .. } = self else { return };
        let problem = match error.kind() == io::ErrorKind::StorageFull {
            true => "the disk is full".to_owned(),
            false => error.to_string(),
        };
        note(sink, format!("{}: {problem}, so the download goes on in memory", shown_path(path)));
        self.discard();
    }

    /// Removes the file of a download from the cache.
    pub(super) fn discard(&self) {
        if let Self::Disk { path, .. } = self {
            // What stays is listed by `ffp2p data`.
            let _ = std::fs::remove_file(path);
            let _ = path.parent().map(std::fs::remove_dir);
        }
    }
}

fn remove_oldest_unfinished(env: &Env) {
    let Ok(cache) = Cache::of(env) else { return };
    let mut unfinished = cache.list();
    unfinished.retain(|entry| !entry.is_complete);
    unfinished.sort_by_cached_key(|entry| {
        entry.folder.metadata().and_then(|found| found.modified()).ok()
    });
    for entry in unfinished.iter().rev().skip(MAX_UNFINISHED) {
        let file = open_private_file(&entry.folder.join(PARTIAL));
        if file.is_ok_and(|file| LockedFile::try_lock(file).is_err()) {
            continue;
        }
        // The next download tries again.
        drop(cache.remove(&entry.name));
    }
}
