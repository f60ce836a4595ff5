//! The position of each shard, and the step from which it would resume.
//!
//! Rule: a shard resumes from the furthest checkpoint that leaves no reader without batches. That can
//! mean rolling back or skipping ahead; both give the same bytes.
//!
//! A *whole step* is all that the run needs to resume there: each shard's checkpoint, and the tables that it reads next.
//! A peer that cannot follow every chapter replicates one whole step after another. Which one is next follows from what
//! it holds, so the holders know what to keep for it.

use std::collections::BTreeSet;

use super::Known;
use super::checkpoints::Entry;
use super::supply::end_of_cover;
use crate::{Checkpoint, NodeId, ShardId};

impl Known {
    /// Steps done of `shard`, as far as known.
    pub(crate) fn position(&self, shard: ShardId) -> u64 {
        if let Some(job) = self.own.job(shard)
            && job.is_ready()
        {
            return job.done;
        }
        let told = self.progress.get(&shard).copied().unwrap_or(0);
        let here = self.own.branch_jobs().filter(|job| job.shard == shard);
        here.map(|job| job.done).fold(told, u64::max)
    }

    /// Steps done of this peer's leased shards, and of its branches' current shards.
    pub(crate) fn own_progress(&self) -> Vec<(ShardId, u64)> {
        let own = self.leases.of(self.me).filter_map(|lease| lease.task.shard());
        let mut progress: Vec<_> = own.map(|shard| (shard, self.position(shard))).collect();
        progress.extend(self.own.branch_jobs().map(|job| (job.shard, job.done)));
        if self.own.has_whole_chapter {
            progress.extend(self.plan.shards().map(|shard| (shard, self.start(shard))));
        }
        progress
    }

    /// This peer's copy of a checkpoint.
    pub(crate) fn held(&self, shard: ShardId, step: u64) -> Option<Checkpoint> {
        let entry = self.checkpoints.at(shard, step)?;
        entry.holders.contains(&self.me).then_some(entry.checkpoint)
    }

    pub(crate) fn holds(&self, shard: ShardId, step: u64) -> bool {
        self.held(shard, step).is_some()
    }

    /// Whether every shard of the model has a checkpoint after `step` steps, on any peer.
    pub(crate) fn has_model_at(&self, step: u64) -> bool {
        self.plan.model_shards().all(|shard| self.checkpoints.at(shard, step).is_some())
    }

    /// Whether all final checkpoints exist, on any peer.
    pub(crate) fn is_trained(&self) -> bool {
        self.has_model_at(self.plan.steps)
    }

    /// The checkpoint of every shard of the model after `step` steps, when this peer holds them all.
    pub(crate) fn held_at(&self, step: u64) -> Option<Vec<Checkpoint>> {
        self.plan.model_shards().map(|shard| self.held(shard, step)).collect()
    }

    /// The first step whose batches `reader` needs. Once the model is here, checkpoints replace all batches.
    pub(crate) fn need(&self, reader: ShardId) -> u64 {
        self.need_from(reader, &self.starts)
    }

    fn need_from(&self, reader: ShardId, starts: &[u64]) -> u64 {
        if self.own.complete.is_some() {
            return self.plan.steps;
        }
        let start = starts.get(reader.index()).copied().unwrap_or(0);
        match self.owner(reader) {
            Some(owner) if owner == self.me => match self.own.job(reader) {
                Some(job) if job.is_ready() => job.done,
                Some(_) => start,
                None => self.plan.steps,
            },
            Some(owner) if self.members.contains(owner) => self.position(reader),
            _ => start,
        }
    }

    /// The furthest step at which `shard` may start without leaving a reader short of batches.
    fn limit(&self, shard: ShardId, starts: &[u64]) -> u64 {
        let runs = self.runs(shard);
        let readers = self.plan.shards_of(self.plan.layer(shard) + 1);
        let limits = readers.map(|reader| end_of_cover(&runs, self.need_from(reader, starts)));
        limits.min().unwrap_or(u64::MAX)
    }

    /// The step from which each shard would resume.
    ///
    /// Readers limit their sources, so this goes from the top down. The feedback shard closes a loop:
    /// if the lowest shards would miss a table, it rolls back and the computation repeats.
    pub(super) fn start_points(&self) -> Vec<u64> {
        let Some(feedback) = self.plan.feedback_shard() else {
            return self.starts_with(0);
        };
        let over = self.starts_with(self.plan.steps);
        if self.missing_table_from(&over).is_none() {
            return over;
        }

        let mut at = self.checkpoints.latest_step(feedback);
        loop {
            let starts = self.starts_with(at);
            match self.missing_table_from(&starts) {
                Some(step) if step <= at => at = self.checkpoints.best_step(feedback, step - 1),
                _ => return starts,
            }
        }
    }

    /// The step from which each shard would resume if the feedback shard resumed at step `feedback`.
    fn starts_with(&self, feedback: u64) -> Vec<u64> {
        let mut starts = vec![0; self.plan.shard_count()];
        for shard in self.plan.shards().rev() {
            starts[shard.index()] = if self.plan.feedback_shard() == Some(shard) {
                feedback
            } else {
                self.checkpoints.best_step(shard, self.limit(shard, &starts))
            };
        }
        starts
    }

    /// The steps of the tables that the lowest shards will need.
    pub(crate) fn tables_needed(&self) -> impl Iterator<Item = u64> + '_ {
        self.tables_needed_from(&self.starts)
    }

    fn tables_needed_from(&self, starts: &[u64]) -> impl Iterator<Item = u64> + '_ {
        let lowest = self.plan.shards_of(0).map(|shard| self.need_from(shard, starts));
        self.plan.tables_from(lowest.min().unwrap_or(0))
    }

    /// The first table that a lowest shard will need and that nobody holds.
    fn missing_table_from(&self, starts: &[u64]) -> Option<u64> {
        self.tables_needed_from(starts).find(|step| self.table(*step).is_none())
    }

    /// Whether all needed batches or tables of `shard` before step `done` are available.
    pub(crate) fn feeds_from(&self, shard: ShardId, done: u64) -> bool {
        if self.plan.feedback_shard() == Some(shard) {
            return self.missing_table_from(&self.starts).is_none_or(|step| step > done);
        }
        self.limit(shard, &self.starts) >= done
    }

    /// The first step whose batches a reader of `shard` needs.
    pub(crate) fn slowest_reader(&self, shard: ShardId) -> Option<u64> {
        self.plan.readers(shard).into_iter().map(|reader| self.need(reader)).min()
    }

    /// Whether the slowest reader of `shard` is within the window of step `next`.
    pub(crate) fn has_room(&self, shard: ShardId, next: u64) -> bool {
        let window = self.config.window;
        self.slowest_reader(shard).is_none_or(|slowest| next < slowest.saturating_add(window))
    }

    /// Whether the limits on kept batches allow the batch of step `next`.
    pub(crate) fn has_room_to_keep(&self, shard: ShardId, next: u64) -> bool {
        let slowest = self.slowest_reader(shard).unwrap_or(next);
        let most = self.config.window + 4 * self.plan.chapter_steps;
        let kept = self.own.batches.bytes.saturating_add(self.own.jobs.bytes);
        self.own.batches_before(shard, next) < most
            && (next <= slowest || kept < self.config.batch_bytes)
    }

    /// The known tables that this peer will read, or must keep as the feedback shard's owner.
    pub(crate) fn wanted_tables(&self) -> Vec<(ShardId, u64)> {
        let Some(feedback) = self.plan.feedback_shard() else { return Vec::new() };
        let from = if self.owner(feedback) == Some(self.me) {
            self.tables_needed().next()
        } else {
            let lowest = self.plan.shards_of(0).filter(|shard| self.own.job(*shard).is_some());
            let lowest = lowest.map(|shard| self.need(shard)).min();
            lowest.and_then(|step| self.plan.tables_from(step).next())
        };
        let tables = self.tables_at_least(from.unwrap_or(u64::MAX));
        tables.map(|entry| (feedback, entry.checkpoint.step)).collect()
    }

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

#[cfg(test)]
#[path = "tests/positions.rs"]
mod tests;
