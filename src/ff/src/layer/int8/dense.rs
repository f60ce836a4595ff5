//! The two products of a dense layer in 8-bit integers. Its weights, inputs and results remain floats.
//!
//! | product | left factor, 7 bits | right factor, 8 bits |
//! |---|---|---|
//! | forward | inputs, with a range for each sample | weights, with a scale for each input |
//! | gradient | inputs, with a range for each input | gradients, with a scale for each unit |
//!
//! The weights are scaled by rows, so that rounding reads them only once, and the large weights of the label slots do
//! not coarsen the others. Those scales vary along the summed axis, and are therefore folded into the inputs.
//!
//! Dense layers use floats by default: a dense weight is used only a few hundred times in a step, so quantizing it pays
//! only in wide layers.
//!
//! Rule: each sum is exact, and each scale comes from a whole row or column, so threads change no bit.

use ffp2p_kernels::{COLUMNS, Factors, Kernel, Line, MAX_STEPS, Product, Steps, TERMS};
use ndarray::{Array2, ArrayView2, Axis};

use crate::layer::product::Backward;
use crate::layer::quantized::{
    PANEL, ROWS, RowScale, TOP, magnitude, put, scales, update_maxima, word,
};
use crate::numerics::Buffers;
use crate::numerics::kernel::ranges;
use crate::numerics::matrix::{flat, matrix};
use crate::numerics::reductions::{add, byte};
use crate::numerics::rows::Rows;
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, column_share, each, map, share};

/// The longest sum that cannot overflow.
pub(crate) const MAX_TERMS: usize = MAX_STEPS * TERMS;

const PANEL_COLUMNS: usize = PANEL * COLUMNS;

/// The rows of some columns of a matrix.
fn rows_of(matrix: ArrayView2<'_, f32>) -> impl Iterator<Item = &[f32]> {
    (0..matrix.nrows()).map(move |row| {
        matrix.index_axis_move(Axis(0), row).to_slice().expect("matrices here are row-major")
    })
}

/// Turns each row into bytes by `round`. For every [`TERMS`] rows, `emit` gets a word for each column.
/// Missing rows and the rest of the last block are zeros.
fn interleave(
    matrix: ArrayView2<'_, f32>,
    mut round: impl FnMut(&[f32], &mut [u8]),
    mut emit: impl FnMut(usize, &[u32]),
) {
    let columns = matrix.ncols();
    let mut rows = rows_of(matrix);
    let mut words = vec![0; columns.next_multiple_of(COLUMNS)];
    let mut bytes = [(); TERMS].map(|()| vec![0; columns]);
    for line in 0..matrix.nrows().div_ceil(TERMS) {
        for to in &mut bytes {
            match rows.next() {
                Some(row) => round(row, to),
                None => to.fill(0),
            }
        }
        let [a, b, c, d] = &bytes;
        vectorized!(for (to, (((a, b), c), d)) in
            words.iter_mut().zip(a.iter().zip(b).zip(c).zip(d))
        {
            *to = word([*a, *b, *c, *d]);
        });
        emit(line, &words);
    }
}

/// A right factor: blocks of columns, with a line for every [`TERMS`] rows.
struct RightFactor {
    blocks: Vec<Line>,
    lines: usize,
}

impl RightFactor {
    fn with_room((rows, columns): (usize, usize), buffers: &mut Buffers) -> Self {
        let lines = rows.div_ceil(TERMS);
        Self { blocks: buffers.lines.take(columns.div_ceil(COLUMNS) * lines), lines }
    }
}

/// The weights as a right factor, and the scale of each row.
fn round_weights(
    weights: &Array2<f32>,
    buffers: &mut Buffers,
    workers: &dyn Workers,
) -> (RightFactor, Vec<f32>) {
    let (rows, columns) = weights.dim();
    let mut factor = RightFactor::with_room(weights.dim(), buffers);
    let mut row_scales = vec![0.0; rows];
    let part = share(rows, TERMS, workers);
    // A thread writes some lines of every block.
    let mut targets: Vec<Vec<&mut [Line]>> = (0..rows.div_ceil(part)).map(|_| Vec::new()).collect();
    for block in factor.blocks.chunks_mut(factor.lines) {
        let pieces = targets.iter_mut().zip(block.chunks_mut(part / TERMS));
        pieces.for_each(|(target, lines)| target.push(lines));
    }
    let parts = flat(weights).chunks(part * columns).zip(row_scales.chunks_mut(part)).zip(targets);
    each(workers, parts, |((rows, row_scales), mut blocks)| {
        let mut row_scales = row_scales.iter_mut();
        let round = |row: &[f32], to: &mut [u8]| {
            vectorized!({
                let largest = row.iter().fold(0, |most, weight| magnitude(*weight).max(most));
                let (scale, inverse) = scales(largest, TOP);
                row_scales.next().into_iter().for_each(|to| *to = scale);
                to.iter_mut().zip(row).for_each(|(to, weight)| *to = byte(weight * inverse));
            });
        };
        interleave(matrix(rows, columns), round, |line, words| {
            for (block, words) in blocks.iter_mut().zip(words.as_chunks::<COLUMNS>().0) {
                *block[line].words() = *words;
            }
        });
    });
    (factor, row_scales)
}

/// Overwrites `outputs` with `inputs` times `weights`, which has at most [`MAX_TERMS`] rows.
pub(crate) fn forward(
    inputs: Rows<'_>,
    weights: &Array2<f32>,
    outputs: &mut Array2<f32>,
    buffers: &mut Buffers,
    workers: &dyn Workers,
) {
    let (samples, terms) = inputs.dim();
    let (right, row_scales) = round_weights(weights, buffers, workers);
    let stride = right.lines * TERMS;
    // A row of ones follows the samples. Its product is the sum of each column.
    let mut left = buffers.bytes.take((samples + 1) * stride);
    left[samples * stride..].fill(1);
    let mut sample_scales = vec![RowScale::default(); samples];
    let part = share(samples, 1, workers);
    let parts = left.chunks_mut(part * stride).zip(sample_scales.chunks_mut(part));
    each(workers, parts.enumerate(), |(at, (bytes, found))| {
        let mut scaled = vec![0.0; terms];
        let mut scratch = Vec::new();
        let samples = (at * part..).zip(bytes.chunks_exact_mut(stride));
        vectorized!(for ((sample, bytes), found) in samples.zip(found) {
            let row = inputs.read(sample, 0..terms, &mut scratch);
            let all = scaled.iter_mut().zip(row).zip(&row_scales);
            all.for_each(|((to, input), scale)| *to = input * scale);
            *found = RowScale::quantize(&scaled, bytes);
            bytes[terms..].fill(1);
        });
    });

    let factors = Factors::new(Kernel::chosen(), &left, &right.blocks, right.lines);
    let part = share(weights.ncols(), COLUMNS, workers);
    each(workers, outputs.axis_chunks_iter_mut(Axis(1), part).enumerate(), |(at, mut outputs)| {
        let first = at * part;
        let mut sums = vec![0; ROWS * PANEL_COLUMNS];
        let mut totals = [0; PANEL_COLUMNS];
        for columns in ranges(first..first + outputs.ncols(), PANEL_COLUMNS) {
            let blocks = columns.start / COLUMNS..columns.end.div_ceil(COLUMNS);
            let width = blocks.len() * COLUMNS;
            factors.multiply(samples..samples + 1, blocks.clone(), &mut totals[..width]);
            for rows in ranges(0..samples, ROWS) {
                factors.multiply(rows.clone(), blocks.clone(), &mut sums[..rows.len() * width]);
                vectorized!(for (sample, sums) in rows.zip(sums.chunks_exact(width)) {
                    let RowScale { lowest, step } = sample_scales[sample];
                    let row = outputs.row_mut(sample).into_slice().unwrap_or_default();
                    let to = &mut row[columns.start - first..columns.end - first];
                    for ((to, sum), total) in to.iter_mut().zip(sums).zip(&totals) {
                        *to = *sum as f32 * step + *total as f32 * lowest;
                    }
                });
            }
        }
    });
    buffers.bytes.give(left);
    buffers.lines.give(right.blocks);
}

/// The factors of the weights' gradient, for at most [`MAX_TERMS`] samples.
pub(in crate::layer) struct GradientFactors {
    /// Blocks of inputs, laid out as those of a right factor.
    left: Vec<u8>,
    right: RightFactor,
    steps: Steps,
    /// The ranges of the inputs, in parts of `part` inputs.
    inputs: Vec<InputRanges>,
    part: usize,
    units: UnitSums,
}

/// For each unit: the scale of its bytes, the sum of its rounded gradients, and what rounding took from that sum.
#[derive(Default)]
struct UnitSums {
    scales: Vec<f32>,
    rounded: Vec<f32>,
    lost: Vec<f32>,
}

/// For each input, over the samples: its value is `lowest` plus `step` times its byte.
struct InputRanges {
    lowest: Vec<f32>,
    steps: Vec<f32>,
    inverses: Vec<f32>,
    means: Vec<f32>,
}

impl InputRanges {
    fn of(samples: ArrayView2<'_, f32>) -> Self {
        let mut lowest = samples.row(0).to_vec();
        let mut highest = lowest.clone();
        let mut means = vec![0.0; samples.ncols()];
        vectorized!(for row in rows_of(samples) {
            for ((lowest, highest), x) in lowest.iter_mut().zip(&mut highest).zip(row) {
                *lowest = if *x < *lowest { *x } else { *lowest };
                *highest = if *x > *highest { *x } else { *highest };
            }
            add(&mut means, row);
        });
        means.iter_mut().for_each(|sum| *sum /= samples.nrows() as f32);
        let scale = |(highest, lowest): (&f32, &f32)| scales(magnitude(highest - lowest), TOP);
        let (steps, inverses) = highest.iter().zip(&lowest).map(scale).unzip();
        Self { lowest, steps, inverses, means }
    }

    fn round(&self, row: &[f32], to: &mut [u8]) {
        let ranges = self.lowest.iter().zip(&self.inverses);
        vectorized!(for ((to, x), (lowest, inverse)) in to.iter_mut().zip(row).zip(ranges) {
            // The mask keeps the kernels equal, whatever the input.
            *to = byte((x - lowest) * inverse) & 127;
        });
    }
}

/// Writes some inputs into their blocks of the left factor.
fn round_inputs(samples: ArrayView2<'_, f32>, left: &mut [u8], lines: usize) -> InputRanges {
    let inputs = InputRanges::of(samples);
    let emit = |line: usize, words: &[u32]| {
        let blocks = left.as_chunks_mut::<TERMS>().0.chunks_exact_mut(lines * COLUMNS);
        for (block, words) in blocks.zip(words.as_chunks::<COLUMNS>().0) {
            block[line * COLUMNS..][..COLUMNS].copy_from_slice(&words.map(u32::to_le_bytes));
        }
    };
    interleave(samples, |row, to| inputs.round(row, to), emit);
    inputs
}

/// Writes the gradients of some units into their blocks of the right factor.
fn round_gradients(gradients: ArrayView2<'_, f32>, blocks: &mut [Line], lines: usize) -> UnitSums {
    let units = gradients.ncols();
    let mut largest = vec![0; units];
    vectorized!(for row in rows_of(gradients) {
        update_maxima(&mut largest, row, 1.0);
    });
    let (unit_scales, inverses): (Vec<f32>, Vec<f32>) =
        largest.into_iter().map(|largest| scales(largest, TOP)).unzip();
    let mut rounded_sums = vec![0.0; units];
    let mut lost_sums = vec![0.0; units];
    let round = |row: &[f32], to: &mut [u8]| {
        vectorized!({
            let all = to.iter_mut().zip(row).zip(&inverses);
            all.for_each(|((to, gradient), inverse)| *to = byte(gradient * inverse));
            let all = rounded_sums.iter_mut().zip(&*to);
            all.for_each(|(sum, byte)| *sum += f32::from(byte.cast_signed()));
            add(&mut lost_sums, row);
        });
    };
    interleave(gradients, round, |line, words| put(words, line, blocks, lines));
    for ((rounded, lost), scale) in rounded_sums.iter_mut().zip(&mut lost_sums).zip(&unit_scales) {
        *rounded *= scale;
        *lost -= *rounded;
    }
    UnitSums { scales: unit_scales, rounded: rounded_sums, lost: lost_sums }
}

impl GradientFactors {
    pub(in crate::layer) fn new(
        backward: Backward<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
        let mut right = RightFactor::with_room(backward.gradients.dim(), buffers);
        let lines = right.lines;
        let part = column_share(backward.gradients.ncols(), workers);
        let parts = backward
            .gradients
            .axis_chunks_iter(Axis(1), part)
            .zip(right.blocks.chunks_mut(part / COLUMNS * lines));
        let mut units = UnitSums::default();
        for more in
            map(workers, parts, |(gradients, blocks)| round_gradients(gradients, blocks, lines))
        {
            units.scales.extend(more.scales);
            units.rounded.extend(more.rounded);
            units.lost.extend(more.lost);
        }

        let block = lines * size_of::<Line>();
        let mut left = buffers.bytes.take(backward.inputs.ncols().div_ceil(COLUMNS) * block);
        let part = column_share(backward.inputs.ncols(), workers);
        let parts = backward
            .inputs
            .axis_chunks_iter(Axis(1), part)
            .zip(left.chunks_mut(part / COLUMNS * block));
        let inputs = map(workers, parts, |(samples, left)| round_inputs(samples, left, lines));
        let steps = (0..lines).map(|line| (line * size_of::<Line>(), line)).collect();
        Self { left, right, steps, inputs, part, units }
    }

    /// Overwrites `to` with the rows of the gradient from `first` on.
    ///
    /// What rounding took from a unit's gradients is put back with the mean input. Otherwise a small term that all
    /// samples share, as that of peer normalisation, would be rounded away.
    pub(in crate::layer) fn rows(&self, first: usize, to: &mut [f32]) {
        let units = self.units.scales.len();
        let block = self.right.lines * size_of::<Line>();
        let start = |input: usize| input / COLUMNS * block + input % COLUMNS * TERMS;
        let starts: Vec<usize> = (first..first + to.len() / units).map(start).collect();
        let padded = units.next_multiple_of(COLUMNS);
        let mut sums = vec![0; starts.len() * padded];
        let right = (&self.right.blocks[..], self.right.lines);
        Kernel::chosen()
            .multiply(&Product::new((&self.left, &starts), &self.steps, right), &mut sums);
        let rows = to.chunks_exact_mut(units).zip(sums.chunks_exact(padded));
        vectorized!(for (input, (to, sums)) in (first..).zip(rows) {
            let ranges = &self.inputs[input / self.part];
            let step = ranges.steps[input % self.part];
            let lowest = ranges.lowest[input % self.part];
            let mean = ranges.means[input % self.part];
            let of_units = self.units.scales.iter().zip(&self.units.rounded).zip(&self.units.lost);
            for ((to, sum), ((scale, rounded), lost)) in to.iter_mut().zip(sums).zip(of_units) {
                *to = *sum as f32 * scale * step + rounded * lowest + lost * mean;
            }
        });
    }

    pub(in crate::layer) fn recycle(self, buffers: &mut Buffers) {
        buffers.bytes.give(self.left);
        buffers.lines.give(self.right.blocks);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{Key, Purpose};
    use crate::tests::Scoped;

    fn relative_error(found: &Array2<f32>, exact: &Array2<f32>) -> f32 {
        ((found - exact).pow2().sum() / exact.pow2().sum()).sqrt()
    }

    fn gradient(inputs: &Array2<f32>, gradients: &Array2<f32>) -> Array2<f32> {
        let backward = Backward::new(inputs.view(), gradients.view());
        let factors =
            GradientFactors::new(backward, &mut Buffers::default(), &crate::numerics::Inline);
        let mut found = Array2::from_elem((inputs.ncols(), gradients.ncols()), f32::NAN);
        let parts = found.as_slice_mut().unwrap().chunks_mut(7 * gradients.ncols());
        parts.enumerate().for_each(|(at, to)| factors.rows(7 * at, to));
        found
    }

    #[test]
    fn both_products_are_near_those_in_floats_for_any_shape_sign_and_threads() {
        let buffers = &mut Buffers::default();
        for seed in 0..40 {
            let mut stream = Key::new(seed, Purpose::Data).stream();
            let [samples, terms, units] = [(); 3].map(|()| 1 + stream.below(150) as usize);
            let mut matrix = |shape| Array2::from_shape_fn(shape, |_| stream.normal());
            let floor = if seed % 2 == 0 { 0.0 } else { f32::MIN };
            let inputs = matrix((samples, terms)).mapv(|x| x.max(floor));
            let weights = matrix((terms, units));
            let gradients = matrix((samples, units));
            let [alone, shared] = [1, 3].map(|threads| {
                let mut outputs = Array2::from_elem((samples, units), f32::NAN);
                forward(
                    Rows::Floats(inputs.view()),
                    &weights,
                    &mut outputs,
                    buffers,
                    &Scoped(threads),
                );
                outputs
            });
            assert_eq!(alone, shared, "seed {seed}");
            assert!(relative_error(&alone, &inputs.dot(&weights)) < 0.025, "seed {seed}");
            let exact = inputs.t().dot(&gradients);
            assert!(relative_error(&gradient(&inputs, &gradients), &exact) < 0.025, "seed {seed}");
        }
    }

    #[test]
    fn a_small_term_that_all_samples_share_is_not_rounded_away() {
        let inputs = Array2::ones((200, 3));
        let gradients =
            Array2::from_shape_fn((200, 2), |(at, _)| if at == 0 { 1.0 } else { 0.003 });
        let exact = inputs.t().dot(&gradients);
        assert!(relative_error(&gradient(&inputs, &gradients), &exact) < 1e-4);
    }

    #[test]
    fn values_that_are_not_finite_show_in_the_result() {
        let mut weights = Array2::ones((5, 3));
        weights[(4, 1)] = f32::INFINITY;
        let inputs = Array2::ones((2, 5));
        let mut outputs = Array2::zeros((2, 3));
        forward(
            Rows::Floats(inputs.view()),
            &weights,
            &mut outputs,
            &mut Buffers::default(),
            &Scoped(1),
        );
        assert!(outputs.iter().any(|x| !x.is_finite()));
        assert!(gradient(&Array2::ones((5, 2)), &weights).iter().any(|x| !x.is_finite()));
    }
}
