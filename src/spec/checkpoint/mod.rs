//! A shard's state as bytes, which peers store, send and hash.
//!
//! Rule: equal states give equal bytes. Decoding requires the announced step, the exact length and
//! finite numbers, and only the spec determines how much is allocated.
//!
//! Layout: a header (bincode, fixed-width little-endian), then each of [`NetworkSpec::parameters`]
//! as f32 with its moments encoded as [`ff::Delta`], then the running statistics. The last
//! checkpoint of a run has no moments. The feedback shard stores one byte per training sample.

mod body;
#[cfg(feature = "net")]
mod merge;

use bincode::config::{Configuration, Fixint, Limit, LittleEndian};
use ffp2p_proto::{NodeId, ShardId};
use ndarray::Array2;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use self::body::{Body, Reader};
use crate::ff::{self, Change, FeedbackTable, NetworkSpec, Optimizer, Shard, ShardState};

pub use self::body::CheckpointError;
#[cfg(feature = "net")]
pub(crate) use self::merge::{Cell, MergeError};

/// The author of checkpoints that were trained without a network.
pub(crate) const NO_NODE: NodeId = NodeId([0; 32]);

const MAGIC: [u8; 8] = *b"ffp2p-cp";

/// Changes whenever the layout does.
const VERSION: u32 = 2;

pub(crate) const HEADER_LIMIT: usize = 128;

const CONFIG: Configuration<LittleEndian, Fixint, Limit<HEADER_LIMIT>> =
    bincode::config::standard().with_fixed_int_encoding().with_limit::<HEADER_LIMIT>();

/// Identifies the cell.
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

/// The length of a checkpoint after `step` steps, with the header rounded up to its limit.
pub(crate) fn encoded_len(spec: &NetworkSpec, shard: Shard, step: u64) -> usize {
    HEADER_LIMIT + Body::of_checkpoint(spec, shard, step).len()
}

/// The length of the checkpoints of all shards at one step.
pub(crate) fn checkpoints_len(spec: &NetworkSpec) -> u64 {
    spec.shards().into_iter().map(|shard| encoded_len(spec, shard, 0) as u64).sum()
}

/// An upper bound on the length of a run's checkpoints, changes, tables and activation batches.
pub(crate) fn most_len(spec: &NetworkSpec) -> usize {
    // Later checkpoints have no more moments than the first one.
    let lengths = spec.shards().into_iter().flat_map(|shard| {
        [encoded_len(spec, shard, 0), change_len(spec, shard), ff::encoded_len(spec, shard)]
    });
    // An epoch may end with less than a batch of unused samples.
    let samples = (spec.steps_per_epoch as usize + 1).saturating_mul(spec.batch_size);
    let table = spec.feedback_shard().map_or(0, |_| HEADER_LIMIT + samples);
    lengths.fold(table, usize::max)
}

/// Encodes a state, which must belong to this shard and spec.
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
    // Writing a small fixed-width header to memory cannot fail.
    let written = bincode::serde::encode_into_std_write(header, &mut bytes, CONFIG);
    debug_assert!(written.is_ok(), "the header outgrew its limit");
    bytes
}

/// Returns the header and its length.
fn decode_header<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, usize), CheckpointError> {
    bincode::serde::decode_from_slice(bytes, CONFIG).map_err(|_| CheckpointError::Header)
}

/// The shard and the step of the checkpoint that begins with these bytes.
pub(crate) fn identify(start: &[u8], spec: &NetworkSpec) -> Option<(ShardId, u64)> {
    let (found, _): (Header, _) = decode_header(start).ok()?;
    let at =
        spec.shards().into_iter().position(|shard| header(spec, shard, found.step) == found)?;
    Some((ShardId(at as u16), found.step))
}

/// Returns the header's length if it is the expected one.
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

/// Decodes the feedback table after `step` steps from untrusted bytes.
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
    let expected = read + samples;
    let found = bytes.len();
    if found != expected {
        return Err(CheckpointError::Length { expected, found });
    }
    FeedbackTable::from_parts(spec, bytes[read..].to_vec(), step).ok_or(CheckpointError::Number)
}

/// Decodes a shard's state after `step` steps from untrusted bytes. The spec must be valid.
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

/// As [`decode`], but drops the optimiser state, which is most of the data.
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
    Ok(ShardState::new(parameters.into_iter().map(|parameter| parameter.value), statistics))
}

/// Decodes only the head's output layer; the other numbers are not checked.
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

/// Checks header and length.
fn open<'a>(
    bytes: &'a [u8],
    spec: &'a NetworkSpec,
    shard: Shard,
    step: u64,
) -> Result<Reader<'a>, CheckpointError> {
    let read = check_header(bytes, &header(spec, shard, step))?;
    Body::of_checkpoint(spec, shard, step).open(bytes, read)
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ChangeHeader {
    cell: Header,
    /// The end of the chapter, in steps.
    chapter_end: u64,
}

fn change_header(spec: &NetworkSpec, shard: Shard, step: u64, chapter_end: u64) -> ChangeHeader {
    let mut cell = header(spec, shard, step);
    cell.magic = CHANGE_MAGIC;
    ChangeHeader { cell, chapter_end }
}

/// The encoded header of a change.
fn change_head(spec: &NetworkSpec, shard: Shard, step: u64, chapter_end: u64) -> Vec<u8> {
    encode_header(&change_header(spec, shard, step, chapter_end))
}

/// The body of a change, if its header and its length are right.
fn change_body<'a>(
    bytes: &'a [u8],
    spec: &NetworkSpec,
    shard: Shard,
    step: u64,
    chapter_end: u64,
) -> Result<&'a [u8], CheckpointError> {
    let (found, read): (ChangeHeader, usize) = decode_header(bytes)?;
    if found != change_header(spec, shard, step, chapter_end) {
        return Err(CheckpointError::Other);
    }
    Body::of_change(spec, shard, chapter_end).checked(bytes, read)
}

const CHANGE_MAGIC: [u8; 8] = *b"ffp2p-ch";

/// Encodes a shard's change up to `step`, in the chapter that ends after `chapter_end` steps.
///
/// The bytes are like a checkpoint's, but the values are quantised like the moments.
#[must_use]
pub fn encode_change(
    change: &Change,
    spec: &NetworkSpec,
    shard: Shard,
    step: u64,
    chapter_end: u64,
) -> Vec<u8> {
    let mut bytes = change_head(spec, shard, step, chapter_end);
    let body = Body::of_change(spec, shard, chapter_end);
    body.write(change.parameters.iter(), &change.statistics, &mut bytes);
    bytes
}

/// An upper bound on the length of a shard's changes.
pub(crate) fn change_len(spec: &NetworkSpec, shard: Shard) -> usize {
    HEADER_LIMIT + Body::of_change(spec, shard, 0).len()
}

/// The inverse of [`encode_change`], for untrusted bytes. The spec must be valid.
///
/// # Errors
/// If the bytes are not exactly such a change.
pub fn decode_change(
    bytes: &[u8],
    spec: &NetworkSpec,
    shard: Shard,
    step: u64,
    chapter_end: u64,
) -> Result<Change, CheckpointError> {
    let body = change_body(bytes, spec, shard, step, chapter_end)?;
    let reader = Body::of_change(spec, shard, chapter_end).open(body, 0)?;
    let (parameters, statistics) = reader.read(true)?;
    Ok(Change { parameters, statistics })
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod change_tests {
    use super::*;
    use crate::ff::{Architecture, Delta, Objective, Optimizer, ShardState};

    #[test]
    fn a_change_reads_back_and_others_are_refused() {
        let shard = Shard { layer: 0, index: 0 };
        for (optimizer, layers) in
            [(Optimizer::Sgd, "5,3"), (Optimizer::Adam, "5,3"), (Optimizer::Muon, "1x4x4,3c3,2")]
        {
            for delta in [Delta::F32, Delta::U8, Delta::U4] {
                let layers: Architecture = layers.parse().unwrap();
                let spec = NetworkSpec::default_for(Objective::Softmax, optimizer, layers, 2);
                let spec = NetworkSpec { delta, branches: 2, steps: 30, ..spec };
                let start = ShardState::init(&spec, shard);
                let end = {
                    let other = NetworkSpec { seed: 2, ..spec.clone() };
                    ShardState { step: 5, ..ShardState::init(&other, shard) }
                };
                let change = Change::between(&spec, shard, &start, end);
                let bytes = encode_change(&change, &spec, shard, 5, 10);
                assert!(bytes.len() <= change_len(&spec, shard));
                assert_eq!(decode_change(&bytes, &spec, shard, 5, 10), Ok(change));
                for (step, end) in [(10, 10), (5, 20)] {
                    assert!(decode_change(&bytes, &spec, shard, step, end).is_err());
                }
                for len in 0..bytes.len() {
                    assert!(decode_change(&bytes[..len], &spec, shard, 5, 10).is_err());
                }
                let longer = [&bytes[..], &[0]].concat();
                assert!(decode_change(&longer, &spec, shard, 5, 10).is_err());
            }
        }
    }

    #[test]
    fn after_the_last_chapter_no_moments_are_sent() {
        let shard = Shard { layer: 0, index: 0 };
        let spec = NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, vec![5, 3], 2);
        let spec = NetworkSpec { delta: Delta::U8, branches: 2, steps: 10, ..spec };
        let start = ShardState::init(&spec, shard);
        let change =
            Change::between(&spec, shard, &start, ShardState { step: 10, ..start.clone() });
        let bytes = encode_change(&change, &spec, shard, 10, 10);
        let read = decode_change(&bytes, &spec, shard, 10, 10).unwrap();
        assert!(
            read.parameters
                .iter()
                .all(|parameter| parameter.first.is_empty() && parameter.second.is_empty())
        );
    }
}
