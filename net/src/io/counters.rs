//! What a node's handles can read without waiting: its traffic, and the links and machines of its peers.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ffp2p_proto::{NodeId, requests::MachineKey};
use parking_lot::Mutex;

/// Payload bytes since the start, without transport overhead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes received.
    pub bytes_in: u64,
    /// Bytes sent.
    pub bytes_out: u64,
    /// The part of `bytes_in` that was broadcasts.
    pub gossip_in: u64,
    /// Number of broadcasts relayed.
    pub passed_on: u64,
}

/// Direct traffic with one connected peer, and its latency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// Bytes received from it.
    pub bytes_in: u64,
    /// Bytes sent to it.
    pub bytes_out: u64,
    /// Smoothed round-trip time.
    pub round_trip: Duration,
}

/// The counters behind a [`Traffic`] and the [`Link`]s.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Peers that are connected and have answered a ping.
    links: Mutex<BTreeMap<NodeId, Link>>,
    /// The machine of each connected peer.
    machines: Mutex<BTreeMap<NodeId, MachineKey>>,
    /// Whether any peer so far was on another host.
    has_met_other_host: AtomicBool,
    bytes_in: AtomicU64,
    bytes_out: AtomicU64,
    gossip_in: AtomicU64,
    passed_on: AtomicU64,
}

impl Counters {
    pub(crate) fn add_in(&self, bytes: usize) {
        self.bytes_in.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn add_out(&self, bytes: usize) {
        self.bytes_out.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn add_from(&self, peer: NodeId, bytes: usize) {
        self.add_in(bytes);
        self.change(peer, |link| link.bytes_in += bytes as u64);
    }

    pub(crate) fn add_to(&self, peer: NodeId, bytes: usize) {
        self.add_out(bytes);
        self.change(peer, |link| link.bytes_out += bytes as u64);
    }

    fn change(&self, peer: NodeId, change: impl FnOnce(&mut Link)) {
        if let Some(link) = self.links.lock().get_mut(&peer) {
            change(link);
        }
    }

    /// Records a ping's round-trip time.
    pub(crate) fn answered(&self, peer: NodeId, after: Duration) {
        let mut links = self.links.lock();
        let link = links.entry(peer).or_insert(Link { round_trip: after, ..Link::default() });
        link.round_trip = (link.round_trip * 7 + after) / 8;
    }

    pub(crate) fn note_host(&self, is_local: bool) {
        self.has_met_other_host.fetch_or(!is_local, Ordering::Relaxed);
    }

    pub(crate) fn has_met_other_host(&self) -> bool {
        self.has_met_other_host.load(Ordering::Relaxed)
    }

    pub(crate) fn note_machine(&self, peer: NodeId, machine: MachineKey) {
        self.machines.lock().insert(peer, machine);
    }

    pub(crate) fn machines(&self) -> BTreeMap<NodeId, MachineKey> {
        self.machines.lock().clone()
    }

    pub(crate) fn gone(&self, peer: NodeId) {
        self.machines.lock().remove(&peer);
        self.links.lock().remove(&peer);
    }

    pub(crate) fn links(&self) -> Vec<(NodeId, Link)> {
        self.links.lock().iter().map(|(peer, link)| (*peer, *link)).collect()
    }

    pub(crate) fn add_gossip_in(&self, bytes: usize) {
        self.add_in(bytes);
        self.gossip_in.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn add_passed_on(&self) {
        self.passed_on.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn traffic(&self) -> Traffic {
        Traffic {
            bytes_in: self.bytes_in.load(Ordering::Relaxed),
            bytes_out: self.bytes_out.load(Ordering::Relaxed),
            gossip_in: self.gossip_in.load(Ordering::Relaxed),
            passed_on: self.passed_on.load(Ordering::Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broadcast_counts_as_received() {
        let counters = Counters::default();
        counters.add_in(3);
        counters.add_gossip_in(5);
        counters.add_passed_on();
        counters.add_out(7);
        let traffic = Traffic { bytes_in: 8, bytes_out: 7, gossip_in: 5, passed_on: 1 };
        assert_eq!(counters.traffic(), traffic);
    }

    #[test]
    fn a_link_is_tracked_while_its_peer_is_connected() {
        let counters = Counters::default();
        let peer = NodeId([7; 32]);
        counters.add_from(peer, 3);
        assert_eq!(counters.links(), [], "a peer that is not known to be here");
        counters.answered(peer, Duration::from_millis(8));
        counters.answered(peer, Duration::from_millis(16));
        counters.add_from(peer, 5);
        counters.add_to(peer, 2);
        let link = Link { bytes_in: 5, bytes_out: 2, round_trip: Duration::from_millis(9) };
        assert_eq!(counters.links(), [(peer, link)]);
        assert_eq!(counters.traffic().bytes_in, 8);
        counters.gone(peer);
        assert_eq!(counters.links(), []);
    }
}
