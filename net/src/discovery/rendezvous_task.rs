//! The task that polls the rendezvous folder, off the event loop because file systems may be slow.
//!
//! The task ends and removes our file when its handle is stopped or dropped.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use libp2p::{Multiaddr, PeerId};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::discovery::rendezvous::{Entry, Folder, STALE};
use crate::error::StartError;
use crate::wire::greeting::Greeting;

/// Scan interval while nodes may be starting together.
const STARTUP_PAUSE: Duration = Duration::from_millis(200);

/// How long nodes may be starting together.
const STARTUP: Duration = Duration::from_secs(10);

/// Scan interval after the start. It can be long, because a new node finds us.
const PAUSE: Duration = Duration::from_secs(5);

/// Our file is rewritten this often, so that it does not look stale.
const RENEW: Duration = Duration::from_secs(STALE.as_secs() / 24);

const MAX_UNREACHABLE: usize = 256;

const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// State that the event loop shares with the task.
#[derive(Clone, Debug, Default)]
struct View {
    addresses: Vec<Multiaddr>,
    unreachable: BTreeSet<PeerId>,
}

/// The event loop's handle to the task.
#[derive(Debug)]
pub(crate) struct RendezvousTask {
    view: watch::Sender<View>,
    seen: mpsc::Receiver<Vec<Entry>>,
    task: JoinHandle<()>,
}

impl RendezvousTask {
    pub(crate) async fn start(
        folder: &Path,
        peer: PeerId,
        greeting: Greeting,
    ) -> Result<Self, StartError> {
        let path = folder.to_owned();
        let opened = tokio::task::spawn_blocking(move || Folder::open(&path, peer)).await;
        let opened = opened.unwrap_or_else(|error| Err(std::io::Error::other(error)));
        let opened =
            opened.map_err(|source| StartError::Storage { path: folder.to_owned(), source })?;
        let folder = Arc::new(opened);

        let (view, known) = watch::channel(View::default());
        let (found, seen) = mpsc::channel(1);
        let keeper = Poller { folder, peer, greeting, known, found, written: None };
        Ok(Self { view, seen, task: tokio::spawn(keeper.run()) })
    }

    /// Waits for the next scan: the other nodes on this host.
    pub(crate) async fn seen(&mut self) -> Option<Vec<Entry>> {
        self.seen.recv().await
    }

    pub(crate) fn listening(&self, addresses: Vec<Multiaddr>) {
        self.view.send_modify(|view| view.addresses = addresses);
    }

    /// Marks a peer as unreachable, so that its file is removed if its process has exited.
    pub(crate) fn unreachable(&self, peer: PeerId) {
        self.view.send_if_modified(|view| {
            if view.unreachable.len() >= MAX_UNREACHABLE {
                view.unreachable.pop_first();
            }
            view.unreachable.insert(peer);
            false
        });
    }

    /// Ends the task, and waits until our file is removed.
    pub(crate) async fn stop(self) {
        drop((self.view, self.seen));
        match tokio::time::timeout(STOP_TIMEOUT, self.task).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!("the rendezvous task failed: {error}"),
            Err(_) => {
                tracing::warn!("the rendezvous folder does not answer; our file may be left in it");
            }
        }
    }
}

#[derive(Debug)]
struct Poller {
    folder: Arc<Folder>,
    peer: PeerId,
    greeting: Greeting,
    known: watch::Receiver<View>,
    found: mpsc::Sender<Vec<Entry>>,
    /// Time at which our file was written, and the addresses in it.
    written: Option<(Instant, Vec<Multiaddr>)>,
}

impl Poller {
    async fn run(mut self) {
        let started = Instant::now();
        let mut warned = false;
        loop {
            match self.scan().await {
                Ok(entries) => {
                    if self.found.send(entries).await.is_err() {
                        return;
                    }
                }
                Err(error) if !warned => {
                    warned = true;
                    tracing::warn!("the rendezvous folder cannot be used: {error}");
                }
                Err(_) => {}
            }

            let pause = if started.elapsed() < STARTUP { STARTUP_PAUSE } else { PAUSE };
            tokio::select! {
                changed = self.known.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Writes our file if it is due, and reads the others'.
    async fn scan(&mut self) -> std::io::Result<Vec<Entry>> {
        let View { addresses, unreachable } = self.known.borrow_and_update().clone();
        let fresh = self
            .written
            .as_ref()
            .is_some_and(|(at, old)| at.elapsed() < RENEW && *old == addresses);
        let mut own = None;
        if !fresh && !addresses.is_empty() {
            own = Some(Entry::own(self.peer, &self.greeting, &addresses));
            self.written = Some((Instant::now(), addresses));
        }

        let folder = Arc::clone(&self.folder);
        tokio::task::spawn_blocking(move || {
            if let Some(own) = own {
                folder.write(&own)?;
            }
            folder.scan(&unreachable)
        })
        .await
        .unwrap_or_else(|error| Err(std::io::Error::other(error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn our_file_exists_until_the_task_stops() {
        let temp = tempfile::tempdir().unwrap();
        let one = PeerId::random();
        let other = PeerId::random();
        let greeting = Greeting::new("node", "lab");
        let start = |peer| RendezvousTask::start(temp.path(), peer, greeting.clone());
        let ours = start(one).await.unwrap();
        let mut theirs = start(other).await.unwrap();
        ours.listening(vec!["/ip4/127.0.0.1/tcp/7".parse().unwrap()]);
        let until = Instant::now() + Duration::from_secs(60);
        while theirs.seen().await.unwrap().iter().all(|entry| entry.peer != one) {
            assert!(Instant::now() < until, "the file did not appear");
        }
        ours.stop().await;
        while !theirs.seen().await.unwrap().is_empty() {
            assert!(Instant::now() < until, "the file was not removed");
        }
        theirs.stop().await;
        assert_eq!(std::fs::read_dir(temp.path()).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn a_file_in_place_of_the_folder_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let greeting = Greeting::new("node", "lab");
        let started = RendezvousTask::start(file.path(), PeerId::random(), greeting).await;
        assert!(matches!(started, Err(StartError::Storage { .. })));
    }
}
