//! Test nodes on loopback. Tests wait for events and never sleep; [`TIMEOUT`] only bounds a failure.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, Endpoint, Event, Handle, Listen, RunInfo, spawn};
use ffp2p_proto::{BlobRef, Hash, Message, NodeId, Score};
use tokio::sync::mpsc;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Blobs by key. A test may deliberately use a wrong hash.
#[derive(Default)]
pub(crate) struct Blobs(pub(crate) BTreeMap<Hash, Bytes>);

impl BlobSource for Blobs {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        self.0.get(hash).cloned()
    }
}

pub(crate) struct Node {
    pub(crate) handle: Handle,
    pub(crate) events: mpsc::Receiver<Event>,
    seen: Vec<Event>,
}

pub(crate) fn run(spec: &'static [u8]) -> RunInfo {
    RunInfo { id: Hash::of(spec), spec: Bytes::from_static(spec), name: None, data: None }
}

pub(crate) fn config(folder: &Path, run: Option<RunInfo>) -> Config {
    Config {
        run,
        listen: Listen::At(vec!["127.0.0.1:0".parse().unwrap()]),
        mdns: false,
        room: ffp2p_net::Room::in_memory("the room of the tests").unwrap(),
        rendezvous: Some(folder.to_owned()),
        ..Config::default()
    }
}

/// A node without discovery: it is reachable only by its address.
pub(crate) fn unlisted() -> Config {
    Config { rendezvous: None, ..config("".as_ref(), Some(run(b"r"))) }
}

pub(crate) fn content(len: usize) -> Bytes {
    (0..len).map(|i| u8::try_from(i % 251).unwrap()).collect()
}

pub(crate) fn name(bytes: &Bytes) -> BlobRef {
    BlobRef { hash: Hash::of(bytes), size: bytes.len() as u64 }
}

pub(crate) fn score(epoch: u64) -> Message {
    Message::Score(Score { epoch, samples: 10, softmax_correct: 9, other_correct: 8 })
}

impl Node {
    pub(crate) async fn start(config: Config) -> Self {
        Self::with(config, Blobs::default()).await
    }

    pub(crate) async fn with(config: Config, blobs: impl BlobSource) -> Self {
        let (handle, events) = spawn(config, Arc::new(blobs)).await.unwrap();
        Self { handle, events, seen: Vec::new() }
    }

    pub(crate) async fn on(endpoint: &Endpoint, config: Config, blobs: Blobs) -> Self {
        let (handle, events) = endpoint.add_node(config, Arc::new(blobs)).await.unwrap();
        Self { handle, events, seen: Vec::new() }
    }

    pub(crate) fn id(&self) -> NodeId {
        self.handle.id()
    }

    /// Consumes the first past or future event for which `wanted` returns `Some`.
    pub(crate) async fn until<T>(&mut self, mut wanted: impl FnMut(&Event) -> Option<T>) -> T {
        for index in 0..self.seen.len() {
            if let Some(found) = wanted(&self.seen[index]) {
                self.seen.remove(index);
                return found;
            }
        }
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            let event = tokio::time::timeout_at(deadline, self.events.recv()).await;
            let Ok(event) = event else { panic!("the event did not come; seen: {:?}", self.seen) };
            let event = event.expect("the node ended");
            if let Some(found) = wanted(&event) {
                return found;
            }
            self.seen.push(event);
        }
    }

    pub(crate) async fn wait_for(&mut self, wanted: Event) {
        self.until(|event| (*event == wanted).then_some(())).await;
    }

    /// All unconsumed events.
    pub(crate) fn so_far(&mut self) -> &[Event] {
        while let Ok(event) = self.events.try_recv() {
            self.seen.push(event);
        }
        &self.seen
    }

    pub(crate) async fn connected(&mut self, peer: NodeId) {
        self.wait_for(Event::Connected(peer)).await;
    }

    pub(crate) async fn address(&mut self) -> String {
        self.until(
            |event| {
                if let Event::Listening(all) = event { Some(all[0].to_string()) } else { None }
            },
        )
        .await
    }
}

/// Two connected nodes of one run; the second has `blobs`.
pub(crate) async fn pair(folder: &Path, blobs: impl BlobSource) -> (Node, Node) {
    let mut a = Node::start(config(folder, Some(run(b"spec")))).await;
    let mut b = Node::with(config(folder, Some(run(b"spec"))), blobs).await;
    a.connected(b.id()).await;
    b.connected(a.id()).await;
    (a, b)
}
