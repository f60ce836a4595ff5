//! Repeats requests until the partial file is complete, or until trying again is pointless.
//!
//! Rule: one process at a time writes a partial file, and holds its lock.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};

use ffp2p_files::{LockedFile, atomic_file::folder_of, create_private_folder, open_private_file};
use ffp2p_proto::Hash;
use url::Url;

use super::{
    failure::{DownloadError, OnProgress, Progress},
    hub::Hub,
    request::{self, Answer, Part},
};
use crate::{
    backbone::hub_file::{HubFile, address},
    cache::models,
    data::disk_room,
    text::{megabytes, shown_path},
};

/// Retries in a row that may bring no new byte. The pauses before them double, from a second.
pub(super) const MAX_RETRIES: u32 = 5;

/// Requests in all, for a server that hangs up after every few bytes.
pub(super) const MAX_REQUESTS: u32 = 200;

/// A mirror may know only this branch. The hash still decides whether its file is right.
pub(super) const FALLBACK_REVISION: &str = "main";

const BUFFER_BYTES: usize = 64 << 10;

impl Hub {
    /// Downloads the file into the user's cache of models.
    pub(crate) fn download(
        &self,
        file: &HubFile,
        watch: &mut OnProgress<'_>,
    ) -> Result<(), DownloadError> {
        let target = models::model_path(&self.env, &file.blob.hash.to_string())?;
        self.download_to(
            file,
            &target,
            |bytes| models::keep_model(&self.env, file.blob, bytes),
            watch,
        )
    }

    /// `keep` writes the verified bytes to `target`, where other processes find them.
    pub(super) fn download_to(
        &self,
        file: &HubFile,
        target: &Path,
        keep: impl FnOnce(&[u8]) -> io::Result<()>,
        watch: &mut OnProgress<'_>,
    ) -> Result<(), DownloadError> {
        let mut partial = PartialFile::claim(self, target, watch)?;
        if models::read_verified(&self.env, target, file.blob).is_none() {
            let HubFile { repository, revision, name, blob, .. } = *file;
            let wanted =
                Wanted { repository, revision, name, size: blob.size, range: 0..blob.size };
            let verify = |partial: &mut PartialFile| {
                Ok(Some(partial.read(blob.size)?).filter(|bytes| Hash::of(bytes) == blob.hash))
            };
            let bytes = Transfer::new(self, &wanted, &mut partial, watch).run(verify)?;
            // The disk may lack room for both files.
            partial.clear()?;
            keep(&bytes)?;
        }
        Ok(partial.clear()?)
    }
}

/// A range of a file on the hub.
pub(super) struct Wanted<'a> {
    pub(super) repository: &'a str,
    pub(super) revision: &'a str,
    pub(super) name: &'a str,
    pub(super) size: u64,
    pub(super) range: Range<u64>,
}

pub(super) struct Transfer<'a> {
    hub: &'a Hub,
    file: &'a Wanted<'a>,
    partial: &'a mut PartialFile,
    watch: &'a mut OnProgress<'a>,
    revision: &'a str,
    token: Option<String>,
    /// Whether a server has sent bytes of the file, or asked for patience.
    has_answered: bool,
    has_begun: bool,
    /// Whether the file is pieced together from several answers.
    is_resumed: bool,
    /// Whether the bytes so far have been thrown away once.
    has_restarted: bool,
}

impl<'a> Transfer<'a> {
    pub(super) fn new(
        hub: &'a Hub,
        file: &'a Wanted<'a>,
        partial: &'a mut PartialFile,
        watch: &'a mut OnProgress<'a>,
    ) -> Self {
        Self {
            hub,
            file,
            partial,
            watch,
            revision: file.revision,
            token: hub.environment.token(),
            has_answered: false,
            has_begun: false,
            is_resumed: false,
            has_restarted: false,
        }
    }

    /// `verify` turns the finished download into the result, or returns `None` if its bytes are wrong.
    pub(super) fn run<T>(
        mut self,
        verify: impl Fn(&mut PartialFile) -> io::Result<Option<T>>,
    ) -> Result<T, DownloadError> {
        let mut requests = 0;
        let mut retries = 0;
        loop {
            let before = self.partial.len();
            let Err(error) = self.complete() else {
                if let Some(result) = verify(self.partial)? {
                    return Ok(result);
                }
                // Bytes from before a power cut, or from another server, may be the wrong ones.
                if !self.restart()? {
                    return Err(DownloadError::OtherFile);
                }
                continue;
            };
            if self.asks_differently(&error)? {
                continue;
            }

            requests += 1;
            retries = if self.partial.len() > before { 0 } else { retries + 1 };
            if retries > MAX_RETRIES || requests >= MAX_REQUESTS {
                return Err(error);
            }
            let Some(wait) = self.pause_after(&error, retries) else {
                return Err(error);
            };
            (self.watch)(Progress::Retry { why: error.to_string(), wait })?;
            self.hub.wait(wait)?;
        }
    }

    /// Throws away the bytes so far, and tells whether starting again may help.
    fn restart(&mut self) -> io::Result<bool> {
        self.partial.clear()?;
        Ok(self.is_resumed && !std::mem::replace(&mut self.has_restarted, true))
    }

    /// Changes the request if the server may accept another. Each change happens once.
    fn asks_differently(&mut self, error: &DownloadError) -> io::Result<bool> {
        let DownloadError::Status { code, .. } = *error else { return Ok(false) };
        Ok(match code {
            416 => self.restart()?,
            // The file may be public, so an expired token must not stand in the way.
            401 | 403 if self.token.is_some() => self.token.take().is_some(),
            400 | 404 | 410 | 422 => {
                std::mem::replace(&mut self.revision, FALLBACK_REVISION) != FALLBACK_REVISION
            }
            _ => false,
        })
    }

    /// The pause before the next request; `None` if that would fail, too.
    fn pause_after(&mut self, error: &DownloadError, retries: u32) -> Option<Duration> {
        let usual = Duration::from_secs((1 << retries) / 2);
        self.has_answered |= matches!(error, DownloadError::Status { .. });
        // A machine without the internet learns that at once.
        let is_outage = self.has_answered && matches!(error, DownloadError::Unreachable { .. });
        error.pause(usual).or(is_outage.then_some(usual))
    }

    /// Makes one request for the missing bytes, if any are missing.
    fn complete(&mut self) -> Result<(), DownloadError> {
        let kept = self.partial.len();
        let Wanted { repository, name, range, .. } = self.file;
        let wanted = range.end - range.start;
        self.is_resumed = kept > 0;
        if kept >= wanted {
            return Ok(());
        }

        let environment = &self.hub.environment;
        let address = address(environment.endpoint()?.as_str(), repository, self.revision, name);
        let next = range.start + kept;
        let address = Url::parse(&address).map_err(|_| DownloadError::Redirects)?;
        let Answer { start, size, mut body, .. } =
            request::get(environment, &address, self.token.as_deref(), &Part::From(next))?;
        if size.is_some_and(|size| size != self.file.size) {
            return Err(DownloadError::OtherFile);
        }
        let Some(known) = next.checked_sub(start) else {
            self.restart()?;
            return Err(DownloadError::Broken("it sent another part of the file".to_owned()));
        };
        self.partial.check_room(wanted - kept)?;
        self.has_answered = true;
        if !std::mem::replace(&mut self.has_begun, true) {
            (self.watch)(Progress::Begun { kept })?;
        }

        // A server that ignores the range sends everything again.
        io::copy(&mut body.by_ref().take(known), &mut io::sink())
            .map_err(|error| DownloadError::of_body(&error))?;
        let mut body = body.take(wanted - kept);
        let mut buffer = vec![0; BUFFER_BYTES];
        while self.partial.len() < wanted {
            match body.read(&mut buffer) {
                Ok(0) => return Err(DownloadError::Broken("the answer ended early".to_owned())),
                Ok(count) => self.partial.append(&buffer[..count])?,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(DownloadError::of_body(&error)),
            }
            (self.watch)(Progress::Received(self.partial.len()))?;
        }
        Ok(())
    }
}

const POLL: Duration = Duration::from_millis(200);

/// After a minute without a new byte, the other process may be suspended, and this one downloads for itself.
const MAX_IDLE_POLLS: u32 = 300;

/// The bytes of a download so far, which outlive the process.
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
    /// Opens the partial file of `target`. If another process has it, this tells `watch` and waits.
    pub(super) fn claim(
        hub: &Hub,
        target: &Path,
        watch: &mut OnProgress<'_>,
    ) -> Result<Self, DownloadError> {
        let folder = folder_of(target);
        let path = path_for(target);
        create_private_folder(folder)?;

        let mut has_told = false;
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
                Err(TryLockError::WouldBlock) if has_told => {}
                Err(TryLockError::WouldBlock) => {
                    has_told = true;
                    watch(Progress::OtherProcess)?;
                }
                // Some network file systems have no locks.
                Err(TryLockError::Error(_)) => break,
            }
            (longest, idle) = if len > longest { (len, 0) } else { (longest, idle + 1) };
            hub.wait(POLL)?;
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
        if self.len == 0
            && let Some(path) = &self.path
        {
            // An empty file that stays does no harm.
            let _ = fs::remove_file(path);
        }
    }
}
