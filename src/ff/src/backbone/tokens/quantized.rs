//! The factors of a transformer's integer products.
//!
//! A few channels of a token are far larger than the rest, and would leave those only a few steps. So both factors are
//! first rotated by a Hadamard matrix, which spreads each channel over many and keeps the product (Ashkboos et al. 2024).
//!
//! The class token differs little between photos, so rounding would drown its features. It therefore gets a second row
//! in each product, which holds the rounding error of the first. For precise answers, every token gets one.
//!
//! The rotation gains more precision than 8-bit activations would, and those are slower on AVX2.

use std::array;
use std::iter::successors;

use ffp2p_kernels::{COLUMNS, FixedFactor, Kernel, Line, TERMS};
use ndarray::Array2;

use crate::backbone::frozen::compact::CompactModule;
use crate::layer::quantized::{RowScale, TOP, magnitude, scales};
use crate::network::Tensor;
use crate::numerics::kernel::{PADDING, aligned_start, ranges};
use crate::numerics::matrix::flat_mut;
use crate::numerics::reductions::{byte, largest};
use crate::numerics::simd::vectorized;
use crate::onnx::{OnnxGraph, OnnxValue};

/// The rotation mixes slices of whole registers, so it needs no shuffles.
const LANES: usize = 8;

/// Blocks of weights that are multiplied at a time. Narrower panels would scatter the writes of the results.
const PANEL: usize = 24;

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
fn rotate(row: &mut [f32]) {
    let mut rounds = strides(row.len()).count();
    let mut length = row.len();
    while rounds > 0 {
        let taken = rounds.min(2);
        for part in row.chunks_exact_mut(length) {
            match taken {
                2 if length.is_multiple_of(8 * LANES) => two_rounds::<{ 2 * LANES }>(part),
                2 => two_rounds::<LANES>(part),
                _ => one_round(part),
            }
        }
        rounds -= taken;
        length >>= taken;
    }
}

#[inline(always)]
fn butterfly<const N: usize>(a: [f32; N], b: [f32; N]) -> [[f32; N]; 2] {
    [array::from_fn(|lane| a[lane] + b[lane]), array::from_fn(|lane| a[lane] - b[lane])]
}

#[inline(always)]
fn one_round(part: &mut [f32]) {
    let (lower, upper) = part.split_at_mut(part.len() / 2);
    for (a, b) in lower.iter_mut().zip(upper) {
        [[*a], [*b]] = butterfly([*a], [*b]);
    }
}

/// Two rounds of the rotation, between which the values stay in registers.
#[inline(always)]
fn two_rounds<const N: usize>(part: &mut [f32]) {
    let (all, _) = part.as_chunks_mut::<N>();
    let quarter = all.len() / 4;
    for at in 0..quarter {
        // Keeps the compiler from vectorising across the iterations, with gathers.
        let at = std::hint::black_box(at);
        let [a, c] = butterfly(all[at], all[at + 2 * quarter]);
        let [b, d] = butterfly(all[at + quarter], all[at + 3 * quarter]);
        [all[at], all[at + quarter]] = butterfly(a, b);
        [all[at + 2 * quarter], all[at + 3 * quarter]] = butterfly(c, d);
    }
}

/// The tokens of a product that get a second row: the first of every `period`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SecondRows {
    period: usize,
    /// The tokens before the product's first.
    skipped: usize,
}

impl SecondRows {
    pub(super) const NONE: Self = Self { period: usize::MAX, skipped: 1 };

    pub(crate) fn every(period: usize) -> Self {
        Self { period, skipped: 0 }
    }

    /// The second rows of a product that begins so many tokens later.
    pub(super) fn after(self, tokens: usize) -> Self {
        Self { skipped: self.skipped + tokens, ..self }
    }

    fn before(self, token: usize) -> usize {
        (self.skipped + token).div_ceil(self.period) - self.skipped.div_ceil(self.period)
    }

    fn has(self, token: usize) -> bool {
        (self.skipped + token).is_multiple_of(self.period)
    }
}

/// The left factor: a row for each token, and then the second rows.
struct QuantizedTokens {
    bytes: Vec<u8>,
    scales: Vec<RowScale>,
}

impl QuantizedTokens {
    #[inline(always)]
    fn new(inputs: &[f32], channels: usize, second_rows: SecondRows) -> Self {
        let tokens = inputs.len() / channels;
        let mut scales = vec![RowScale::default(); tokens + second_rows.before(tokens)];
        let mut bytes = vec![0; scales.len() * channels];
        let mut memory = vec![0.0; channels + PADDING];
        let start = aligned_start(&memory, channels);
        let row = &mut memory[start..][..channels];
        for (token, input) in inputs.chunks_exact(channels).enumerate() {
            row.copy_from_slice(input);
            rotate(row);
            scales[token] = RowScale::quantize(row, &mut bytes[token * channels..]);
            if second_rows.has(token) {
                scales[token].subtract(&bytes[token * channels..], row);
                let second = tokens + second_rows.before(token);
                scales[second] = RowScale::quantize(row, &mut bytes[second * channels..]);
            }
        }
        Self { bytes, scales }
    }
}

/// What a product is added to. Doing that in the same pass saves one through memory.
#[derive(Clone, Copy)]
pub(super) enum Base<'a> {
    Outputs,
    Bias(&'a [f32]),
    OutputsAndBias(&'a [f32]),
}

/// A matrix of weights, rotated, rounded and packed for the kernels.
#[derive(Debug, Clone)]
pub(super) struct PackedWeights {
    inputs: usize,
    factor: FixedFactor,
    /// For each output, the scale of its bytes and their sum.
    scales: Vec<f32>,
    sums: Vec<f32>,
}

impl PackedWeights {
    /// `rows` has the weights of each output, which `gains` multiply. Their length is a multiple of [`TERMS`].
    pub(super) fn new(rows: &[&[f32]], gains: &[f32]) -> Self {
        vectorized!(Self::pack(rows, gains))
    }

    #[inline(always)]
    fn pack(rows: &[&[f32]], gains: &[f32]) -> Self {
        let inputs = rows[0].len();
        let mut output_scales = Vec::new();
        let mut rotated = vec![0.0; inputs];
        let mut bytes = Vec::with_capacity(rows.len() * inputs);
        for (row, gain) in rows.iter().zip(gains) {
            rotated.copy_from_slice(row);
            rotate(&mut rotated);
            let (scale, inverse) = scales(magnitude(largest(&rotated)), TOP);
            bytes.extend(rotated.iter().map(|weight| byte(weight * inverse)));
            output_scales.push(scale * gain / hadamard_order(inputs) as f32);
        }
        Self::from_bytes(&bytes, output_scales)
    }

    /// The inverse of [`PackedWeights::compact`].
    pub(super) fn from_bytes(bytes: &[u8], scales: Vec<f32>) -> Self {
        let inputs = bytes.len() / scales.len();
        let words = inputs / TERMS;
        let mut lines = vec![Line::default(); scales.len().div_ceil(COLUMNS) * words];
        let mut sums = Vec::new();
        for (output, row) in bytes.chunks_exact(inputs).enumerate() {
            let block = &mut lines[output / COLUMNS * words..];
            for (line, word) in block.iter_mut().zip(row.as_chunks().0) {
                line.words()[output % COLUMNS] = u32::from_le_bytes(*word);
            }
            let sum: i32 = row.iter().map(|byte| i32::from(byte.cast_signed())).sum();
            sums.push(sum as f32);
        }
        let factor = FixedFactor::new(Kernel::chosen(), lines, words);
        Self { inputs, factor, scales, sums }
    }

    pub(super) fn inputs(&self) -> usize {
        self.inputs
    }

    /// The tensors of a module with these weights in the compact form.
    pub(super) fn compact(&self, module: &str, bias: &[f32]) -> Vec<Tensor> {
        let integers: Vec<f32> =
            self.bytes().iter().map(|byte| byte.cast_signed().into()).collect();
        CompactModule { integers: &integers, scales: &self.scales, bias }
            .to_tensors(module, [bias.len(), self.inputs])
    }

    /// Adds the product of tokens with these weights to `base`.
    pub(super) fn add_product(
        &self,
        second_rows: SecondRows,
        inputs: &[f32],
        base: Base<'_>,
        outputs: &mut [f32],
    ) {
        let QuantizedTokens { bytes, scales } =
            vectorized!(QuantizedTokens::new(inputs, self.inputs, second_rows));
        let tokens = inputs.len() / self.inputs;
        let channels = self.scales.len();
        let starts: Vec<usize> = (0..bytes.len()).step_by(self.inputs).collect();
        let mut sums = vec![0; starts.len() * PANEL * COLUMNS];
        for columns in ranges(0..channels, PANEL * COLUMNS) {
            let blocks = columns.start / COLUMNS..columns.end.div_ceil(COLUMNS);
            let width = blocks.len() * COLUMNS;
            let sums = &mut sums[..starts.len() * width];
            self.factor.multiply((&bytes, &starts), blocks, sums);
            vectorized!(for token in 0..tokens {
                let to = &mut outputs[token * channels..][columns.clone()];
                self.add_row(&sums[token * width..], scales[token], columns.start, base, to);
                if second_rows.has(token) {
                    let second = tokens + second_rows.before(token);
                    self.add_row(
                        &sums[second * width..],
                        scales[second],
                        columns.start,
                        Base::Outputs,
                        to,
                    );
                }
            });
        }
    }

    /// Adds the floats that a row's integer sums stand for. They are those of the outputs from `first` on.
    #[inline(always)]
    fn add_row(&self, sums: &[i32], row: RowScale, first: usize, base: Base<'_>, to: &mut [f32]) {
        let of_weights = self.scales[first..].iter().zip(&self.sums[first..]);
        let terms = sums.iter().zip(of_weights).map(|(sum, (scale, weight_sum))| {
            (*sum as f32 * row.step + weight_sum * row.lowest) * scale
        });
        let pairs = to.iter_mut().zip(terms);
        match base {
            Base::Outputs => {
                for (to, term) in pairs {
                    *to += term;
                }
            }
            Base::Bias(bias) => {
                for ((to, term), bias) in pairs.zip(&bias[first..]) {
                    *to = bias + term;
                }
            }
            Base::OutputsAndBias(bias) => {
                for ((to, term), bias) in pairs.zip(&bias[first..]) {
                    *to = (bias + *to) + term;
                }
            }
        }
    }

    /// The weights as bytes: outputs x inputs, still rotated.
    pub(super) fn bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for output in 0..self.scales.len() {
            let block = output / COLUMNS;
            for mut line in self.factor.blocks(block..block + 1).iter().copied() {
                bytes.extend(line.words()[output % COLUMNS].to_le_bytes());
            }
        }
        bytes
    }

    /// The floats that give the same products: outputs x inputs.
    pub(super) fn unpacked(&self) -> Array2<f32> {
        let mut weights = Array2::zeros((self.scales.len(), self.inputs));
        let rows = flat_mut(&mut weights).chunks_exact_mut(self.inputs);
        for ((row, bytes), scale) in
            rows.zip(self.bytes().chunks_exact(self.inputs)).zip(&self.scales)
        {
            for (to, byte) in row.iter_mut().zip(bytes) {
                *to = scale * f32::from(byte.cast_signed());
            }
            rotate(row);
        }
        weights
    }

    /// The rotation of `tokens` and their product with these weights. The tokens are not rounded.
    pub(super) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        tokens: &OnnxValue,
        bias: &[f32],
    ) -> OnnxValue {
        let order = hadamard_order(self.inputs);
        let signs = (0..order * order).map(|at| {
            if ((at / order) & (at % order)).count_ones().is_multiple_of(2) { 1.0 } else { -1.0 }
        });
        let hadamard = graph.floats(&[order, order], &signs.collect::<Vec<f32>>());
        let slices = graph.reshape_samples(tokens, &[order, self.inputs / order]);
        let rotated = graph.op("MatMul", &[&hadamard, &slices]);
        let rotated = graph.reshape_samples(&rotated, &[self.inputs]);
        let weights =
            graph.quantized(&[self.scales.len(), self.inputs], self.bytes(), &self.scales);
        let bias = graph.floats(&[bias.len()], bias);
        graph.linear(&[&rotated, &weights, &bias])
    }
}
