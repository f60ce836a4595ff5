//! The dial schedule for discovered peers. Performs no I/O.
//!
//! The peer with the smaller id dials first, so that a pair gets a single connection. A restarted peer has
//! a new id, so retries are limited, unless mDNS still announces the peer.
//!
//! Rule: every attempt includes the peer's likeliest address, however many others it has.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use super::unreachable::DialFailure;
use crate::address::{self, shown, without_id};
use crate::connection::backoff::backoff;
use crate::connection::unreachable::{UnreachablePeer, Via};
use crate::paths::interfaces::{Interfaces, Reach};
use crate::wire::limits::MAX_ADDRESSES;

const MAX_DISCOVERED: usize = 256;

const MAX_BLOCKED: usize = 256;

const MAX_ATTEMPTS: u32 = 100;

/// The extra pause between further attempts at a peer that mDNS still announces.
const SLOW_RETRY: Duration = Duration::from_secs(8);

/// The pause between attempts at a peer of another room. If it gets the code, it dials us, unless a firewall is between.
const OTHER_ROOM_RETRY: Duration = Duration::from_secs(15);

/// Addresses of one peer. A laptop has about four on each network, and two for each bridge.
const MAX_KNOWN_ADDRESSES: usize = 3 * MAX_ADDRESSES;

/// Dials per second to addresses known only from peer exchange: a hostile peer could list a
/// victim's addresses.
const MAX_INDIRECT_DIALS: usize = 16;

/// The peer with the larger id gives the other one this long to dial.
const TIE_BREAK: Duration = Duration::from_secs(1);

const FIRST_BACKOFF: Duration = Duration::from_secs(1);

/// An address of a discovered peer.
#[derive(Debug)]
struct Address {
    at: Multiaddr,
    reach: Reach,
    /// Whether its mDNS record is alive. A record is reported only once.
    is_announced: bool,
    /// The error of the latest attempt at this address.
    error: Option<String>,
}

/// A peer discovered by mDNS, the rendezvous folder or peer exchange.
#[derive(Debug)]
struct Candidate {
    via: Via,
    /// The oldest first.
    addresses: Vec<Address>,
    /// Whether the peer has sent its presence.
    has_answered: bool,
    /// Whether the latest handshake was rejected.
    is_set_aside: bool,
    due: Instant,
    attempts: u32,
}

impl Candidate {
    fn find(&mut self, address: Multiaddr) -> Option<&mut Address> {
        let at = without_id(address)?;
        self.addresses.iter_mut().find(|known| known.at == at)
    }

    fn learn(&mut self, new: Address) {
        let is_announced = new.is_announced;
        if let Some(known) = self.find(new.at.clone()) {
            if known.is_announced || !is_announced {
                return;
            }
            known.is_announced = true;
        } else if self.addresses.len() < MAX_KNOWN_ADDRESSES || self.make_room(is_announced) {
            self.addresses.push(new);
        }
        if is_announced {
            self.attempts = 0;
        }
    }

    /// Drops the oldest address of the most frequent reach, so that those of containers do not displace the LAN's.
    /// Only mDNS may displace one that mDNS announces.
    fn make_room(&mut self, is_for_mdns: bool) -> bool {
        let alike = |reach| self.addresses.iter().filter(|other| other.reach == reach).count();
        let all = self.addresses.iter().enumerate();
        let dropped = all
            .filter(|(_, known)| is_for_mdns || !known.is_announced)
            .min_by_key(|(_, known)| (Reverse(alike(known.reach)), known.is_announced));
        let Some((index, _)) = dropped else { return false };
        self.addresses.remove(index);
        true
    }

    /// The addresses that may be dialed: the likeliest first, and of equal ones the latest.
    fn ranked(&self, own: &[Multiaddr]) -> Vec<&Address> {
        let all = self.addresses.iter().rev().filter(|known| !own.contains(&known.at));
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|known| (known.reach, !known.is_announced));
        all
    }

    /// The addresses for the next attempt: the likeliest, and the others in turn.
    fn next_addresses(&self, own: &[Multiaddr]) -> Vec<Multiaddr> {
        let ranked = self.ranked(own);
        let Some((best, others)) = ranked.split_first() else { return Vec::new() };
        let mut turns = others.chunks(MAX_ADDRESSES - 1);
        let turn = turns.nth(self.attempts as usize % turns.len().max(1)).unwrap_or_default();
        [best].into_iter().chain(turn).map(|known| known.at.clone()).collect()
    }

    /// The peer's likeliest address, if mDNS announces the peer, and it has neither answered nor failed there.
    fn awaited_at(&self, own: &[Multiaddr]) -> Option<&Multiaddr> {
        if self.has_answered || !self.addresses.iter().any(|known| known.is_announced) {
            return None;
        }
        let best = *self.ranked(own).first()?;
        best.error.is_none().then_some(&best.at)
    }
}

fn reach(interfaces: &Interfaces, at: &Multiaddr) -> Reach {
    address::socket(at).map_or(Reach::Routed, |at| interfaces.reach(at.ip()))
}

#[derive(Debug)]
pub(crate) struct DiscoveredPeers {
    own: PeerId,
    own_addresses: Vec<Multiaddr>,
    interfaces: Interfaces,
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
            interfaces: Interfaces::default(),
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

    /// Sets our interfaces, by which the addresses of peers are ranked.
    pub(crate) fn set_interfaces(&mut self, interfaces: Interfaces) {
        for known in self.discovered.values_mut().flat_map(|entry| &mut entry.addresses) {
            known.reach = reach(&interfaces, &known.at);
        }
        self.interfaces = interfaces;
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
            if via == Via::Peer {
                return;
            }
            let listed = self.discovered.iter().find(|(_, entry)| entry.via == Via::Peer);
            let Some((&listed, _)) = listed else { return };
            self.discovered.remove(&listed);
        }

        let due = now + self.tie_break(&peer);
        let new = Candidate {
            via,
            addresses: vec![],
            has_answered: false,
            is_set_aside: false,
            due,
            attempts: 0,
        };
        let entry = self.discovered.entry(peer).or_insert(new);
        if entry.via == Via::Peer {
            entry.via = via;
        }
        for at in addresses.into_iter().filter_map(without_id) {
            let reach = reach(&self.interfaces, &at);
            entry.learn(Address { at, reach, is_announced: via == Via::Mdns, error: None });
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
        self.discovered.retain(|_, entry| {
            entry.attempts < MAX_ATTEMPTS || entry.addresses.iter().any(|known| known.is_announced)
        });
        if self.window_start.is_none_or(|since| now >= since + Duration::from_secs(1)) {
            self.window_start = Some(now);
            self.indirect_dials = 0;
        }

        // Fewest attempts first, so that a long list cannot starve other peers.
        let mut all: Vec<_> = self.discovered.iter_mut().collect();
        all.sort_by_key(|(_, entry)| entry.attempts);
        for (peer, entry) in all {
            if now < entry.due || connected(peer) {
                continue;
            }
            let elsewhere = entry.next_addresses(&self.own_addresses);
            if elsewhere.is_empty() {
                continue;
            }
            if entry.via == Via::Peer {
                if self.indirect_dials + elsewhere.len() > MAX_INDIRECT_DIALS {
                    continue;
                }
                self.indirect_dials += elsewhere.len();
            }

            entry.attempts = entry.attempts.saturating_add(1);
            entry.due = now + backoff(FIRST_BACKOFF, entry.attempts, self.own, peer);
            if entry.is_set_aside {
                entry.due += OTHER_ROOM_RETRY;
            } else if entry.attempts >= MAX_ATTEMPTS {
                entry.due += SLOW_RETRY;
            }
            due.push((*peer, elsewhere));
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
            for known in &mut entry.addresses {
                known.error = None;
            }
            entry.attempts = 0;
            entry.is_set_aside = false;
        }
    }

    pub(crate) fn set_aside(&mut self, peer: &PeerId, now: Instant) {
        if let Some(entry) = self.discovered.get_mut(peer) {
            entry.is_set_aside = true;
            entry.due = now + OTHER_ROOM_RETRY;
        }
    }

    pub(crate) fn retry_now(&mut self, now: Instant) {
        for entry in self.discovered.values_mut().filter(|entry| entry.is_set_aside) {
            entry.due = now;
        }
    }

    /// Notes that a connected peer has sent its presence.
    pub(crate) fn answered(&mut self, peer: &PeerId) {
        if let Some(entry) = self.discovered.get_mut(peer) {
            entry.has_answered = true;
        }
    }

    pub(crate) fn failed(&mut self, peer: &PeerId, errors: Vec<(Multiaddr, String)>) {
        let Some(entry) = self.discovered.get_mut(peer) else { return };
        for (at, error) in errors {
            if let Some(known) = entry.find(at) {
                known.error = Some(error);
            }
        }
    }

    /// Handles the expiry of an mDNS record.
    pub(crate) fn expired(&mut self, peer: &PeerId, address: Multiaddr) {
        let Some(entry) = self.discovered.get_mut(peer) else { return };
        if let Some(known) = entry.find(address.clone()) {
            known.is_announced = false;
        }
        if entry.via == Via::Mdns {
            self.remove_address(peer, address);
        }
    }

    pub(crate) fn remove_address(&mut self, peer: &PeerId, address: Multiaddr) {
        let Some(entry) = self.discovered.get_mut(peer) else { return };
        let address = without_id(address);
        entry.addresses.retain(|known| Some(&known.at) != address.as_ref());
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
        addresses.filter_map(|known| address::ip(&known.at)).collect()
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
        entry.via != Via::Met
            && entry.addresses.iter().all(|known| {
                self.own_addresses.iter().any(|own| address::ip(own) == address::ip(&known.at))
            })
    }

    /// `None` if the peer is not awaited, and no attempt has failed since it was last connected.
    fn outcome(&self, entry: &Candidate) -> Option<UnreachablePeer> {
        if entry.is_set_aside {
            return None;
        }
        let (via, tried) = match entry.awaited_at(&self.own_addresses) {
            Some(at) => (Via::Mdns, vec![(shown(at), DialFailure::Pending.to_string())]),
            None => {
                let ranked = entry.ranked(&self.own_addresses).into_iter();
                let all = ranked.filter_map(|known| Some((shown(&known.at), known.error.clone()?)));
                (entry.via, all.take(MAX_ADDRESSES).collect())
            }
        };
        let via = if self.is_on_this_host(entry) { Via::Rendezvous } else { via };
        (!tried.is_empty()).then_some(UnreachablePeer { via, tried })
    }

    /// The peers that are not reached, or not yet; those discovered by mDNS first.
    pub(crate) fn unreached(&self) -> Vec<UnreachablePeer> {
        let mut all: Vec<_> =
            self.discovered.values().filter_map(|entry| self.outcome(entry)).collect();
        all.sort_by_key(|peer| peer.via != Via::Mdns);
        all
    }
}

#[cfg(test)]
#[path = "discovered_peers_tests.rs"]
mod tests;
