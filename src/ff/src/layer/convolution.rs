//! The 3 x 3 convolution with optional pooling, as a product of patches and filters (im2col).
//!
//! Patches are built for one tile of samples at a time, so they stay in the cache.
//!
//! Rule: a gradient is summed tile by tile in batch order, and the tile size depends only on the
//! layer.

use std::ops::Range;

use ndarray::{Array2, ArrayView2, Axis};

use super::kind::{Gradient, Kind};
use super::patches::{FILTER_SIDE, gather};
use super::pooling::{pool, unpool};
use crate::limits::{MAX_MAP, SpecError};
use crate::map::{Layout, Map};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, matrix, matrix_mut};
use crate::numerics::multiply::{multiply, multiply_add};
use crate::numerics::product::EDGE;
use crate::numerics::workers::{Mark, Phase, Workers, each, share};
use crate::optimizer::{Group, Parameter, ParameterSpec, Rule};

/// Minimum positions per tile, memory permitting. The matrix product sums this many at once.
const TILE_POSITIONS: usize = 256;

/// Maximum values in a tile's patches (4 MiB), unless a single sample has more.
const TILE_VALUES: usize = 1 << 20;

pub(super) struct Convolution {
    input: Layout,
    /// The inputs of a filter at one position.
    filter: Layout,
    unpooled: Map,
    pools: bool,
}

impl Kind for Convolution {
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
        _: &[Parameter],
        samples: &Array2<f32>,
        h: &mut Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let (n_in, n_out) = (self.input.map.values(), self.output().values());
        let (tile, rows) = (self.tile(), self.filter.map.values());
        let count = share(samples.nrows(), tile, workers);
        let positions = if self.pools { tile * self.unpooled.positions() } else { 0 };
        let sizes = [tile * self.unpooled.positions() * rows, positions * self.unpooled.channels];
        let Buffers { picks, blocks, .. } = buffers;
        // Never shrink: a head's convolutions run between the layer's forward and backward pass.
        picks.resize(picks.len().max(h.len()), 0);
        let blocks = blocks.reserve(samples.nrows().div_ceil(count), sizes.iter().sum());
        let outputs = flat_mut(h).chunks_mut(count * n_out).zip(picks.chunks_mut(count * n_out));
        let parts = flat(samples).chunks(count * n_in).zip(outputs).zip(blocks);
        each(workers, parts, |((samples, (h, picks)), block)| {
            let (patches, products) = block.split_at_mut(sizes[0]);
            let outputs = h.chunks_mut(tile * n_out).zip(picks.chunks_mut(tile * n_out));
            for (samples, (h, picks)) in samples.chunks(tile * n_in).zip(outputs) {
                let patches = self.patches(samples, 0..rows, patches);
                if !self.pools {
                    multiply(patches, weights.view(), matrix_mut(h, self.unpooled.channels));
                    continue;
                }
                let products = &mut products[..patches.nrows() * self.unpooled.channels];
                multiply(patches, weights.view(), matrix_mut(products, self.unpooled.channels));
                let pooled = h.chunks_exact_mut(n_out).zip(picks.chunks_exact_mut(n_out));
                for (map, (h, picks)) in products.chunks_exact(self.unpooled.values()).zip(pooled) {
                    pool(self.unpooled, map, h, picks);
                }
            }
        });
    }

    fn input_directions(
        &self,
        weights: &Array2<f32>,
        directions: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let samples = directions.nrows();
        let unpooled = self.pools.then(|| {
            let mut maps = buffers.take((samples, self.unpooled.values()));
            self.unpool(flat(directions), &buffers.picks, flat_mut(&mut maps));
            maps
        });
        let mut inputs = buffers.take((samples, self.input.map.values()));
        let transposed = Self::new(Layout::of(self.unpooled), self.input.map.channels, false);
        let directions = unpooled.as_ref().unwrap_or(directions);
        transposed.forward(&rotated(weights), &[], directions, &mut inputs, buffers, workers);
        buffers.give(unpooled.unwrap_or_default());
        inputs
    }

    fn backward(
        &self,
        weights: &mut Parameter,
        _: &mut [Parameter],
        gradient: Gradient<'_>,
        rule: &Rule,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let rows = share(self.filter.map.values(), EDGE, workers);
        let parts = rule.parts(weights, rows);
        let positions = self.tile() * self.unpooled.positions();
        let spread = if self.pools { positions * self.unpooled.channels } else { 0 };
        let size = rows * self.unpooled.channels + positions * rows + spread;
        let blocks = buffers.blocks.reserve(parts.len(), size);
        each(workers, parts.into_iter().zip(blocks), |(part, block)| {
            workers.mark(Mark::Phase(Phase::Gradient));
            let (sums, block) = block.split_at_mut(part.value.len());
            self.gradient_rows(gradient, &buffers.picks, part.first_row, sums, block);
            workers.mark(Mark::Phase(Phase::Optimizer));
            rule.apply(part, sums);
        });
        workers.mark(Mark::Phase(Phase::Optimizer));
        rule.finish(weights, workers);
    }
}

impl Convolution {
    pub(super) fn new(input: Layout, channels: usize, pools: bool) -> Self {
        let map = Map { height: FILTER_SIDE, width: FILTER_SIDE, ..input.map };
        let unpooled = Map { channels, ..input.map };
        Self { input, filter: Layout { map, ..input }, unpooled, pools }
    }

    /// Samples per tile.
    fn tile(&self) -> usize {
        let positions = self.unpooled.positions();
        let most = TILE_VALUES / (positions * self.filter.map.values());
        TILE_POSITIONS.div_ceil(positions).min(most).max(1)
    }

    /// Fills `sums` with the rows of `patches^T directions` that start at row `first`.
    fn gradient_rows(
        &self,
        factors: Gradient<'_>,
        picks: &[u8],
        first: usize,
        sums: &mut [f32],
        block: &mut [f32],
    ) {
        let (samples, h) = (flat(&factors.inputs), flat(&factors.directions));
        let rows = sums.len() / self.unpooled.channels;
        let (tile, n_in, n_out) = (self.tile(), self.input.map.values(), self.output().values());
        let (patches, spread) = block.split_at_mut(tile * self.unpooled.positions() * rows);
        let mut gradient = matrix_mut(sums, self.unpooled.channels);
        let directions = h.chunks(tile * n_out).zip(picks.chunks(tile * n_out));
        let tiles = samples.chunks(tile * n_in).zip(directions);
        for (at, (samples, (directions, picks))) in tiles.enumerate() {
            let patches = self.patches(samples, first..first + rows, patches);
            let directions = if self.pools {
                let spread = &mut spread[..patches.nrows() * self.unpooled.channels];
                self.unpool(directions, picks, spread);
                matrix(spread, self.unpooled.channels)
            } else {
                matrix(directions, self.unpooled.channels)
            };
            let into = if at == 0 { multiply } else { multiply_add };
            into(patches.t(), directions, gradient.view_mut());
        }
    }

    /// Routes the directions of some samples back to the positions that pooling chose.
    fn unpool(&self, directions: &[f32], picks: &[u8], maps: &mut [f32]) {
        let n_out = self.output().values();
        let pooled = directions.chunks_exact(n_out).zip(picks.chunks_exact(n_out));
        let maps = maps.chunks_exact_mut(self.unpooled.values());
        maps.zip(pooled).for_each(|(map, (d, picks))| unpool(self.unpooled, d, picks, map));
    }

    /// Some columns of the patches of samples: positions x columns.
    fn patches<'a>(
        &self,
        samples: &[f32],
        columns: Range<usize>,
        buffer: &'a mut [f32],
    ) -> ArrayView2<'a, f32> {
        let samples = samples.chunks_exact(self.input.map.values());
        let size = self.unpooled.positions() * columns.len();
        let patches = &mut buffer[..samples.len() * size];
        for (sample, patches) in samples.zip(patches.chunks_exact_mut(size)) {
            gather(self.input, sample, &columns, patches);
        }
        matrix(patches, columns.len())
    }
}

/// The filters of the backward convolution: rotated by 180 degrees, channels transposed.
fn rotated(weights: &Array2<f32>) -> Array2<f32> {
    let positions = FILTER_SIDE * FILTER_SIDE;
    let (n_in, n_out) = (weights.nrows() / positions, weights.ncols());
    let mut rotated = Array2::zeros((positions * n_out, n_in));
    let taps = weights.axis_chunks_iter(Axis(0), n_in).rev();
    rotated
        .axis_chunks_iter_mut(Axis(0), n_out)
        .zip(taps)
        .for_each(|(mut to, tap)| to.assign(&tap.t()));
    rotated
}
