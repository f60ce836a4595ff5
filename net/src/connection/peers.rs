//! The table of connected peers, bounded by the connection limit.
//!
//! A member is a peer whose greeting names our swarm and run. It is announced to the application
//! once it subscribes to the run's gossip, or after a grace period.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ffp2p_proto::NodeId;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::address::{self, is_loopback};
use crate::discovery::report::Met;
use crate::wire::greeting::Greeting;
use crate::wire::limits::MAX_ADDRESSES;

/// After this long a member is announced even without gossip: direct messages still work.
const GOSSIP_GRACE: Duration = Duration::from_secs(1);

/// A member that does not subscribe to gossip for this long is disconnected: the subscription was
/// lost, and only a new connection repeats it.
const SUBSCRIPTION_LOST: Duration = Duration::from_secs(10);

/// A connection is dead if it has been silent this long and a ping fails.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(4);

/// Simultaneous dials complete within this time. A later connection replaces a dead one, but
/// gossipsub would not resend subscriptions over it, so both are closed and the peer is redialed.
const SETTLED: Duration = Duration::from_secs(3);

/// A member heard within this time is assumed to hear us. Longer than the heartbeat interval and
/// shorter than the failure timeout, so that relaying starts before a peer is declared dead.
const AUDIENCE: Duration = Duration::from_millis(1_200);

#[derive(Debug)]
pub(crate) struct Peer {
    node: NodeId,
    /// When it connected.
    since: Instant,
    /// When it last sent anything.
    heard: Instant,
    greeting: Option<Greeting>,
    /// Whether it subscribes to the run's gossip.
    subscribed: bool,
    /// Whether the application has been told about it.
    announced: bool,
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
    pub(crate) fn new(node: NodeId, remote: &Multiaddr, now: Instant) -> Self {
        Self {
            node,
            since: now,
            heard: now,
            greeting: None,
            subscribed: false,
            announced: false,
            addresses: Vec::new(),
            local: is_loopback(remote),
            ip: address::socket(remote).map(|at| at.ip()),
            came: false,
        }
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    pub(crate) fn greeting(&self) -> Option<&Greeting> {
        self.greeting.as_ref()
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

    pub(crate) fn is_announced(&self) -> bool {
        self.announced
    }

    /// Whether it is a short-lived visitor, such as an export.
    pub(crate) fn is_visitor(&self) -> bool {
        self.greeting.as_ref().is_some_and(|greeting| greeting.visits)
    }

    pub(crate) fn with_inbound(self, came: bool) -> Self {
        Self { came, ..self }
    }

    /// Its entry in the search report; `None` before its greeting.
    pub(crate) fn met(&self, heard: bool) -> Option<Met> {
        let greeting = self.greeting.as_ref()?;
        let listens = self.addresses.iter().filter_map(address::socket).collect();
        Some(Met {
            name: greeting.name.clone(),
            listens,
            run: greeting.run,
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

    /// The run of each peer that has greeted.
    pub(crate) fn runs(&self) -> BTreeMap<NodeId, Option<ffp2p_proto::Hash>> {
        self.all.values().filter_map(|peer| Some((peer.node, peer.greeting()?.run))).collect()
    }

    pub(crate) fn ids(&self) -> Vec<PeerId> {
        self.all.keys().copied().collect()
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

    pub(crate) fn subscribed(&mut self, peer: &PeerId) {
        if let Some(peer) = self.all.get_mut(peer) {
            peer.subscribed = true;
        }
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
        usable.sort_by_key(|at| address::socket(at).map(|at| at.ip()) != peer.ip);
        usable
    }

    pub(crate) fn heard(&mut self, peer: &PeerId, now: Instant) {
        if let Some(peer) = self.all.get_mut(peer) {
            peer.heard = now;
        }
    }

    pub(crate) fn is_silent(&self, peer: &PeerId, now: Instant) -> bool {
        self.all.get(peer).is_some_and(|peer| now >= peer.heard + SILENCE_TIMEOUT)
    }

    /// Whether the connection is so old that a new one implies it is dead.
    pub(crate) fn is_settled(&self, peer: &PeerId, now: Instant) -> bool {
        self.all.get(peer).is_some_and(|peer| now >= peer.since + SETTLED)
    }

    /// Allows `peer` a second connection, provided that its first one is alive.
    pub(crate) fn unsettle(&mut self, peer: &PeerId, now: Instant) {
        if let Some(peer) =
            self.all.get_mut(peer).filter(|peer| peer.subscribed && now < peer.heard + AUDIENCE)
        {
            peer.since = now;
        }
    }

    pub(crate) fn same_run(&self, peer: &PeerId) -> bool {
        self.own.run.is_some()
            && self
                .all
                .get(peer)
                .and_then(|peer| peer.greeting.as_ref())
                .is_some_and(|greeting| greeting.shares_run_with(&self.own))
    }

    pub(crate) fn any_at(&self, ip: &IpAddr) -> bool {
        self.all.values().any(|peer| peer.is_at(ip))
    }

    /// Peers of our run.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        self.all.iter().filter(|(id, _)| self.same_run(id))
    }

    /// Peers of our swarm, in any run.
    pub(crate) fn greeted(&self) -> impl Iterator<Item = &Peer> {
        self.all.values().filter(|peer| peer.greeting.is_some())
    }

    /// A digest of our audience: this node and the members that hear it directly. Nodes with equal
    /// digests need not relay each other's broadcasts.
    pub(crate) fn audience_digest(&self, own: NodeId, now: Instant) -> u64 {
        let direct =
            self.members().filter(|(_, member)| member.subscribed && now < member.heard + AUDIENCE);
        direct.fold(key_head(own), |digest, (_, member)| digest ^ key_head(member.node))
    }

    pub(crate) fn any_announced(&self) -> bool {
        self.all.values().any(|peer| peer.announced)
    }

    /// Marks a member as announced and returns it, if its announcement is due.
    pub(crate) fn announce(&mut self, id: &PeerId, now: Instant) -> Option<NodeId> {
        let member = self.same_run(id);
        let peer = self.all.get_mut(id)?;
        let due = peer.subscribed || now >= peer.since + GOSSIP_GRACE;
        let tell = member && due && !peer.announced;
        peer.announced |= tell;
        tell.then_some(peer.node)
    }

    /// Members whose subscription must have been lost.
    pub(crate) fn without_subscription(&self, now: Instant) -> Vec<PeerId> {
        let lost = |peer: &Peer| !peer.subscribed && now >= peer.since + SUBSCRIPTION_LOST;
        self.members().filter(|(_, peer)| lost(peer)).map(|(id, _)| *id).collect()
    }
}

/// The first eight bytes of a node's key.
fn key_head(node: NodeId) -> u64 {
    node.0.first_chunk().map_or(0, |head| u64::from_be_bytes(*head))
}

#[cfg(test)]
#[path = "peers_tests.rs"]
mod tests;
