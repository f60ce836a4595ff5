//! Keeps the checkpoints of a step while an observer fetches them, which on a slow link outlasts many chapters.
//!
//! Rule: observers can hold back [`MAX_STEPS`] steps, and no more.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use ffp2p_proto::{Checkpoint, Hash, NodeId};

const MAX_STEPS: usize = 2;

/// A fetch that asks for nothing for this long has ended.
const QUIET: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Retention {
    /// The members that take no work.
    observers: BTreeSet<NodeId>,
    checkpoints: BTreeMap<Hash, Checkpoint>,
    /// When an observer was last sent a part of each step.
    fetched: BTreeMap<u64, Instant>,
    /// Checkpoints that only peers still need.
    retained: BTreeSet<Hash>,
}

impl Retention {
    pub(super) fn set_observer(&mut self, peer: NodeId, is_observer: bool) {
        if is_observer {
            self.observers.insert(peer);
        } else {
            self.observers.remove(&peer);
        }
    }

    /// The node needs this blob (again).
    pub(super) fn needed(&mut self, hash: Hash) {
        self.retained.remove(&hash);
    }

    pub(super) fn add(&mut self, checkpoint: Checkpoint) {
        self.needed(checkpoint.blob.hash);
        self.checkpoints.insert(checkpoint.blob.hash, checkpoint);
    }

    pub(super) fn served(&mut self, hash: &Hash, to: NodeId, now: Instant) {
        if let Some(Checkpoint { step, .. }) = self.checkpoints.get(hash)
            && self.observers.contains(&to)
            && (self.fetched.len() < MAX_STEPS || self.fetched.contains_key(step))
        {
            self.fetched.insert(*step, now);
        }
    }

    /// The node no longer needs this blob. Returns whether it has to stay.
    pub(super) fn retains(&mut self, hash: Hash) -> bool {
        let stays = self
            .checkpoints
            .get(&hash)
            .is_some_and(|checkpoint| self.fetched.contains_key(&checkpoint.step));
        if stays {
            self.retained.insert(hash);
        } else {
            self.checkpoints.remove(&hash);
        }
        stays
    }

    /// The retained checkpoints whose fetch has ended.
    pub(super) fn expired(&mut self, now: Instant) -> Vec<Hash> {
        self.fetched.retain(|_, last| !self.observers.is_empty() && now - *last < QUIET);

        let retained = std::mem::take(&mut self.retained);
        retained.into_iter().filter(|hash| !self.retains(*hash)).collect()
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::{BlobRef, ShardId};

    use super::*;

    fn checkpoint(hash: Hash, step: u64) -> Checkpoint {
        let blob = BlobRef { hash, size: 25 };
        Checkpoint {
            shard: ShardId(0),
            step,
            blob,
            by: NodeId([0; 32]),
            loss_micro: 0,
            basis: 0,
            from: 0,
        }
    }

    #[test]
    fn a_step_stays_while_an_observer_fetches_any_of_it() {
        let mut retention = Retention::default();
        let now = Instant::now();
        let observer = NodeId([1; 32]);
        let worker = NodeId([2; 32]);
        let hash = |step: u8, shard: u8| Hash([10 * step + shard; 32]);
        retention.set_observer(observer, true);
        for step in 1..=4 {
            (0..2).for_each(|shard| retention.add(checkpoint(hash(step, shard), step.into())));
            retention.served(&hash(step, 0), if step == 1 { worker } else { observer }, now);
        }
        assert_eq!(
            [1, 2, 3, 4].map(|step| retention.retains(hash(step, 1))),
            [false, true, true, false]
        );
        retention.served(&hash(3, 1), observer, now + QUIET / 2);
        assert_eq!(retention.expired(now + QUIET), [hash(2, 1)]);
        assert!(retention.retains(hash(3, 0)));
        retention.needed(hash(3, 0));
        retention.set_observer(observer, false);
        assert_eq!(retention.expired(now + QUIET), [hash(3, 1)]);
    }
}
