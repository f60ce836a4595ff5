//! `ffp2p pause` and `ffp2p resume` reach this user's nodes through a file, because Windows has no such signals.
//!
//! Rule: only a change of the file counts, so a forgotten pause never holds up a later node.

use std::{
    fs, io,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use ffp2p_files::{atomic_file::replace_private, create_private_folder};

use super::Request;
use crate::system::folders;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PAUSE: &str = "pause";

/// It lies beside this host's runs, so hosts that share a home do not pause each other.
fn path() -> io::Result<PathBuf> {
    Ok(folders::runs()?.with_file_name("pause"))
}

/// Asks the running nodes to pause or to resume.
pub(crate) fn ask_nodes(paused: bool) -> io::Result<()> {
    let path = path()?;
    let word = if paused { PAUSE } else { "resume" };
    path.parent().map_or(Ok(()), create_private_folder)?;
    replace_private(&path, format!("{word} {:?}\n", SystemTime::now()).as_bytes())
}

#[derive(Debug)]
pub(super) struct PauseFile {
    path: Option<PathBuf>,
    seen: Option<Vec<u8>>,
}

impl PauseFile {
    pub(super) fn new() -> Self {
        let mut file = Self { path: path().ok(), seen: None };
        file.seen = file.read();
        file
    }

    fn read(&self) -> Option<Vec<u8>> {
        fs::read(self.path.as_ref().filter(|path| path.is_file())?).ok()
    }

    pub(super) async fn next(&mut self) -> Request {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Some(now) = self.read().filter(|now| Some(now) != self.seen.as_ref()) {
                let is_pause = self.seen.insert(now).starts_with(PAUSE.as_bytes());
                return if is_pause { Request::Pause } else { Request::Resume };
            }
        }
    }
}
