//! This peer's own state, as its duties last published it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::{Audits, BlobRef, FitFiles, NodeId, Piece, ShardId, Task, Time};

/// A job's position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It waits for the checkpoint to start from.
    NeedsCheckpoint,
    /// The trainer reads the checkpoint of this step, or begins without one.
    Loading(Option<u64>),
    /// The trainer has the shard.
    Ready,
}

/// The progress of a local task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JobStatus {
    pub(crate) task: Task,
    /// The shard that it trains now.
    pub(crate) shard: ShardId,
    pub(crate) phase: Phase,
    /// Names the load that the trainer answers to.
    pub(crate) load: u64,
    /// Steps done.
    pub(crate) done: u64,
    /// The next step to hand to the trainer; more than `done` while steps are in flight.
    pub(crate) next: u64,
    /// Steps whose batches were emitted; behind `done` in a refreshed shard.
    pub(crate) emitted: u64,
    /// The next step to refresh; ahead of `emitted` while steps are in flight.
    pub(crate) next_refresh: u64,
}

impl JobStatus {
    pub(crate) fn is_ready(&self) -> bool {
        self.phase == Phase::Ready
    }

    /// Whether no step is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.next == self.done && self.next_refresh == self.emitted
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct JobsView {
    pub(crate) jobs: BTreeMap<Task, JobStatus>,
    /// For each job, the shards whose next batch was not announced.
    pub(crate) missing: BTreeMap<ShardId, Vec<ShardId>>,
    /// Batches to fetch: step, blob and holder.
    pub(crate) announced: Vec<(u64, BlobRef, NodeId)>,
    /// Changes to fetch for merging, and peers that have them.
    pub(crate) changes: Vec<(BlobRef, NodeId)>,
    /// Load and step of each step in flight.
    pub(crate) in_trainer: Vec<(u64, u64)>,
    /// Bytes of the branches' unread batches.
    pub(crate) bytes: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct BatchesView {
    /// Unbroken runs of batches that this peer made and still holds, by shard.
    pub(crate) runs: BTreeMap<ShardId, Vec<Range<u64>>>,
    pub(crate) bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ScoringView {
    /// What this peer scores, from the moment its turn comes.
    pub(crate) evaluating: Option<Piece>,
    /// Whether the scorer has its checkpoints.
    pub(crate) under_way: bool,
    /// Whether the current score needs more than the pauses of the training.
    pub(crate) is_long: bool,
    /// Epochs that could be scored and that nobody scores.
    pub(crate) waiting: usize,
}

impl ScoringView {
    /// Whether scores pile up. One epoch waits whenever its scorer's lease is still on the way.
    pub(crate) fn is_behind(&self) -> bool {
        self.waiting > 1
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ChecksView {
    /// The starts of the check that this peer is about to do.
    pub(crate) wanted: Vec<(ShardId, u64)>,
    /// Whether the seal lacks a check.
    pub(crate) is_open: bool,
    /// Whether this peer is doing one of those.
    pub(crate) is_checking: bool,
    /// Whether that takes turns with the training.
    pub(crate) is_urgent: bool,
    /// Whether it is of a sample, and needs more than the pauses of the training.
    pub(crate) is_long: bool,
    pub(crate) counts: Audits,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FitView {
    pub(crate) files: FitFiles,
    /// The file to fetch, with a holder.
    pub(crate) source: Option<(BlobRef, NodeId)>,
    pub(crate) is_computing: bool,
    /// Whether the run has a quick model, which this peer lacks.
    pub(crate) is_missing: bool,
    /// Whether the quick model is missing, or may be about to change.
    pub(crate) is_open: bool,
}

/// This peer's status and the duties' views.
#[derive(Debug, Default)]
pub(crate) struct Own {
    /// The speed in millions of multiply-accumulates a second; 0 when unknown.
    pub(crate) speed: u64,
    /// The link, in bytes per ms.
    pub(crate) link: Option<u64>,
    /// Whether it takes turns with the other wireless peers on one channel.
    pub(crate) is_wireless: bool,
    pub(crate) is_testing_link: bool,
    /// Whether its data set is still arriving.
    pub(crate) is_downloading: bool,
    /// The size of a branch's results, for as long as none is known.
    pub(crate) expected_branch_bytes: u64,
    /// Another peer's branch that it trains too.
    pub(crate) backup: Option<Task>,
    /// Whether the trainer has the first open chapter as a whole.
    pub(crate) has_whole_chapter: bool,
    /// When it was asked to leave.
    pub(crate) leaving: Option<Time>,
    pub(crate) paused: bool,
    /// When it got the whole model.
    pub(crate) complete: Option<Time>,
    /// When that model got its seal.
    pub(crate) sealed: Option<Time>,
    pub(crate) jobs: JobsView,
    pub(crate) batches: BatchesView,
    /// Since when each local shard has lacked inputs or room for outputs.
    pub(crate) lacking: BTreeMap<ShardId, Time>,
    /// Own shards, and the steps at which each will be given away instead of trained.
    pub(crate) moves: BTreeSet<(ShardId, u64)>,
    /// Checkpoints to rebuild from means.
    pub(crate) routes: BTreeSet<(ShardId, u64)>,
    /// Shards that must recompute batches for a starving reader.
    pub(crate) starving: BTreeSet<ShardId>,
    pub(crate) scoring: ScoringView,
    pub(crate) fit: FitView,
    pub(crate) checks: ChecksView,
    /// The checkpoints that open checks begin with.
    pub(crate) check_starts: BTreeSet<(ShardId, u64)>,
}

impl Own {
    pub(crate) fn job(&self, shard: ShardId) -> Option<&JobStatus> {
        self.jobs.jobs.get(&Task::Shard(shard))
    }

    pub(crate) fn jobs(&self) -> impl DoubleEndedIterator<Item = &JobStatus> {
        self.jobs.jobs.values()
    }

    /// The jobs whose task is a shard.
    pub(crate) fn shard_jobs(&self) -> impl Iterator<Item = &JobStatus> {
        self.jobs().filter(|job| job.task.shard().is_some())
    }

    /// The jobs whose task is a branch.
    pub(crate) fn branch_jobs(&self) -> impl Iterator<Item = &JobStatus> {
        self.jobs().filter(|job| job.task.shard().is_none())
    }

    pub(crate) fn has_batch(&self, shard: ShardId, step: u64) -> bool {
        self.batches.runs.get(&shard).is_some_and(|runs| runs.iter().any(|run| run.contains(&step)))
    }

    /// Batches of `shard` before `step` that it still holds.
    pub(crate) fn batches_before(&self, shard: ShardId, step: u64) -> u64 {
        let runs = self.batches.runs.get(&shard).into_iter().flatten();
        runs.map(|run| run.end.min(step).saturating_sub(run.start)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_counted_in_their_runs() {
        let mut own = Own::default();
        own.batches.runs.insert(ShardId(1), vec![2..4, 6..9]);
        let held: Vec<u64> = (0..10).filter(|step| own.has_batch(ShardId(1), *step)).collect();
        assert_eq!(held, [2, 3, 6, 7, 8]);
        assert_eq!(
            [0, 3, 5, 7, 20].map(|step| own.batches_before(ShardId(1), step)),
            [0, 1, 2, 3, 5]
        );
        assert!(!own.has_batch(ShardId(0), 2) && own.batches_before(ShardId(0), 9) == 0);
    }
}
