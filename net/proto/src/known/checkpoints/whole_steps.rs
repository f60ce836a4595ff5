//! A whole step is all that the run needs to resume there: each shard's checkpoint, and the tables that it reads next.
//!
//! A peer that cannot follow every chapter replicates one whole step after another. Which one is next follows from what
//! it holds, so the holders know what to keep for it.

use std::collections::BTreeSet;

use super::Entry;
use crate::known::Known;
use crate::{NodeId, ShardId};

impl Known {
    /// The cells of a whole step: from the lowest shard up, and the tables last. In this order, a part of a step never
    /// makes an older one obsolete.
    pub(crate) fn whole_step(&self, step: u64) -> impl Iterator<Item = (ShardId, u64)> {
        let plan = self.plan();
        let tables = plan.feedback_shard().into_iter().flat_map(move |feedback| {
            plan.tables_from(step)
                .take_while(move |table| *table <= step)
                .map(move |table| (feedback, table))
        });
        plan.model_shards().map(move |shard| (shard, step)).chain(tables)
    }

    /// The oldest whole step after the newest that `peer` holds.
    pub(crate) fn next_whole_step(&self, peer: NodeId) -> Option<u64> {
        let mut steps = self.checkpoints().of(ShardId(0)).map(|entry| entry.checkpoint.step);
        let held = self
            .checkpoints()
            .of(ShardId(0))
            .map(|entry| entry.checkpoint.step)
            .rfind(|&step| self.is_whole(step, |entry| entry.holders.contains(&peer)));

        // A checkpoint before one with all its replicas would be dropped on arrival.
        let copies = self.wanted_holders();
        let stable =
            self.plan().model_shards().map(|shard| self.checkpoints().stable(shard, copies));
        let oldest = stable.max().unwrap_or(0);
        steps.find(|&step| Some(step) > held && step >= oldest && self.is_whole(step, |_| true))
    }

    /// Whether each cell of a whole step has a checkpoint that `counts`.
    fn is_whole(&self, step: u64, counts: impl Fn(&Entry) -> bool) -> bool {
        self.whole_step(step)
            .all(|(shard, at)| self.checkpoints().at(shard, at).is_some_and(&counts))
    }

    /// The peers that replicate whole steps if they fall behind: those with the best links. One more than the replicas,
    /// because the trainer may be among them.
    pub(crate) fn step_copiers(&self) -> Vec<NodeId> {
        if !self.plan().is_by_chapter() {
            return Vec::new();
        }
        let slowness = self.link_ranks();
        let mut hosts = Vec::from_iter(self.replica_hosts());
        hosts.sort_by_cached_key(|id| (slowness(*id), *id));
        hosts.truncate(self.config().replicas + 1);
        hosts
    }

    /// The whole steps that are kept for the peers that copy them.
    pub(crate) fn steps_for_copiers(&self) -> BTreeSet<u64> {
        self.step_copiers().into_iter().filter_map(|peer| self.next_whole_step(peer)).collect()
    }
}
