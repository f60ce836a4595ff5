//! The node that announces an invitation, lists its members and fetches their uploads.
//!
//! Rule: it decides nothing about the project. Its owner takes what has arrived, and says what to post.

use std::{
    collections::BTreeMap,
    sync::Arc,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::{Config, Event, Handle, MAX_BULLETIN, MachineId};
use ffp2p_proto::{BlobRef, Hash, NodeId};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::sleep,
};

use super::states::{HostState, MemberState, POLL_INTERVAL, contributor_id, encoded};
use crate::{
    env::Env,
    node::{
        JoinError, NodeError,
        description::announcement,
        joining::network::{runtime, start_node},
        peers::bulletins::{BulletinReader, News},
        sharing::ServedWeights,
    },
};

/// The least time between two fetches from one member.
const FETCH_INTERVAL: Duration = Duration::from_secs(2);
/// Lets every member read that the invitation has ended.
const FAREWELL: Duration = Duration::from_millis(1_200);

/// A member that is connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConnectedMember {
    /// The member's id as a contributor.
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) has_photos: bool,
    /// The key of the latest round that it has answered.
    pub(crate) answered: Option<String>,
}

/// A request for a member's upload.
#[derive(Clone, Copy, Debug)]
struct Fetch {
    /// The upload that was asked for; `None` if it has failed, so that it is asked for again.
    upload: Option<BlobRef>,
    at: Instant,
}

#[derive(Debug, Default)]
struct Peer {
    name: String,
    member: Option<ConnectedMember>,
    last_fetch: Option<Fetch>,
    is_fetching: bool,
    arrived: Option<(BlobRef, Bytes)>,
}

/// The peers of this invitation, which the limit on connections bounds. Each holds one upload at most.
type Peers = BTreeMap<NodeId, Peer>;

/// The host's node. Dropping it ends the invitation.
#[derive(Debug)]
pub(crate) struct Inviter {
    net: Handle,
    peers: Arc<Mutex<Peers>>,
    /// The latest one that was posted.
    state: Mutex<HostState>,
    thread: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Inviter {
    /// Starts the node on a thread of its own.
    pub(crate) fn start(
        env: &Env,
        network: Config,
        name: &str,
        state: HostState,
    ) -> Result<Self, JoinError> {
        if encoded(&state).len() > MAX_BULLETIN / 2 {
            let text = "the names of the classes are too long for an invitation; shorten them";
            return Err(JoinError::Input(text.to_owned()));
        }
        let network = Config { run: Some(announcement(name)), visits: false, ..network };
        let weights = Arc::new(ServedWeights::of(env, &state.backbone));
        let peers = Arc::<Mutex<Peers>>::default();
        let shared = Arc::clone(&peers);
        let (stop, stopped) = oneshot::channel();
        let (started, start) = std::sync::mpsc::sync_channel(1);
        let env = env.clone();
        let thread = thread::spawn(move || {
            let spawned = runtime().and_then(|runtime| {
                let node = runtime.block_on(start_node(&env, network, weights));
                Ok((node.map_err(NodeError::from)?, runtime))
            });
            // The receiver waits for either.
            match spawned {
                Err(error) => drop(started.send(Err(error))),
                Ok(((net, events), runtime)) => {
                    drop(started.send(Ok(net.clone())));
                    runtime.block_on(serve(net, events, &shared, stopped));
                }
            }
        });
        let net = start.recv().unwrap_or_else(|_| Err(NodeError::Stopped("network").into()))?;
        net.post(encoded(&state));
        Ok(Self { net, peers, state: Mutex::new(state), thread: Some((stop, thread)) })
    }

    pub(crate) fn post(&self, state: HostState) {
        let mut posted = self.state.lock();
        if *posted != state {
            self.net.post(encoded(&state));
            *posted = state;
        }
    }

    pub(crate) fn node(&self) -> NodeId {
        self.net.id()
    }

    pub(crate) fn members(&self) -> Vec<ConnectedMember> {
        self.peers.lock().values().filter_map(|peer| peer.member.clone()).collect()
    }

    /// The upload that has arrived from this contributor since the last call, if any.
    pub(crate) fn take_upload(&self, id: &str) -> Option<(BlobRef, Bytes)> {
        let mut peers = self.peers.lock();
        peers
            .values_mut()
            .filter(|peer| peer.is_contributor(id))
            .find_map(|peer| peer.arrived.take())
    }
}

impl Inviter {
    /// Stops without telling the members that the invitation has ended.
    pub(crate) fn vanish(mut self) {
        self.stop();
    }

    fn stop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            if thread.join().is_err() {
                tracing::error!("the node of an invitation has failed");
            }
        }
    }
}

impl Drop for Inviter {
    fn drop(&mut self) {
        if self.thread.is_some() {
            let state = self.state.get_mut().clone();
            self.post(HostState { has_ended: true, ..state });
            self.stop();
        }
    }
}

async fn serve(
    net: Handle,
    mut events: mpsc::Receiver<Event>,
    peers: &Mutex<Peers>,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut reader = BulletinReader::new(net.clone(), POLL_INTERVAL);
    let mut greeted = Vec::new();
    while let Some(news) = tokio::select! {
        _ = &mut stopped => None,
        news = reader.next(&mut events) => news,
    } {
        match news {
            News::Event(event) => on_event(&mut peers.lock(), &mut greeted, *event),
            News::Round => {}
            News::Bulletin(node, bytes) => {
                let state = bytes.and_then(|bytes| MemberState::read(&bytes));
                let wanted =
                    peers.lock().get_mut(&node).and_then(|peer| peer.on_state(node, state));
                if let Some(upload) = wanted {
                    net.fetch(upload, node);
                }
            }
        }
    }
    if !peers.lock().is_empty() {
        tokio::select! {
            () = sleep(FAREWELL) => {}
            () = async { while events.recv().await.is_some() {} } => {}
        }
    }
    net.shutdown().await;
}

/// `greeted` has the names of the latest peers, which come before it is known whether they are members.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events do not concern an invitation")]
fn on_event(peers: &mut Peers, greeted: &mut Vec<(NodeId, String)>, event: Event) {
    const MAX_GREETED: usize = 256;
    match event {
        Event::Greeted { peer, name } => {
            greeted.insert(0, (peer, name));
            greeted.truncate(MAX_GREETED);
        }
        Event::Connected(node) => {
            let greeting = greeted.iter().find(|(peer, _)| *peer == node);
            let name = greeting.map_or_else(|| node.to_string(), |(_, name)| name.clone());
            peers.insert(node, Peer { name, ..Peer::default() });
        }
        Event::Disconnected(node) => drop(peers.remove(&node)),
        Event::Fetched { blob, bytes } => {
            for peer in peers.values_mut().filter(|peer| peer.awaits(blob.hash)) {
                peer.is_fetching = false;
                peer.arrived = Some((blob, bytes.clone()));
            }
        }
        Event::FetchFailed { hash, .. } => {
            for peer in peers.values_mut().filter(|peer| peer.awaits(hash)) {
                peer.is_fetching = false;
                peer.last_fetch = Some(Fetch { upload: None, at: Instant::now() });
            }
        }
        _ => {}
    }
}

impl Peer {
    fn is_contributor(&self, id: &str) -> bool {
        self.member.as_ref().is_some_and(|member| member.id == id)
    }

    fn awaits(&self, hash: Hash) -> bool {
        let requested = self.last_fetch.and_then(|fetch| fetch.upload);
        self.is_fetching && requested.is_some_and(|upload| upload.hash == hash)
    }

    /// Returns the upload to fetch, if there is a new one and its turn has come.
    fn on_state(&mut self, node: NodeId, state: Option<MemberState>) -> Option<BlobRef> {
        let MemberState { certificate, tag, has_photos, delivery: upload, answered } = state?;
        let id = contributor_id(MachineId::of_node(node, &certificate)?, tag);
        // One connection is one contributor.
        let id = self.member.take().map_or(id, |member| member.id);
        self.member = Some(ConnectedMember { id, name: self.name.clone(), has_photos, answered });
        let is_due = self
            .last_fetch
            .is_none_or(|last| last.upload != upload && last.at.elapsed() >= FETCH_INTERVAL);
        if upload.is_none() || !is_due || self.is_fetching {
            return None;
        }
        self.last_fetch = Some(Fetch { upload, at: Instant::now() });
        self.is_fetching = true;
        upload
    }
}
