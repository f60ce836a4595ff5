//! A branch's change as bytes: like a checkpoint, but the values are quantised like the moments.

use serde::{Deserialize, Serialize};

use super::{CheckpointError, body::Body, decode_header, encode_header, header};
use crate::ff::{Change, NetworkSpec, Shard};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ChangeHeader {
    cell: super::Header,
    /// The end of the chapter, in steps.
    chapter_end: u64,
}

fn change_header(spec: &NetworkSpec, shard: Shard, step: u64, chapter_end: u64) -> ChangeHeader {
    let mut cell = header(spec, shard, step);
    cell.magic = CHANGE_MAGIC;
    ChangeHeader { cell, chapter_end }
}

/// The encoded header of a change.
pub(super) fn change_head(
    spec: &NetworkSpec,
    shard: Shard,
    step: u64,
    chapter_end: u64,
) -> Vec<u8> {
    encode_header(&change_header(spec, shard, step, chapter_end))
}

/// The body of a change, if its header and its length are right.
pub(super) fn change_body<'a>(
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
    super::HEADER_LIMIT + Body::of_change(spec, shard, 0).len()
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
mod tests {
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
