//! The factors of a transformer's integer products.
//!
//! A few channels of a token are far larger than the rest, and would leave those only a few steps. So both factors are
//! first rotated by a Hadamard matrix, which spreads each channel over many and keeps the product (Ashkboos et al. 2024).

use std::array;
use std::iter::successors;

use ffp2p_kernels::{COLUMNS, FixedFactor, Kernel, Line, TERMS};

use crate::layer::quantized::rounding::{TOP, magnitude, scales};
use crate::numerics::reductions::{byte, extremes, largest};
use crate::onnx::{OnnxGraph, OnnxValue};

/// The rotation mixes slices of whole registers, so it needs no shuffles.
const LANES: usize = 8;

/// The distances between the values that each round of the rotation combines.
fn strides(channels: usize) -> impl Iterator<Item = usize> {
    let half = |length: &usize| length.is_multiple_of(2 * LANES).then_some(length / 2);
    successors(half(&channels), half)
}

/// The number of slices that the rotation mixes. Rotating both factors multiplies their product by it.
fn hadamard_order(channels: usize) -> usize {
    1 << strides(channels).count()
}

/// The fast Walsh-Hadamard transform of a row's slices.
#[inline(always)]
pub(super) fn rotate(row: &mut [f32]) {
    for stride in strides(row.len()) {
        for pair in row.chunks_exact_mut(2 * stride) {
            let (lower, upper) = pair.split_at_mut(stride);
            butterflies(lower, upper);
        }
    }
}

#[inline(always)]
fn butterflies(lower: &mut [f32], upper: &mut [f32]) {
    for (lower, upper) in
        lower.as_chunks_mut::<LANES>().0.iter_mut().zip(upper.as_chunks_mut::<LANES>().0)
    {
        let a = *lower;
        let b = *upper;
        *lower = array::from_fn(|lane| a[lane] + b[lane]);
        *upper = array::from_fn(|lane| a[lane] - b[lane]);
    }
}

/// A row's values are `lowest` plus `step` times its bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct RowScale {
    pub(super) lowest: f32,
    pub(super) step: f32,
}

impl RowScale {
    /// Rounds a row to numbers of 0 to 127.
    #[inline(always)]
    pub(super) fn quantize(row: &[f32], bytes: &mut [u8]) -> Self {
        let [lowest, highest] = extremes(row);
        let (step, inverse) = scales(magnitude(highest - lowest), TOP);
        for (to, x) in bytes.iter_mut().zip(row) {
            // The mask keeps the kernels equal, whatever the input.
            *to = byte((x - lowest) * inverse) & 127;
        }
        Self { lowest, step }
    }

    /// Leaves in a row what its rounding to `bytes` has lost.
    #[inline(always)]
    pub(super) fn subtract(self, bytes: &[u8], row: &mut [f32]) {
        for (x, byte) in row.iter_mut().zip(bytes) {
            *x -= self.lowest + self.step * f32::from(*byte);
        }
    }
}

/// A matrix of weights, rotated, rounded and packed for the kernels.
#[derive(Debug, Clone)]
pub(super) struct PackedWeights {
    pub(super) inputs: usize,
    pub(super) factor: FixedFactor,
    /// For each output, the scale of its bytes and their sum.
    pub(super) scales: Vec<f32>,
    pub(super) sums: Vec<f32>,
}

impl PackedWeights {
    /// `rows` has the weights of each output, which `gains` multiply. Their length is a multiple of [`TERMS`].
    #[inline(always)]
    pub(super) fn new(rows: &[&[f32]], gains: &[f32]) -> Self {
        let inputs = rows[0].len();
        let words = inputs / TERMS;
        let mut lines = vec![Line::default(); rows.len().div_ceil(COLUMNS) * words];
        let mut output_scales = Vec::new();
        let mut sums = Vec::new();
        let mut rotated = vec![0.0; inputs];
        let mut bytes = vec![0; inputs];
        for (output, (row, gain)) in rows.iter().zip(gains).enumerate() {
            rotated.copy_from_slice(row);
            rotate(&mut rotated);
            let (scale, inverse) = scales(magnitude(largest(&rotated)), TOP);
            bytes.iter_mut().zip(&rotated).for_each(|(to, weight)| *to = byte(weight * inverse));
            let block = &mut lines[output / COLUMNS * words..];
            for (line, word) in block.iter_mut().zip(bytes.as_chunks().0) {
                line.words()[output % COLUMNS] = u32::from_le_bytes(*word);
            }
            let sum: i32 = bytes.iter().map(|byte| i32::from(byte.cast_signed())).sum();
            sums.push(sum as f32);
            output_scales.push(scale * gain / hadamard_order(inputs) as f32);
        }
        let factor = FixedFactor::new(Kernel::chosen(), lines, words);
        Self { inputs, factor, scales: output_scales, sums }
    }

    /// The rotation of `tokens` and their product with these weights. The tokens are not rounded.
    pub(super) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        tokens: &OnnxValue,
        bias: &[f32],
    ) -> OnnxValue {
        let order = hadamard_order(self.inputs);
        let sign = |at: usize| {
            if ((at / order) & (at % order)).count_ones().is_multiple_of(2) { 1.0 } else { -1.0 }
        };
        let hadamard: Vec<f32> = (0..order * order).map(sign).collect();
        let hadamard = graph.floats(&[order, order], &hadamard);
        let slices = graph.reshape_samples(tokens, &[order, self.inputs / order]);
        let rotated = graph.op("MatMul", &[&hadamard, &slices]);
        let rotated = graph.reshape_samples(&rotated, &[self.inputs]);
        let mut bytes = Vec::new();
        for output in 0..self.scales.len() {
            let block = output / COLUMNS;
            for mut line in self.factor.blocks(block..block + 1).iter().copied() {
                bytes.extend(line.words()[output % COLUMNS].to_le_bytes());
            }
        }
        let weights = graph.quantized(&[self.scales.len(), self.inputs], bytes, &self.scales);
        let bias = graph.floats(&[bias.len()], bias);
        graph.linear(&[&rotated, &weights, &bias])
    }
}
