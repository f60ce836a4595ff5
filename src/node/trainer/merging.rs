//! Merges the changes of a chapter's branches into a checkpoint.
//!
//! Rule: the result depends only on the inputs and their order, so every peer gets the same bytes.

use bytes::Bytes;
use ffp2p_proto::Plan;

use super::{commands::Blob, loaded_shard::hashed};
use crate::{
    checkpoint::{self, decode_change, encode_change},
    ff::{Fault, Mean, NetworkSpec, Shard, ShardState},
    schedule::Schedule,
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
    /// That checkpoint; `None` for the initial state.
    pub(super) start: Option<&'a Bytes>,
    /// One chapter's branch changes, or the means of several chapters.
    pub(super) changes: &'a [Bytes],
    pub(super) are_means: bool,
}

/// The checkpoint of a shard after `step` steps, where a chapter ends, and the mean of its changes.
pub(super) fn merge<'a>(
    schedule: &Schedule,
    plan: &Plan,
    shard: Shard,
    step: u64,
    parts: Parts<'a>,
) -> Result<(Blob, Blob), MergeError<'a>> {
    let spec = schedule.network();
    let begin = match parts.start {
        Some(bytes) => checkpoint::decode_weights(bytes, spec, shard, parts.from)
            .map_err(|error| refused(&error, bytes))?,
        None => schedule.first_state(shard),
    };
    let (state, mean) = if parts.are_means {
        apply_means(spec, plan, shard, begin, parts)?
    } else {
        mean_of(spec, plan, shard, step, &begin, parts)?
    };
    match state.fault() {
        Some(fault) => Err(MergeError::Fault(fault)),
        None => Ok((hashed(checkpoint::encode(&state, spec, shard)), hashed(mean))),
    }
}

/// Averages a chapter's branch changes. Returns the new state and the encoded mean.
fn mean_of<'a>(
    spec: &NetworkSpec,
    plan: &Plan,
    shard: Shard,
    step: u64,
    begin: &ShardState,
    parts: Parts<'a>,
) -> Result<(ShardState, Bytes), MergeError<'a>> {
    let chapter = plan.chapter_ending(step);
    let mut mean: Option<Mean> = None;
    for (branch, bytes) in (0..).zip(parts.changes) {
        let end = plan.branch_steps(chapter, branch).end;
        let change =
            decode_change(bytes, spec, shard, end, step).map_err(|error| refused(&error, bytes))?;
        match &mut mean {
            Some(mean) => mean.add(&change),
            None => mean = Some(Mean::of(change)),
        }
    }
    let Some(mean) = mean else { return Err(MergeError::Fault(Fault::Weights)) };
    let mean = mean.finish(spec);
    let bytes = match parts.changes {
        [one] => one.clone(),
        _ => Bytes::from(encode_change(&mean, spec, shard, step, step)),
    };
    let branches = plan.branches_of(chapter);
    Ok((mean.applied(spec, begin, parts.from..step, branches), bytes))
}

/// Applies the means of consecutive chapters. Returns the new state and the last mean.
fn apply_means<'a>(
    spec: &NetworkSpec,
    plan: &Plan,
    shard: Shard,
    begin: ShardState,
    parts: Parts<'a>,
) -> Result<(ShardState, Bytes), MergeError<'a>> {
    let (mut state, mut last) = (begin, Bytes::new());
    for (chapter, bytes) in (plan.chapter_of(parts.from)..).zip(parts.changes) {
        let steps = plan.chapter_start(chapter)..plan.chapter_start(chapter + 1);
        let mean = decode_change(bytes, spec, shard, steps.end, steps.end)
            .map_err(|error| refused(&error, bytes))?;
        state = mean.applied(spec, &state, steps, plan.branches_of(chapter));
        last = bytes.clone();
    }
    Ok((state, last))
}

fn refused<'a>(error: &checkpoint::CheckpointError, bytes: &'a Bytes) -> MergeError<'a> {
    tracing::warn!(%error, "an input of a chapter's merge was not usable");
    MergeError::Bad(bytes)
}
