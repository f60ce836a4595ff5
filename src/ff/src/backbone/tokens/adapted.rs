//! The forward and backward pass of a frozen linear module with its adapter. Only the adapter is in floats.

use ndarray::Array2;

use super::functions::{gelu_with_slope, unstandardize};
use super::linear::{Adapter, FrozenLinear};
use super::quantized::Base;
use crate::numerics::Inline;
use crate::numerics::matrix::{flat, flat_mut, matrix, matrix_mut};
use crate::numerics::multiply::multiply;
use crate::numerics::product::times;
use crate::numerics::reductions::add;
use crate::numerics::simd::{preload, vectorized};

/// The weights of one step, laid out for their products.
pub(crate) struct AdaptedLinear<'a> {
    frozen: &'a FrozenLinear,
    adapter: Adapter<'a>,
    down_transposed: Array2<f32>,
    up_transposed: Array2<f32>,
    /// These two have the LayerScale.
    up: Vec<f32>,
    bias: Vec<f32>,
}

/// What the backward pass needs besides the inputs.
#[derive(Debug, Default)]
pub(crate) struct AdapterTape {
    /// Tokens x rank.
    reduced: Array2<f32>,
    /// The derivative of each GELU.
    slopes: Vec<f32>,
}

impl<'a> AdaptedLinear<'a> {
    pub(crate) fn new(frozen: &'a FrozenLinear, adapter: Adapter<'a>) -> Self {
        Self {
            frozen,
            adapter,
            down_transposed: adapter.down.t().as_standard_layout().into_owned(),
            up_transposed: adapter.up.t().as_standard_layout().into_owned(),
            up: frozen.scaled(flat(adapter.up)),
            bias: frozen.scaled(&frozen.bias_with(Some(adapter))),
        }
    }

    /// As [`FrozenLinear::run`].
    pub(crate) fn forward(
        &self,
        period: usize,
        is_learning: bool,
        inputs: &[f32],
        outputs: &mut [f32],
    ) -> AdapterTape {
        let width = self.bias.len();
        let normalized = self.frozen.normalized(inputs);
        preload(&normalized);
        let tokens = matrix(&normalized, self.adapter.down.ncols());
        let reduced = times(tokens, self.down_transposed.view(), &Inline);
        multiply(reduced.view(), matrix(&self.up, width), matrix_mut(outputs, width));
        self.frozen.weights.add_product(
            period,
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
        AdapterTape { reduced, slopes }
    }

    /// Returns the gradients of the adapter's parameters, in their order. `gradients` are those of the outputs, and are
    /// overwritten.
    pub(crate) fn backward(
        &self,
        period: usize,
        inputs: &[f32],
        tape: &AdapterTape,
        gradients: &mut [f32],
        input_gradients: Option<&mut [f32]>,
    ) -> Vec<Array2<f32>> {
        let width = self.bias.len();
        let channels = self.adapter.down.ncols();
        let mut of_bias = Array2::zeros((1, width));
        let mut slopes = tape.slopes.chunks_exact(width);
        vectorized!(for token in gradients.chunks_exact_mut(width) {
            // No module has both.
            let factors = slopes.next().unwrap_or(&self.frozen.layer_scale);
            token.iter_mut().zip(factors).for_each(|(gradient, factor)| *gradient *= factor);
            add(flat_mut(&mut of_bias), token);
        });
        let of_reduced = times(matrix(gradients, width), self.up_transposed.view(), &Inline);
        let of_up = times(tape.reduced.t(), matrix(gradients, width), &Inline);
        let normalized = self.frozen.normalized(inputs);
        preload(&normalized);
        let of_down = times(of_reduced.t(), matrix(&normalized, channels), &Inline);
        if let Some(to) = input_gradients {
            multiply(of_reduced.view(), self.adapter.down.view(), matrix_mut(to, channels));
            self.frozen.transposed().add_product(period, gradients, Base::Outputs, to);
            if let Some(gain) = &self.frozen.norm_gain {
                vectorized!(for token in to.chunks_exact_mut(channels) {
                    token.iter_mut().zip(gain).for_each(|(gradient, gain)| *gradient *= gain);
                });
                unstandardize(inputs, channels, self.frozen.epsilon, to);
            }
        }
        vec![of_down, of_up, of_bias]
    }
}
