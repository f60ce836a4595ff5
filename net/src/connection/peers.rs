//! The table of connected endpoints, bounded by the connection limit.
//!
//! If both peers have dialled, the connection of the smaller id stays.

pub(crate) mod pulse;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ffp2p_proto::seats::{Offer, Seats};
use ffp2p_proto::{Hash, NodeId};
use libp2p::gossipsub::TopicHash;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use self::pulse::{Pulse, longest_silence};
use crate::access::machine::MachineId;
use crate::address;
use crate::address::is_loopback;
use crate::discovery::report::Met;
use crate::wire::about::Resources;
use crate::wire::greeting::Greeting;
use crate::wire::limits::MAX_ADDRESSES;
use crate::wire::messages::{ListedNode, Presence};

/// A peer that leaves a ping unanswered this long has fallen silent, and is not just busy.
const SILENT: Duration = Duration::from_secs(2);

/// Simultaneous dials complete within this time. A later connection replaces a dead one, but
/// gossipsub would not resend subscriptions over it, so both are closed and the peer is redialed.
const SETTLED: Duration = Duration::from_secs(3);

/// With more peers than this, relaying is too costly to begin on a mere suspicion.
const FEW: usize = 8;

/// Among more than [`FEW`] peers, a connection is in doubt once a ping has been unanswered this long.
const PATIENCE: Duration = Duration::from_millis(400);

/// A connected process.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PeerInfo {
    /// Its archive answers under this id.
    pub key: NodeId,
    /// The name of its nodes.
    pub name: String,
    /// The version of its program.
    pub version: String,
    /// The remote address of its connection.
    pub ip: Option<IpAddr>,
    /// Whether it only looks or fetches, and leaves soon.
    pub visits: bool,
    /// Its machine's resources. Only visitors are told.
    pub resources: Option<Resources>,
    /// Whether it has passed on the room's present code, as it does once it has learnt it.
    pub has_new_code: bool,
    /// The machine that it has proved.
    pub machine: MachineId,
    /// The runs in which it has a node that is no visitor.
    pub runs: Vec<Hash>,
    /// Whether it stays, and only looks for a run.
    pub is_idle: bool,
    /// The runs in which it has any node, each with the seats that it announces.
    #[doc(hidden)]
    pub seats: Vec<(Hash, Option<Seats>)>,
    /// `None` unless it helps with any run.
    #[doc(hidden)]
    pub offer: Option<Offer>,
}

#[derive(Debug)]
pub(crate) struct Peer {
    key: NodeId,
    machine: MachineId,
    /// When it connected.
    since: Instant,
    pulse: Pulse,
    open: Open,
    greeting: Option<Greeting>,
    presence: Option<Presence>,
    resources: Option<Resources>,
    has_new_code: bool,
    /// Its subscriptions, whose number gossipsub bounds.
    topics: BTreeSet<TopicHash>,
    round_trip: Option<Duration>,
    /// Addresses at which it can be dialed.
    addresses: Vec<Multiaddr>,
    /// Whether it is on this host.
    local: bool,
    /// The remote address of the connection.
    ip: Option<IpAddr>,
    /// Whether the connection is inbound.
    came: bool,
}

impl Peer {
    pub(crate) fn new(key: NodeId, machine: MachineId, remote: &Multiaddr, now: Instant) -> Self {
        Self {
            key,
            machine,
            since: now,
            pulse: Pulse::new(now),
            open: Open::default(),
            greeting: None,
            presence: None,
            resources: None,
            has_new_code: false,
            topics: BTreeSet::new(),
            round_trip: None,
            addresses: Vec::new(),
            local: is_loopback(remote),
            ip: address::ip(remote),
            came: false,
        }
    }

    pub(crate) fn key(&self) -> NodeId {
        self.key
    }

    pub(crate) fn machine(&self) -> MachineId {
        self.machine
    }

    pub(crate) fn presence(&self) -> Option<&Presence> {
        self.presence.as_ref()
    }

    pub(crate) fn nodes(&self) -> &[ListedNode] {
        self.presence.as_ref().map_or(&[], |presence| &presence.nodes)
    }

    pub(crate) fn runs(&self) -> impl Iterator<Item = Hash> {
        self.nodes().iter().filter_map(|node| node.run)
    }

    /// Whether it has a node in this run that is no visitor.
    pub(crate) fn stays_in(&self, run: Hash) -> bool {
        self.nodes().iter().any(|node| node.run == Some(run) && !node.visits)
    }

    pub(crate) fn subscribes_to(&self, topic: &TopicHash) -> bool {
        self.topics.contains(topic)
    }

    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// `None` until it has named its nodes.
    pub(crate) fn info(&self) -> Option<PeerInfo> {
        let has_nodes = !self.presence.as_ref()?.nodes.is_empty();
        Some(PeerInfo {
            key: self.key,
            name: self.greeting()?.name.clone(),
            version: self.greeting()?.version.clone(),
            ip: self.ip,
            visits: self.is_visitor(),
            resources: self.resources,
            has_new_code: self.has_new_code,
            machine: self.machine,
            runs: self.runs().filter(|run| self.stays_in(*run)).collect(),
            is_idle: has_nodes && !self.is_visitor() && self.runs().next().is_none(),
            seats: self.nodes().iter().filter_map(|node| Some((node.run?, node.seats))).collect(),
            offer: self.presence.as_ref()?.offer,
        })
    }

    pub(crate) fn greeting(&self) -> Option<&Greeting> {
        self.greeting.as_ref()
    }

    pub(crate) fn connected_for(&self, now: Instant) -> Duration {
        now - self.since
    }

    pub(crate) fn is_local(&self) -> bool {
        self.local
    }

    pub(crate) fn ip(&self) -> Option<IpAddr> {
        self.ip
    }

    /// Whether `ip` is its remote address or one of its listen addresses.
    pub(crate) fn is_at(&self, ip: &IpAddr) -> bool {
        let mut listens = self.addresses.iter().filter_map(address::socket);
        self.ip.as_ref() == Some(ip) || listens.any(|at| at.ip() == *ip)
    }

    pub(crate) fn addresses(&self) -> &[Multiaddr] {
        &self.addresses
    }

    /// Whether it is a short-lived visitor, such as an export.
    pub(crate) fn is_visitor(&self) -> bool {
        self.greeting.as_ref().is_some_and(|greeting| greeting.visits)
    }

    pub(crate) fn with_inbound(self, came: bool) -> Self {
        Self { came, ..self }
    }

    /// Its entry in the search report; `None` until it has named its nodes.
    pub(crate) fn met(&self, heard: bool) -> Option<Met> {
        self.presence.as_ref()?;
        let greeting = self.greeting.as_ref()?;
        let listens = self.addresses.iter().filter_map(address::socket).collect();
        Some(Met {
            name: greeting.name.clone(),
            listens,
            run: self.runs().last(),
            came: self.came,
            heard,
        })
    }

    fn learn(&mut self, addresses: impl IntoIterator<Item = Multiaddr>) {
        for address in addresses {
            if self.addresses.len() < MAX_ADDRESSES && !self.addresses.contains(&address) {
                self.addresses.push(address);
            }
        }
    }
}

/// All connected peers, and our own greeting.
#[derive(Debug)]
pub(crate) struct Peers {
    own: Greeting,
    all: BTreeMap<PeerId, Peer>,
}

impl Peers {
    pub(crate) fn new(own: Greeting) -> Self {
        Self { own, all: BTreeMap::new() }
    }

    pub(crate) fn own(&self) -> &Greeting {
        &self.own
    }

    pub(crate) fn get(&self, peer: &PeerId) -> Option<&Peer> {
        self.all.get(peer)
    }

    pub(crate) fn contains(&self, peer: &PeerId) -> bool {
        self.all.contains_key(peer)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        self.all.iter()
    }

    /// Adds a peer, unless it is there already: a second connection changes nothing.
    pub(crate) fn insert(&mut self, id: PeerId, peer: Peer) {
        self.all.entry(id).or_insert(peer);
    }

    pub(crate) fn remove(&mut self, peer: &PeerId) -> Option<Peer> {
        self.all.remove(peer)
    }

    pub(crate) fn introduce(&mut self, peer: &PeerId, greeting: Greeting) {
        if let Some(peer) = self.all.get_mut(peer) {
            peer.greeting = Some(greeting);
        }
    }

    pub(crate) fn set_presence(&mut self, peer: &PeerId, presence: Presence) {
        if let Some(peer) = self.all.get_mut(peer)
            && peer.presence.as_ref().is_none_or(|last| last.number < presence.number)
        {
            peer.presence = Some(presence);
        }
    }

    pub(crate) fn set_resources(&mut self, peer: &PeerId, resources: Resources) {
        if let Some(peer) = self.all.get_mut(peer) {
            peer.resources = Some(resources);
        }
    }

    pub(crate) fn confirm_new_code(&mut self, peer: &PeerId) {
        if let Some(peer) = self.all.get_mut(peer) {
            peer.has_new_code = true;
        }
    }

    pub(crate) fn forget_confirmations(&mut self) {
        for peer in self.all.values_mut() {
            peer.has_new_code = false;
        }
    }

    pub(crate) fn set_subscribed(&mut self, peer: &PeerId, topic: TopicHash, is_subscribed: bool) {
        let Some(peer) = self.all.get_mut(peer) else { return };
        if is_subscribed {
            peer.topics.insert(topic);
        } else {
            peer.topics.remove(&topic);
        }
    }

    /// Returns the ping's round trip.
    pub(crate) fn answered_ping(&mut self, peer: &PeerId, now: Instant) -> Option<Duration> {
        let peer = self.all.get_mut(peer)?;
        peer.round_trip = Some(peer.pulse.round_trip(now)?);
        peer.round_trip
    }

    pub(crate) fn learn(&mut self, peer: &PeerId, addresses: impl IntoIterator<Item = Multiaddr>) {
        if let Some(peer) = self.all.get_mut(peer) {
            peer.learn(addresses);
        }
    }

    /// Filters a peer's listen addresses to those usable from this host. Its current address comes
    /// first, because the list may be truncated.
    pub(crate) fn usable(&self, peer: &PeerId, addresses: &[Multiaddr]) -> Vec<Multiaddr> {
        let Some(peer) = self.all.get(peer) else { return Vec::new() };
        let usable = addresses.iter().filter(|at| peer.local || !is_loopback(at));
        let mut usable: Vec<_> = usable.cloned().collect();
        usable.sort_by_key(|at| address::ip(at) != peer.ip);
        usable
    }

    pub(crate) fn pulse(&mut self, peer: &PeerId) -> Option<&mut Pulse> {
        self.all.get_mut(peer).map(|peer| &mut peer.pulse)
    }

    pub(crate) fn extend_pings(&mut self, now: Instant) {
        for peer in self.all.values_mut() {
            peer.pulse.extend_ping(now);
        }
    }

    pub(crate) fn open(&mut self, peer: &PeerId) -> Option<&mut Open> {
        self.all.get_mut(peer).map(|peer| &mut peer.open)
    }

    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn is_crowd(&self) -> bool {
        self.count() > FEW
    }

    pub(crate) fn is_silent(&self, peer: &PeerId, now: Instant) -> bool {
        self.all.get(peer).is_some_and(|peer| peer.pulse.is_in_doubt(SILENT, now))
    }

    /// Whether frames may not reach the peer.
    pub(crate) fn is_in_doubt(&self, peer: &PeerId, now: Instant) -> bool {
        let patience = if self.is_crowd() { PATIENCE } else { Duration::ZERO };
        self.all.get(peer).is_none_or(|peer| peer.pulse.is_in_doubt(patience, now))
    }

    /// Whether the peer is worth relaying for. A ping that has only just been sent does not count against it.
    pub(crate) fn is_responsive(&self, peer: &PeerId, now: Instant) -> bool {
        self.all.get(peer).is_some_and(|peer| !peer.pulse.is_in_doubt(PATIENCE, now))
    }

    pub(crate) fn due_for_ping(&self, own: PeerId, now: Instant) -> Vec<PeerId> {
        let due = self.iter().filter(|(id, peer)| {
            let silence = longest_silence(self.count(), last_byte(&own) ^ last_byte(id));
            peer.pulse.is_ping_due(silence, now)
        });
        due.map(|(id, _)| *id).collect()
    }

    pub(crate) fn dead(&self, now: Instant) -> impl Iterator<Item = PeerId> {
        self.iter().filter(move |(_, peer)| peer.pulse.is_dead(now)).map(|(id, _)| *id)
    }

    /// The connections that the endpoint `own` is to close, because it has another with the same peer.
    pub(crate) fn duplicates(&self, own: PeerId, now: Instant) -> Vec<ConnectionId> {
        self.iter().filter_map(|(id, peer)| peer.open.duplicate(own < *id, now)).collect()
    }

    /// Whether the connection is so old that a new one implies it is dead.
    pub(crate) fn is_settled(&self, peer: &PeerId, now: Instant) -> bool {
        self.all.get(peer).is_some_and(|peer| now >= peer.since + SETTLED)
    }

    /// Allows `peer` a second connection, provided that its first one is alive.
    pub(crate) fn unsettle(&mut self, peer: &PeerId, now: Instant) {
        if let Some(peer) = self.all.get_mut(peer)
            && !peer.topics.is_empty()
            && !peer.pulse.is_in_doubt(PATIENCE, now)
        {
            peer.since = now;
        }
    }

    pub(crate) fn any_at(&self, ip: &IpAddr) -> bool {
        self.all.values().any(|peer| peer.is_at(ip))
    }

    /// Peers of our swarm.
    pub(crate) fn greeted(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        self.iter().filter(|(_, peer)| peer.greeting.is_some())
    }

    /// Adds a peer with one node, whose key and machine are made of `number`.
    #[cfg(test)]
    pub(crate) fn add_for_tests(
        &mut self,
        number: u8,
        at: &Multiaddr,
        run: Option<Hash>,
        visits: bool,
        now: Instant,
    ) -> PeerId {
        let id = PeerId::random();
        self.insert(id, Peer::new(NodeId([number; 32]), MachineId([number; 32]), at, now));
        self.introduce(&id, Greeting::new("peer", "lab"));
        let nodes =
            vec![ListedNode { slot: crate::wire::node_id::Slot(0), run, visits, seats: None }];
        self.set_presence(&id, Presence { nodes, ..Presence::default() });
        id
    }
}

fn last_byte(id: &PeerId) -> u8 {
    id.as_ref().digest().last().copied().unwrap_or(0)
}

/// A duplicate connection is closed at this age, when the other end has both connections too.
const DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Accepted,
    Dialed,
    /// Dialed to move to another link. The move closes the older connection.
    Move,
}

/// A peer's connections, the newest last. libp2p allows two.
///
/// Rule: only its dialer closes a duplicate, and of the two ends only one finds any.
#[derive(Debug, Default)]
pub(crate) struct Open(Vec<(ConnectionId, Origin, Instant)>);

impl Open {
    pub(crate) fn add(&mut self, id: ConnectionId, origin: Origin, now: Instant) {
        self.0.push((id, origin, now));
    }

    pub(crate) fn remove(&mut self, id: ConnectionId) {
        self.0.retain(|(open, ..)| *open != id);
    }

    /// The connection that this end closes. If both ends have dialed, the connection of the smaller id stays.
    fn duplicate(&self, has_smaller_id: bool, now: Instant) -> Option<ConnectionId> {
        let [(older, first, _), (newer, second, since)] = self.0[..] else { return None };
        match (first, second) {
            _ if now < since + DELAY => None,
            (Origin::Dialed | Origin::Move, Origin::Dialed) => Some(newer),
            (Origin::Accepted, Origin::Dialed) if !has_smaller_id => Some(newer),
            (Origin::Dialed | Origin::Move, Origin::Accepted) if !has_smaller_id => Some(older),
            _ => None,
        }
    }
}

#[cfg(test)]
#[path = "peers_tests.rs"]
mod tests;

#[cfg(test)]
mod duplicates_tests {
    use super::*;
    use Origin::{Accepted, Dialed, Move};

    /// The number of the connection that an end closes, which got them in this order.
    fn closed(all: [(usize, Origin); 2], has_smaller_id: bool) -> Option<ConnectionId> {
        let now = Instant::now();
        let mut open = Open::default();
        all.into_iter()
            .for_each(|(id, origin)| open.add(ConnectionId::new_unchecked(id), origin, now));
        assert_eq!(open.duplicate(has_smaller_id, now), None);
        open.duplicate(has_smaller_id, now + DELAY)
    }

    #[test]
    fn exactly_one_end_closes_one_of_two_connections() {
        for dials in [[true, true], [true, false], [false, true], [false, false]] {
            let seen = |is_smaller: bool| {
                [0, 1].map(|id| (id, if dials[id] == is_smaller { Dialed } else { Accepted }))
            };
            let [one, two] = seen(false);
            for order in [[one, two], [two, one]] {
                assert_ne!(closed(seen(true), true).is_some(), closed(order, false).is_some());
            }
        }
    }

    #[test]
    fn the_new_connection_of_a_move_stays() {
        for is_smaller in [false, true] {
            for (here, there) in [(Dialed, Accepted), (Accepted, Dialed), (Accepted, Move)] {
                assert_eq!(closed([(0, here), (1, Move)], is_smaller), None);
                let other_end = closed([(0, there), (1, Accepted)], !is_smaller);
                assert_ne!(other_end, Some(ConnectionId::new_unchecked(1)));
            }
        }
    }
}
