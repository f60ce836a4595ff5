//! The known checkpoints and their holders.
//!
//! Rule: honest checkpoints of one shard and step are equal, so the first one learned wins. Only a
//! federated run can have two, and [`Checkpoints::unseats`] orders them.

pub(crate) mod fit_files;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::{Checkpoint, Hash, MAX_CHECKPOINTS_PER_SHARD, NodeId, ShardId};

const MAX_UNREADABLE: usize = 64;

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) checkpoint: Checkpoint,
    pub(crate) holders: BTreeSet<NodeId>,
    /// The peer that announced it first.
    pub(crate) announcer: NodeId,
}

/// A checkpoint whose blob did not decode.
#[derive(Debug, PartialEq, Eq)]
struct Unreadable {
    shard: ShardId,
    step: u64,
    hash: Hash,
}

#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    shards: BTreeMap<ShardId, BTreeMap<u64, Entry>>,
    /// Blobs that did not decode. They are not learned from others again.
    unreadable: VecDeque<Unreadable>,
    /// Counts the times that a holder was added or removed.
    updates: u64,
}

impl Checkpoints {
    pub(super) fn updates(&self) -> u64 {
        self.updates
    }

    fn is_unreadable(&self, checkpoint: &Checkpoint) -> bool {
        let Checkpoint { shard, step, blob, .. } = *checkpoint;
        self.unreadable.contains(&Unreadable { shard, step, hash: blob.hash })
    }

    /// Whether a federated checkpoint replaces its rival. The smaller peer wins, then the smaller hash,
    /// so that the order of arrival does not matter.
    ///
    /// A checkpoint on which later work builds stays in any case.
    pub(crate) fn unseats(&self, checkpoint: &Checkpoint) -> bool {
        let Some(accepted) = self.at(checkpoint.shard, checkpoint.step) else { return false };
        let accepted = &accepted.checkpoint;
        let falls = accepted.blob != checkpoint.blob
            && (checkpoint.by, checkpoint.blob.hash) < (accepted.by, accepted.blob.hash);
        let is_built_on = self.latest_step(checkpoint.shard) > checkpoint.step;
        falls && !is_built_on && !self.is_unreadable(checkpoint)
    }

    /// Removes and returns the rival that `checkpoint` replaces.
    pub(crate) fn unseat(&mut self, checkpoint: &Checkpoint) -> Option<Entry> {
        if !self.unseats(checkpoint) {
            return None;
        }
        self.shards.get_mut(&checkpoint.shard)?.remove(&checkpoint.step)
    }

    /// Returns whether the cell is new. A rival of a known checkpoint is ignored.
    pub(crate) fn learn(&mut self, checkpoint: Checkpoint, holder: NodeId) -> bool {
        if self.is_unreadable(&checkpoint) {
            return false;
        }
        let shard = self.shards.entry(checkpoint.shard).or_default();
        if let Some(entry) = shard.get_mut(&checkpoint.step) {
            if entry.checkpoint.blob == checkpoint.blob {
                self.updates += u64::from(entry.holders.insert(holder));
            }
            return false;
        }

        let holders = BTreeSet::from([holder]);
        shard.insert(checkpoint.step, Entry { checkpoint, holders, announcer: holder });
        self.updates += 1;
        true
    }

    /// A checkpoint computed here overrides any announced one.
    pub(crate) fn learn_own(&mut self, checkpoint: Checkpoint, me: NodeId) -> bool {
        self.unreadable.retain(|unreadable| unreadable.hash != checkpoint.blob.hash);
        let shard = self.shards.entry(checkpoint.shard).or_default();
        if shard.get(&checkpoint.step).is_some_and(|entry| entry.checkpoint.blob != checkpoint.blob)
        {
            shard.remove(&checkpoint.step);
        }
        self.learn(checkpoint, me)
    }

    /// Forgets a checkpoint that did not decode.
    pub(crate) fn distrust(&mut self, shard: ShardId, step: u64) {
        let entry = self.shards.get_mut(&shard).and_then(|shard| shard.remove(&step));
        if let Some(entry) = entry {
            if self.unreadable.len() >= MAX_UNREADABLE {
                self.unreadable.pop_front();
            }
            self.unreadable.push_back(Unreadable { shard, step, hash: entry.checkpoint.blob.hash });
        }
    }

    /// Whether any checkpoint from `step` on failed to decode.
    pub(crate) fn has_unreadable_from(&self, step: u64) -> bool {
        self.unreadable.iter().any(|unreadable| unreadable.step >= step)
    }

    /// Lets unreadable checkpoints of `shard` be tried again.
    pub(crate) fn forgive(&mut self, shard: ShardId) {
        self.unreadable.retain(|unreadable| unreadable.shard != shard);
    }

    /// Removes `holder` from the checkpoints that its heartbeat omits. A truncated list names the
    /// newest of each shard, and says nothing about older ones.
    pub(crate) fn replace(&mut self, holder: NodeId, held: &[Checkpoint], are_all: bool) {
        self.remove_holder(holder, |known| {
            let mut of_shard = held.iter().filter(|listed| listed.shard == known.shard);
            let oldest_listed = of_shard.clone().map(|listed| listed.step).min();
            let is_older = !are_all && oldest_listed > Some(known.step);
            !is_older
                && !of_shard
                    .any(|listed| listed.step == known.step && listed.blob.hash == known.blob.hash)
        });
    }

    pub(crate) fn forget_peer(&mut self, holder: NodeId) {
        self.remove_holder(holder, |_| true);
    }

    pub(crate) fn forget_copy(&mut self, shard: ShardId, step: u64, holder: NodeId) {
        self.remove_holder(holder, |held| held.shard == shard && held.step == step);
    }

    /// Forgets the checkpoints that are false. Returns the blobs that `me` held.
    pub(crate) fn forget_where(
        &mut self,
        me: NodeId,
        is_false: impl Fn(&Checkpoint) -> bool,
    ) -> Vec<Hash> {
        let mut held = Vec::new();
        for shard in self.shards.values_mut() {
            shard.retain(|_, entry| {
                let is_false = is_false(&entry.checkpoint);
                if is_false && entry.holders.contains(&me) {
                    held.push(entry.checkpoint.blob.hash);
                }
                self.updates += u64::from(is_false);
                !is_false
            });
        }
        held
    }

    /// Removes `holder` from the chosen checkpoints, and forgets any that are left without a holder.
    fn remove_holder(&mut self, holder: NodeId, is_chosen: impl Fn(&Checkpoint) -> bool) {
        for shard in self.shards.values_mut() {
            shard.retain(|_, entry| {
                self.updates +=
                    u64::from(is_chosen(&entry.checkpoint) && entry.holders.remove(&holder));
                !entry.holders.is_empty()
            });
        }
    }

    /// Bounds the checkpoints that only others hold. The newest and oldest stay and the rest are
    /// thinned evenly, so that no rollback is long. Up to `most` wanted ones per shard are exempt.
    pub(crate) fn trim(
        &mut self,
        me: NodeId,
        is_wanted: impl Fn(ShardId, u64) -> bool,
        most: impl Fn(ShardId) -> usize,
    ) {
        for (&of, shard) in &mut self.shards {
            let others = shard.iter().filter(|(_, entry)| !entry.holders.contains(&me));
            let (wanted, mut steps): (Vec<u64>, Vec<u64>) =
                others.map(|(&step, _)| step).partition(|&step| is_wanted(of, step));
            steps.extend(wanted.iter().rev().skip(most(of)));
            steps.sort_unstable();
            while steps.len() > MAX_CHECKPOINTS_PER_SHARD {
                let gaps =
                    steps.array_windows().map(|[before, _, after]| after - before).enumerate();
                let Some((before, _)) = gaps.min_by_key(|&(_, gap)| gap) else { break };
                shard.remove(&steps.remove(before + 1));
            }
        }
    }

    pub(crate) fn at(&self, shard: ShardId, step: u64) -> Option<&Entry> {
        self.shards.get(&shard)?.get(&step)
    }

    /// The entries of a shard, oldest first.
    pub(crate) fn of(&self, shard: ShardId) -> impl DoubleEndedIterator<Item = &Entry> {
        self.shards.get(&shard).into_iter().flat_map(BTreeMap::values)
    }

    pub(super) fn with_hash(&self, hash: Hash) -> impl Iterator<Item = &Entry> {
        let all = self.shards.values().flat_map(BTreeMap::values);
        all.filter(move |entry| entry.checkpoint.blob.hash == hash)
    }

    pub(crate) fn latest(&self, shard: ShardId) -> Option<&Entry> {
        self.of(shard).next_back()
    }

    /// The furthest step of `shard` that has a checkpoint; 0 without one.
    pub(crate) fn latest_step(&self, shard: ShardId) -> u64 {
        self.best_step(shard, u64::MAX)
    }

    /// The furthest step of `shard` at or below `limit` that has a checkpoint; 0 without one.
    pub(crate) fn best_step(&self, shard: ShardId, limit: u64) -> u64 {
        self.best(shard, limit).map_or(0, |entry| entry.checkpoint.step)
    }

    /// The checkpoint to load for training from `step`; `None` for the initial state.
    pub(crate) fn start_hash(&self, shard: ShardId, step: u64) -> Option<Hash> {
        if step == 0 { None } else { Some(self.at(shard, step)?.checkpoint.blob.hash) }
    }

    /// The furthest step of `shard` whose checkpoint `holder` has; 0 without one.
    pub(crate) fn newest_step(&self, shard: ShardId, holder: NodeId) -> u64 {
        let newest = self.of(shard).rfind(|entry| entry.holders.contains(&holder));
        newest.map_or(0, |entry| entry.checkpoint.step)
    }

    /// The furthest checkpoint of `shard` at or below `limit`.
    pub(crate) fn best(&self, shard: ShardId, limit: u64) -> Option<&Entry> {
        self.of(shard).rev().find(|entry| entry.checkpoint.step <= limit)
    }

    /// The furthest step of `shard` whose checkpoint at least `copies` peers hold; 0 without one,
    /// because the initial state needs no copy.
    pub(crate) fn stable(&self, shard: ShardId, copies: usize) -> u64 {
        self.stable_until(shard, copies, u64::MAX)
    }

    /// The furthest step of `shard` up to `limit` whose checkpoint at least `copies` peers hold; 0 without one.
    pub(crate) fn stable_until(&self, shard: ShardId, copies: usize, limit: u64) -> u64 {
        let stable = self
            .of(shard)
            .rfind(|entry| entry.checkpoint.step <= limit && entry.holders.len() >= copies);
        stable.map_or(0, |entry| entry.checkpoint.step)
    }

    pub(crate) fn held_by(&self, holder: NodeId) -> impl Iterator<Item = Checkpoint> + '_ {
        self.shards
            .values()
            .flat_map(BTreeMap::values)
            .filter(move |entry| entry.holders.contains(&holder))
            .map(|entry| entry.checkpoint)
    }
}

#[cfg(test)]
mod tests;
