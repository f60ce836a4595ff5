//! Whom this peer does not believe any more.
//!
//! Rule: what somebody says and cannot be is ignored and told once. Bytes that do not have the
//! hash they were asked for by, and batches that no honest peer makes, are counted, because a bit may
//! flip anywhere once; a peer that sends them again and again is shut out, here and for as long as
//! this process lives. A peer that does not deliver what it says it holds is a suspect until it is
//! met again.

mod acceptance;
pub(crate) mod corrections;
mod delivery;
pub(super) mod stalls;

use crate::outbox::Outbox;
use crate::recent::Recent;
use crate::{NodeId, Notice, ShardId};
use acceptance::Record;
use delivery::Deliveries;

/// False blobs that a peer may send; with the next it is shut out.
const MAX_FALSE_BLOBS: u32 = 2;

/// A peer that has so often kept work without doing it counts as idle for good.
const MAX_IDLE: u32 = 2;

/// Findings about other peers.
#[derive(Debug, Default)]
pub(crate) struct Trust {
    /// Reproaches told already: once is enough.
    blamed: Recent<(NodeId, &'static str)>,
    /// False blobs by sender.
    lies: Recent<NodeId, u32>,
    /// The shards whose batches a peer says it holds and does not deliver.
    suspects: Recent<(ShardId, NodeId)>,
    /// How often peers have kept work without doing it, and whether they count as idle.
    idle: Recent<NodeId, (u32, bool)>,
    /// Grows whenever a peer begins or ceases to count as idle.
    version: u64,
    records: Recent<NodeId, Record>,
    deliveries: Deliveries,
}

impl Trust {
    /// The peers that are shut out.
    pub(crate) fn shut_out(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.lies.iter().filter(|(_, count)| **count > MAX_FALSE_BLOBS).map(|(&id, _)| id)
    }

    pub(crate) fn blame(&mut self, peer: NodeId, reason: &'static str, out: &mut Outbox) {
        if self.blamed.insert((peer, reason)) {
            out.notify(Notice::Blame { peer, reason });
        }
    }

    /// `peer` sent false bytes. Returns whether it is shut out for that.
    pub(crate) fn lied(&mut self, peer: NodeId, reason: &'static str, out: &mut Outbox) -> bool {
        let is_out = self.doubts(peer);
        let again = "false bytes again and again, and is shut out";
        self.blame(peer, if is_out { again } else { reason }, out);
        is_out
    }

    /// `peer` made something false, perhaps of something false. Returns whether that is once too often.
    pub(crate) fn doubts(&mut self, peer: NodeId) -> bool {
        let count = self.lies.entry(peer);
        *count += 1;
        *count > MAX_FALSE_BLOBS
    }

    /// `peer` made something false, which this peer has computed itself: it is shut out.
    pub(crate) fn convict(&mut self, peer: NodeId, reason: &'static str, out: &mut Outbox) {
        *self.lies.entry(peer) = MAX_FALSE_BLOBS + 1;
        self.blame(peer, reason, out);
    }

    /// Whether what `peer` says it holds of `shard` is not believed.
    pub(crate) fn is_suspect(&self, shard: ShardId, peer: NodeId) -> bool {
        self.suspects.contains(&(shard, peer))
    }

    /// `peer` does not deliver what it says it holds of `shard`.
    pub(crate) fn suspect(&mut self, shard: ShardId, peer: NodeId) {
        self.suspects.insert((shard, peer));
    }

    pub(crate) fn is_shut_out(&self, peer: NodeId) -> bool {
        self.lies.get(&peer).is_some_and(|count| *count > MAX_FALSE_BLOBS)
    }

    /// Whether `peer` keeps work without doing it: others may do what it leases.
    pub(crate) fn is_idle(&self, peer: NodeId) -> bool {
        self.idle.get(&peer).is_some_and(|(_, now)| *now)
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// `peer` has kept a task for far too long. That may be the network's fault, so it is not blamed.
    pub(crate) fn idles(&mut self, peer: NodeId) {
        if self.is_idle(peer) {
            return;
        }
        let (times, now) = self.idle.entry(peer);
        (*times, *now) = (*times + 1, true);
        self.version += 1;
    }

    /// `peer` has made something new.
    pub(crate) fn works(&mut self, peer: NodeId) {
        if self.is_idle(peer) {
            let (times, now) = self.idle.entry(peer);
            *now = *times >= MAX_IDLE;
            self.version += 1;
        }
    }

    /// `peer` is met again, or gone: nothing is suspected of it.
    pub(crate) fn trust_again(&mut self, peer: NodeId) {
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
    fn the_third_lie_shuts_out_and_each_reproach_is_told_once() {
        let (mut trust, mut out) = (Trust::default(), Outbox::new(B));
        let lies: Vec<bool> = (0..4).map(|_| trust.lied(A, "junk", &mut out)).collect();
        assert_eq!(lies, [false, false, true, true]);
        assert_eq!(trust.shut_out().collect::<Vec<_>>(), [A]);
        assert_eq!(out.drain().0.len(), 2, "one for the junk, one for the end");
    }

    #[test]
    fn a_liar_is_shut_out_however_many_came_before() {
        let (mut trust, mut out) = (Trust::default(), Outbox::new(B));
        for number in 0..2 * crate::MAX_MEMBERS as u16 {
            let mut id = [0; 32];
            id[..2].copy_from_slice(&number.to_be_bytes());
            trust.lied(NodeId(id), "junk", &mut out);
            trust.suspect(ShardId(number), A);
        }
        assert_eq!([(); 3].map(|()| trust.lied(A, "junk", &mut out)), [false, false, true]);
        trust.suspect(ShardId(0), B);
        assert!(trust.is_shut_out(A) && trust.is_suspect(ShardId(0), B));
    }

    #[test]
    fn who_keeps_work_is_forgiven_once_it_does_some_but_not_for_ever() {
        let mut trust = Trust::default();
        let mut after = |works: bool| {
            trust.idles(A);
            assert!(trust.is_idle(A) && !trust.is_idle(B));
            if works {
                trust.works(A);
            }
            trust.is_idle(A)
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
        trust.trust_again(A);
        assert!(!trust.is_suspect(ShardId(0), A) && trust.is_suspect(ShardId(0), B));
    }
}
