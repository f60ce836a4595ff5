//! `ffp2p pause` and `ffp2p resume` reach this user's nodes through a file, because Windows has no such signals.
//!
//! Rule: a pause also holds for the nodes that start later. Hosts that share a home each have their own file.

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use ffp2p_files::{
    LockedFile, atomic_file::replace_private, create_private_folder, host::own_file,
    open_private_file,
};

use super::Request;
use crate::system::folders;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Up to version 0.4.0 the word was `pause`, and held only for the nodes that were running.
const PAUSE: &str = "paused";

const RESUME: &str = "resume";

const NAME: &str = "pause";

/// More than a word and a time take.
const MAX_BYTES: u64 = 128;

/// Windows counts time from 1601, which is this long before 1970.
const WINDOWS_EPOCH: Duration = Duration::from_secs(11_644_473_600);

fn folder() -> io::Result<PathBuf> {
    let mut folder = folders::runs()?;
    folder.pop();
    Ok(folder)
}

/// Whether a file is some host's pause file, or one of the locks beside it.
pub(crate) fn is_pause_file(name: &str, path: &Path) -> bool {
    name == NAME || (name.starts_with(NAME) && has_word(path)) || is_lock(name, path)
}

fn has_word(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_BYTES)
        && fs::read_to_string(path).is_ok_and(|text| {
            text.split_once(" SystemTime").is_some_and(|(word, _)| [PAUSE, RESUME].contains(&word))
        })
}

/// The time makes each request differ from the last. Every version knows the file by the word and `SystemTime`.
fn content(word: &str, time: SystemTime) -> String {
    let since_1970 = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    if cfg!(windows) {
        let intervals = (since_1970 + WINDOWS_EPOCH).as_nanos() / 100;
        format!("{word} SystemTime {{ intervals: {intervals} }}\n")
    } else {
        let (seconds, nanos) = (since_1970.as_secs(), since_1970.subsec_nanos());
        format!("{word} SystemTime {{ tv_sec: {seconds}, tv_nsec: {nanos} }}\n")
    }
}

/// Asks this user's nodes to pause or to resume, and returns how many are running.
pub(crate) fn ask_nodes(paused: bool) -> io::Result<usize> {
    let path = own_file(&folder()?, NAME);
    let word = if paused { PAUSE } else { RESUME };
    path.parent().map_or(Ok(()), create_private_folder)?;
    replace_private(&path, content(word, SystemTime::now()).as_bytes())?;
    Ok(count(&path))
}

#[derive(Debug)]
pub(super) struct PauseFile {
    folder: Option<PathBuf>,
    /// Chosen once the folder is there: a command that keeps nothing must not make it.
    path: Option<PathBuf>,
    seen: Option<Vec<u8>>,
    _node_lock: Option<LockedFile>,
}

impl PauseFile {
    pub(super) fn new(is_node: bool) -> Self {
        let folder = folder().ok();
        let path = match &folder {
            Some(folder) if is_node => Some(own_file(folder, NAME)),
            _ => None,
        };
        let node_lock = path.as_deref().and_then(register);
        let mut file = Self { folder, path, seen: None, _node_lock: node_lock };
        file.seen = file.read();
        file
    }

    pub(super) fn is_paused(&self) -> bool {
        self.seen.as_ref().is_some_and(|text| text.starts_with(PAUSE.as_bytes()))
    }

    fn read(&mut self) -> Option<Vec<u8>> {
        let folder = self.folder.as_deref().filter(|folder| folder.exists())?;
        let path = self.path.get_or_insert_with(|| own_file(folder, NAME));
        if path.is_file() { fs::read(path).ok() } else { None }
    }

    pub(super) async fn next(&mut self) -> Request {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Some(now) = self.read()
                && Some(&now) != self.seen.as_ref()
            {
                self.seen = Some(now);
                return if self.is_paused() { Request::Pause } else { Request::Resume };
            }
        }
    }
}

/// Further nodes pause too, but are not counted.
const MAX_NODES: usize = 256;

fn lock_names() -> impl Iterator<Item = String> {
    (0..MAX_NODES).map(|number| format!("node-{number}.lock"))
}

/// The locks beside `pause-HOST` end in `-HOST` too.
fn lock_paths(pause_file: &Path) -> impl Iterator<Item = PathBuf> {
    let name = pause_file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let host = name.find('-').map_or("", |dash| &name[dash..]);
    lock_names().map(move |name| pause_file.with_file_name(name + host))
}

fn is_lock(name: &str, path: &Path) -> bool {
    lock_names().any(|own| match name.strip_prefix(&own) {
        Some("") => true,
        Some(host) if host.starts_with('-') => {
            path.metadata().is_ok_and(|file| file.is_file() && file.len() == 0)
        }
        _ => false,
    })
}

/// This process counts until the lock is dropped. `None` if the folder cannot be used.
fn register(pause_file: &Path) -> Option<LockedFile> {
    create_private_folder(pause_file.parent()?).ok()?;
    for path in lock_paths(pause_file) {
        match LockedFile::try_lock(open_private_file(&path).ok()?) {
            Err(TryLockError::WouldBlock) => {}
            lock => return lock.ok(),
        }
    }
    None
}

/// Counts the nodes that watch a pause file. Each locks a file beside it, which the system releases even after a kill.
fn count(pause_file: &Path) -> usize {
    let files = lock_paths(pause_file)
        .filter_map(|path| File::options().read(true).write(true).open(path).ok());
    let locks = files.map(LockedFile::try_lock);
    locks.filter(|lock| matches!(lock, Err(TryLockError::WouldBlock))).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_is_that_of_earlier_versions() {
        let time = SystemTime::UNIX_EPOCH + Duration::new(7, 500);
        let expected = if cfg!(windows) {
            "paused SystemTime { intervals: 116444736070000005 }\n"
        } else {
            "paused SystemTime { tv_sec: 7, tv_nsec: 500 }\n"
        };
        assert_eq!(content(PAUSE, time), expected);
    }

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
