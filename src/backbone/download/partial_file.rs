//! The bytes of a download so far, which outlive the process.
//!
//! Rule: one process at a time writes the file, and holds its lock.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use ffp2p_files::{LockedFile, atomic_file::folder_of, create_private_folder, open_private_file};

use crate::{
    data::disk_room,
    text::{megabytes, shown_path},
};

const POLL: Duration = Duration::from_millis(200);

/// After a minute without a new byte, the other process may be suspended, and this one downloads for itself.
const MAX_IDLE_POLLS: u32 = 300;

pub(super) struct PartialFile {
    file: File,
    /// `None` for a temporary file.
    path: Option<PathBuf>,
    folder: PathBuf,
    len: u64,
    _lock: Option<LockedFile>,
}

/// The place of the bytes that will become `target`.
pub(super) fn path_for(target: &Path) -> PathBuf {
    let name = target.file_name().unwrap_or_default().display();
    target.with_file_name(format!(".ffp2p-{name}.part"))
}

impl PartialFile {
    /// Opens the partial file of `target`. If another process has it, this calls `waiting` and waits.
    pub(super) fn claim(
        target: &Path,
        sleep: fn(Duration),
        waiting: impl FnOnce(),
    ) -> io::Result<Self> {
        let folder = folder_of(target);
        let path = path_for(target);
        create_private_folder(folder)?;
        let mut waiting = Some(waiting);
        let mut longest = 0;
        let mut idle = 0;
        while idle < MAX_IDLE_POLLS {
            // Opened anew each time, because the other process removes the file at its end.
            let Ok(file) = open_private_file(&path) else { break };
            let locked = LockedFile::try_lock(file.try_clone()?);
            let len = file.metadata()?.len();
            match locked {
                Ok(lock) => {
                    return Ok(Self {
                        file,
                        path: Some(path),
                        folder: folder.to_owned(),
                        len,
                        _lock: Some(lock),
                    });
                }
                Err(TryLockError::WouldBlock) => {
                    waiting.take().into_iter().for_each(|notify| notify())
                }
                // Some network file systems have no locks.
                Err(TryLockError::Error(_)) => break,
            }
            (longest, idle) = if len > longest { (len, 0) } else { (longest, idle + 1) };
            sleep(POLL);
        }
        let file = tempfile::tempfile_in(folder)?;
        Ok(Self { file, path: None, folder: folder.to_owned(), len: 0, _lock: None })
    }

    pub(super) fn len(&self) -> u64 {
        self.len
    }

    /// Fails unless the disk has room for so many further bytes.
    pub(super) fn check_room(&self, bytes: u64) -> io::Result<()> {
        let room = disk_room(&self.folder);
        if bytes <= room {
            return Ok(());
        }
        let [needed, room] = [bytes, room].map(megabytes);
        let folder = shown_path(&self.folder);
        let text = format!(
            "it needs {needed}, and the disk of {folder} can spare {room}, because 128 MiB stay free"
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, text))
    }

    /// A failure empties the file, which is hidden and must not leave the disk full.
    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.len))?;
        self.file.write_all(bytes).inspect_err(|_| drop(self.clear()))?;
        self.len += bytes.len() as u64;
        Ok(())
    }

    /// The first `most` bytes.
    pub(super) fn read(&mut self, most: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.file.rewind()?;
        (&self.file).take(most).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    pub(super) fn rewound(&mut self) -> io::Result<&File> {
        self.file.rewind()?;
        Ok(&self.file)
    }

    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.len = 0;
        self.file.set_len(0)
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if let Some(path) = self.path.as_ref().filter(|_| self.len == 0) {
            // An empty file that stays does no harm.
            let _ = fs::remove_file(path);
        }
    }
}
