//! A frozen linear module in 8-bit integers, with the LayerNorm before it and the GELU or shortcut after it.

use std::borrow::Cow;
use std::sync::OnceLock;

use ndarray::Array2;

use super::functions::{gelu, standardize, write_gelu, write_layer_norm};
use super::quantized::{Base, PackedWeights, SecondRows};
use crate::backbone::frozen::compact::CompactModule;
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::matrix::{flat, rows};
use crate::numerics::multiply::multiply_add;
use crate::numerics::reductions::{add, dot};
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each};
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::ops::{NormLinearAct, TokenOp, weight_and_bias};

/// A frozen linear module. The bias of the LayerNorm before it is folded into its own.
#[derive(Debug, Clone)]
pub(crate) struct FrozenLinear {
    /// The LayerNorm's gain. It is not folded, because it shrinks the largest channels before they are rounded.
    pub(super) norm_gain: Option<Vec<f32>>,
    pub(super) epsilon: f32,
    /// The weights, times the LayerScale.
    pub(super) weights: PackedWeights,
    /// The transposed weights without the LayerScale. They are made for the first backward pass.
    transposed: OnceLock<PackedWeights>,
    pub(super) bias: Vec<f32>,
    /// The LayerScale; ones if there is none.
    pub(super) layer_scale: Vec<f32>,
    pub(super) has_gelu: bool,
}

impl FrozenLinear {
    pub(super) fn load(
        op: &TokenOp,
        linear: NormLinearAct,
        tensors: &[Tensor],
    ) -> Result<Self, NetworkError> {
        let inputs = op.input_map.channels;
        let find = |name: &str, shape: &[usize]| find_tensor(tensors, &linear.name(name), shape);
        let norm = linear.norm.map(weight_and_bias);
        let norm_gain = norm.as_ref().map(|[gain, _]| find(gain, &[inputs])).transpose()?;
        let layer_scale = match linear.layer_scale {
            Some(name) => find(name, &[op.channels])?.to_vec(),
            None => vec![1.0; op.channels],
        };

        let name = linear.name(linear.modules[0]);
        let compact = CompactModule::find(tensors, &name, [op.channels, inputs], op.channels)?;
        let (weights, bias) = if let Some(compact) = compact {
            let weights = PackedWeights::from_bytes(&compact.bytes(), compact.scales.to_vec());
            (weights, compact.bias.to_vec())
        } else {
            let outputs = op.channels / linear.modules.len();
            let mut rows = Vec::new();
            let mut biases = Vec::new();
            for [weight, bias] in linear.modules.iter().copied().map(weight_and_bias) {
                rows.extend(find(&weight, &[outputs, inputs])?.chunks_exact(inputs));
                biases.extend_from_slice(find(&bias, &[outputs])?);
            }
            if let Some([_, shift]) = &norm {
                let shift = find(shift, &[inputs])?;
                for (bias, row) in biases.iter_mut().zip(&rows) {
                    *bias += dot(row, shift);
                }
            }
            (PackedWeights::new(&rows, &layer_scale), biases)
        };

        Ok(Self {
            norm_gain: norm_gain.map(<[f32]>::to_vec),
            epsilon: linear.epsilon,
            weights,
            transposed: OnceLock::new(),
            bias,
            layer_scale,
            has_gelu: linear.has_gelu,
        })
    }

    /// The tensors from which [`FrozenLinear::load`] makes the same module, without rounding anything.
    pub(super) fn compact(&self, op: NormLinearAct) -> Vec<Tensor> {
        let mut tensors = self.weights.compact(&op.name(op.modules[0]), &self.bias);
        let vector = |name: &str, data: &[f32]| Tensor::new(&op.name(name), &[data.len()], data);
        if let Some(([name, _], gain)) = op.norm.map(weight_and_bias).zip(self.norm_gain.as_ref()) {
            tensors.push(vector(&name, gain));
        }
        tensors.extend(op.layer_scale.map(|name| vector(name, &self.layer_scale)));
        tensors
    }

    /// The weights after their rounding, without the LayerScale: outputs x inputs.
    pub(super) fn rounded_weights(&self) -> Array2<f32> {
        let mut weights = self.weights.unpacked();
        for (mut row, scale) in weights.rows_mut().into_iter().zip(&self.layer_scale) {
            if *scale != 0.0 {
                row /= *scale;
            }
        }
        weights
    }

    pub(super) fn transposed(&self) -> &PackedWeights {
        self.transposed.get_or_init(|| {
            let weights = self.rounded_weights().reversed_axes();
            let weights = weights.as_standard_layout();
            let rows: Vec<&[f32]> = flat(&weights).chunks_exact(self.bias.len()).collect();
            PackedWeights::new(&rows, &vec![1.0; rows.len()])
        })
    }

    /// Rows of outputs, times the LayerScale.
    pub(super) fn scaled(&self, rows: &[f32]) -> Vec<f32> {
        let mut rows = rows.to_vec();
        for row in rows.chunks_mut(self.layer_scale.len()) {
            row.iter_mut().zip(&self.layer_scale).for_each(|(x, scale)| *x *= scale);
        }
        rows
    }

    /// The tokens as the product reads them.
    pub(super) fn normalized<'a>(&self, inputs: &'a [f32]) -> Cow<'a, [f32]> {
        let Some(gain) = &self.norm_gain else { return inputs.into() };
        let mut tokens = inputs.to_vec();
        vectorized!(for token in tokens.chunks_exact_mut(gain.len()) {
            standardize(token, self.epsilon);
            token.iter_mut().zip(gain).for_each(|(x, gain)| *x *= gain);
        });
        tokens.into()
    }

    /// The tokens in one slice for each worker. No token's result depends on the others.
    pub(super) fn slices<'a>(
        &self,
        period: usize,
        inputs: &'a [f32],
        outputs: &'a mut [f32],
        workers: &dyn Workers,
    ) -> Vec<Slice<'a>> {
        let tokens = (outputs.len() / self.bias.len()).div_ceil(workers.count()).max(1);
        let both = inputs
            .chunks(tokens * self.weights.inputs())
            .zip(outputs.chunks_mut(tokens * self.bias.len()));
        let slices = both.enumerate().map(|(at, (inputs, outputs))| Slice {
            second_rows: SecondRows::every(period).after(at * tokens),
            inputs,
            outputs,
        });
        slices.collect()
    }

    /// Computes the outputs, without the shortcut. The first of every `period` tokens gets a second row.
    pub(super) fn run(
        &self,
        period: usize,
        inputs: &[f32],
        outputs: &mut [f32],
        workers: &dyn Workers,
    ) {
        let bias = self.scaled(&self.bias);
        each(
            workers,
            self.slices(period, inputs, outputs, workers).into_iter(),
            |Slice { second_rows, inputs, outputs }| {
                self.weights.add_product(
                    second_rows,
                    &self.normalized(inputs),
                    Base::Bias(&bias),
                    outputs,
                );
                if self.has_gelu {
                    vectorized!(for x in outputs.iter_mut() {
                        *x = gelu(*x);
                    });
                }
            },
        );
    }

    pub(super) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        adapter: Option<Adapter<'_>>,
        input: &OnnxValue,
    ) -> OnnxValue {
        let normalized =
            self.norm_gain.as_ref().map(|gain| write_layer_norm(graph, input, gain, self.epsilon));
        let input = normalized.as_ref().unwrap_or(input);
        let bias = self.scaled(&self.bias_with(adapter));
        let mut output = self.weights.write_onnx(graph, input, &bias);

        if let Some(Adapter { down, up, .. }) = adapter {
            let down = down.t();
            let down = graph.floats(down.shape(), flat(&down.as_standard_layout()));
            let up = graph.floats(up.shape(), &self.scaled(flat(up)));
            let reduced = graph.op("MatMul", &[input, &down]);
            let term = graph.op("MatMul", &[&reduced, &up]);
            output = graph.op("Add", &[&output, &term]);
        }
        if self.has_gelu { write_gelu(graph, &output) } else { output }
    }

    pub(super) fn bias_with(&self, adapter: Option<Adapter<'_>>) -> Vec<f32> {
        let mut bias = self.bias.clone();
        if let Some(adapter) = adapter {
            add(&mut bias, flat(adapter.bias));
        }
        bias
    }

    /// The tensors of ordinary modules that compute the same.
    pub(super) fn published(&self, op: NormLinearAct, adapter: Option<Adapter<'_>>) -> Vec<Tensor> {
        let mut weights = self.rounded_weights();
        if let Some(Adapter { down, up, .. }) = adapter {
            multiply_add(up.t(), down.view(), weights.view_mut());
        }
        let biases = self.bias_with(adapter);
        let inputs = weights.ncols();
        let outputs = biases.len() / op.modules.len();
        let tensor =
            |name: &str, shape: &[usize], data: &[f32]| Tensor::new(&op.name(name), shape, data);

        let mut tensors = Vec::new();
        for (at, [weight, bias]) in op.modules.iter().copied().map(weight_and_bias).enumerate() {
            let own = at * outputs..(at + 1) * outputs;
            tensors.push(tensor(&weight, &[outputs, inputs], flat(&rows(&weights, own.clone()))));
            tensors.push(tensor(&bias, &[outputs], &biases[own]));
        }

        if let Some(([weight, bias], gain)) =
            op.norm.map(weight_and_bias).zip(self.norm_gain.as_ref())
        {
            tensors.push(tensor(&weight, &[inputs], gain));
            tensors.push(tensor(&bias, &[inputs], &vec![0.0; inputs]));
        }
        tensors.extend(op.layer_scale.map(|name| tensor(name, &[outputs], &self.layer_scale)));
        tensors
    }
}

/// Consecutive tokens of a module.
pub(super) struct Slice<'a> {
    pub(super) second_rows: SecondRows,
    pub(super) inputs: &'a [f32],
    /// The outputs, or in a backward pass their gradients.
    pub(super) outputs: &'a mut [f32],
}

/// What tuning adds to a frozen module: a product of low rank (LoRA; Hu et al. 2021), and a bias.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Adapter<'a> {
    /// Rank x inputs.
    pub(crate) down: &'a Array2<f32>,
    /// Rank x outputs.
    pub(crate) up: &'a Array2<f32>,
    /// 1 x outputs.
    pub(crate) bias: &'a Array2<f32>,
}
