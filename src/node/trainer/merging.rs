//! Merges the changes of a chapter's branches into a checkpoint.
//!
//! Rule: the result depends only on the inputs and their order, so every peer gets the same bytes.

use bytes::Bytes;
use ffp2p_proto::RunPlan;

use super::{commands::Merged, loaded_shard::hashed};
use crate::{
    ff::{Fault, Shard},
    spec::checkpoint::{self, Cell},
    train::schedule::Schedule,
};

pub(super) enum MergeError<'a> {
    /// These bytes are not a valid change or checkpoint of the shard.
    Bad(&'a Bytes),
    /// The result diverged.
    Fault(Fault),
}

/// The inputs of a merge.
#[derive(Clone, Copy)]
pub(super) struct Parts<'a> {
    /// Steps done at the earlier checkpoint.
    pub(super) from: u64,
    /// The earlier checkpoint; `None` for the initial state.
    pub(super) start: Option<&'a Bytes>,
    /// One chapter's branch changes, or the means of several chapters.
    pub(super) changes: &'a [Bytes],
    pub(super) are_means: bool,
}

/// The checkpoint of a shard after `step` steps, where a chapter ends, and the mean of its changes.
pub(super) fn merge<'a>(
    schedule: &Schedule,
    plan: &RunPlan,
    shard: Shard,
    step: u64,
    parts: Parts<'a>,
) -> Result<Merged, MergeError<'a>> {
    let cell = |chapter| Cell {
        spec: schedule.network(),
        shard,
        steps: plan.chapter_start(chapter)..plan.chapter_start(chapter + 1),
    };
    let last = plan.chapter_ending(step);
    let mut means = parts.changes.to_vec();
    if !parts.are_means && means.len() > 1 {
        let ends = (0..).map(|branch| plan.branch_steps(last, branch).end);
        let changes: Vec<_> = parts.changes.iter().map(|change| &change[..]).zip(ends).collect();
        means = vec![cell(last).mean(&changes).map_err(|error| parts.blame(error, 0))?.into()];
    }

    let mut state = parts.start.cloned().unwrap_or_else(|| schedule.first_checkpoint(shard));
    for (chapter, (at, mean)) in (plan.chapter_of(parts.from)..).zip(means.iter().enumerate()) {
        let next = cell(chapter).apply(&state, mean, plan.branches_of(chapter));
        // Valid changes whose sum overflows are nobody's fault.
        let changes = if means.len() == parts.changes.len() { parts.changes } else { &[] };
        state = next.map_err(|error| Parts { changes, ..parts }.blame(error, at))?.into();
    }
    let mean = means.pop().ok_or(MergeError::Fault(Fault::Weights))?;
    Ok(Merged { checkpoint: hashed(state), mean: hashed(mean) })
}

impl<'a> Parts<'a> {
    /// The cause of an error whose changes are counted from `first` on.
    fn blame(self, error: checkpoint::MergeError, first: usize) -> MergeError<'a> {
        let (bad, error) = match error {
            checkpoint::MergeError::Start(error) => (self.start, error),
            checkpoint::MergeError::Change(at, error) => (self.changes.get(first + at), error),
            checkpoint::MergeError::Fault(fault) => return MergeError::Fault(fault),
        };
        tracing::warn!(%error, "an input of a chapter's merge was not usable");
        bad.map_or(MergeError::Fault(Fault::Weights), MergeError::Bad)
    }
}
