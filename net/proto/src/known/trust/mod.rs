//! Evidence against peers, and their exclusion.
//!
//! A bit can flip anywhere, so only repeated false blobs exclude a peer.

pub(crate) mod delivery;
pub(super) mod stalls;

use crate::outbox::Outbox;
use crate::recent::Recent;
use crate::{NodeId, Notice, ShardId};
use delivery::Deliveries;

/// False blobs that are tolerated from one peer.
const MAX_FALSE_BLOBS: u32 = 2;

/// After this many stalls a peer is no longer forgiven.
const MAX_STALLS: u32 = 2;

/// The times that a peer held work without doing it.
#[derive(Debug, Default)]
struct Stalls {
    count: u32,
    /// Whether the peer counts as stalled at present.
    is_stalled: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Trust {
    /// Each accusation is reported once.
    blamed: Recent<(NodeId, &'static str)>,
    /// False blobs by sender.
    lies: Recent<NodeId, u32>,
    /// Peers that offered a shard's batches and did not deliver.
    suspects: Recent<(ShardId, NodeId)>,
    stalls: Recent<NodeId, Stalls>,
    /// Grows when a peer stalls or is forgiven.
    version: u64,
    deliveries: Deliveries,
}

impl Trust {
    pub(crate) fn excluded(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.lies.iter().filter(|(_, count)| **count > MAX_FALSE_BLOBS).map(|(&id, _)| id)
    }

    pub(crate) fn blame(&mut self, peer: NodeId, reason: &'static str, out: &mut Outbox) {
        if self.blamed.insert((peer, reason)) {
            out.notify(Notice::Blame { peer, reason });
        }
    }

    /// Counts a false blob. Returns whether `peer` is now excluded.
    pub(crate) fn lied(&mut self, peer: NodeId, reason: &'static str, out: &mut Outbox) -> bool {
        *self.lies.entry(peer) += 1;
        let is_out = self.is_excluded(peer);
        let again = "false bytes again and again, and is shut out";
        self.blame(peer, if is_out { again } else { reason }, out);
        is_out
    }

    pub(crate) fn is_suspect(&self, shard: ShardId, peer: NodeId) -> bool {
        self.suspects.contains(&(shard, peer))
    }

    pub(crate) fn suspect(&mut self, shard: ShardId, peer: NodeId) {
        self.suspects.insert((shard, peer));
    }

    pub(crate) fn is_excluded(&self, peer: NodeId) -> bool {
        self.lies.get(&peer).is_some_and(|count| *count > MAX_FALSE_BLOBS)
    }

    /// Whether `peer` holds work without doing it.
    pub(crate) fn is_stalled(&self, peer: NodeId) -> bool {
        self.stalls.get(&peer).is_some_and(|stalls| stalls.is_stalled)
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// `peer` has kept a task for far too long. That may be the network's fault, so it is not blamed.
    pub(crate) fn note_stall(&mut self, peer: NodeId) {
        if self.is_stalled(peer) {
            return;
        }
        let stalls = self.stalls.entry(peer);
        stalls.count += 1;
        stalls.is_stalled = true;
        self.version += 1;
    }

    /// A new result of `peer` ends its stall.
    pub(crate) fn note_work(&mut self, peer: NodeId) {
        if self.is_stalled(peer) {
            let stalls = self.stalls.entry(peer);
            stalls.is_stalled = stalls.count >= MAX_STALLS;
            self.version += 1;
        }
    }

    /// Clears the suspicions against a peer that has reconnected or left.
    pub(crate) fn clear_suspicion(&mut self, peer: NodeId) {
        self.suspects.retain(|(_, id)| *id != peer);
    }

    /// `peer` announces batches of these shards.
    pub(crate) fn trust_batches(&mut self, peer: NodeId, shards: impl Fn(ShardId) -> bool) {
        self.suspects.retain(|(shard, id)| *id != peer || !shards(*shard));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId([1; 32]);
    const B: NodeId = NodeId([2; 32]);

    #[test]
    fn the_third_lie_excludes_and_each_accusation_is_reported_once() {
        let mut trust = Trust::default();
        let mut out = Outbox::new(B);
        let lies: Vec<bool> = (0..4).map(|_| trust.lied(A, "junk", &mut out)).collect();
        assert_eq!(lies, [false, false, true, true]);
        assert_eq!(trust.excluded().collect::<Vec<_>>(), [A]);
        assert_eq!(out.drain().0.len(), 2, "one for the junk, one for the end");
    }

    #[test]
    fn a_liar_is_shut_out_however_many_came_before() {
        let mut trust = Trust::default();
        let mut out = Outbox::new(B);
        for number in 0..2 * crate::MAX_MEMBERS as u16 {
            let mut id = [0; 32];
            id[..2].copy_from_slice(&number.to_be_bytes());
            trust.lied(NodeId(id), "junk", &mut out);
            trust.suspect(ShardId(number), A);
        }
        assert_eq!([(); 3].map(|()| trust.lied(A, "junk", &mut out)), [false, false, true]);
        trust.suspect(ShardId(0), B);
        assert!(trust.is_excluded(A) && trust.is_suspect(ShardId(0), B));
    }

    #[test]
    fn a_stall_is_forgiven_only_once() {
        let mut trust = Trust::default();
        let mut after = |works: bool| {
            trust.note_stall(A);
            assert!(trust.is_stalled(A) && !trust.is_stalled(B));
            if works {
                trust.note_work(A);
            }
            trust.is_stalled(A)
        };
        assert_eq!([after(false), after(true), after(true)], [true, false, true]);
    }

    #[test]
    fn a_suspect_is_believed_when_it_is_met_again_or_announces_the_shard() {
        let mut trust = Trust::default();
        for (shard, id) in [(0, A), (1, A), (0, B)] {
            trust.suspect(ShardId(shard), id);
        }
        trust.trust_batches(A, |shard| shard == ShardId(1));
        assert!(trust.is_suspect(ShardId(0), A) && !trust.is_suspect(ShardId(1), A));
        trust.clear_suspicion(A);
        assert!(!trust.is_suspect(ShardId(0), A) && trust.is_suspect(ShardId(0), B));
    }
}
