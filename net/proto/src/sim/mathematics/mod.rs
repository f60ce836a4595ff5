//! The computation of steps, and the sequential run that it makes.
//!
//! Rule: [`Mathematics`] is a function of its arguments. The sequential run calls it in order, the
//! simulated nodes call it whenever and wherever a cell is theirs, and the bytes must be equal.

pub(crate) mod fake_training;
pub(crate) mod reference;
pub(crate) mod shapes;

use std::fmt;

use crate::{BlobRef, Hash, RunPlan, Score, ShardId, speed_test_len};

/// Test samples that an evaluation pretends to look at.
const SAMPLES: u32 = 10_000;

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

/// A hash of length-prefixed parts.
pub(crate) fn mix(purpose: &str, numbers: &[u64], parts: &[&[u8]]) -> Hash {
    let mut hasher = blake3::Hasher::new();
    hasher.update(purpose.as_bytes());
    for number in numbers {
        hasher.update(&number.to_le_bytes());
    }
    for part in parts {
        hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
    }
    Hash(*hasher.finalize().as_bytes())
}

/// One hash for a whole model: that of its last checkpoints, in shard order.
pub fn model_hash(checkpoints: &[Hash]) -> Hash {
    let parts: Vec<&[u8]> = checkpoints.iter().map(|hash| hash.0.as_slice()).collect();
    mix("model", &[], &parts)
}

/// The loss reported with a checkpoint, in millionths: any number that the state determines.
pub(crate) fn loss_micro(state: &BlobRef) -> u64 {
    u64::from(state.hash.0[0]) * 3_906
}

/// The result of evaluating these checkpoints: any numbers that they determine.
pub(crate) fn score(epoch: u64, checkpoints: &[&[u8]]) -> Score {
    let found = mix("score", &[epoch], checkpoints);
    let part = |at: usize| (u32::from(found.0[at]) << 8 | u32::from(found.0[at + 1])) % SAMPLES;
    Score { epoch, samples: SAMPLES, softmax_correct: part(0), other_correct: part(2) }
}
