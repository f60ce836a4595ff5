//! `ffp2p pause` and `ffp2p resume` reach this user's nodes through a file, because Windows has no such signals.
//!
//! Rule: a pause also holds for the nodes that start later.

use std::{
    fs, io,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use ffp2p_files::{LockedFile, atomic_file::replace_private, create_private_folder};

use super::{Request, node_locks};
use crate::system::folders;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Up to version 0.4.0 the word was `pause`, and held only for the nodes that were running.
const PAUSE: &str = "paused";

/// It lies beside this host's runs, so hosts that share a home do not pause each other.
fn path() -> io::Result<PathBuf> {
    Ok(folders::runs()?.with_file_name("pause"))
}

/// Asks this user's nodes to pause or to resume, and returns how many are running.
pub(crate) fn ask_nodes(paused: bool) -> io::Result<usize> {
    let path = path()?;
    let word = if paused { PAUSE } else { "resume" };
    path.parent().map_or(Ok(()), create_private_folder)?;
    replace_private(&path, format!("{word} {:?}\n", SystemTime::now()).as_bytes())?;
    Ok(node_locks::count(&path))
}

#[derive(Debug)]
pub(super) struct PauseFile {
    path: Option<PathBuf>,
    seen: Option<Vec<u8>>,
    _node_lock: Option<LockedFile>,
}

impl PauseFile {
    pub(super) fn new(is_node: bool) -> Self {
        let path = path().ok();
        let node_lock = path.as_deref().filter(|_| is_node).and_then(node_locks::register);
        let mut file = Self { path, seen: None, _node_lock: node_lock };
        file.seen = file.read();
        file
    }

    pub(super) fn is_paused(&self) -> bool {
        self.seen.as_ref().is_some_and(|text| text.starts_with(PAUSE.as_bytes()))
    }

    fn read(&self) -> Option<Vec<u8>> {
        fs::read(self.path.as_ref().filter(|path| path.is_file())?).ok()
    }

    pub(super) async fn next(&mut self) -> Request {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Some(now) = self.read().filter(|now| Some(now) != self.seen.as_ref()) {
                self.seen = Some(now);
                return if self.is_paused() { Request::Pause } else { Request::Resume };
            }
        }
    }
}
