//! A loaded shard: its state, its running loss, and its encoding at the end of a chapter.

use std::ops::Range;

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash, RunPlan};

use super::commands::{Blob, BranchEnd};
use crate::{
    ff::{Change, FeedbackTable, NetworkSpec, Shard, ShardState},
    spec::checkpoint,
};

pub(super) enum State {
    Shard(Box<ShardState>),
    Feedback(FeedbackTable),
}

impl State {
    /// Steps done.
    pub(super) fn step(&self) -> u64 {
        match self {
            Self::Shard(state) => state.step,
            Self::Feedback(table) => table.step(),
        }
    }
}

pub(super) struct Loaded {
    /// The load number.
    pub(super) load: u64,
    pub(super) state: State,
    /// The weights at the chapter's start, if the run merges changes.
    start: Option<Box<ShardState>>,
    /// Sum of the losses of the chapter so far.
    loss: f64,
    /// Steps in that sum.
    steps: u32,
}

impl Loaded {
    /// Training starts at step `begin`. `is_merged` is set if chapters end by merging changes.
    pub(super) fn new(load: u64, mut state: State, begin: u64, is_merged: bool) -> Self {
        let mut start = None;
        if let State::Shard(state) = &mut state {
            start = is_merged.then(|| Box::new(state.copy_weights()));
            state.step = begin;
        }
        Self { load, state, start, loss: 0.0, steps: 0 }
    }

    /// Adds the loss of a step.
    pub(super) fn add(&mut self, loss: f32) {
        self.loss += f64::from(loss);
        self.steps += 1;
    }

    /// Ends a branch of `chapter`. If [`is_last_use`] holds, the shard is left empty and must be dropped.
    pub(super) fn finish(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        plan: &RunPlan,
        chapter: Range<u64>,
    ) -> BranchEnd {
        let mean = self.loss / f64::from(self.steps.max(1));
        self.loss = 0.0;
        self.steps = 0;
        let bytes = match (&mut self.state, &mut self.start) {
            (State::Shard(state), Some(start)) => {
                let step = state.step;
                // From here on the shard needs only its weights, so the change can have its moments.
                let weights = if is_last_use(plan) {
                    ShardState::from_parts([], Vec::new(), step)
                } else {
                    ShardState { step, ..state.copy_weights() }
                };
                let end = std::mem::replace(&mut **state, weights);
                let change = Change::between(spec, shard, start, end);
                if plan.is_by_chapter() {
                    checkpoint::encode_change(&change, spec, shard, step, chapter.end)
                } else {
                    **state = change.applied(spec, start, chapter, 1);
                    **start = state.copy_weights();
                    checkpoint::encode(state, spec, shard)
                }
            }
            (State::Shard(state), None) => checkpoint::encode(state, spec, shard),
            (State::Feedback(table), _) => checkpoint::encode_table(table, spec),
        };
        BranchEnd::new(hashed(bytes), mean)
    }
}

/// Whether the step that ends a branch is the last use of its loaded shard.
pub(super) fn is_last_use(plan: &RunPlan) -> bool {
    plan.is_by_chapter() && plan.merged && !plan.refreshed
}

pub(crate) fn hashed(bytes: impl Into<Bytes>) -> Blob {
    let bytes = bytes.into();
    (BlobRef { hash: Hash::of(&bytes), size: bytes.len() as u64 }, bytes)
}
