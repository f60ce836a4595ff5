//! Answers requests from peers.
//!
//! Rule: of our run, a peer of another one gets only the spec.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ffp2p_proto::{Hash, NodeId};

use libp2p::request_response::ResponseChannel;
use tokio::time::Instant;

use crate::address::is_loopback;
use crate::config::RunInfo;
use crate::connection::peers::{Peer, Peers};
use crate::exchange::blob_serving::{self, BlobSource, Lookup};
use crate::io::NodeIo;
use crate::wire::about::{About, Contribution, Progress};
use crate::wire::frames::{Answer, Request, RequestKind};
use crate::wire::limits::MAX_PEERS_LISTED;
use crate::wire::messages::{self, PeerAddresses};
use crate::wire::node_id::Slot;

#[derive(Debug, PartialEq, Eq)]
enum Reply {
    Now(Answer),
    /// The answer must first be read from the blob source.
    Blobs(Lookup),
}

/// The node that has sent a request. Our run admits its machine.
#[derive(Clone, Copy)]
pub(crate) struct Sender<'a> {
    pub(crate) peer: &'a Peer,
    pub(crate) slot: Slot,
}

impl Sender<'_> {
    /// Whether the sender is known to be in another run. What it sends may overtake the news of its node.
    pub(crate) fn is_stranger_to(self, run: Hash) -> bool {
        self.peer.nodes().iter().any(|node| node.slot == self.slot && node.run != Some(run))
    }
}

pub(crate) struct Inbound {
    /// Our run, for peers that ask for it.
    run: Option<RunInfo>,
    started: Instant,
    progress: Progress,
    contribution: Contribution,
    bulletin: Bytes,
    own_bulletins: BTreeMap<NodeId, Bytes>,
    blobs: Arc<dyn BlobSource>,
}

impl Inbound {
    pub(crate) fn new(run: Option<RunInfo>, blobs: Arc<dyn BlobSource>) -> Self {
        let (progress, contribution, bulletin) = Default::default();

        Self {
            run,
            started: Instant::now(),
            progress,
            contribution,
            bulletin,
            own_bulletins: BTreeMap::new(),
            blobs,
        }
    }

    pub(crate) fn describe(&mut self, progress: Progress) {
        self.progress = progress;
    }

    pub(crate) fn set_contribution(&mut self, contribution: Contribution) {
        self.contribution = contribution;
    }

    pub(crate) fn post(&mut self, bulletin: Bytes, own: BTreeMap<NodeId, Bytes>) {
        self.own_bulletins = own;
        self.bulletin = bulletin;
    }

    /// Answers a request, now or once its blobs were looked up.
    pub(crate) fn on_request(
        &self,
        io: &mut NodeIo<'_>,
        peers: &Peers,
        sender: Sender<'_>,
        request: Request,
        channel: ResponseChannel<Answer>,
    ) {
        let to = sender.slot.node(sender.peer.key());
        match self.reply(peers, sender, request) {
            Reply::Now(answer) => {
                io.counters.add_to(to, answer.payload());
                io.endpoint.respond(channel, answer);
            }
            Reply::Blobs(lookup) => blob_serving::serve(
                &self.blobs,
                io.endpoint,
                lookup,
                to,
                Arc::clone(io.counters),
                channel,
            ),
        }
    }

    fn reply(&self, peers: &Peers, sender: Sender<'_>, Request { run, kind }: Request) -> Reply {
        let Sender { peer, slot } = sender;
        let is_ours = self.run.as_ref().is_some_and(|own| own.id == run);
        Reply::Now(match Lookup::try_from(kind) {
            Err(RequestKind::Spec) if is_ours => self.spec(peers),
            Err(RequestKind::Spec) => Answer::NotFound,
            _ if sender.is_stranger_to(run) || !is_ours => Answer::OtherRun,
            Ok(lookup) => return Reply::Blobs(lookup),
            Err(RequestKind::Peers) => members(peers, run, peer),
            Err(RequestKind::Contribution) => Answer::Contribution(self.contribution),
            Err(RequestKind::Bulletin) => Answer::Bulletin(
                self.own_bulletins.get(&slot.node(peer.key())).unwrap_or(&self.bulletin).clone(),
            ),
            Err(_) => Answer::Ack,
        })
    }

    /// The spec of our run and a description of it.
    fn spec(&self, peers: &Peers) -> Answer {
        let Some(run) = &self.run else { return Answer::NotFound };
        let about = About {
            node: peers.own().name.clone(),
            run: run.name.clone(),
            age_seconds: self.started.elapsed().as_secs(),
            progress: self.progress,
            data: run.data.clone(),
        };
        let spec = run.spec.clone();
        messages::encode_about(&about)
            .map_or(Answer::NotFound, |about| Answer::Spec { spec, about: about.into() })
    }
}

/// The peer exchange answer: the other members of our run. If not all fit, those that follow the requester by key,
/// so that of each pair one learns of the other.
fn members(peers: &Peers, run: Hash, requester: &Peer) -> Answer {
    let local = requester.is_local();
    let others = peers.greeted().map(|(_, peer)| peer);
    let mut others: Vec<_> =
        others.filter(|peer| peer.key() != requester.key() && peer.stays_in(run)).collect();
    others.sort_by_key(|peer| (peer.key() < requester.key(), peer.key()));

    let listed: Vec<_> = others
        .into_iter()
        .map(|peer| {
            let known = peer.addresses().iter().filter(|at| local || !is_loopback(at));
            PeerAddresses { node: peer.key(), addresses: known.cloned().collect() }
        })
        .take(MAX_PEERS_LISTED)
        .collect();
    messages::encode_peers(&listed).map_or(Answer::Busy, |bytes| Answer::Peers(bytes.into()))
}

#[cfg(test)]
mod tests {
    use libp2p::PeerId;

    use super::*;
    use crate::NoBlobs;
    use crate::wire::frames::Part;
    use crate::wire::greeting::Greeting;

    const OURS: Hash = Hash([1; 32]);
    const THEIRS: Hash = Hash([2; 32]);

    fn inbound() -> Inbound {
        let run = RunInfo { id: OURS, spec: Bytes::from_static(b"spec"), name: None, data: None };
        Inbound::new(Some(run), Arc::new(NoBlobs))
    }

    /// Adds a peer of `run` that is connected from `remote`.
    fn add(peers: &mut Peers, number: u8, remote: &str, run: Hash, visits: bool) -> PeerId {
        let at = remote.parse().unwrap();
        let id = peers.add_for_tests(number, &at, Some(run), visits, Instant::now());
        peers.learn(&id, [at]);
        id
    }

    fn peers() -> Peers {
        Peers::new(Greeting::new("own", "lab"))
    }

    fn kinds() -> [RequestKind; 4] {
        let parts = vec![Part { hash: OURS, offset: 0, len: 1 }];
        [RequestKind::Blobs(parts), RequestKind::Peers, RequestKind::Flush, RequestKind::Bulletin]
    }

    #[test]
    fn a_peer_of_another_run_gets_the_spec_and_nothing_else() {
        let mut peers = peers();
        let stranger = add(&mut peers, 1, "/ip4/10.0.0.1/tcp/1", THEIRS, false);
        let stranger = Sender { peer: peers.get(&stranger).unwrap(), slot: Slot(0) };
        let reply = |run, kind| inbound().reply(&peers, stranger, Request { run, kind });
        for (run, kind) in
            kinds().into_iter().flat_map(|kind| [(OURS, kind.clone()), (THEIRS, kind)])
        {
            assert_eq!(reply(run, kind), Reply::Now(Answer::OtherRun));
        }
        assert_eq!(reply(THEIRS, RequestKind::Spec), Reply::Now(Answer::NotFound));
        let Reply::Now(Answer::Spec { spec, about }) = reply(OURS, RequestKind::Spec) else {
            panic!("no spec")
        };
        assert_eq!(
            (&spec[..], messages::decode_about(&about).unwrap().node.as_str()),
            (&b"spec"[..], "own")
        );
    }

    #[test]
    fn a_member_is_served() {
        let mut peers = peers();
        let member = add(&mut peers, 1, "/ip4/10.0.0.1/tcp/1", OURS, false);
        let member = Sender { peer: peers.get(&member).unwrap(), slot: Slot(0) };
        let reply = |kind| inbound().reply(&peers, member, Request { run: OURS, kind });
        let [blobs, list, flush, bulletin] = kinds();
        assert!(matches!(reply(blobs), Reply::Blobs(Lookup::Parts(parts)) if parts.len() == 1));
        assert!(matches!(reply(list), Reply::Now(Answer::Peers(_))));
        assert_eq!(reply(flush), Reply::Now(Answer::Ack));
        assert_eq!(reply(bulletin), Reply::Now(Answer::Bulletin(Bytes::new())));
    }

    #[test]
    fn in_a_full_room_one_of_each_pair_is_listed_for_the_other() {
        let mut peers = peers();
        let add = |number| add(&mut peers, number, "/ip4/10.0.0.1/tcp/1", OURS, false);
        let ids: Vec<_> = (0..64).map(add).collect();
        let mut pairs = std::collections::BTreeSet::new();
        for peer in ids.iter().map(|id| peers.get(id).unwrap()) {
            let Answer::Peers(bytes) = members(&peers, OURS, peer) else { panic!("no list") };
            for other in messages::decode_peers(&bytes).unwrap() {
                pairs.insert((peer.key().min(other.node), peer.key().max(other.node)));
            }
        }
        assert_eq!(pairs.len(), 64 * 63 / 2);
    }

    #[test]
    fn members_are_listed_without_the_asker_visitors_and_addresses_of_this_host() {
        let mut peers = peers();
        let requester = add(&mut peers, 1, "/ip4/10.0.0.1/tcp/1", OURS, false);
        add(&mut peers, 2, "/ip4/127.0.0.1/tcp/2", OURS, false);
        let neighbour = add(&mut peers, 3, "/ip4/127.0.0.1/tcp/3", OURS, true);
        add(&mut peers, 4, "/ip4/10.0.0.4/tcp/4", THEIRS, false);
        let listed = |id: &PeerId| {
            let Answer::Peers(bytes) = members(&peers, OURS, peers.get(id).unwrap()) else {
                panic!("no list")
            };
            let mut all = messages::decode_peers(&bytes).unwrap();
            all.sort_by_key(|peer| peer.node);
            all
        };
        let local = "/ip4/127.0.0.1/tcp/2".parse().unwrap();
        let second = |addresses| PeerAddresses { node: NodeId([2; 32]), addresses };
        assert_eq!(listed(&requester), [second(vec![])]);
        let first = vec!["/ip4/10.0.0.1/tcp/1".parse().unwrap()];
        let first = PeerAddresses { node: NodeId([1; 32]), addresses: first };
        assert_eq!(listed(&neighbour), [first, second(vec![local])]);
    }
}
