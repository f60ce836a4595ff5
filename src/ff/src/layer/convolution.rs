//! The convolution with optional 2 x 2 pooling, as a product of patches and filters.
//!
//! Rule: a gradient is summed tile by tile in batch order, and the tile size depends only on the
//! layer.

use ndarray::Array2;

use super::padding::{Padded, Window};
use super::pooling::{pool, unpool};
use super::product::{ArgmaxIndices, Backward, ProductOp, SavedTensors};
use crate::limits::{MAX_MAP, SpecError};
use crate::map::{Layout, Map};
use crate::numerics::Buffers;
use crate::numerics::kernel::ROWS;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::patches::Filters;
use crate::numerics::workers::{Mark, Phase, Workers, each, share};
use crate::optimizer::{Group, Parameter, ParameterSpec, Rule};

/// Minimum positions per tile, unless its patches would have too many values. The matrix product sums this many
/// at once.
const TILE_POSITIONS: usize = 256;

/// Maximum values in a tile's patches, unless a single sample has more.
const TILE_VALUES: usize = 1 << 20;

/// Values of a gradient that are computed and applied at a time, so that they stay in the cache.
const GRADIENT_VALUES: usize = 96 << 10;

pub(super) struct Convolution {
    pub(super) input: Layout,
    pub(super) window: Window,
    /// The inputs of a filter at one position.
    filter: Layout,
    pub(super) unpooled: Map,
    pub(super) pools: bool,
}

/// Fills the first slice with the rows of a gradient from the given one on. The second is scratch memory.
type Rows<'a> = &'a (dyn Fn(usize, &mut [f32], &mut [f32]) + Sync);

impl ProductOp for Convolution {
    fn output(&self) -> Map {
        let Map { channels, height, width } = self.unpooled;
        let stride = if self.pools { 2 } else { 1 };
        Map { channels, height: height / stride, width: width / stride }
    }

    fn check(&self) -> Result<(), SpecError> {
        let Map { height, width, .. } = self.unpooled;
        if self.pools && height.min(width) < 2 {
            return Err(SpecError::Pooled(height, width));
        }
        // One sample's products are in memory before they are pooled.
        if self.unpooled.values() > MAX_MAP { Err(SpecError::Map) } else { Ok(()) }
    }

    fn weights(&self) -> ParameterSpec {
        let filters =
            ParameterSpec::new("weight", Group::Filters, self.filter, self.unpooled.channels);
        ParameterSpec { uses: self.unpooled.positions(), ..filters }
    }

    /// Identity initialisation: filter `n` copies input channel `n`, if there is one.
    fn init(&self, index: usize, weights: &mut Array2<f32>) {
        let positions = self.filter.map.positions();
        for (column, mut weights) in weights.columns_mut().into_iter().enumerate() {
            let channel = index * self.unpooled.channels + column;
            if channel < self.input.map.channels {
                weights.fill(0.0);
                weights[self.filter.offset(channel * positions + positions / 2)] = 1.0;
            }
        }
    }

    fn tile_rows(&self) -> Option<usize> {
        Some(self.tile() * self.unpooled.positions())
    }

    fn forward(
        &self,
        weights: &Array2<f32>,
        samples: &Array2<f32>,
        outputs: &mut Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> SavedTensors {
        let filters = Filters::Plain(flat(weights), self.unpooled.channels);
        let argmax = self.convolve(filters, flat(samples), flat_mut(outputs), buffers, workers);
        SavedTensors { argmax, quantized: None }
    }

    /// Only for a stride of 1: the others read a layer's input, where the gradient stops.
    fn input_gradients(
        &self,
        weights: &Array2<f32>,
        backward: Backward<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        assert_eq!(self.window.stride, 1, "no gradient crosses a stride");
        let samples = backward.gradients.nrows();
        let gradients = flat(&backward.gradients);
        let unpooled = self.pools.then(|| {
            let mut maps = buffers.take((samples, self.unpooled.values()));
            self.unpool(gradients, &backward.saved.argmax, flat_mut(&mut maps));
            maps
        });
        let mut found = buffers.take((samples, self.input.map.values()));
        let inputs = self.input.map.channels;
        let outputs = self.unpooled.channels;
        let filters = Filters::Rotated { weights: flat(weights), inputs, outputs };
        let gradients = unpooled.as_ref().map_or(gradients, |maps| flat(maps));
        let backwards = Self::new(Layout::of(self.unpooled), self.window, inputs, false);
        backwards.convolve(filters, gradients, flat_mut(&mut found), buffers, workers);
        buffers.give(unpooled.unwrap_or_default());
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
        let padded = Padded::new(flat(&backward.inputs), self.input, self.window, buffers, workers);
        let spread = if self.pools { self.tile() * self.unpooled.values() } else { 0 };
        let rows = |first, sums: &mut [f32], spread: &mut [f32]| {
            self.gradient_rows(&padded, backward, first, sums, spread);
        };
        self.update(weights, rule, (spread, &rows), buffers, workers);
        padded.recycle(buffers);
    }
}

impl Convolution {
    pub(super) fn new(input: Layout, window: Window, channels: usize, pools: bool) -> Self {
        let map = Map { height: window.side, width: window.side, ..input.map };
        let unpooled = Map { channels, ..window.over(input.map) };
        Self { input, window, filter: Layout { map, ..input }, unpooled, pools }
    }

    /// Applies the gradient that `gradient_rows` computes, with `scratch` values of scratch memory.
    pub(super) fn update(
        &self,
        weights: &mut Parameter,
        rule: &Rule,
        (scratch, gradient_rows): (usize, Rows<'_>),
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let channels = self.unpooled.channels;
        let all = self.filter.map.values();
        let parts = rule.parts(weights, share(all, ROWS, workers));
        let rows = (GRADIENT_VALUES / channels).max(1).next_multiple_of(ROWS).min(all);
        let blocks = buffers.blocks.reserve(parts.len(), rows * channels + scratch);
        each(workers, parts.into_iter().zip(blocks), |(part, block)| {
            for part in part.split(rows) {
                workers.mark(Mark::Phase(Phase::Gradient));
                let (sums, scratch) = block.split_at_mut(part.value.len());
                gradient_rows(part.first_row, sums, scratch);
                workers.mark(Mark::Phase(Phase::Optimizer));
                rule.apply(part, sums);
            }
        });
        workers.mark(Mark::Phase(Phase::Optimizer));
        rule.finish(weights, workers);
    }

    /// Samples per tile.
    fn tile(&self) -> usize {
        let positions = self.unpooled.positions();
        let most = TILE_VALUES / (positions * self.filter.map.values());
        TILE_POSITIONS.div_ceil(positions).min(most).max(1)
    }

    fn convolve(
        &self,
        filters: Filters<'_>,
        samples: &[f32],
        outputs: &mut [f32],
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> ArgmaxIndices {
        let padded = Padded::new(samples, self.input, self.window, buffers, workers);
        let size = self.output().values();
        let tile = self.tile();
        let count = share(outputs.len() / size, 1, workers);
        let mut argmax = vec![0; if self.pools { outputs.len() } else { 0 }];
        let parts = outputs.chunks_mut(count * size).enumerate();
        if self.pools {
            let blocks = buffers.blocks.reserve(parts.len(), tile * self.unpooled.values());
            let parts = parts.zip(argmax.chunks_mut(count * size)).zip(blocks);
            each(workers, parts, |(((part, outputs), argmax), block)| {
                let tiles = outputs.chunks_mut(tile * size).zip(argmax.chunks_mut(tile * size));
                for (at, (outputs, argmax)) in tiles.enumerate() {
                    let maps = &mut block[..outputs.len() / size * self.unpooled.values()];
                    let patches = padded.patches(part * count + at * tile, outputs.len() / size);
                    patches.times(filters, maps);
                    let pooled = outputs.chunks_exact_mut(size).zip(argmax.chunks_exact_mut(size));
                    for (map, (to, argmax)) in maps.chunks_exact(self.unpooled.values()).zip(pooled)
                    {
                        pool(self.unpooled, map, to, argmax);
                    }
                }
            });
        } else {
            each(workers, parts, |(part, outputs)| {
                padded.patches(part * count, outputs.len() / size).times(filters, outputs);
            });
        }
        padded.recycle(buffers);
        argmax
    }

    /// Fills `sums` with the rows of `patches^T gradients` that start at row `first`.
    fn gradient_rows(
        &self,
        padded: &Padded,
        backward: Backward<'_>,
        first: usize,
        sums: &mut [f32],
        spread: &mut [f32],
    ) {
        let tile = self.tile();
        let size = self.output().values();
        for (at, mut gradients) in flat(&backward.gradients).chunks(tile * size).enumerate() {
            let samples = gradients.len() / size;
            if self.pools {
                let spread = &mut spread[..samples * self.unpooled.values()];
                self.unpool(gradients, &backward.saved.argmax[at * tile * size..], spread);
                gradients = spread;
            }
            padded.patches(at * tile, samples).transposed_times(gradients, first, sums, at > 0);
        }
    }

    /// Routes the gradients of some samples back to the positions that pooling chose.
    fn unpool(&self, gradients: &[f32], argmax: &[u8], maps: &mut [f32]) {
        let size = self.output().values();
        let pooled = gradients.chunks_exact(size).zip(argmax.chunks_exact(size));
        let maps = maps.chunks_exact_mut(self.unpooled.values());
        maps.zip(pooled).for_each(|(map, (d, argmax))| unpool(self.unpooled, d, argmax, map));
    }
}
