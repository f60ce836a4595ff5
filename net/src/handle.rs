//! The application's handle to a node.
//!
//! Only async methods wait. Commands that overflow the queue are dropped and logged, and a dropped
//! fetch is still reported as failed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use ffp2p_proto::seats::{Offer, Seats};
use ffp2p_proto::{BlobRef, Hash, Message, NodeId, requests::MachineKey};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::access::machine::MachineId;
use crate::connection::peers::PeerInfo;
use crate::discovery::report::Report;
use crate::error::FetchError;
use crate::exchange::blob_serving::ArchiveSource;
use crate::exchange::outbound::{FileReply, SpecReply};
use crate::io::counters::{Counters, Link, Traffic};
use crate::wire::about::{Contribution, Described, Progress};
use crate::wire::frames::{Part, RequestKind};

const COMMAND_QUEUE: usize = 4096;

/// Fetches that found the queue full and wait to be reported as failed.
const MAX_LOST_FETCHES: usize = 4096;

pub(crate) enum Command {
    Broadcast(Message),
    BroadcastBundle(Vec<Message>),
    SetLink(u64),
    Send(NodeId, Message),
    Fetch(BlobRef, NodeId),
    FetchSpec(NodeId, Hash, SpecReply),
    AskAboutFile(NodeId, RequestKind, FileReply),
    ListPeers(oneshot::Sender<BTreeMap<NodeId, Option<Hash>>>),
    ListEndpoints(oneshot::Sender<Vec<PeerInfo>>),
    SetArchive(ArchiveSource),
    SetOffer(Option<Offer>),
    SetSeats(Option<Seats>),
    Disconnect(NodeId),
    Dismiss(MachineId),
    Describe(Progress),
    SetContribution(Contribution),
    FetchContribution(NodeId, oneshot::Sender<Contribution>),
    Post(Bytes, BTreeMap<NodeId, Bytes>),
    FetchBulletin(NodeId, oneshot::Sender<Bytes>),
    Report(oneshot::Sender<Report>),
}

/// The state that handles and the event loop share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    counters: Arc<Counters>,
    dropped: AtomicU64,
    lost: Mutex<VecDeque<(Hash, NodeId)>>,
    /// Wakes the event loop when a lost fetch is to be reported.
    some_lost: Notify,
}

impl Shared {
    /// Waits until there are fetches that were never started.
    pub(crate) async fn some_lost(&self) {
        self.some_lost.notified().await;
    }

    /// The fetches that were never started.
    pub(crate) fn take_lost(&self) -> VecDeque<(Hash, NodeId)> {
        std::mem::take(&mut self.lost.lock())
    }

    fn lose_fetch(&self, hash: Hash, from: NodeId) {
        let mut lost = self.lost.lock();
        if lost.len() < MAX_LOST_FETCHES {
            lost.push_back((hash, from));
        } else {
            tracing::error!(%hash, %from, "far too many fetches at once; this one is forgotten");
        }
        drop(lost);
        self.some_lost.notify_one();
    }
}

/// The event loop's end of its handles.
#[derive(Debug)]
pub(crate) struct Commands {
    pub(crate) queue: mpsc::Receiver<Command>,
    /// A separate channel, so that the node stops even under back-pressure.
    pub(crate) stop: mpsc::Receiver<()>,
    pub(crate) shared: Arc<Shared>,
}

/// Ends with the node; `None` once it has been joined.
type Task = Arc<tokio::sync::Mutex<Option<JoinHandle<()>>>>;

/// A cloneable handle to a node, which ends when the last handle is dropped.
#[derive(Clone, Debug)]
pub struct Handle {
    id: NodeId,
    commands: mpsc::Sender<Command>,
    stop: mpsc::Sender<()>,
    shared: Arc<Shared>,
    task: Task,
}

impl Handle {
    /// Creates a handle, and passes its receiving end to `task`.
    pub(crate) fn start(
        id: NodeId,
        counters: Arc<Counters>,
        task: impl FnOnce(Commands) -> JoinHandle<()>,
    ) -> Self {
        let (commands, queue) = mpsc::channel(COMMAND_QUEUE);
        let (stop, stops) = mpsc::channel(1);
        let shared = Arc::new(Shared { counters, ..Shared::default() });
        let task = task(Commands { queue, stop: stops, shared: Arc::clone(&shared) });
        Self { id, commands, stop, shared, task: Arc::new(Some(task).into()) }
    }

    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Sends `message` to every peer of the run. It may be lost.
    pub fn broadcast(&self, message: Message) {
        self.queue(Command::Broadcast(message));
    }

    /// Broadcasts up to [`MAX_BUNDLE`](crate::MAX_BUNDLE) small messages at the cost of one. They may be lost.
    #[doc(hidden)]
    pub fn broadcast_bundle(&self, messages: Vec<Message>) {
        self.queue(Command::BroadcastBundle(messages));
    }

    /// Sizes later fetches for a link of this speed.
    #[doc(hidden)]
    pub fn set_link(&self, bytes_per_ms: u64) {
        self.queue(Command::SetLink(bytes_per_ms));
    }

    /// Sends `message` to one peer. It may be lost.
    pub fn send(&self, to: NodeId, message: Message) {
        self.queue(Command::Send(to, message));
    }

    /// Fetches a blob from a peer; the answer is one `Fetched` or `FetchFailed` event.
    pub fn fetch(&self, blob: BlobRef, from: NodeId) {
        if !self.queue(Command::Fetch(blob, from)) {
            self.shared.lose_fetch(blob.hash, from);
        }
    }

    /// Closes every connection with a peer; both may connect again.
    pub fn disconnect(&self, peer: NodeId) {
        self.queue(Command::Disconnect(peer));
    }

    /// Sets the progress that is reported to peers.
    pub fn describe(&self, progress: Progress) {
        self.queue(Command::Describe(progress));
    }

    /// Sets the contribution that is reported to peers.
    pub fn set_contribution(&self, contribution: Contribution) {
        self.queue(Command::SetContribution(contribution));
    }

    /// Waits for the contribution of a member of the run; `None` if it gives none.
    pub async fn fetch_contribution(&self, from: NodeId) -> Option<Contribution> {
        self.ask(|reply| Command::FetchContribution(from, reply)).await
    }

    /// Replaces this node's bulletin: bytes of the application's choice, which every member of the run can read.
    /// One of more than [`MAX_BULLETIN`](crate::MAX_BULLETIN) bytes is never delivered.
    pub fn post(&self, bulletin: Bytes) {
        self.post_each(bulletin, BTreeMap::new());
    }

    /// Replaces this node's bulletins: each member in `own` reads its own, and the rest read `for_others`.
    pub fn post_each(&self, for_others: Bytes, own: BTreeMap<NodeId, Bytes>) {
        self.queue(Command::Post(for_others, own));
    }

    /// Waits for the bulletin of a member of the run; `None` if it does not answer.
    pub async fn fetch_bulletin(&self, from: NodeId) -> Option<Bytes> {
        self.ask(|reply| Command::FetchBulletin(from, reply)).await
    }

    /// Payload bytes so far.
    pub fn traffic(&self) -> Traffic {
        self.shared.counters.traffic()
    }

    /// Whether this node has had a connection other than over loopback.
    pub fn has_met_other_host(&self) -> bool {
        self.shared.counters.has_met_other_host()
    }

    /// Traffic statistics for each connected peer.
    pub fn links(&self) -> Vec<(NodeId, Link)> {
        self.shared.counters.links()
    }

    /// Waits for the spec of `run` from a connected peer, and for that peer's description of it. The
    /// caller checks whether the spec is that of `run`.
    ///
    /// # Errors
    /// When the peer does not deliver it.
    pub async fn fetch_spec(&self, from: NodeId, run: Hash) -> Result<Described, FetchError> {
        self.ask(|reply| Command::FetchSpec(from, run, reply))
            .await
            .unwrap_or(Err(FetchError::Closed))
    }

    /// Waits for a report of everything tried so far to find peers; `None` when the node is shut
    /// down.
    pub async fn report(&self) -> Option<Report> {
        self.ask(Command::Report).await
    }

    /// Flushes messages, closes connections, removes the rendezvous file and joins the event loop.
    /// Every step has a timeout, so this takes seconds at most. A panic in the loop is logged.
    pub async fn shutdown(self) {
        // An error means that the loop has ended already.
        let _ = self.stop.send(()).await;
        let mut task = self.task.lock().await;
        if let Some(running) = task.as_mut() {
            let ended = running.await;
            *task = None;
            if let Err(error) = ended {
                tracing::error!("the network ended by a defect: {error}");
            }
        }
    }

    /// Sends a command and waits for its reply; `None` if none comes.
    async fn ask<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(command(reply)).await.ok()?;
        answer.await.ok()
    }

    /// Queues a command. Returns false if it was dropped.
    fn queue(&self, command: Command) -> bool {
        let Err(error) = self.commands.try_send(command) else { return true };
        let dropped = self.shared.dropped.fetch_add(1, Ordering::Relaxed) + 1;
        if dropped.is_power_of_two() {
            tracing::warn!(dropped, "a command for the network was dropped: {error}");
        }
        false
    }
}

/// What transfers and the lifecycle of `ffp2p` need. The answers about files are not verified.
#[doc(hidden)]
impl Handle {
    /// The connected peers of all runs, each with its run; `None` once the node is shut down.
    pub async fn peers(&self) -> Option<BTreeMap<NodeId, Option<Hash>>> {
        self.ask(Command::ListPeers).await
    }

    /// The machine that each connected peer has proved to be on.
    pub fn machines(&self) -> BTreeMap<NodeId, MachineKey> {
        self.shared.counters.machines()
    }

    /// The connected processes; `None` once the node is shut down.
    pub async fn endpoints(&self) -> Option<Vec<PeerInfo>> {
        self.ask(Command::ListEndpoints).await
    }

    /// Tells a machine that it is removed from the room, so that it ends its nodes. [`Room::renew`](crate::Room::renew) keeps it out.
    pub fn dismiss(&self, machine: MachineId) {
        self.queue(Command::Dismiss(machine));
    }

    /// Sets the blobs for peers that have no run. They are served as long as the endpoint lives.
    pub fn set_archive(&self, archive: ArchiveSource) {
        self.queue(Command::SetArchive(archive));
    }

    /// Tells all peers what this process offers as a helper. It outlasts this node.
    #[doc(hidden)]
    pub fn set_offer(&self, offer: Option<Offer>) {
        self.queue(Command::SetOffer(offer));
    }

    /// Tells the helpers outside this node's run how many machines the run wants.
    #[doc(hidden)]
    pub fn set_seats(&self, seats: Option<Seats>) {
        self.queue(Command::SetSeats(seats));
    }

    /// A peer's [`BlobSource::index`](crate::BlobSource::index).
    pub async fn fetch_index(&self, from: NodeId, file: BlobRef) -> Result<Bytes, FetchError> {
        self.ask_about_file(from, RequestKind::Index(file)).await
    }

    /// A peer's [`BlobSource::missing_pieces`](crate::BlobSource::missing_pieces).
    pub async fn fetch_missing(&self, from: NodeId, file: Hash) -> Result<Bytes, FetchError> {
        self.ask_about_file(from, RequestKind::Missing(file)).await
    }

    /// A peer's [`BlobSource::part`](crate::BlobSource::part).
    pub async fn fetch_part(
        &self,
        from: NodeId,
        hash: Hash,
        offset: u64,
        len: u32,
    ) -> Result<Bytes, FetchError> {
        let request = RequestKind::Blobs(vec![Part { hash, offset, len }]);
        let bytes = self.ask_about_file(from, request).await?;
        if bytes.len() == len as usize { Ok(bytes) } else { Err(FetchError::WrongBytes) }
    }

    async fn ask_about_file(&self, from: NodeId, kind: RequestKind) -> Result<Bytes, FetchError> {
        self.ask(|reply| Command::AskAboutFile(from, kind, reply))
            .await
            .unwrap_or(Err(FetchError::Closed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId([2; 32]);

    fn blob(number: u64) -> BlobRef {
        BlobRef { hash: Hash([1; 32]), size: number }
    }

    fn handle(task: impl FnOnce(Commands) -> JoinHandle<()>) -> Handle {
        Handle::start(NodeId([1; 32]), Arc::default(), task)
    }

    #[tokio::test]
    async fn a_fetch_that_finds_the_queue_full_is_still_reported() {
        let (sender, receiver) = oneshot::channel();
        let handle = handle(|commands| {
            let _ = sender.send(commands);
            tokio::spawn(async {})
        });
        let commands = receiver.await.unwrap();
        for number in 0..=COMMAND_QUEUE as u64 {
            handle.fetch(blob(number), PEER);
        }
        commands.shared.some_lost().await;
        assert_eq!(commands.shared.take_lost(), [(blob(0).hash, PEER)]);
        assert!(commands.shared.take_lost().is_empty());
    }

    #[tokio::test]
    async fn shutdown_waits_for_the_task_on_every_handle() {
        let ended = Arc::new(AtomicU64::new(0));
        let task = Arc::clone(&ended);
        let handle = handle(|mut commands| {
            tokio::spawn(async move {
                commands.stop.recv().await;
                tokio::task::yield_now().await;
                task.store(1, Ordering::SeqCst);
            })
        });
        let other = handle.clone();
        tokio::join!(handle.shutdown(), other.shutdown());
        assert_eq!(ended.load(Ordering::SeqCst), 1);
    }

    #[tokio::test]
    async fn a_task_that_panicked_is_noted_and_does_not_hang_its_owner() {
        let handle = handle(|commands| {
            tokio::spawn(async move {
                drop(commands);
                panic!("on purpose");
            })
        });
        handle.clone().shutdown().await;
        assert_eq!(handle.fetch_spec(PEER, Hash([0; 32])).await, Err(FetchError::Closed));
        assert_eq!(handle.report().await, None);
        assert!(handle.task.lock().await.is_none());
    }
}
