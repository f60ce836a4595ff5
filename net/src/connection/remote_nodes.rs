//! The nodes of other endpoints, as one of our nodes knows them.
//!
//! A member is a node of the same run. It is announced to the application once its endpoint subscribes to the run's
//! gossip, or after a grace period.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ffp2p_proto::{Hash, NodeId};
use libp2p::PeerId;
use libp2p::gossipsub::TopicHash;
use tokio::time::Instant;

use crate::connection::peers::{Peer, Peers};
use crate::event::Event;
use crate::io::behaviour;
use crate::io::{NodeAddress, NodeIo};
use crate::wire::node_id::Slot;

/// After this long a member is announced even without gossip: direct messages still work.
const GOSSIP_GRACE: Duration = Duration::from_secs(1);

/// A member that does not subscribe to gossip for this long is disconnected: the subscription was
/// lost, and only a new connection repeats it.
const SUBSCRIPTION_LOST: Duration = Duration::from_secs(10);

/// A node reports being alone once after this long, and again only after losing all its members.
pub(crate) const ALONE_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct Remote {
    address: NodeAddress,
    /// The key of the node's endpoint.
    key: NodeId,
    run: Option<Hash>,
    is_member: bool,
    since: Instant,
    has_subscribed: bool,
    is_announced: bool,
}

#[derive(Debug)]
pub(crate) struct RemoteNodes {
    run: Option<Hash>,
    topic: Option<TopicHash>,
    /// Bounded by the connections, and by the nodes of a presence.
    all: BTreeMap<NodeId, Remote>,
    /// The connected endpoints, by key. Their archives answer even if they show no node.
    endpoints: BTreeMap<NodeId, PeerId>,
    /// `None` without a run, while a member is connected, or after the report.
    alone_since: Option<Instant>,
}

/// What a node has to act on after [`RemoteNodes::update`].
#[derive(Debug, Default)]
pub(crate) struct Changes {
    pub(crate) new_members: Vec<NodeAddress>,
    pub(crate) gone: Vec<NodeId>,
}

impl RemoteNodes {
    pub(crate) fn new(run: Option<Hash>, now: Instant) -> Self {
        Self {
            run,
            topic: run.map(|run| behaviour::topic(run).hash()),
            all: BTreeMap::new(),
            endpoints: BTreeMap::new(),
            alone_since: run.map(|_| now),
        }
    }

    pub(crate) fn topic(&self) -> Option<&TopicHash> {
        self.topic.as_ref()
    }

    pub(crate) fn address(&self, node: NodeId) -> Option<NodeAddress> {
        match self.all.get(&node) {
            Some(remote) => Some(remote.address),
            None => Some(NodeAddress { peer: *self.endpoints.get(&node)?, slot: Slot(0) }),
        }
    }

    pub(crate) fn member(&self, node: NodeId) -> Option<NodeAddress> {
        self.all.get(&node).filter(|remote| remote.is_member).map(|remote| remote.address)
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &NodeAddress> {
        self.all.values().filter(|remote| remote.is_member).map(|remote| &remote.address)
    }

    /// For each member, its endpoint's key and id, and when it came.
    pub(crate) fn endpoints_of_members(&self) -> impl Iterator<Item = (NodeId, &PeerId, Instant)> {
        let members = self.all.values().filter(|remote| remote.is_member);
        members.map(|remote| (remote.key, &remote.address.peer, remote.since))
    }

    /// When a node appeared.
    pub(crate) fn since(&self, node: NodeId) -> Option<Instant> {
        self.all.get(&node).map(|remote| remote.since)
    }

    pub(crate) fn runs(&self) -> BTreeMap<NodeId, Option<Hash>> {
        self.all.iter().map(|(id, remote)| (*id, remote.run)).collect()
    }

    /// Takes over the nodes that the peers list, and emits their events.
    pub(crate) fn update(&mut self, io: &mut NodeIo<'_>, peers: &Peers, now: Instant) -> Changes {
        let mut changes = Changes::default();
        let mut listed = BTreeSet::new();
        self.endpoints = peers.greeted().map(|(id, peer)| (peer.key(), *id)).collect();

        for (&peer_id, peer) in peers.greeted() {
            for node in peer.nodes() {
                let is_member = self.run.is_some() && node.run == self.run;
                let id = node.slot.node(peer.key());
                let remote = self.all.entry(id).or_insert_with(|| {
                    let address = NodeAddress { peer: peer_id, slot: node.slot };
                    if is_member {
                        changes.new_members.push(address);
                    }
                    greet(io, id, peer, if is_member { None } else { node.run });
                    Remote {
                        address,
                        key: peer.key(),
                        run: node.run,
                        is_member,
                        since: now,
                        has_subscribed: false,
                        is_announced: false,
                    }
                });
                if remote.run == node.run {
                    listed.insert(id);
                }
                remote.has_subscribed |= self.topic.iter().any(|topic| peer.subscribes_to(topic));
            }
        }

        for (&id, remote) in self.all.iter().filter(|(id, _)| !listed.contains(id)) {
            io.counters.gone(id);
            changes.gone.push(id);
            if remote.is_announced {
                tracing::info!(peer = %id, "disconnected");
                io.emit(Event::Disconnected(id));
                self.alone_since = Some(now);
            }
        }
        self.all.retain(|id, _| listed.contains(id));

        self.announce(io, now);
        changes
    }

    /// Emits [`Event::Connected`] for the members that are ready.
    pub(crate) fn announce(&mut self, io: &mut NodeIo<'_>, now: Instant) {
        for (id, remote) in &mut self.all {
            if remote.is_member && (remote.has_subscribed || now >= remote.since + GOSSIP_GRACE) {
                self.alone_since = None;
                if !std::mem::replace(&mut remote.is_announced, true) {
                    tracing::info!(peer = %id, "connected");
                    io.emit(Event::Connected(*id));
                }
            }
        }
    }

    /// Records a ping for the nodes of an endpoint.
    pub(crate) fn on_ping(&self, io: &NodeIo<'_>, peer: &PeerId, round_trip: Duration) {
        for (id, remote) in &self.all {
            if remote.address.peer == *peer {
                io.counters.answered(*id, round_trip);
            }
        }
    }

    /// The endpoints whose subscription must have been lost.
    pub(crate) fn without_subscription(&self, now: Instant) -> impl Iterator<Item = PeerId> {
        let unsubscribed =
            self.all.values().filter(|remote| remote.is_member && !remote.has_subscribed);
        unsubscribed
            .filter(move |remote| now >= remote.since + SUBSCRIPTION_LOST)
            .map(|remote| remote.address.peer)
    }

    /// Returns true once, when it is time to report that this node is alone.
    pub(crate) fn should_report_alone(&mut self, now: Instant) -> bool {
        self.alone_since.take_if(|since| now >= *since + ALONE_AFTER).is_some()
    }
}

fn greet(io: &mut NodeIo<'_>, id: NodeId, peer: &Peer, other_run: Option<Hash>) {
    let Some(greeting) = peer.greeting() else { return };
    io.counters.note_host(peer.is_local());
    io.counters.note_machine(id, peer.machine().key());
    if let Some(round_trip) = peer.round_trip() {
        io.counters.answered(id, round_trip);
    }
    io.emit(Event::Greeted { peer: id, name: greeting.name.clone() });
    if let Some(run) = other_run {
        io.emit(Event::OtherRun { peer: id, run, version: greeting.version.clone() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{Io, Port};
    use crate::wire::greeting::Greeting;

    const RUN: Hash = Hash([7; 32]);
    const NODE: NodeId = NodeId([1; 32]);

    fn no_peers() -> Peers {
        Peers::new(Greeting::new("own", "lab"))
    }

    fn with_one(run: Option<Hash>, now: Instant) -> (RemoteNodes, Peers, PeerId) {
        let mut peers = no_peers();
        let id = peers.add_for_tests(1, &"/ip4/10.0.0.7/tcp/1".parse().unwrap(), run, false, now);
        (RemoteNodes::new(Some(RUN), now), peers, id)
    }

    /// The events of an update, without greetings.
    fn update(nodes: &mut RemoteNodes, peers: &Peers, now: Instant) -> Vec<Event> {
        let (mut port, mut events) = Port::new(Slot(0));
        nodes.update(&mut port.on(&mut Io::for_tests().0), peers, now);
        let all = std::iter::from_fn(|| events.try_recv().ok());
        all.filter(|event| !matches!(event, Event::Greeted { .. })).collect()
    }

    #[tokio::test]
    async fn a_member_is_announced_once_when_it_subscribes_or_had_time_to() {
        let now = Instant::now();
        for subscribes in [false, true] {
            let (mut nodes, mut peers, id) = with_one(Some(RUN), now);
            assert_eq!(update(&mut nodes, &peers, now), []);
            peers.set_subscribed(&id, behaviour::topic(RUN).hash(), subscribes);
            let then = if subscribes { now } else { now + GOSSIP_GRACE };
            assert_eq!(update(&mut nodes, &peers, then), [Event::Connected(NODE)]);
            assert_eq!(update(&mut nodes, &peers, then), []);
            assert_eq!(nodes.without_subscription(then).next(), None);
            let lost = nodes.without_subscription(now + SUBSCRIPTION_LOST).next();
            assert_eq!(lost, (!subscribes).then_some(id));
            assert_eq!(update(&mut nodes, &no_peers(), then), [Event::Disconnected(NODE)]);
        }
    }

    #[tokio::test]
    async fn a_node_of_another_run_is_reported_once_and_needs_no_subscription() {
        let now = Instant::now();
        let (mut nodes, peers, _) = with_one(Some(Hash([8; 32])), now);
        let events = update(&mut nodes, &peers, now);
        assert!(matches!(events[..], [Event::OtherRun { peer: NODE, .. }]));
        assert_eq!(update(&mut nodes, &peers, now + GOSSIP_GRACE), []);
        assert_eq!(nodes.without_subscription(now + SUBSCRIPTION_LOST).next(), None);
    }

    #[tokio::test]
    async fn being_alone_is_reported_once_and_again_after_a_loss() {
        let now = Instant::now();
        let later = now + ALONE_AFTER;
        assert!(!RemoteNodes::new(None, now).should_report_alone(later));
        let (mut nodes, mut peers, id) = with_one(Some(RUN), now);
        peers.set_subscribed(&id, behaviour::topic(RUN).hash(), true);
        assert_eq!(
            [now, later, later].map(|at| nodes.should_report_alone(at)),
            [false, true, false]
        );
        let nobody = no_peers();
        for is_there in [true, false, true] {
            update(&mut nodes, if is_there { &peers } else { &nobody }, later);
        }
        assert!(!nodes.should_report_alone(later + ALONE_AFTER));
        update(&mut nodes, &nobody, later);
        assert!(nodes.should_report_alone(later + ALONE_AFTER));
    }
}
