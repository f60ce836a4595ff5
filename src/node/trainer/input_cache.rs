//! Caches the last decoded input of each kind, because the shards of a layer read the same input in turn.

use bytes::Bytes;

use crate::{
    ff::{
        Activations, DecodeError, FeedbackTable, FirstInput, NetworkSpec, Shard, decode, decode_all,
    },
    spec::checkpoint::{self, CheckpointError},
    train::schedule::Schedule,
};

#[derive(Clone, Copy)]
pub(super) struct StepInputs<'a> {
    /// The activation batches of the shards below.
    pub(super) inputs: &'a [Bytes],
    /// For the first layer: the feedback table and its expected step.
    pub(super) feedback: Option<(&'a Bytes, u64)>,
}

impl<'a> StepInputs<'a> {
    /// The first batch that fails to decode.
    pub(super) fn unreadable(&self, spec: &NetworkSpec, shard: Shard) -> Option<&'a Bytes> {
        let below = Shard { layer: shard.layer.checked_sub(1)?, index: 0 };
        self.inputs.iter().find(|bytes| decode(bytes, spec, below).is_err())
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum UnreadableError {
    #[error(transparent)]
    Batch(#[from] DecodeError),
    #[error("the table of wrong labels: {0}")]
    Table(#[from] CheckpointError),
}

#[derive(Default)]
pub(super) struct InputCache {
    table: Option<(Bytes, FeedbackTable)>,
    /// The step, the table's bytes, and the input of the first layer.
    images: Option<(u64, Option<Bytes>, FirstInput)>,
    /// The batches of the layer below, and their concatenated activations.
    batch: Option<(Vec<Bytes>, Activations)>,
}

impl InputCache {
    /// The input of a shard of the first layer.
    pub(super) fn images(
        &mut self,
        schedule: &mut Schedule,
        step: u64,
        reads: StepInputs<'_>,
    ) -> Result<&FirstInput, UnreadableError> {
        let is_cached = |(at, bytes, _): &(u64, Option<Bytes>, FirstInput)| {
            *at == step
                && bytes.as_ref().map(address) == reads.feedback.map(|(table, _)| address(table))
        };
        let images = match self.images.take() {
            Some(cached) if is_cached(&cached) => cached,
            old => {
                let old = old.map(|(_, _, input)| input.pixels).unwrap_or_default();
                let table = match reads.feedback {
                    Some((bytes, of)) => Some(self.table(schedule, bytes, of)?),
                    None => None,
                };
                (
                    step,
                    reads.feedback.map(|(table, _)| table.clone()),
                    schedule.first_input(step, table, old),
                )
            }
        };
        Ok(&self.images.insert(images).2)
    }

    fn table(
        &mut self,
        schedule: &Schedule,
        bytes: &Bytes,
        step: u64,
    ) -> Result<&FeedbackTable, UnreadableError> {
        let cached =
            self.table.take().filter(|(cached, table)| table.step() == step && cached == bytes);
        let table = match cached {
            Some(cached) => cached,
            None => {
                let spec = schedule.network();
                let samples = schedule.samples();
                (bytes.clone(), checkpoint::decode_table(bytes, spec, samples, step)?)
            }
        };
        Ok(&self.table.insert(table).1)
    }

    /// The input of a shard above the first layer.
    pub(super) fn batches(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        reads: StepInputs<'_>,
    ) -> Result<&Activations, UnreadableError> {
        let is_cached = |(bytes, _): &(Vec<Bytes>, Activations)| {
            bytes.iter().map(address).eq(reads.inputs.iter().map(address))
        };
        let batch = match self.batch.take() {
            Some(cached) if is_cached(&cached) => cached,
            old => {
                let below = Shard { layer: shard.layer - 1, index: 0 };
                let old = old.map(|(_, activations)| activations);
                (reads.inputs.to_vec(), decode_all(reads.inputs, spec, below, old)?)
            }
        };
        Ok(&self.batch.insert(batch).1)
    }
}

/// Identifies a buffer. The address is unique as long as the cache holds the buffer.
fn address(bytes: &Bytes) -> (*const u8, usize) {
    (bytes.as_ptr(), bytes.len())
}
