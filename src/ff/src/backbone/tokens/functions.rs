//! LayerNorm, GELU and softmax, in forms that vectorise.
//!
//! Rule: they use only operations that IEEE 754 rounds exactly, in a fixed order, so every system gives the same bits.

use std::f32::consts::{FRAC_1_SQRT_2, LN_2, LOG2_E};

use crate::numerics::reductions::{byte, dot, extremes, nearest, relu, sum};
use crate::numerics::simd::vectorized;
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};

/// LayerNorm without gain and bias. Returns one over the standard deviation.
#[inline(always)]
pub(super) fn standardize(token: &mut [f32], epsilon: f32) -> f32 {
    let count = token.len() as f32;
    let mean = sum(token) / count;
    token.iter_mut().for_each(|x| *x -= mean);
    let inverse = 1.0 / (dot(token, token) / count + epsilon).sqrt();
    token.iter_mut().for_each(|x| *x *= inverse);
    inverse
}

/// Takes `gradients` back through the [`standardize`] of each token of `inputs`.
pub(super) fn unstandardize(inputs: &[f32], channels: usize, epsilon: f32, gradients: &mut [f32]) {
    let mut token = vec![0.0; channels];
    let tokens = inputs.chunks_exact(channels).zip(gradients.chunks_exact_mut(channels));
    vectorized!(for (input, gradients) in tokens {
        token.copy_from_slice(input);
        let inverse = standardize(&mut token, epsilon);
        let mean = sum(gradients) / channels as f32;
        let along = dot(gradients, &token) / channels as f32;
        for (gradient, x) in gradients.iter_mut().zip(&token) {
            *gradient = (*gradient - mean - x * along) * inverse;
        }
    });
}

/// [`standardize`] and a gain, as a node.
pub(super) fn write_layer_norm(
    graph: &mut impl OnnxGraph,
    tokens: &OnnxValue,
    gain: &[f32],
    epsilon: f32,
) -> OnnxValue {
    let gain = graph.floats(&[gain.len()], gain);
    graph.op_with("LayerNormalization", &[tokens, &gain], [("epsilon", Attribute::Float(epsilon))])
}

/// Horner's rule; the highest coefficient comes first.
#[inline(always)]
fn polynomial<const N: usize>(x: f32, coefficients: [f32; N]) -> f32 {
    let mut value = coefficients[0];
    for coefficient in &coefficients[1..] {
        value = value * x + coefficient;
    }
    value
}

/// The magnitude of `x`, and one over `erfc` of it divided by the root of 2 (Abramowitz and Stegun, 7.1.28).
#[inline(always)]
fn size_and_inverse_tail(x: f32) -> [f32; 2] {
    /// Beyond this, GELU is ReLU, and the power would overflow.
    const REACH: f32 = 8.0;
    const COEFFICIENTS: [f32; 7] =
        [4.30638e-5, 2.765_672e-4, 1.520_143e-4, 9.270_527e-3, 4.228_201e-2, 7.052_308e-2, 1.0];
    let size = if x.abs() < REACH { x.abs() } else { REACH };
    let mut power = polynomial(size * FRAC_1_SQRT_2, COEFFICIENTS);
    for _ in 0..4 {
        power *= power;
    }
    [size, power]
}

/// The exact GELU.
#[inline(always)]
pub(super) fn gelu(x: f32) -> f32 {
    let [size, inverse_tail] = size_and_inverse_tail(x);
    relu(x) - 0.5 * size / inverse_tail
}

/// The exact GELU and its derivative.
#[inline(always)]
pub(super) fn gelu_with_slope(x: f32) -> [f32; 2] {
    const DENSITY_AT_ZERO: f32 = 0.398_942_3;
    let [size, inverse_tail] = size_and_inverse_tail(x);
    let tail = 0.5 / inverse_tail;
    let rise = 0.5 - tail + size * DENSITY_AT_ZERO * exp(-0.5 * size * size);
    [relu(x) - size * tail, 0.5 + rise.copysign(x)]
}

pub(super) fn write_gelu(graph: &mut impl OnnxGraph, values: &OnnxValue) -> OnnxValue {
    let scaled = graph.scalar_op("Mul", values, FRAC_1_SQRT_2);
    let erf = graph.op("Erf", &[&scaled]);
    let shifted = graph.scalar_op("Add", &erf, 1.0);
    let doubled = graph.op("Mul", &[values, &shifted]);
    graph.scalar_op("Mul", &doubled, 0.5)
}

/// `exp(x)` for `x <= 0`: a power of two, times the Taylor series of the rest.
#[inline(always)]
fn exp(x: f32) -> f32 {
    /// Smaller results add nothing to a softmax, and would lead to slow subnormal numbers.
    const LOWEST: f32 = -40.0;
    let x = if x > LOWEST { x } else { LOWEST };
    let exponent = nearest(x * LOG2_E);
    let power = f32::from_bits(u32::from(byte(exponent + 127.0)) << 23);
    power * polynomial(x - exponent * LN_2, [1.0 / 120.0, 1.0 / 24.0, 1.0 / 6.0, 0.5, 1.0, 1.0])
}

/// Replaces each row with the softmax of `factor` times its scores.
#[inline(always)]
pub(super) fn softmax(scores: &mut [f32], columns: usize, factor: f32) {
    for row in scores.chunks_exact_mut(columns) {
        let [_, highest] = extremes(row);
        row.iter_mut().for_each(|score| *score -= highest);
    }
    // One long loop, because the rows do not fill whole registers.
    for score in scores.iter_mut() {
        *score = exp(factor * *score);
    }
    for row in scores.chunks_exact_mut(columns) {
        let inverse = 1.0 / sum(row);
        row.iter_mut().for_each(|weight| *weight *= inverse);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gelu_and_exp_equal_those_of_libm() {
        for x in (-4000..4000).map(|step| step as f32 / 100.0).chain([-1e30, 1e30]) {
            let expected = 0.5 * x * (1.0 + libm::erff(x * FRAC_1_SQRT_2));
            assert!((gelu(x) - expected).abs() < 2e-6, "gelu({x})");
            let expected = libm::expf(-x.abs());
            assert!((exp(-x.abs()) - expected).abs() < 1e-5 * expected + 1e-17, "exp({x})");
        }
    }
}
