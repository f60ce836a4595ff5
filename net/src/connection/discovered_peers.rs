//! The dial schedule for discovered peers. Performs no I/O.
//!
//! The peer with the smaller id dials first, so that a pair gets a single connection. A restarted peer has
//! a new id, so retries are limited, unless mDNS still announces the peer.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::address::{self, shown, without_id};
use crate::connection::backoff::backoff;
use crate::connection::unreachable::{UnreachablePeer, Via};
use crate::wire::limits::MAX_ADDRESSES;

const MAX_DISCOVERED: usize = 256;

const MAX_BLOCKED: usize = 256;

const MAX_ATTEMPTS: u32 = 100;

/// The extra pause between further attempts at a peer that mDNS still announces.
const SLOW_RETRY: Duration = Duration::from_secs(8);

/// Addresses of one peer. A laptop has about four on each network, and two for each bridge.
const MAX_KNOWN_ADDRESSES: usize = 3 * MAX_ADDRESSES;

/// Dials per second to addresses known only from peer exchange: a hostile peer could list a
/// victim's addresses.
const MAX_INDIRECT_DIALS: usize = 16;

/// The peer with the larger id gives the other one this long to dial.
const TIE_BREAK: Duration = Duration::from_secs(1);

const FIRST_BACKOFF: Duration = Duration::from_secs(1);

/// A peer discovered by mDNS, the rendezvous folder or peer exchange.
#[derive(Debug)]
struct Candidate {
    via: Via,
    /// The oldest first.
    addresses: Vec<Multiaddr>,
    /// Those of them whose mDNS records are alive. libp2p reports a record only once.
    announced: Vec<Multiaddr>,
    /// The error at each address in the last attempt.
    errors: Vec<(Multiaddr, String)>,
    due: Instant,
    attempts: u32,
}

impl Candidate {
    /// A new address replaces the oldest, but only mDNS may replace one that mDNS announces.
    fn learn(&mut self, address: Multiaddr, via: Via) {
        let is_announced = via == Via::Mdns;
        if !self.addresses.contains(&address) {
            if self.addresses.len() >= MAX_KNOWN_ADDRESSES {
                let stale = self.addresses.iter().position(|at| !self.announced.contains(at));
                let Some(oldest) = stale.or(is_announced.then_some(0)) else { return };
                let oldest = self.addresses.remove(oldest);
                self.announced.retain(|at| *at != oldest);
            }
            self.addresses.push(address.clone());
        }
        if is_announced && !self.announced.contains(&address) {
            self.announced.push(address);
            self.attempts = 0;
        }
    }

    /// The addresses for the next attempt: the latest ones first, then the others in turn.
    fn next_addresses(&self, own: &[Multiaddr]) -> Vec<Multiaddr> {
        let all: Vec<_> = self.addresses.iter().filter(|at| !own.contains(at)).cloned().collect();
        let turns = all.len().div_ceil(MAX_ADDRESSES).max(1);
        all.rchunks(MAX_ADDRESSES).nth(self.attempts as usize % turns).unwrap_or_default().to_vec()
    }
}

#[derive(Debug)]
pub(crate) struct DiscoveredPeers {
    own: PeerId,
    own_addresses: Vec<Multiaddr>,
    discovered: BTreeMap<PeerId, Candidate>,
    blocked: BTreeSet<PeerId>,
    /// No dial starts before this time.
    begin: Option<Instant>,
    /// Start of the current one-second window.
    window_start: Option<Instant>,
    /// The indirect dials in that window.
    indirect_dials: usize,
}

impl DiscoveredPeers {
    pub(crate) fn new(own: PeerId) -> Self {
        Self {
            own,
            own_addresses: Vec::new(),
            discovered: BTreeMap::new(),
            blocked: BTreeSet::new(),
            begin: None,
            window_start: None,
            indirect_dials: 0,
        }
    }

    /// Sets our own addresses, which are never dialed. Several hosts may share one, for example on
    /// a container bridge.
    pub(crate) fn listening(&mut self, own_addresses: Vec<Multiaddr>) {
        self.own_addresses = own_addresses;
    }

    pub(crate) fn add(
        &mut self,
        peer: PeerId,
        via: Via,
        addresses: impl IntoIterator<Item = Multiaddr>,
        now: Instant,
    ) {
        if peer == self.own || self.blocked.contains(&peer) {
            return;
        }
        if self.discovered.len() >= MAX_DISCOVERED && !self.discovered.contains_key(&peer) {
            // A directly discovered peer evicts an entry from peer exchange.
            let listed = self.discovered.iter().find(|(_, entry)| entry.via == Via::Peer);
            let listed = listed.map(|(id, _)| *id).filter(|_| via != Via::Peer);
            let Some(listed) = listed else { return };
            self.discovered.remove(&listed);
        }
        let due = now + self.tie_break(&peer);
        let new = Candidate {
            via,
            addresses: vec![],
            announced: vec![],
            errors: vec![],
            due,
            attempts: 0,
        };
        let entry = self.discovered.entry(peer).or_insert(new);
        if entry.via == Via::Peer {
            entry.via = via;
        }
        for address in addresses.into_iter().filter_map(without_id) {
            entry.learn(address, via);
        }
    }

    pub(crate) fn begin_at(&mut self, begin: Instant) {
        self.begin = Some(begin);
    }

    fn tie_break(&self, peer: &PeerId) -> Duration {
        if self.own < *peer { Duration::ZERO } else { TIE_BREAK }
    }

    /// Returns the peers to dial now, with their addresses, and counts the attempts.
    pub(crate) fn due(
        &mut self,
        now: Instant,
        connected: impl Fn(&PeerId) -> bool,
    ) -> Vec<(PeerId, Vec<Multiaddr>)> {
        if self.begin.is_some_and(|begin| now < begin) {
            return Vec::new();
        }
        let mut due = Vec::new();
        self.discovered
            .retain(|_, entry| entry.attempts < MAX_ATTEMPTS || !entry.announced.is_empty());
        if self.window_start.is_none_or(|since| now >= since + Duration::from_secs(1)) {
            self.window_start = Some(now);
            self.indirect_dials = 0;
        }
        // Fewest attempts first, so that a long list cannot starve other peers.
        let mut all: Vec<_> = self.discovered.iter_mut().collect();
        all.sort_by_key(|(_, entry)| entry.attempts);
        for (peer, entry) in all {
            let elsewhere = entry.next_addresses(&self.own_addresses);
            if now >= entry.due && !connected(peer) && !elsewhere.is_empty() {
                if entry.via == Via::Peer {
                    if self.indirect_dials + elsewhere.len() > MAX_INDIRECT_DIALS {
                        continue;
                    }
                    self.indirect_dials += elsewhere.len();
                }
                entry.attempts = entry.attempts.saturating_add(1);
                entry.due = now + backoff(FIRST_BACKOFF, entry.attempts, self.own, peer);
                if entry.attempts >= MAX_ATTEMPTS {
                    entry.due += SLOW_RETRY;
                }
                due.push((*peer, elsewhere));
            }
        }
        due
    }

    /// Resets the peer's backoff.
    pub(crate) fn connected(&mut self, peer: &PeerId) {
        if let Some(entry) = self.discovered.get_mut(peer) {
            // A connection does not verify the addresses learned from peer exchange.
            if entry.via != Via::Peer {
                entry.via = Via::Met;
            }
            entry.errors.clear();
            entry.attempts = 0;
        }
    }

    pub(crate) fn failed(&mut self, peer: &PeerId, errors: Vec<(Multiaddr, String)>) {
        if let Some(entry) = self.discovered.get_mut(peer) {
            let known = |(at, error)| without_id(at).map(|at| (at, error));
            entry.errors = errors.into_iter().filter_map(known).take(MAX_ADDRESSES).collect();
        }
    }

    /// Handles the expiry of an mDNS record.
    pub(crate) fn expired(&mut self, peer: &PeerId, address: Multiaddr) {
        let Some(entry) = self.discovered.get_mut(peer) else { return };
        let plain = without_id(address.clone());
        entry.announced.retain(|at| Some(at) != plain.as_ref());
        if entry.via == Via::Mdns {
            self.remove_address(peer, address);
        }
    }

    pub(crate) fn remove_address(&mut self, peer: &PeerId, address: Multiaddr) {
        let (Some(entry), address) = (self.discovered.get_mut(peer), without_id(address)) else {
            return;
        };
        entry.addresses.retain(|at| Some(at) != address.as_ref());
        entry.announced.retain(|at| Some(at) != address.as_ref());
        entry.errors.retain(|(at, _)| Some(at) != address.as_ref());
        if entry.addresses.is_empty() {
            self.discovered.remove(peer);
        }
    }

    /// Schedules a redial after a disconnect.
    pub(crate) fn lost(&mut self, peer: &PeerId, now: Instant) {
        let due = now + self.tie_break(peer);
        if let Some(entry) = self.discovered.get_mut(peer) {
            entry.due = due;
        }
    }

    pub(crate) fn ips_of(&self, peer: &PeerId) -> Vec<IpAddr> {
        let addresses = self.discovered.get(peer).into_iter().flat_map(|entry| &entry.addresses);
        addresses.filter_map(address::socket).map(|at| at.ip()).collect()
    }

    pub(crate) fn forget(&mut self, peer: &PeerId) {
        self.discovered.remove(peer);
    }

    /// Stops dialing a refused peer. Returns false if it was already blocked.
    pub(crate) fn block(&mut self, peer: PeerId) -> bool {
        self.discovered.remove(&peer);
        if self.blocked.len() >= MAX_BLOCKED {
            self.blocked.pop_first();
        }
        self.blocked.insert(peer)
    }

    /// Multicast and other nodes also report the nodes of this host, such as a command that only looked for a run.
    fn is_on_this_host(&self, entry: &Candidate) -> bool {
        let ip = |at: &Multiaddr| address::socket(at).map(|at| at.ip());
        let is_own = |at| self.own_addresses.iter().any(|own| ip(own) == ip(at));
        entry.via != Via::Met && entry.addresses.iter().all(is_own)
    }

    /// The unreachable peers, those discovered by mDNS first.
    pub(crate) fn unreached(&self) -> Vec<UnreachablePeer> {
        let mut all: Vec<_> = self
            .discovered
            .values()
            .filter(|entry| !entry.errors.is_empty())
            .map(|entry| UnreachablePeer {
                via: if self.is_on_this_host(entry) { Via::Rendezvous } else { entry.via },
                tried: entry.errors.iter().map(|(at, why)| (shown(at), why.clone())).collect(),
            })
            .collect();
        all.sort_by_key(|peer| peer.via != Via::Mdns);
        all
    }
}

#[cfg(test)]
#[path = "discovered_peers_tests.rs"]
mod tests;
