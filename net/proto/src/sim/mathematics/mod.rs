//! The computation of steps, and the sequential run that it makes.
//!
//! Rule: [`Mathematics`] is a function of its arguments. The sequential run calls it in order, the
//! simulated nodes call it whenever and wherever a cell is theirs, and the bytes must be equal.

pub(crate) mod digest;
pub(crate) mod fake_training;
pub(crate) mod private;
pub(crate) mod reference;
pub(crate) mod shapes;

use std::fmt;

use crate::{BlobRef, Hash, RunPlan, ShardId, speed_test_len};

/// The computation of a step: hashes that stand for training, or real training.
pub trait Mathematics: fmt::Debug {
    /// The state of `shard` before its first step, as canonical bytes.
    fn initial(&self, shard: ShardId) -> Vec<u8>;

    /// One step of `shard`: its next state and its activation batch. `inputs` are the batches of the
    /// shards below, in order; a shard of the lowest layer has none, and may have `feedback`, a
    /// checkpoint of the feedback shard.
    fn train(
        &self,
        shard: ShardId,
        step: u64,
        state: &[u8],
        inputs: &[&[u8]],
        feedback: Option<&[u8]>,
    ) -> (Vec<u8>, Vec<u8>);

    /// The activation batch of `shard` for `step`, computed with its `state` at the chapter's end.
    fn refresh(
        &self,
        shard: ShardId,
        step: u64,
        state: &[u8],
        inputs: &[&[u8]],
        feedback: Option<&[u8]>,
    ) -> Vec<u8>;

    /// The state in which a branch begins `shard` at `step`: that of its chapter's start.
    fn begin(&self, shard: ShardId, step: u64, start: &[u8]) -> Vec<u8>;

    /// The change that a branch made to `shard`, from its chapter's start to its own end.
    fn change(&self, shard: ShardId, start: &[u8], end: &[u8]) -> Vec<u8>;

    /// Merges changes, or their mean, into `start`. Returns the state after `step` steps, and the mean.
    ///
    /// # Errors
    /// The index of the first invalid change.
    fn merge(
        &self,
        shard: ShardId,
        step: u64,
        start: &[u8],
        changes: &[&[u8]],
    ) -> Result<(Vec<u8>, Vec<u8>), usize>;

    /// Whether `state` is a state of `shard` after `step` steps.
    fn is_state(&self, shard: ShardId, step: u64, state: &[u8]) -> bool;

    /// Whether `bytes` decode as a batch. Needed only if a machine lies.
    fn is_batch(&self, _bytes: &[u8]) -> bool {
        true
    }

    /// The size for which these bytes count, on the network and in a store.
    fn size(&self, bytes: &[u8]) -> u64 {
        bytes.len() as u64
    }
}

pub(crate) fn blob(mathematics: &dyn Mathematics, bytes: &[u8]) -> BlobRef {
    let hash = Hash::of(bytes);
    let size = speed_test_len(&hash).map_or_else(|| mathematics.size(bytes), |len| len as u64);
    BlobRef { hash, size }
}

/// The size of all results of a branch.
pub(crate) fn branch_bytes(mathematics: &dyn Mathematics, plan: &RunPlan) -> u64 {
    plan.model_shards()
        .map(|shard| {
            let state = mathematics.initial(shard);
            let result =
                if plan.merges(shard) { mathematics.change(shard, &state, &state) } else { state };
            mathematics.size(&result)
        })
        .sum()
}
