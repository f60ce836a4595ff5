//! The operations of a frozen stage: their weights, and the loop that runs them.

use std::mem;

use ndarray::Array2;

use super::convolution::FoldedConvolution;
use super::fidelity::Fidelity;
use super::frozen::compact::{self, CompactModule};
use super::tokens::FrozenTokenOp;
use crate::layer::pooling::pool_overlapping;
use crate::network::{NetworkError, Tensor};
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::relu;
use crate::numerics::{Buffers, Inline};
use crate::ops::{ConvNormAct, Op};

/// Gives the tensor with a name.
pub(super) type TensorSource<'a> = dyn FnMut(&str) -> Option<Tensor> + 'a;

/// The weights of an [`Op`] of the same kind.
#[derive(Debug, Clone)]
pub(crate) enum FrozenOp {
    Convolution(FoldedConvolution),
    Tokens(FrozenTokenOp),
    Weightless,
}

impl FrozenOp {
    /// As [`FrozenOp::load`], and asks only for its own tensors, in either form.
    pub(super) fn read(
        op: &Op,
        stage: usize,
        source: &mut TensorSource<'_>,
        quantizes: bool,
    ) -> Result<Self, NetworkError> {
        let mut tensors = Vec::new();
        for (_, name) in op.published_names(stage) {
            let compact = name.strip_suffix(".weight").into_iter().flat_map(compact::names);
            tensors.extend(compact.filter_map(|name| source(&name)));
            tensors.extend(source(&name));
        }
        Self::load(op, stage, &tensors, quantizes)
    }

    /// With `quantizes`, a convolution multiplies 8-bit integers; its inputs must not be negative.
    pub(super) fn load(
        op: &Op,
        stage: usize,
        tensors: &[Tensor],
        quantizes: bool,
    ) -> Result<Self, NetworkError> {
        Ok(match op {
            Op::ConvNormAct(op) => {
                let (product, modules) = op.product.zip(op.names.published).expect(PUBLISHED);
                let [name, norm] = modules.in_stage(stage);
                let channels = [op.map.channels, product.input.map.channels];
                let shape = [product.window.side.pow(2) * channels[1], channels[0]];

                if quantizes
                    && let Some(compact) = CompactModule::find(tensors, &name, shape, channels[0])?
                {
                    let input = product.input.map;
                    let folded = FoldedConvolution::from_compact(&compact, input, product.window);
                    return Ok(Self::Convolution(folded));
                }
                let folded =
                    FoldedConvolution::load(tensors, [&name, &norm], channels, product.window)?;
                Self::Convolution(if quantizes {
                    folded.quantized(product.input.map)
                } else {
                    folded
                })
            }
            Op::Tokens(op) => Self::Tokens(FrozenTokenOp::load(op, tensors)?),
            Op::AveragePool { .. } => Self::Weightless,
        })
    }

    /// Its tensors in the compact form. A convolution in floats keeps those that it has among the `published` ones.
    pub(super) fn compact(&self, op: &Op, stage: usize, published: &[Tensor]) -> Vec<Tensor> {
        match op {
            Op::ConvNormAct(convolution) => {
                let [name, _] = convolution.names.published.expect(PUBLISHED).in_stage(stage);
                self.convolution().compact(&name).unwrap_or_else(|| {
                    let names = op.published_names(stage);
                    published
                        .iter()
                        .filter(|tensor| names.iter().any(|(_, name)| *name == tensor.name))
                        .cloned()
                        .collect()
                })
            }
            Op::Tokens(op) => self.tokens().compact(op),
            Op::AveragePool { .. } => Vec::new(),
        }
    }

    pub(crate) fn convolution(&self) -> &FoldedConvolution {
        let Self::Convolution(convolution) = self else { unreachable!("{SAME_KIND}") };
        convolution
    }

    pub(crate) fn tokens(&self) -> &FrozenTokenOp {
        let Self::Tokens(tokens) = self else { unreachable!("{SAME_KIND}") };
        tokens
    }
}

const PUBLISHED: &str = "a stage normalises only published convolutions";
const SAME_KIND: &str = "weights are of the kind of their operation";

/// The output of a stage. All matrices have a row per photo.
pub(super) fn run_stage(
    ops: &[Op],
    weights: &[FrozenOp],
    input: Array2<f32>,
    fidelity: Fidelity,
    buffers: &mut Buffers,
) -> Array2<f32> {
    let mut values = vec![input];
    for (at, (op, weights)) in ops.iter().zip(weights).enumerate() {
        let output = match op {
            Op::ConvNormAct(op) => {
                run_conv_norm_act(op, weights.convolution(), &values, fidelity, buffers)
            }
            Op::Tokens(op) => {
                let inputs = &values[op.input];
                let mut outputs = buffers.take((inputs.nrows(), op.output().values()));
                weights.tokens().run(op, fidelity, flat(inputs), flat_mut(&mut outputs), &Inline);
                if let Some(shortcut) = op.shortcut() {
                    outputs += &values[shortcut];
                }
                outputs
            }
            Op::AveragePool { input, pooling } => {
                pooling.forward(&values[*input], buffers, &Inline)
            }
        };

        for (number, earlier) in values.iter_mut().enumerate() {
            if !ops[at + 1..].iter().any(|later| later.reads(number)) {
                buffers.give(mem::take(earlier));
            }
        }
        values.push(output);
    }
    values.pop().unwrap_or_default()
}

fn run_conv_norm_act(
    op: &ConvNormAct,
    convolution: &FoldedConvolution,
    values: &[Array2<f32>],
    fidelity: Fidelity,
    buffers: &mut Buffers,
) -> Array2<f32> {
    let product = op.product.expect(PUBLISHED);
    let mut outputs = convolution.apply(product.input.map, &values[op.input], fidelity, buffers);
    if let Some(shortcut) = op.shortcut {
        outputs += &values[shortcut];
    }
    // Max pooling and ReLU commute, and the pooled map is smaller.
    if op.pools {
        let mut pooled = buffers.take((outputs.nrows(), op.output().values()));
        pool_overlapping(op.map, &outputs, &mut pooled, &Inline);
        buffers.give(mem::replace(&mut outputs, pooled));
    }
    if op.has_relu {
        outputs.mapv_inplace(relu);
    }
    outputs
}
