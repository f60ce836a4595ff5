//! The state of chapters and branches: open, taken, or ready to begin.
//!
//! Rule: a lost branch restarts from its chapter's checkpoints, so they are needed until all shards are
//! beyond that chapter.

use std::collections::BTreeSet;
use std::ops::Range;

use super::Known;
use super::own::{JobStatus, Phase};
use crate::{Lease, NodeId, ShardId, Task};

impl Known {
    /// The chapters that are not over in every shard.
    pub(crate) fn open_chapters(&self) -> Range<u64> {
        let start = self.plan.shards_of(0).map(|shard| self.start(shard)).min().unwrap_or(0);
        let end = self.plan.chapters();
        let first = if start >= self.plan.steps { end } else { self.plan.chapter_of(start) };
        first..end
    }

    /// The open chapters that may have results: one per shard, plus the next.
    pub(crate) fn near_chapters(&self) -> Range<u64> {
        let open = self.open_chapters();
        let span = self.plan.shard_count() as u64 + 1;
        open.start..open.end.min(open.start.saturating_add(span))
    }

    /// Whether to accept a lease from `from`. A taken branch moves only on its old or new owner's word.
    pub(super) fn may_lease(&self, lease: Lease, from: NodeId) -> bool {
        let is_claimed = from == self.me || from == lease.owner;
        let is_trusted = lease.owner == self.me || self.standing(lease.owner).is_trusted();
        is_trusted
            && (is_claimed
                || self.leases.owner(lease.task) == Some(from)
                || lease.task.shard().is_some()
                || !self.is_taken(lease.task))
    }

    /// Whether `task` has an owner that can be expected to do it.
    pub(crate) fn is_taken(&self, task: Task) -> bool {
        match self.leases.owner(task) {
            Some(owner) if owner == self.me => {
                self.own.has_whole_chapter || self.own.jobs.jobs.contains_key(&task)
            }
            Some(owner) => self.standing(owner).gets_work(),
            None => false,
        }
    }

    /// Whether `id` owns one of the `open` chapters.
    pub(crate) fn has_branch(&self, id: NodeId, open: &Range<u64>) -> bool {
        self.leases.of(id).any(|lease| match lease.task {
            Task::Branch { chapter, .. } => {
                open.contains(&chapter) && self.is_taken(lease.task) && !self.is_done(lease.task)
            }
            Task::Shard(_) => false,
        })
    }

    /// Whether `id` steps aside: for the fit, or for a score or sampled check that needs more than the pauses of its training.
    pub(crate) fn has_long_side_work(&self, id: NodeId) -> bool {
        if id != self.me {
            return self.members.get(id).is_some_and(|member| member.side_work.is_long);
        }
        let is_long = self.own.scoring.is_long || self.own.checks.is_long;
        let can_step_aside = self.plan.is_by_chapter() && !self.plan.is_private();
        (can_step_aside && is_long) || self.own.fit.is_computing
    }

    /// The cost of one step of a peer's shards; by chapter, 1 if it has an `open` branch.
    pub(crate) fn work_of(&self, id: NodeId, open: &Range<u64>) -> u64 {
        if self.plan.is_by_chapter() {
            return u64::from(self.has_branch(id, open));
        }
        let shards = self.leases.of(id).filter_map(|lease| lease.task.shard());
        shards.map(|shard| self.plan.cost(shard)).sum()
    }

    /// The free branches that can begin, lowest chapter first.
    pub(crate) fn takeable(&self) -> Vec<Task> {
        let open = self.open_chapters();
        if self.ledger.holds_back(open.start) {
            return Vec::new();
        }
        // At most one chapter per shard can be in progress.
        let span = self.plan.shard_count() as u64;
        let end = open.end.min(open.start.saturating_add(span));
        let chapters = (open.start..end).filter(|chapter| self.can_begin(*chapter));
        chapters.flat_map(|chapter| self.free_branches(chapter)).collect()
    }

    /// The unfinished branches of a chapter that have no live owner.
    fn free_branches(&self, chapter: u64) -> impl Iterator<Item = Task> + '_ {
        self.plan.tasks_of(chapter).filter(|task| !self.is_taken(*task) && !self.is_done(*task))
    }

    /// Whether all local jobs wait for checkpoints or tables that do not exist.
    pub(crate) fn is_blocked(&self) -> bool {
        self.plan.merged && self.own.jobs().all(|job| self.is_job_blocked(job))
    }

    fn is_job_blocked(&self, job: &JobStatus) -> bool {
        let Task::Branch { chapter, branch } = job.task else { return false };
        let step = self.entry_step(job.shard, chapter);
        let lacks_start = job.phase == Phase::NeedsCheckpoint
            && step > 0
            && self.checkpoints.at(job.shard, step).is_none();
        // A branch that has begun with its shard has its table.
        let begins = job.done == self.plan.branch_steps(chapter, branch).start;
        let reads_table = begins && job.is_idle() && self.plan.layer(job.shard) == 0;
        lacks_start || (reads_table && self.is_without_table(chapter))
    }

    /// Whether the first shard's start and table exist. The other starts can follow during training.
    pub(crate) fn can_begin(&self, chapter: u64) -> bool {
        let start = self.plan.chapter_start(chapter);
        let first = ShardId(0);
        let is_beyond = self.starts.first().is_some_and(|&at| at > start);
        let is_there = start == 0 || is_beyond || self.checkpoints.at(first, start).is_some();
        is_there && !self.is_without_table(chapter)
    }

    /// Whether `chapter` reads a table that does not exist (any more).
    fn is_without_table(&self, chapter: u64) -> bool {
        let table = self.plan.feedback_step(chapter).zip(self.plan.feedback_shard());
        table.is_some_and(|(step, shard)| self.checkpoints.at(shard, step).is_none())
    }

    /// A chapter that this peer trains without a lease, because it is overdue or its result was
    /// unreadable here. A lease would block other peers with the same need.
    pub(crate) fn chapter_to_repeat(&self) -> Option<u64> {
        let first = self.open_chapters().start;
        if self.is_overdue() {
            return Some(first);
        }
        let waits = self.own.jobs.jobs.keys().any(|task| task.in_chapter() > Some(first));
        let end = self.plan.chapter_start(first + 1);
        (waits && self.checkpoints.has_unreadable_from(end)).then_some(first)
    }

    /// The step at which a branch loads `shard`: the chapter's start, or its end if only refreshing is left.
    pub(crate) fn entry_step(&self, shard: ShardId, chapter: u64) -> u64 {
        let end = self.plan.chapter_start(chapter + 1);
        let is_trained = !self.plan.merged
            && self.plan.is_refreshed(shard)
            && self.checkpoints.at(shard, end).is_some();
        if is_trained { end } else { self.plan.chapter_start(chapter) }
    }

    /// The checkpoints that this peer's branches need, most urgent first.
    pub(crate) fn branch_needs(&self) -> Vec<(ShardId, u64)> {
        let mut tables = Vec::new();
        let mut starts = Vec::new();
        for job in self.own.jobs() {
            let Some(chapter) = job.task.in_chapter() else { continue };
            if self.plan.layer(job.shard) == 0 {
                tables.extend(self.plan.feedback_shard().zip(self.plan.feedback_step(chapter)));
            }
            for shard in self.plan.shards().skip(job.shard.index()) {
                let step = self.entry_step(shard, chapter);
                if step > 0 {
                    starts.push((shard, step));
                }
            }
        }
        tables.extend(starts);
        tables
    }

    /// The next free chapter's first-layer starts, to prefetch while this peer trains its last layer.
    pub(crate) fn needs_ahead(&self) -> Vec<(ShardId, u64)> {
        let top = self.plan.model_shards().next_back().map_or(0, |shard| self.plan.layer(shard));
        if (self.plan.is_private() && !self.plan.merged)
            || self.own.branch_jobs().any(|job| self.plan.layer(job.shard) < top)
        {
            return Vec::new();
        }

        let Some(last) = self.own.jobs().rev().find_map(|job| job.task.in_chapter()) else {
            return Vec::new();
        };
        let next = (last..self.plan.chapters())
            .find(|&chapter| self.free_branches(chapter).next().is_some());
        let Some(next) = next else { return Vec::new() };
        self.plan.shards_of(0).map(|shard| (shard, self.plan.chapter_start(next))).collect()
    }

    /// The peers that continue from `step`, and so will fetch its checkpoints anyway.
    pub(crate) fn next_owners_at(&self, step: u64) -> BTreeSet<NodeId> {
        let chapter = self.plan.chapter_of(step);
        if !self.plan.is_by_chapter() || self.plan.chapter_start(chapter) != step {
            return BTreeSet::new();
        }
        let taken = self.plan.tasks_of(chapter).filter(|task| self.is_taken(*task));
        taken.filter_map(|task| self.leases.owner(task)).collect()
    }
}

#[cfg(test)]
#[path = "tests/chapters.rs"]
mod tests;
