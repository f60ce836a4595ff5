//! A shard's state as bytes and back: peers store, send and hash those.
//!
//! Rule: canonical and exact. Equal states give equal bytes, and bytes are taken only if they are
//! of the step that was announced, every length follows from the spec, every number is finite, and
//! nothing is left over. Whatever the bytes say, nothing is allocated that the spec does not ask for.
//!
//! Layout: a header (bincode, fixed-width little-endian integers), then raw little-endian f32:
//! weights, their first and second moments, the same for bias, the head's hidden layer and head, then the running statistics. Moments
//! are encoded as the run encodes what a chapter changes ([`Delta`]). After
//! the run's last step there are none, because nothing is trained from there. The feedback shard
//! has a byte a training sample instead.

use bincode::config::{Configuration, Fixint, Limit, LittleEndian};
use ndarray::Array2;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

mod body;
mod change;
mod error;

use self::body::{Body, Reader};
pub(crate) use self::change::change_len;
pub use self::change::{decode_change, encode_change};
pub use self::error::CheckpointError;
use crate::ff::{self, FeedbackTable, NetworkSpec, Optimizer, Shard, ShardState};

/// The first bytes of a checkpoint.
const MAGIC: [u8; 8] = *b"ffp2p-cp";

/// The layout of the bytes. Another layout has another number.
const VERSION: u32 = 2;

/// The most bytes a header can have.
const HEADER_LIMIT: usize = 128;

/// Little-endian, fixed width, never more than the limit.
const CONFIG: Configuration<LittleEndian, Fixint, Limit<HEADER_LIMIT>> =
    bincode::config::standard().with_fixed_int_encoding().with_limit::<HEADER_LIMIT>();

/// The cell whose numbers follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    magic: [u8; 8],
    version: u32,
    layer: u32,
    shard: u32,
    inputs: u32,
    width: u32,
    classes: u32,
    optimizer: Optimizer,
    step: u64,
}

/// The header of the feedback shard's table of `samples` entries at a step.
fn table_header(spec: &NetworkSpec, samples: usize, step: u64) -> Header {
    Header {
        magic: MAGIC,
        version: VERSION,
        layer: spec.depth() as u32,
        shard: 0,
        inputs: spec.classes as u32,
        width: samples as u32,
        classes: spec.classes as u32,
        optimizer: spec.optimizer,
        step,
    }
}

/// The header of a shard of a spec at a step.
fn header(spec: &NetworkSpec, shard: Shard, step: u64) -> Header {
    Header {
        magic: MAGIC,
        version: VERSION,
        layer: shard.layer as u32,
        shard: shard.index as u32,
        inputs: spec.input_width(shard) as u32,
        width: spec.width(shard) as u32,
        classes: spec.classes as u32,
        optimizer: spec.optimizer,
        step,
    }
}

/// The length of a shard's checkpoint after `step` steps, bytes, to within some of its header.
pub(crate) fn encoded_len(spec: &NetworkSpec, shard: Shard, step: u64) -> usize {
    HEADER_LIMIT + Body::of_checkpoint(spec, shard, step).len()
}

/// The length that no checkpoint, change, table or activation batch of a run exceeds, bytes.
pub(crate) fn most_len(spec: &NetworkSpec) -> usize {
    let lengths = |shard| {
        // Later checkpoints have no more moments than the first one.
        [encoded_len(spec, shard, 0), change_len(spec, shard), ff::encoded_len(spec, shard)]
    };
    // The last samples of an epoch may fill no batch.
    let samples = (spec.steps_per_epoch as usize + 1).saturating_mul(spec.batch_size);
    let table = spec.feedback_shard().map_or(0, |_| HEADER_LIMIT + samples);
    spec.shards().into_iter().flat_map(lengths).fold(table, usize::max)
}

/// The bytes of a shard's state. The state has to be one of this shard of this spec.
#[must_use]
pub fn encode(state: &ShardState, spec: &NetworkSpec, shard: Shard) -> Vec<u8> {
    let mut bytes = encode_header(&header(spec, shard, state.step));
    Body::of_checkpoint(spec, shard, state.step).write(state.iter(), &state.statistics, &mut bytes);
    bytes
}

/// The bytes of the feedback shard's table.
#[must_use]
pub fn encode_table(table: &FeedbackTable, spec: &NetworkSpec) -> Vec<u8> {
    let mut bytes = encode_header(&table_header(spec, table.labels().len(), table.step()));
    bytes.extend(table.labels());
    bytes
}

fn encode_header(header: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    // A header of fixed-width fields under the limit encodes into memory without fail.
    let written = bincode::serde::encode_into_std_write(header, &mut bytes, CONFIG);
    debug_assert!(written.is_ok(), "the header outgrew its limit");
    bytes
}

/// The header that bytes begin with, and its length.
fn decode_header<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, usize), CheckpointError> {
    bincode::serde::decode_from_slice(bytes, CONFIG).map_err(|_| CheckpointError::Header)
}

/// The length of the header that bytes begin with, which has to be this one.
fn check_header(bytes: &[u8], expected: &Header) -> Result<usize, CheckpointError> {
    let (found, read): (Header, usize) = decode_header(bytes)?;
    if found == *expected {
        return Ok(read);
    }
    let step = found.step;
    if found == (Header { step, ..expected.clone() }) {
        return Err(CheckpointError::Step { expected: expected.step, found: step });
    }
    Err(CheckpointError::Other)
}

/// The feedback shard's table of `samples` entries after `step` steps, in bytes that may come from
/// anyone.
///
/// # Errors
/// If the bytes are not exactly such a table.
pub fn decode_table(
    bytes: &[u8],
    spec: &NetworkSpec,
    samples: usize,
    step: u64,
) -> Result<FeedbackTable, CheckpointError> {
    let read = check_header(bytes, &table_header(spec, samples, step))?;
    let (expected, found) = (read + samples, bytes.len());
    if found != expected {
        return Err(CheckpointError::Length { expected, found });
    }
    FeedbackTable::from_parts(spec, bytes[read..].to_vec(), step).ok_or(CheckpointError::Number)
}

/// The shard's state after `step` steps, in bytes that may come from anyone. The spec has to be one
/// that passes its check.
///
/// # Errors
/// If the bytes are not exactly the checkpoint of that cell of this spec.
pub fn decode(
    bytes: &[u8],
    spec: &NetworkSpec,
    shard: Shard,
    step: u64,
) -> Result<ShardState, CheckpointError> {
    let (parameters, statistics) = open(bytes, spec, shard, step)?.read(true)?;
    Ok(ShardState::from_parts(parameters, statistics, step))
}

/// As [`decode`], but without the part that only training needs, which is most of it.
///
/// # Errors
/// As [`decode`].
pub fn decode_weights(
    bytes: &[u8],
    spec: &NetworkSpec,
    shard: Shard,
    step: u64,
) -> Result<ShardState, CheckpointError> {
    let (parameters, statistics) = open(bytes, spec, shard, step)?.read(false)?;
    Ok(ShardState::new(parameters.into_iter().map(|it| it.value), statistics))
}

/// The head alone of a shard's state; the rest is not checked.
///
/// # Errors
/// If the header, the length or the head are not those of this cell of this spec.
pub fn decode_head(
    bytes: &[u8],
    spec: &NetworkSpec,
    shard: Shard,
    step: u64,
) -> Result<Array2<f32>, CheckpointError> {
    open(bytes, spec, shard, step)?.read_head()
}

/// The numbers of a shard whose bytes have the right header and length.
fn open<'a>(
    bytes: &'a [u8],
    spec: &'a NetworkSpec,
    shard: Shard,
    step: u64,
) -> Result<Reader<'a>, CheckpointError> {
    let read = check_header(bytes, &header(spec, shard, step))?;
    Body::of_checkpoint(spec, shard, step).open(bytes, read)
}

#[cfg(test)]
mod tests;
