//! Schedules piece requests across peers. Performs no I/O.
//!
//! Each piece is requested from one peer at a time. Peers that fail too often are blocked.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ffp2p_proto::{Hash, NodeId};

/// Pieces in flight per peer: enough to keep a fast link busy.
const MAX_IN_FLIGHT: usize = 4;

const MAX_FAILURES: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct Pieces {
    waiting: VecDeque<Hash>,
    asked: BTreeMap<Hash, NodeId>,
    /// The peers that have the set, and how often each failed.
    holders: BTreeMap<NodeId, u32>,
    blocked: BTreeSet<NodeId>,
}

impl Pieces {
    /// Queues pieces in order, without duplicates.
    pub(super) fn want(&mut self, missing: impl IntoIterator<Item = Hash>) {
        let mut known: BTreeSet<Hash> = self.waiting.iter().copied().collect();
        self.waiting.extend(missing.into_iter().filter(|hash| known.insert(*hash)));
    }

    /// Adds a peer that has the set.
    pub(super) fn add(&mut self, peer: NodeId) {
        if !self.blocked.contains(&peer) {
            self.holders.entry(peer).or_insert(0);
        }
    }

    pub(super) fn gone(&mut self, peer: NodeId) {
        self.holders.remove(&peer);
    }

    /// Peers that can be asked.
    pub(super) fn holders(&self) -> usize {
        self.holders.len()
    }

    pub(super) fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.asked.is_empty()
    }

    /// Assigns queued pieces to the least loaded peers.
    pub(super) fn next(&mut self) -> Vec<(Hash, NodeId)> {
        let mut next = Vec::new();
        let mut load: BTreeMap<NodeId, usize> = self.holders.keys().map(|id| (*id, 0)).collect();
        for peer in self.asked.values() {
            *load.entry(*peer).or_default() += 1;
        }
        while let Some(&hash) = self.waiting.front() {
            let free = self.holders.keys().min_by_key(|id| load.get(id)).copied();
            let Some(peer) =
                free.filter(|id| load.get(id).is_some_and(|in_flight| *in_flight < MAX_IN_FLIGHT))
            else {
                break;
            };
            self.waiting.pop_front();
            self.asked.insert(hash, peer);
            *load.entry(peer).or_default() += 1;
            next.push((hash, peer));
        }
        next
    }

    /// Records a piece. Returns whether it was requested.
    pub(super) fn arrived(&mut self, hash: Hash) -> bool {
        self.asked.remove(&hash).is_some()
    }

    /// Requeues a piece, and counts the failure against the peer.
    pub(super) fn failed(&mut self, hash: Hash, peer: NodeId) {
        if self.asked.get(&hash) != Some(&peer) {
            return;
        }
        self.asked.remove(&hash);
        self.waiting.push_front(hash);
        let Some(failures) = self.holders.get_mut(&peer) else { return };
        *failures += 1;
        if *failures >= MAX_FAILURES {
            self.holders.remove(&peer);
            self.blocked.insert(peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId([1; 32]);
    const B: NodeId = NodeId([2; 32]);

    fn hash(number: u8) -> Hash {
        Hash([number; 32])
    }

    fn wanting(count: u8) -> Pieces {
        let mut pieces = Pieces::default();
        pieces.want((0..count).chain(0..count).map(hash));
        pieces
    }

    #[test]
    fn pieces_are_spread_over_peers_within_the_limit() {
        let mut pieces = wanting(20);
        assert!(pieces.next().is_empty());
        pieces.add(A);
        assert_eq!(pieces.next().len(), MAX_IN_FLIGHT);
        pieces.add(B);
        let next = pieces.next();
        assert!(next.len() == MAX_IN_FLIGHT && next.iter().all(|(_, peer)| *peer == B));
        assert!(pieces.next().is_empty());
        assert!(pieces.arrived(hash(0)) && !pieces.arrived(hash(0)) && !pieces.arrived(hash(19)));
        assert_eq!(pieces.next(), [(hash(8), A)]);
    }

    #[test]
    fn a_failed_piece_is_requested_from_another_peer() {
        let mut pieces = wanting(1);
        pieces.add(A);
        assert_eq!(pieces.next(), [(hash(0), A)]);
        pieces.gone(A);
        pieces.failed(hash(0), A);
        assert!(pieces.next().is_empty() && !pieces.is_done());
        pieces.add(B);
        assert_eq!(pieces.next(), [(hash(0), B)]);
        pieces.failed(hash(0), A);
        assert!(pieces.arrived(hash(0)) && pieces.is_done());
    }

    #[test]
    fn a_peer_that_fails_too_often_is_blocked() {
        let mut pieces = wanting(3);
        pieces.add(A);
        for _ in 0..MAX_FAILURES {
            let next = pieces.next();
            let (first, _) = *next.first().unwrap();
            pieces.failed(first, A);
        }
        pieces.add(A);
        assert_eq!((pieces.holders(), pieces.next().len()), (0, 0));
    }
}
