//! The forward and backward pass of a frozen linear module with its adapter. Only the adapter is in floats.
//!
//! An adapter is an update that starts at zero, and a bias. The frozen weights are quantized separately for the forward
//! and the backward pass.

use std::sync::OnceLock;

use ndarray::{Array2, ArrayView2};

use super::functions::{gelu_with_slope, unstandardize};
use super::linear::{Adapter, FrozenLinear, Slice};
use super::quantized::Base;
use crate::numerics::Inline;
use crate::numerics::matrix::{flat, flat_mut, matrix, matrix_mut};
use crate::numerics::multiply::multiply;
use crate::numerics::product::times;
use crate::numerics::reductions::add;
use crate::numerics::simd::{preload, vectorized};
use crate::numerics::workers::{Workers, map};

/// The weights of one step, laid out for their products.
pub(crate) struct AdaptedLinear<'a> {
    frozen: &'a FrozenLinear,
    adapter: Adapter<'a>,
    /// The transposed factors. A pass needs only one of the two.
    down_transposed: OnceLock<Array2<f32>>,
    up_transposed: OnceLock<Array2<f32>>,
    /// The second factor and the bias, both times the LayerScale.
    up: Vec<f32>,
    bias: Vec<f32>,
}

/// What the backward pass needs besides the inputs.
#[derive(Debug, Default)]
pub(crate) struct AdapterTape(Vec<SliceTape>);

#[derive(Debug)]
struct SliceTape {
    /// Tokens x rank.
    reduced: Array2<f32>,
    /// The derivative of each GELU.
    slopes: Vec<f32>,
}

fn transposed(factor: &Array2<f32>) -> Array2<f32> {
    let (rank, width) = factor.dim();
    let mut result = Array2::zeros((width, rank));
    for (at, row) in flat(factor).chunks_exact(width).enumerate() {
        flat_mut(&mut result).chunks_exact_mut(rank).zip(row).for_each(|(to, x)| to[at] = *x);
    }
    result
}

impl<'a> AdaptedLinear<'a> {
    pub(crate) fn new(frozen: &'a FrozenLinear, adapter: Adapter<'a>) -> Self {
        Self {
            frozen,
            adapter,
            down_transposed: OnceLock::new(),
            up_transposed: OnceLock::new(),
            up: frozen.scaled(flat(adapter.up)),
            bias: frozen.scaled(&frozen.bias_with(Some(adapter))),
        }
    }

    fn down_transposed(&self) -> ArrayView2<'_, f32> {
        self.down_transposed.get_or_init(|| transposed(self.adapter.down)).view()
    }

    fn up_transposed(&self) -> ArrayView2<'_, f32> {
        self.up_transposed.get_or_init(|| transposed(self.adapter.up)).view()
    }

    /// As [`FrozenLinear::run`].
    pub(crate) fn forward(
        &self,
        period: usize,
        is_learning: bool,
        inputs: &[f32],
        outputs: &mut [f32],
        workers: &dyn Workers,
    ) -> AdapterTape {
        let slices = self.frozen.slices(period, inputs, outputs, workers);
        AdapterTape(map(workers, slices.into_iter(), |slice| {
            self.forward_slice(slice, is_learning)
        }))
    }

    fn forward_slice(
        &self,
        Slice { second_rows, inputs, outputs }: Slice<'_>,
        is_learning: bool,
    ) -> SliceTape {
        let width = self.bias.len();
        let normalized = self.frozen.normalized(inputs);
        preload(&normalized);
        let tokens = matrix(&normalized, self.adapter.down.ncols());
        let reduced = times(tokens, self.down_transposed(), &Inline);
        multiply(reduced.view(), matrix(&self.up, width), matrix_mut(outputs, width));
        self.frozen.weights.add_product(
            second_rows,
            &normalized,
            Base::OutputsAndBias(&self.bias),
            outputs,
        );
        let mut slopes = Vec::new();
        if self.frozen.has_gelu && is_learning {
            slopes.reserve_exact(outputs.len());
            let mut of_token = vec![0.0; width];
            vectorized!(for token in outputs.chunks_exact_mut(width) {
                for (x, slope) in token.iter_mut().zip(&mut of_token) {
                    [*x, *slope] = gelu_with_slope(*x);
                }
                slopes.extend_from_slice(&of_token);
            });
        } else if self.frozen.has_gelu {
            vectorized!(for x in outputs.iter_mut() {
                [*x, _] = gelu_with_slope(*x);
            });
        }
        SliceTape { reduced, slopes }
    }

    /// Returns the gradients of the adapter's parameters, in their order. `gradients` are those of the outputs, and are
    /// overwritten. The workers are those of the forward pass.
    pub(crate) fn backward(
        &self,
        period: usize,
        inputs: &[f32],
        tape: &AdapterTape,
        gradients: &mut [f32],
        mut input_gradients: Option<&mut [f32]>,
        workers: &dyn Workers,
    ) -> Vec<Array2<f32>> {
        let width = self.bias.len();
        let (rank, channels) = self.adapter.down.dim();
        let slices =
            self.frozen.slices(period, inputs, gradients, workers).into_iter().map(|slice| {
                let to = input_gradients
                    .as_mut()
                    .and_then(|rest| rest.split_off_mut(..slice.inputs.len()));
                (slice, to)
            });
        let of_reduced = map(workers, slices.zip(&tape.0), |((slice, to), tape)| {
            self.backward_slice(slice, tape, to)
        });

        // These sum over all tokens, so slices would change their bits.
        let of_down = || {
            let of_reduced = Vec::from_iter(of_reduced.iter().map(|slice| flat(slice))).concat();
            let normalized = self.frozen.normalized(inputs);
            preload(&normalized);
            vec![times(matrix(&of_reduced, rank).t(), matrix(&normalized, channels), &Inline)]
        };
        let of_up_and_bias = || {
            let mut of_bias = Array2::zeros((1, width));
            vectorized!(for token in gradients.chunks_exact(width) {
                add(flat_mut(&mut of_bias), token);
            });
            let reduced = Vec::from_iter(tape.0.iter().map(|slice| flat(&slice.reduced))).concat();
            vec![times(matrix(&reduced, rank).t(), matrix(gradients, width), &Inline), of_bias]
        };
        let both: [&(dyn Fn() -> Vec<Array2<f32>> + Sync); 2] = [&of_down, &of_up_and_bias];
        map(workers, both.into_iter(), |sum| sum()).into_iter().flatten().collect()
    }

    /// Returns the gradients between the adapter's two factors.
    fn backward_slice(
        &self,
        slice: Slice<'_>,
        tape: &SliceTape,
        input_gradients: Option<&mut [f32]>,
    ) -> Array2<f32> {
        let Slice { second_rows, inputs, outputs: gradients } = slice;
        let width = self.bias.len();
        let channels = self.adapter.down.ncols();
        let mut slopes = tape.slopes.chunks_exact(width);
        vectorized!(for token in gradients.chunks_exact_mut(width) {
            // No module has both.
            let factors = slopes.next().unwrap_or(&self.frozen.layer_scale);
            token.iter_mut().zip(factors).for_each(|(gradient, factor)| *gradient *= factor);
        });
        let of_reduced = times(matrix(gradients, width), self.up_transposed(), &Inline);
        if let Some(to) = input_gradients {
            multiply(of_reduced.view(), self.adapter.down.view(), matrix_mut(to, channels));
            self.frozen.transposed().add_product(second_rows, gradients, Base::Outputs, to);
            if let Some(gain) = &self.frozen.norm_gain {
                vectorized!(for token in to.chunks_exact_mut(channels) {
                    token.iter_mut().zip(gain).for_each(|(gradient, gain)| *gradient *= gain);
                });
                unstandardize(inputs, channels, self.frozen.epsilon, to);
            }
        }
        of_reduced
    }
}
