//! This peer's training: one job for each unfinished task that it owns.
//!
//! Rule: steps go to the trainer in order, and answers for an earlier load are discarded.

mod branch;
mod inputs;
mod job;
mod merges;
mod shard;
mod trainer;
pub(crate) mod whole_chapters;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::known::Known;
use crate::known::own::{JobsView, Phase};
use crate::outbox::{Outbox, Signal};
use crate::{Batch, BlobRef, Hash, Lease, Merge, NodeId, RunPlan, ShardId, Task};
use job::{Job, Work};
use merges::Merger;
use trainer::InTrainer;

/// A step that the trainer has answered, and the load under which it was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Answered {
    pub(crate) load: u64,
    pub(crate) step: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Jobs {
    jobs: BTreeMap<Task, Job>,
    trainer: InTrainer,
    merger: Merger,
    /// The changes to fetch, and peers that have them.
    wanted: Vec<(BlobRef, NodeId)>,
    /// Whether the published view is stale.
    changed: bool,
}

impl Jobs {
    /// Opens, closes and loads jobs according to the leases.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        if known.plan().is_by_chapter() {
            self.follow(known, out);
            self.merge(known, out);
            return self.load_branches(known, out);
        }

        for shard in known.plan().shards() {
            let task = Task::Shard(shard);
            if !self.jobs.contains_key(&task) && shard::must_reopen(shard, known) {
                self.jobs.insert(task, shard::new(shard, known));
                self.changed = true;
            }
        }

        let tasks: Vec<Task> = self.jobs.keys().copied().collect();
        for task in tasks {
            let Some(job) = self.jobs.get_mut(&task) else { continue };
            let before = job.status;
            let ends = shard::settle(job, known, &mut self.trainer, out);
            self.changed |= job.status != before;
            if ends {
                self.end(task, out);
            }
        }
    }

    pub(crate) fn queue_short_steps(&mut self, plan: &RunPlan) {
        self.trainer.queue_short_steps(plan);
    }

    /// Follows a new lease on a shard at once. Branches wait for [`Self::follow`].
    pub(crate) fn on_lease(&mut self, lease: Lease, known: &Known, out: &mut Outbox) {
        let Task::Shard(shard) = lease.task else { return };
        self.changed = true;
        if lease.owner == known.me() {
            self.jobs.entry(lease.task).or_insert_with(|| shard::new(shard, known));
        } else if let Some(job) = self.jobs.remove(&lease.task) {
            shard::close(job, out);
        }
    }

    /// Opens a job for each branch that is this peer's, and closes the others.
    pub(crate) fn follow(&mut self, known: &Known, out: &mut Outbox) {
        let open = known.open_chapters();
        let again = known.chapter_to_repeat();
        let tasks = again.into_iter().flat_map(|chapter| known.plan().tasks_of(chapter));
        let own = known
            .leases()
            .of(known.me())
            .map(|lease| lease.task)
            .chain(tasks)
            .chain(known.own().backup);
        let due = own.filter(|task| {
            let chapter = branch::chapter(*task);
            // Running or overdue work is not given up for a change that may never be delivered.
            let insists = self.jobs.contains_key(task)
                || again == Some(chapter)
                || known.own().backup == Some(*task);
            let is_done = if insists { known.is_done_here(*task) } else { known.is_done(*task) };
            known.takes_work() && open.contains(&chapter) && !is_done
        });
        let due: Vec<Task> = due.collect();

        let over: Vec<Task> =
            self.jobs.keys().copied().filter(|task| !due.contains(task)).collect();
        for task in over {
            self.close(task, out);
        }
        for task in due {
            let before = self.jobs.len();
            self.jobs.entry(task).or_insert_with(|| branch::new(task, known));
            self.changed |= self.jobs.len() > before;
        }
    }

    fn merge(&mut self, known: &Known, out: &mut Outbox) {
        self.merger.settle(known, out);
        let wanted = self.merger.wanted(known);
        self.changed |= wanted != self.wanted;
        self.wanted = wanted;
    }

    pub(crate) fn follow_means(&mut self, known: &Known, out: &mut Outbox) {
        self.merger.follow(known, out);
    }

    pub(crate) fn merged(
        &mut self,
        shard: ShardId,
        step: u64,
        outcome: Merge,
        known: &Known,
        out: &mut Outbox,
    ) {
        self.merger.merged(shard, step, outcome, known, out);
    }

    /// Loads each branch's current shard once its checkpoint is here.
    fn load_branches(&mut self, known: &Known, out: &mut Outbox) {
        let tasks: Vec<Task> = self.jobs.keys().copied().collect();
        for task in tasks {
            let Some(job) = self.jobs.get_mut(&task) else { continue };
            let before = job.status.shard;
            if !job.is_loaded() && !branch::skip(job, known) {
                self.close(task, out);
                continue;
            }
            self.changed |= job.status.shard != before;
            if !branch::can_load(job, known) {
                continue;
            }

            let shard = job.status.shard;
            let mut loaded = self.jobs.iter();
            let loaded = loaded.find(|(_, job)| job.status.shard == shard && job.is_loaded());
            if let Some((&other, job)) = loaded {
                // The trainer holds one copy of a shard. The lower chapter goes first, but in a merged
                // run a loaded branch is only evicted while it lacks its table.
                let can_continue = known.plan().merged && !branch::lacks_table(job, known);
                if other < task || can_continue {
                    continue;
                }
                self.restart(other, known, out);
            }

            if let Some(job) = self.jobs.get_mut(&task) {
                branch::load(job, known, &mut self.trainer, out);
                self.changed = true;
            }
        }
    }

    /// Fills the trainer's queue, starting with the shard or chapter that is furthest behind.
    pub(crate) fn hand_out(&mut self, known: &Known, out: &mut Outbox) {
        while self.trainer.has_room() {
            if known.plan().is_by_chapter() {
                let ready = self
                    .jobs
                    .iter()
                    .filter_map(|(&task, job)| Some((task, branch::due(job, known)?)));
                let next = ready.min_by_key(|(task, _)| branch::urgency(&self.jobs[task], known));
                let Some((task, step)) = next else { return };
                let reads = self.jobs.get(&task).and_then(|job| branch::reads(job, step, known));
                let Some(reads) = reads else {
                    self.restart(task, known, out);
                    continue;
                };
                self.begin(task, step, reads, known, out);
            } else {
                let due = self.jobs.iter().filter_map(|(&task, job)| {
                    shard::due(job, known, &self.trainer).map(|(step, reads)| (step, task, reads))
                });
                let next = due.min_by_key(|&(step, task, _)| (step, task));
                let Some((step, task, reads)) = next else { return };
                self.begin(task, step, reads, known, out);
            }
        }
    }

    fn begin(&mut self, task: Task, step: u64, reads: Vec<Hash>, known: &Known, out: &mut Outbox) {
        if let Some(job) = self.jobs.get_mut(&task) {
            job.begin(step, reads, known, &mut self.trainer, out);
            self.changed = true;
        }
    }

    pub(crate) fn loaded(&mut self, load: u64, ok: bool, known: &Known, out: &mut Outbox) {
        self.trainer.loaded(load, out);
        self.changed = true;
        if let Some(job) = self.jobs.values_mut().find(|job| job.status.load == load) {
            job.loaded(ok, known, out);
        }
    }

    pub(crate) fn trained(
        &mut self,
        step: Answered,
        batch: Option<BlobRef>,
        checkpoint: Option<(BlobRef, u64)>,
        known: &Known,
        out: &mut Outbox,
    ) {
        let fresh = batch.into_iter().chain(checkpoint.map(|(blob, _)| blob));
        let Some(task) = self.take_in(step, fresh, out) else { return };
        let Some(job) = self.jobs.get_mut(&task) else { return };
        if matches!(job.work, Work::Shard(_)) {
            if shard::trained(job, step.step, batch, checkpoint, known, out) {
                self.end(task, out);
            }
        } else if !branch::trained(job, step.step, batch, checkpoint, known, out) {
            self.restart(task, known, out);
        }
    }

    pub(crate) fn refreshed(
        &mut self,
        step: Answered,
        batch: BlobRef,
        known: &Known,
        out: &mut Outbox,
    ) {
        let Some(task) = self.take_in(step, [batch].into_iter(), out) else { return };
        let Some(job) = self.jobs.get_mut(&task) else { return };
        if matches!(job.work, Work::Branch(_)) {
            branch::refreshed(job, step.step, batch, known, out);
        } else if shard::refreshed(job, step.step, batch, known, out) {
            self.end(task, out);
        }
    }

    /// Holds the `fresh` blobs of a step and returns its task; `None` if the load is stale.
    fn take_in(
        &mut self,
        step: Answered,
        fresh: impl Iterator<Item = BlobRef> + Clone,
        out: &mut Outbox,
    ) -> Option<Task> {
        self.changed = true;
        out.hold_all(fresh.clone().map(|blob| blob.hash));
        self.trainer.end(step.load, step.step, out);
        let mut jobs = self.jobs.values().map(|job| job.status);
        let found = jobs.find(|job| job.load == step.load && job.is_ready());
        if found.is_none() {
            out.release_all(fresh.map(|blob| blob.hash));
        }
        found.map(|job| job.task)
    }

    /// The trainer refused a step, perhaps because of the input `bad`.
    pub(crate) fn refused(
        &mut self,
        step: Answered,
        bad: Option<Hash>,
        known: &Known,
        out: &mut Outbox,
    ) {
        self.changed = true;
        self.trainer.end(step.load, step.step, out);
        let found = self.jobs.values_mut().find(|job| job.status.load == step.load);
        let Some(job) = found else { return };
        if matches!(job.work, Work::Shard(_)) {
            return shard::refused(job, step.step, bad, known, out);
        }
        branch::refused(job, bad, known, out);
        let task = job.status.task;
        self.restart(task, known, out);
    }

    /// Records the announced batches that a job will soon read.
    pub(crate) fn announced(
        &mut self,
        sender: NodeId,
        batches: &[Batch],
        known: &Known,
        out: &mut Outbox,
    ) {
        self.changed = true;
        let window = known.config().window;
        let steps = known.plan().steps;
        for job in self.jobs.values_mut().filter(|job| job.status.is_ready()) {
            let room = job.status.next..job.status.next.saturating_add(window).min(steps);
            if let Some(inputs) = shard::inputs(job) {
                inputs.announce(sender, known.me(), batches, &room, out);
            }
        }
    }

    pub(crate) fn fetched(&mut self, hash: Hash, out: &mut Outbox) {
        self.changed = true;
        let ready = self.jobs.values_mut().filter(|job| job.status.is_ready());
        for inputs in ready.filter_map(shard::inputs) {
            inputs.fetched(hash, out);
        }
    }

    pub(crate) fn not_delivered(&mut self, hash: Hash, from: NodeId) {
        self.changed = true;
        for inputs in self.jobs.values_mut().filter_map(shard::inputs) {
            inputs.not_delivered(hash, from);
        }
    }

    /// The batches that `peer` announced and that jobs will read.
    pub(crate) fn announced_by(&self, peer: NodeId) -> Vec<Hash> {
        let inputs = self.jobs.values().filter_map(|job| match &job.work {
            Work::Shard(inputs) => Some(inputs),
            Work::Branch(_) => None,
        });
        inputs.flat_map(|inputs| inputs.announced_by(peer)).collect()
    }

    pub(crate) fn lost(&mut self, hash: Hash, known: &Known, out: &mut Outbox) {
        self.changed = true;
        let loads = self.trainer.lost(hash, out);
        self.merger.lost(hash, out);
        for job in self.jobs.values_mut() {
            if loads.contains(&job.status.load) {
                job.status.phase = Phase::NeedsCheckpoint;
            }
            if matches!(job.work, Work::Shard(_)) {
                shard::lost(job, hash, known, out);
            }
        }

        let spoiled = self.jobs.iter().filter(|(_, job)| branch::needs(job, hash));
        for task in Vec::from_iter(spoiled.map(|(&task, _)| task)) {
            self.restart(task, known, out);
        }
    }

    /// Restarts the work on `chapter` and later chapters, and all shards.
    pub(crate) fn roll_back(&mut self, chapter: u64, known: &Known, out: &mut Outbox) {
        for task in Vec::from_iter(self.jobs.keys().copied()) {
            if task.in_chapter().is_some_and(|at| at >= chapter) {
                self.close(task, out);
            } else if task.shard().is_some()
                && let Some(job) = self.jobs.remove(&task)
            {
                shard::close(job, out);
            }
        }
        for &lease in known.leases().of(known.me()) {
            self.on_lease(lease, known, out);
        }
        self.merger.roll_back(chapter);
    }

    fn end(&mut self, task: Task, out: &mut Outbox) {
        if let Some(job) = self.jobs.remove(&task) {
            let shard = job.status.shard;
            shard::close(job, out);
            self.changed = true;
            out.signal(Signal::Ended(shard));
        }
    }

    fn restart(&mut self, task: Task, known: &Known, out: &mut Outbox) {
        self.close(task, out);
        self.jobs.insert(task, branch::new(task, known));
    }

    fn close(&mut self, task: Task, out: &mut Outbox) {
        if let Some(job) = self.jobs.remove(&task) {
            branch::close(job, out);
            self.changed = true;
        }
    }

    /// The view for other duties, if it changed since the last call.
    pub(crate) fn view(&mut self) -> Option<JobsView> {
        if !std::mem::take(&mut self.changed) {
            return None;
        }
        let jobs = self.jobs.iter().map(|(&task, job)| (task, job.status)).collect();
        let mut view = JobsView { jobs, in_trainer: self.trainer.steps(), ..JobsView::default() };
        view.changes.clone_from(&self.wanted);
        for job in self.jobs.values() {
            view.bytes = view.bytes.saturating_add(branch::bytes(job));
            let Work::Shard(inputs) = &job.work else { continue };
            view.missing.insert(job.status.shard, inputs.missing(job.status.next));
            if job.status.is_ready() {
                view.announced.extend(inputs.to_fetch(job.status.next));
            }
        }
        Some(view)
    }
}
