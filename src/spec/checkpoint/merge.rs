//! Merges encoded changes and checkpoints row by row, so that no shard has to be decoded as a whole.
//!
//! Rule: the bytes equal those from [`Mean`](crate::ff::Mean) and [`Change::applied`](crate::ff::Change::applied).

use std::ops::Range;

use super::{
    CheckpointError, body::Body, change_body, change_head, check_header, decode, decode_change,
    encode, encode_header, header,
};
use crate::ff::{Delta, Fault, NetworkSpec, RowFormat, RowKind, Shard};

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum MergeError {
    /// The earlier checkpoint is invalid.
    Start(CheckpointError),
    /// The change with this index is invalid.
    Change(usize, CheckpointError),
    /// The result diverged.
    Fault(Fault),
}

/// A shard in the chapter with these steps.
#[derive(Clone)]
pub(crate) struct Cell<'a> {
    pub(crate) spec: &'a NetworkSpec,
    pub(crate) shard: Shard,
    pub(crate) steps: Range<u64>,
}

/// Decodes the next row of `matrix` into `row`, and returns its bytes.
fn next_row<'a>(
    body: &mut &'a [u8],
    matrix: &RowFormat,
    row: &mut Vec<f32>,
) -> Result<&'a [u8], CheckpointError> {
    let bytes = body.split_off(..matrix.encoding.row_len(matrix.columns)).unwrap_or_default();
    row.clear();
    let is_valid = matrix.encoding.read_row(bytes, matrix.columns, matrix.kind, row);
    is_valid.then_some(bytes).ok_or(CheckpointError::Number)
}

impl Cell<'_> {
    /// The mean of two or more changes, each with the step at which its branch ends.
    pub(crate) fn mean(&self, changes: &[(&[u8], u64)]) -> Result<Vec<u8>, MergeError> {
        let Self { spec, shard, .. } = self.clone();
        let end = self.steps.end;
        let mut bodies = Vec::new();
        for (at, (bytes, step)) in changes.iter().enumerate() {
            let body = change_body(bytes, spec, shard, *step, end);
            bodies.push(body.map_err(|error| MergeError::Change(at, error))?);
        }

        // In the mean, a negative variance could no longer be traced to its branch.
        let statistics = spec.statistics(shard);
        let negative = bodies.iter().position(|body| {
            let (words, _) = body[body.len() - 4 * statistics..].as_chunks();
            spec.variances(shard).any(|at| f32::from_le_bytes(words[at]) < 0.0)
        });
        if let Some(at) = negative {
            return Err(MergeError::Change(at, CheckpointError::Number));
        }

        let layout = Body::of_change(spec, shard, end);
        let mut bytes = change_head(spec, shard, end, end);
        bytes.reserve_exact(layout.len());
        let mut sums = Vec::new();
        let mut row = Vec::new();
        let share = 1.0 / changes.len() as f32;
        let parameters = layout.parameters().flat_map(|(values, moments)| [vec![values], moments]);
        for matrix in parameters.flatten().chain([layout.statistics()]) {
            for _ in 0..matrix.rows {
                for (at, body) in bodies.iter_mut().enumerate() {
                    let to = if at == 0 { &mut sums } else { &mut row };
                    next_row(body, &matrix, to).map_err(|error| MergeError::Change(at, error))?;
                    if at > 0 {
                        Delta::add_row(&mut sums, &row);
                    }
                }
                matrix.encoding.scale_row(&mut sums, share, matrix.kind);
                matrix.encoding.put_row(&sums, matrix.kind, &mut bytes);
            }
        }
        Ok(bytes)
    }

    /// The checkpoint at the chapter's end, from that at its start and the mean of `branches` changes.
    pub(crate) fn apply(
        &self,
        start: &[u8],
        mean: &[u8],
        branches: u16,
    ) -> Result<Vec<u8>, MergeError> {
        let Self { spec, shard, .. } = self.clone();
        let Range { start: first, end } = self.steps.clone();
        // Estimating moments needs whole parameters.
        if spec.layers.has_factored_moments() {
            let start = decode(start, spec, shard, first).map_err(MergeError::Start)?;
            let mean = decode_change(mean, spec, shard, end, end).map_err(bad_mean)?;
            let state = mean.applied(spec, &start, first..end, branches);
            return match state.fault() {
                Some(fault) => Err(MergeError::Fault(fault)),
                None => Ok(encode(&state, spec, shard)),
            };
        }

        let before = Body::of_checkpoint(spec, shard, first);
        let after = Body::of_checkpoint(spec, shard, end);
        let read = check_header(start, &header(spec, shard, first));
        let start = read.and_then(|read| before.checked(start, read)).map_err(MergeError::Start)?;
        let change = change_body(mean, spec, shard, end, end).map_err(bad_mean)?;
        let mut to = encode_header(&header(spec, shard, end));
        to.reserve_exact(after.len());
        let mut applying = Applying { start, change, to, row: Vec::new(), old: Vec::new() };
        let layout = Body::of_change(spec, shard, end);
        let in_layer = spec.layer_parameters(shard);
        let derives = end < spec.steps && !spec.sends_moments();
        for (at, ((values, moments), (_, old))) in
            layout.parameters().zip(before.parameters()).enumerate()
        {
            let share =
                derives.then(|| spec.moment_per_change(at < in_layer, first..end, branches));
            if !(applying.values(&values, share)? & applying.moments(&moments)?) {
                let fault = if at < in_layer { Fault::Weights } else { Fault::Head };
                return Err(MergeError::Fault(fault));
            }
            applying.start = &applying.start[old.iter().map(RowFormat::bytes).sum()..];
        }

        applying.moments(&[layout.statistics()])?;
        if spec.variances(shard).any(|at| applying.row[at] < 0.0) {
            return Err(bad_mean(CheckpointError::Number));
        }
        Ok(applying.to)
    }
}

fn bad_mean(error: CheckpointError) -> MergeError {
    MergeError::Change(0, error)
}

/// The rest of both bodies, the result so far, and the current row of each.
struct Applying<'a> {
    start: &'a [u8],
    change: &'a [u8],
    to: Vec<u8>,
    row: Vec<f32>,
    old: Vec<f32>,
}

impl Applying<'_> {
    /// Writes a parameter's values, and with a `share` the first moments that follow from their change. Returns
    /// whether all are in range.
    fn values(&mut self, changes: &RowFormat, share: Option<f32>) -> Result<bool, MergeError> {
        let Self { start, change, to, row, old } = self;
        let exact = RowFormat::signed((changes.rows, changes.columns), Delta::F32);
        let mut fits = true;
        let mut moments = Vec::with_capacity(share.map_or(0, |_| changes.bytes()));
        for _ in 0..changes.rows {
            next_row(change, changes, row).map_err(bad_mean)?;
            next_row(start, &exact, old).map_err(MergeError::Start)?;
            if changes.encoding == Delta::F32 {
                std::mem::swap(old, row);
            } else {
                Delta::add_row(old, row);
            }

            fits &= RowKind::Signed.allows(old);
            Delta::F32.put_row(old, RowKind::Signed, to);
            if let Some(share) = share {
                changes.encoding.scale_row(row, share, RowKind::Signed);
                fits &= RowKind::Signed.allows(row);
                changes.encoding.put_row(row, RowKind::Signed, &mut moments);
            }
        }
        to.extend(moments);
        Ok(fits)
    }

    /// Copies matrices from the change. Returns whether all are in range.
    fn moments(&mut self, matrices: &[RowFormat]) -> Result<bool, MergeError> {
        let mut fits = true;
        for matrix in matrices.iter().flat_map(|matrix| std::iter::repeat_n(matrix, matrix.rows)) {
            self.to.extend(next_row(&mut self.change, matrix, &mut self.row).map_err(bad_mean)?);
            fits &= matrix.kind.allows(&self.row);
        }
        Ok(fits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ff::{Architecture, Change, Key, Mean, Objective, Optimizer, Purpose, ShardState},
        spec::checkpoint::{encode, encode_change},
    };

    const SHARD: Shard = Shard { layer: 0, index: 0 };

    /// A state in which every number has moved.
    fn moved(spec: &NetworkSpec, seed: u64, step: u64) -> ShardState {
        let mut stream = Key::new(seed, Purpose::Data).stream();
        let state = ShardState::init(spec, SHARD);
        let parameters = state.iter().zip(spec.parameters(SHARD)).map(|(own, declared)| {
            let size = own.value.len();
            let mut own = own.clone();
            own.value.mapv_inplace(|x| x + 0.01 * stream.normal());
            own.first = (0..size).map(|_| stream.normal()).collect();
            let seconds = spec.optimizer.for_group(declared.group).second_len(size);
            own.second = (0..seconds).map(|_| stream.unit()).collect();
            own
        });
        let statistics = state.statistics.iter().map(|x| x + seed as f32).collect();
        ShardState::from_parts(parameters.collect::<Vec<_>>(), statistics, step)
    }

    #[test]
    fn rows_give_the_bytes_of_whole_shards() {
        let optimizers = [Optimizer::Sgd, Optimizer::Adam, Optimizer::Muon];
        let deltas = [Delta::F32, Delta::U8, Delta::U4];
        for (optimizer, delta) in
            optimizers.into_iter().flat_map(|optimizer| deltas.map(|of| (optimizer, of)))
        {
            let layers: Architecture = "3x9x9,5c3p2+7c3".parse().unwrap();
            let spec = NetworkSpec::default_for(Objective::Softmax, optimizer, layers, 3);
            let spec = &NetworkSpec { delta, steps: 9, ..spec };
            for steps in [3..6, 6..9] {
                let start = moved(spec, 1, steps.start);
                let end = steps.end;
                let changes = [2, 3, 4]
                    .map(|seed| Change::between(spec, SHARD, &start, moved(spec, seed, 0)));
                let sent =
                    [0, 1, 2].map(|at| encode_change(&changes[at], spec, SHARD, at as u64, end));
                let mut mean = Mean::of(changes[0].clone());
                for change in &changes[1..] {
                    mean.add(change);
                }
                let mean = mean.finish(spec);
                let cell = Cell { spec, shard: SHARD, steps: steps.clone() };
                let bytes = cell.mean(&[0, 1, 2].map(|at| (&sent[at][..], at as u64))).unwrap();
                assert_eq!(bytes, encode_change(&mean, spec, SHARD, end, end));
                let before = encode(&start, spec, SHARD);
                let after = mean.applied(spec, &start, steps, 3);
                assert_eq!(cell.apply(&before, &bytes, 3), Ok(encode(&after, spec, SHARD)));

                assert!(matches!(cell.apply(&before[1..], &bytes, 3), Err(MergeError::Start(_))));
                let mut spoiled = bytes.clone();
                *spoiled.last_chunk_mut().unwrap() = (-1.0_f32).to_le_bytes();
                assert_eq!(
                    cell.apply(&before, &spoiled, 3),
                    Err(bad_mean(CheckpointError::Number))
                );
                let cut = [(&sent[0][..], 0), (&sent[1][..sent[1].len() - 1], 1)];
                assert!(matches!(cell.mean(&cut), Err(MergeError::Change(1, _))));
            }
        }
    }
}
