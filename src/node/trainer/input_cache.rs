//! Caches the last decoded input of each kind, because the shards of a layer read the same input in turn.

use bytes::Bytes;

use crate::{
    ff::{Activations, Batch, DecodeError, FeedbackTable, NetworkSpec, Shard, decode, decode_all},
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

struct CachedTable {
    bytes: Bytes,
    table: FeedbackTable,
}

/// The input of the first layer.
struct CachedImages {
    step: u64,
    /// The feedback table that it was made with.
    table_bytes: Option<Bytes>,
    input: Batch,
}

/// The batches of the layer below, and their concatenated activations.
struct CachedBatches {
    batches: Vec<Bytes>,
    activations: Activations,
}

#[derive(Default)]
pub(super) struct InputCache {
    table: Option<CachedTable>,
    images: Option<CachedImages>,
    batches: Option<CachedBatches>,
}

impl InputCache {
    /// The input of a shard of the first layer.
    pub(super) fn images(
        &mut self,
        schedule: &mut Schedule,
        step: u64,
        reads: StepInputs<'_>,
    ) -> Result<&Batch, UnreadableError> {
        let table_bytes = reads.feedback.map(|(bytes, _)| bytes);
        let images = match self.images.take() {
            Some(cached)
                if cached.step == step
                    && cached.table_bytes.as_ref().map(address) == table_bytes.map(address) =>
            {
                cached
            }
            stale => {
                let buffer = stale.map(|cached| cached.input.pixels).unwrap_or_default();
                let table = match reads.feedback {
                    Some((bytes, table_step)) => Some(self.table(schedule, bytes, table_step)?),
                    None => None,
                };
                let input = schedule.batch(step, table, buffer);
                CachedImages { step, table_bytes: table_bytes.cloned(), input }
            }
        };
        Ok(&self.images.insert(images).input)
    }

    fn table(
        &mut self,
        schedule: &Schedule,
        bytes: &Bytes,
        step: u64,
    ) -> Result<&FeedbackTable, UnreadableError> {
        let cached = match self.table.take() {
            Some(cached) if cached.table.step() == step && cached.bytes == *bytes => cached,
            stale => {
                // Free the old table before the new one is decoded.
                drop(stale);
                let table =
                    checkpoint::decode_table(bytes, schedule.network(), schedule.samples(), step)?;
                CachedTable { bytes: bytes.clone(), table }
            }
        };
        Ok(&self.table.insert(cached).table)
    }

    /// The input of a shard above the first layer.
    pub(super) fn batches(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        reads: StepInputs<'_>,
    ) -> Result<&Activations, UnreadableError> {
        let addresses = reads.inputs.iter().map(address);
        let batches = match self.batches.take() {
            Some(cached) if cached.batches.iter().map(address).eq(addresses) => cached,
            stale => {
                let below = Shard { layer: shard.layer - 1, index: 0 };
                let buffer = stale.map(|cached| cached.activations);
                let activations = decode_all(reads.inputs, spec, below, buffer)?;
                CachedBatches { batches: reads.inputs.to_vec(), activations }
            }
        };
        Ok(&self.batches.insert(batches).activations)
    }
}

/// Identifies a buffer. The address is unique as long as the cache holds the buffer.
fn address(bytes: &Bytes) -> (*const u8, usize) {
    (bytes.as_ptr(), bytes.len())
}
