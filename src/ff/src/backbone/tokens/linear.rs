//! A linear module in 8-bit integers, fused with the LayerNorm before it and the GELU or shortcut after it.
//!
//! The class token differs little between photos, so rounding would drown its features. It therefore gets a second row
//! in each product, which holds the rounding error of the first. For precise features, every token gets one.

use ffp2p_kernels::COLUMNS;

use super::functions::{gelu, standardize, write_gelu, write_layer_norm};
use super::quantized::{PackedWeights, RowScale, rotate};
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::kernel::ranges;
use crate::numerics::reductions::dot;
use crate::numerics::simd::vectorized;
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::ops::{NormLinearAct, TokenOp, weight_and_bias};

/// Blocks of weights that are multiplied at a time. Narrower panels would scatter the writes of the results.
const PANEL: usize = 24;

/// The bias of the LayerNorm and the LayerScale are folded into the weights and the bias.
#[derive(Debug, Clone)]
pub(crate) struct FrozenLinear {
    /// It is not folded, because it shrinks the largest channels before they are rounded.
    norm_gain: Option<Vec<f32>>,
    weights: PackedWeights,
    bias: Vec<f32>,
    has_gelu: bool,
}

/// The left factor: a row for each token, and then the second rows.
struct QuantizedTokens {
    bytes: Vec<u8>,
    scales: Vec<RowScale>,
}

impl FrozenLinear {
    pub(super) fn load(
        op: &TokenOp,
        linear: NormLinearAct,
        tensors: &[Tensor],
    ) -> Result<Self, NetworkError> {
        let inputs = op.input_map.channels;
        let find = |name: &str, shape: &[usize]| find_tensor(tensors, &linear.name(name), shape);
        let outputs = op.channels / linear.modules.len();
        let mut rows = Vec::new();
        let mut biases = Vec::new();
        for [weight, bias] in linear.modules.iter().copied().map(weight_and_bias) {
            rows.extend(find(&weight, &[outputs, inputs])?.chunks_exact(inputs));
            biases.extend_from_slice(find(&bias, &[outputs])?);
        }
        let mut norm_gain = None;
        if let Some([gain, shift]) = linear.norm.map(weight_and_bias) {
            norm_gain = Some(find(&gain, &[inputs])?.to_vec());
            let shift = find(&shift, &[inputs])?;
            biases.iter_mut().zip(&rows).for_each(|(bias, row)| *bias += dot(row, shift));
        }
        let gains = match linear.layer_scale {
            Some(name) => find(name, &[op.channels])?.to_vec(),
            None => vec![1.0; op.channels],
        };
        Ok(Self {
            norm_gain,
            weights: vectorized!(PackedWeights::new(&rows, &gains)),
            bias: biases.iter().zip(&gains).map(|(bias, gain)| bias * gain).collect(),
            has_gelu: linear.has_gelu,
        })
    }

    /// The first of every `period` tokens gets a second row.
    pub(super) fn run(
        &self,
        period: usize,
        inputs: &[f32],
        shortcut: Option<&[f32]>,
        outputs: &mut [f32],
    ) {
        let QuantizedTokens { bytes, scales } = vectorized!(self.quantize(period, inputs));
        let tokens = inputs.len() / self.weights.inputs;
        let channels = self.bias.len();
        let starts: Vec<usize> = (0..bytes.len()).step_by(self.weights.inputs).collect();
        let mut sums = vec![0; starts.len() * PANEL * COLUMNS];
        for columns in ranges(0..channels, PANEL * COLUMNS) {
            let blocks = columns.start / COLUMNS..columns.end.div_ceil(COLUMNS);
            let width = blocks.len() * COLUMNS;
            let sums = &mut sums[..starts.len() * width];
            self.weights.factor.multiply((&bytes, &starts), blocks, sums);
            vectorized!(for token in 0..tokens {
                let start = token * channels + columns.start;
                let to = &mut outputs[start..][..columns.len()];
                to.copy_from_slice(&self.bias[columns.clone()]);
                self.add_row(&sums[token * width..], scales[token], columns.start, to);
                if token.is_multiple_of(period) {
                    let second = tokens + token / period;
                    self.add_row(&sums[second * width..], scales[second], columns.start, to);
                }
                if self.has_gelu {
                    for x in to.iter_mut() {
                        *x = gelu(*x);
                    }
                }
                if let Some(shortcut) = shortcut {
                    to.iter_mut().zip(&shortcut[start..]).for_each(|(sum, x)| *sum += x);
                }
            });
        }
    }

    #[inline(always)]
    fn quantize(&self, period: usize, inputs: &[f32]) -> QuantizedTokens {
        let channels = self.weights.inputs;
        let tokens = inputs.len() / channels;
        let mut scales = vec![RowScale::default(); tokens + tokens / period];
        let mut bytes = vec![0; scales.len() * channels];
        let mut row = vec![0.0; channels];
        for (token, input) in inputs.chunks_exact(channels).enumerate() {
            row.copy_from_slice(input);
            if let Some(gain) = &self.norm_gain {
                standardize(&mut row);
                row.iter_mut().zip(gain).for_each(|(x, gain)| *x *= gain);
            }
            rotate(&mut row);
            scales[token] = RowScale::quantize(&row, &mut bytes[token * channels..]);
            if token.is_multiple_of(period) {
                scales[token].subtract(&bytes[token * channels..], &mut row);
                let second = tokens + token / period;
                scales[second] = RowScale::quantize(&row, &mut bytes[second * channels..]);
            }
        }
        QuantizedTokens { bytes, scales }
    }

    /// Adds the floats that a row's integer sums stand for. They are those of the outputs from `first` on.
    #[inline(always)]
    fn add_row(&self, sums: &[i32], row: RowScale, first: usize, to: &mut [f32]) {
        let of_weights = self.weights.scales[first..].iter().zip(&self.weights.sums[first..]);
        for ((to, sum), (scale, weight_sum)) in to.iter_mut().zip(sums).zip(of_weights) {
            *to += (*sum as f32 * row.step + weight_sum * row.lowest) * scale;
        }
    }

    pub(super) fn write_onnx(&self, graph: &mut impl OnnxGraph, input: &OnnxValue) -> OnnxValue {
        let normalized = self.norm_gain.as_ref().map(|gain| write_layer_norm(graph, input, gain));
        let output =
            self.weights.write_onnx(graph, normalized.as_ref().unwrap_or(input), &self.bias);
        if self.has_gelu { write_gelu(graph, &output) } else { output }
    }
}
