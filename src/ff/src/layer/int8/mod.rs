//! The convolution in 8-bit integers. Its weights, inputs and results remain floats.
//!
//! | product | left factor, 7 bits | right factor, 8 bits |
//! |---|---|---|
//! | forward | inputs, with a scale for each sample | filters, with a scale for each |
//! | inputs' gradients | gradients, with a scale for each sample | the same filters |
//! | gradient | the same inputs | gradients, with a scale for each filter and tile |
//!
//! Rule: a sum of integers is exact in any order. Only `gradient` adds floats, at places that the layer's shape fixes.

pub(super) mod convolve;
pub(super) mod dense;
mod gradient;
#[cfg(test)]
mod tests;

use ffp2p_kernels::{MAX_STEPS, TERMS};
use ndarray::Array2;

use self::convolve::Convolver;
use self::gradient::Factors;
use super::convolution::Convolution;
use super::pooling::unpool;
use super::product::{Backward, ProductOp, SavedTensors};
use super::quantized::Quantized;
use super::quantized::QuantizedFilters;
use super::quantized::{Geometry, QuantizedMaps, Sign};
use crate::limits::SpecError;
use crate::map::{Layout, Map};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::simd::vectorized;
use crate::numerics::workers::Workers;
use crate::optimizer::{Parameter, ParameterSpec, Rule};

pub(super) struct Int8Convolution<'a> {
    floats: &'a Convolution,
    input: Geometry,
}

impl<'a> Int8Convolution<'a> {
    /// `None` if the filters do not fill whole words, or a sum could overflow.
    pub(super) fn new(floats: &'a Convolution, sign: Sign) -> Option<Self> {
        let Convolution { input, window, unpooled, .. } = *floats;
        let input = Geometry { layout: input, window, sign };
        let longest = input.layout.map.channels.max(unpooled.channels);
        let steps = window.side * window.side.saturating_mul(longest).div_ceil(TERMS);
        let fits = unpooled.channels.is_multiple_of(TERMS) && steps <= MAX_STEPS;
        fits.then_some(Self { floats, input })
    }
}

impl Convolution {
    /// The gradients of one sample before pooling; `spread` is used if needed.
    #[inline(always)]
    fn unpooled<'a, 'g: 'a>(
        &self,
        of: Backward<'g>,
        sample: usize,
        spread: &'a mut [f32],
    ) -> &'a [f32] {
        let own = sample * of.gradients.ncols()..(sample + 1) * of.gradients.ncols();
        let all = of.gradients.to_slice().expect("matrices here are row-major");
        if !self.pools {
            return &all[own];
        }
        let spread = &mut spread[..self.unpooled.values()];
        unpool(self.unpooled, &all[own.clone()], &of.saved.argmax[own], spread);
        spread
    }
}

impl ProductOp for Int8Convolution<'_> {
    fn output(&self) -> Map {
        self.floats.output()
    }

    fn check(&self) -> Result<(), SpecError> {
        self.floats.check()
    }

    fn weights(&self) -> ParameterSpec {
        self.floats.weights()
    }

    fn forward(
        &self,
        weights: &Array2<f32>,
        samples: &Array2<f32>,
        outputs: &mut Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> SavedTensors {
        let inputs = QuantizedMaps::of(self.input, samples, buffers, workers);
        let filters = QuantizedFilters::new(weights, buffers, workers);
        let lines = filters.forward(self.input, buffers, workers);
        let convolver = Convolver::new(&inputs, &lines, filters.scales(), self.floats.pools);
        let argmax = convolver.run(flat_mut(outputs), buffers, workers);
        buffers.lines.give(lines);
        SavedTensors { argmax, quantized: Some(Quantized { inputs, filters }) }
    }

    fn input_gradients(
        &self,
        _: &Array2<f32>,
        backward: Backward<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let Convolution { input, window, unpooled, .. } = *self.floats;
        assert_eq!((window.stride, input.groups), (1, 1), "no gradient crosses a layer's input");
        let filters = &quantized(backward).filters;
        let count = backward.gradients.nrows();
        let geometry = Geometry { layout: Layout::of(unpooled), window, sign: Sign::Signed };
        // The filters' scales vary along the summed axis, so they are folded into the gradients.
        let maps = QuantizedMaps::new(geometry, count, buffers, workers, &|sample, to, spread| {
            vectorized!({
                let from = self.floats.unpooled(backward, sample, spread);
                let channels = unpooled.channels;
                for (to, from) in to.chunks_exact_mut(channels).zip(from.chunks_exact(channels)) {
                    let all = to.iter_mut().zip(from).zip(filters.scales());
                    all.for_each(|((to, from), scale)| *to = from * scale);
                }
            });
            None
        });
        let lines = filters.backward(input.map.channels, buffers, workers);
        let mut found = buffers.take((count, input.map.values()));
        let ones = vec![1.0; input.map.channels];
        Convolver::new(&maps, &lines, &ones, false).run(flat_mut(&mut found), buffers, workers);
        maps.recycle(buffers);
        buffers.lines.give(lines);
        found
    }

    fn backward(
        &self,
        weights: &mut Parameter,
        backward: Backward<'_>,
        rule: &Rule,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let inputs = &quantized(backward).inputs;
        let factors = Factors::new(self.floats, inputs, backward, buffers, workers);
        let rows = |first, sums: &mut [f32], _: &mut [f32]| factors.rows(first, sums);
        self.floats.update(weights, rule, (0, &rows), buffers, workers);
        factors.recycle(buffers);
    }
}

fn quantized(backward: Backward<'_>) -> &Quantized {
    backward.saved.quantized.as_ref().expect("the forward pass kept its factors")
}

impl QuantizedMaps {
    /// Rounds the rows of a matrix.
    fn of(
        geometry: Geometry,
        samples: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
        let layout = geometry.layout;
        let all = flat(samples);
        Self::new(geometry, samples.nrows(), buffers, workers, &|sample, to, _| {
            let own = &all[sample * to.len()..][..to.len()];
            if layout.groups == 1 {
                return Some(own);
            }
            let channels = layout.channels();
            for (group, from) in own.chunks_exact(own.len() / layout.groups).enumerate() {
                let positions = to.chunks_exact_mut(layout.map.channels);
                for (to, from) in positions.zip(from.chunks_exact(channels)) {
                    to[group * channels..][..channels].copy_from_slice(from);
                }
            }
            None
        })
    }
}
