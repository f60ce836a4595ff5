//! Convolutions: patches times weights, a few samples at a time.
//!
//! Rule: patches are made where they are used and are gone after that, so they stay in the cache and
//! take no memory to speak of. A gradient adds up tile by tile, in the order of the mini-batch;
//! how many samples a tile has follows from the layer alone.

use ndarray::{Array2, ArrayView2, ArrayViewMut2};

use super::patches::gather;
use super::pooling::{pool, unpool};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::multiply::{multiply, multiply_add};
use crate::numerics::workers::{Mark, Phase, Workers, each, share};
use crate::optimizer::{Parameter, Part, Rule};
use crate::spec::{FILTER_SIDE, Layer, Layout, Map, NetworkSpec, Shard};

/// Places of a tile, at least, where memory allows: the matrix product takes so many at once.
const TILE_PLACES: usize = 256;

/// Values of a tile's patches, at most, unless one sample has more: 4 MiB.
const TILE_VALUES: usize = 1 << 20;

/// Rows of a gradient are shared out in multiples of this.
const ROWS: usize = 16;

/// The filters of a shard, and what they read and make.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Convolution {
    reads: Layout,
    /// What a filter reads at a place.
    filter: Layout,
    /// What the filters make, before it is pooled.
    made: Map,
    /// What the shard makes of a sample.
    output: Map,
    pools: bool,
}

impl Convolution {
    /// That of a shard; `None` in a dense layer.
    pub(crate) fn of(spec: &NetworkSpec, shard: Shard) -> Option<Self> {
        let Some(Layer::Convolution { pools, .. }) = spec.layers.layers().get(shard.layer) else {
            return None;
        };
        let (reads, output) = (spec.reads(shard.layer), spec.output(shard));
        let filter = spec.weight_rows(shard.layer);
        let made = Map { channels: output.channels, ..reads.map };
        Some(Self { reads, filter, made, output, pools: *pools })
    }

    /// That of a head, which reads a map of one shard and keeps its places.
    pub(crate) fn of_head(map: Map, channels: usize) -> Self {
        let (reads, made) = (Layout { map, groups: 1 }, Map { channels, ..map });
        Self { reads, filter: reads.filter(), made, output: made, pools: false }
    }

    /// The map that it makes.
    pub(crate) fn output(&self) -> Map {
        self.output
    }

    /// As [`Convolution::forward`], as a matrix of its own.
    pub(crate) fn products(
        &self,
        weights: &Array2<f32>,
        samples: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        buffers.fit(samples.nrows(), self.output.values());
        self.forward(weights, samples, buffers, workers);
        std::mem::take(&mut buffers.h)
    }

    /// The directions of what a head's filters read, from those of their products: a convolution with the
    /// filters rotated by 180 degrees.
    pub(crate) fn input_directions(
        &self,
        weights: &Array2<f32>,
        directions: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let back = Self::of_head(self.made, self.reads.map.channels);
        back.products(&rotated(weights), directions, buffers, workers)
    }

    /// Makes the layer's filter `n` hand on the channel `n` that it reads, as it is, while there is one.
    pub(crate) fn hand_on(&self, shard: Shard, weights: &mut Array2<f32>) {
        let places = self.filter.map.places();
        for (column, mut weights) in weights.columns_mut().into_iter().enumerate() {
            let channel = shard.index * self.made.channels + column;
            if channel < self.reads.map.channels {
                weights.fill(0.0);
                weights[self.filter.position(channel * places + places / 2)] = 1.0;
            }
        }
    }

    /// Samples whose patches are made together.
    fn tile(&self) -> usize {
        let places = self.made.places();
        let most = TILE_VALUES / (places * self.filter.map.values());
        TILE_PLACES.div_ceil(places).min(most).max(1)
    }

    /// The places of a map, and those of a tile: how many rows its products have in all, for a sample, and
    /// at a time.
    pub(crate) fn tile_places(&self) -> (usize, usize) {
        let places = self.made.places();
        (places, places * self.tile())
    }

    /// The products of samples (B x values read) with the filters, pooled: into `buffers.h`, B x
    /// values made; `buffers.picks` gets where they came from.
    pub(crate) fn forward(
        &self,
        weights: &Array2<f32>,
        samples: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let (read, made) = (self.reads.map.values(), self.output.values());
        let (tile, rows) = (self.tile(), self.filter.map.values());
        let count = share(samples.nrows(), tile, workers);
        let places = if self.pools { tile * self.made.places() } else { 0 };
        let sizes = [tile * self.made.places() * rows, places * self.made.channels];
        let Buffers { h, picks, blocks, .. } = buffers;
        picks.resize(h.len(), 0);
        fit(blocks, samples.nrows().div_ceil(count), sizes.iter().sum());
        let outputs = flat_mut(h).chunks_mut(count * made).zip(picks.chunks_mut(count * made));
        let parts = flat(samples).chunks(count * read).zip(outputs).zip(blocks);
        each(workers, parts, &|((samples, (h, picks)), block): Forward<'_>| {
            let (patches, products) = block.split_at_mut(sizes[0]);
            let outputs = h.chunks_mut(tile * made).zip(picks.chunks_mut(tile * made));
            for (samples, (h, picks)) in samples.chunks(tile * read).zip(outputs) {
                let patches = self.patches(samples, 0..rows, patches);
                if !self.pools {
                    multiply(patches, weights.view(), matrix_mut(h, self.made.channels));
                    continue;
                }
                let products = &mut products[..patches.nrows() * self.made.channels];
                multiply(patches, weights.view(), matrix_mut(products, self.made.channels));
                let pooled = h.chunks_exact_mut(made).zip(picks.chunks_exact_mut(made));
                for (map, (h, picks)) in products.chunks_exact(self.made.values()).zip(pooled) {
                    pool(self.made, map, h, picks);
                }
            }
        });
    }

    /// Changes the filters by their gradient: `samples` as in [`Convolution::forward`], the directions of
    /// what was made of them in `buffers.h`.
    pub(crate) fn update(
        &self,
        weights: &mut Parameter,
        samples: &Array2<f32>,
        rule: &Rule,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        let rows = share(self.filter.map.values(), ROWS, workers);
        let parts = weights.parts(rule, rows);
        let places = self.tile() * self.made.places();
        let spread = if self.pools { places * self.made.channels } else { 0 };
        let Buffers { h, picks, blocks, .. } = buffers;
        // The convolutions of a head share buffers, so `picks` may have another one's length; heads do not pool.
        picks.resize(h.len(), 0);
        fit(blocks, parts.len(), rows * self.made.channels + places * rows + spread);
        each(workers, parts.into_iter().zip(blocks), &|(part, block): (
            Part<'_>,
            &mut Vec<f32>,
        )| {
            workers.mark(Mark::Phase(Phase::Gradient));
            let (gradient, block) = block.split_at_mut(part.value.len());
            self.gradient(part.first_row, gradient, (flat(samples), flat(h), picks), block);
            workers.mark(Mark::Phase(Phase::Optimizer));
            rule.apply(part, gradient);
        });
        workers.mark(Mark::Phase(Phase::Optimizer));
        rule.finish(weights, workers);
    }

    /// Some rows of the gradient, from `first` on: patches^T times directions, tile by tile.
    fn gradient(
        &self,
        first: usize,
        gradient: &mut [f32],
        (samples, h, picks): (&[f32], &[f32], &[u8]),
        block: &mut [f32],
    ) {
        let rows = gradient.len() / self.made.channels;
        let (tile, read, made) = (self.tile(), self.reads.map.values(), self.output.values());
        let (patches, spread) = block.split_at_mut(tile * self.made.places() * rows);
        let mut gradient = matrix_mut(gradient, self.made.channels);
        let directions = h.chunks(tile * made).zip(picks.chunks(tile * made));
        let tiles = samples.chunks(tile * read).zip(directions);
        for (at, (samples, (directions, picks))) in tiles.enumerate() {
            let patches = self.patches(samples, first..first + rows, patches);
            let directions = if self.pools {
                let spread = &mut spread[..patches.nrows() * self.made.channels];
                let pooled = directions.chunks_exact(made).zip(picks.chunks_exact(made));
                let maps = spread.chunks_exact_mut(self.made.values());
                maps.zip(pooled).for_each(|(map, (d, picks))| unpool(self.made, d, picks, map));
                matrix(spread, self.made.channels)
            } else {
                matrix(directions, self.made.channels)
            };
            let into = if at == 0 { multiply } else { multiply_add };
            into(patches.t(), directions, gradient.view_mut());
        }
    }

    /// Some columns of the patches of samples: places x columns.
    fn patches<'a>(
        &self,
        samples: &[f32],
        columns: std::ops::Range<usize>,
        room: &'a mut [f32],
    ) -> ArrayView2<'a, f32> {
        let samples = samples.chunks_exact(self.reads.map.values());
        let size = self.made.places() * columns.len();
        let patches = &mut room[..samples.len() * size];
        for (sample, patches) in samples.zip(patches.chunks_exact_mut(size)) {
            gather(self.reads, sample, &columns, patches);
        }
        matrix(patches, columns.len())
    }
}

/// Filters rotated by 180 degrees, with the channels that they read and make exchanged.
fn rotated(weights: &Array2<f32>) -> Array2<f32> {
    let places = FILTER_SIDE * FILTER_SIDE;
    let (read, made) = (weights.nrows() / places, weights.ncols());
    Array2::from_shape_fn((places * made, read), |(row, channel)| {
        weights[[(places - 1 - row / made) * read + channel, row % made]]
    })
}

/// Samples, what is made of them and where it came from, and room to work in.
type Forward<'a> = ((&'a [f32], (&'a mut [f32], &'a mut [u8])), &'a mut Vec<f32>);

/// Makes room for `count` workers of `size` values each.
fn fit(blocks: &mut Vec<Vec<f32>>, count: usize, size: usize) {
    blocks.resize_with(blocks.len().max(count), Vec::new);
    blocks.iter_mut().filter(|block| block.len() < size).for_each(|it| it.resize(size, 0.0));
}

/// Whole rows of `columns` values as a matrix.
fn matrix(values: &[f32], columns: usize) -> ArrayView2<'_, f32> {
    ArrayView2::from_shape((values.len() / columns, columns), values).expect("rows are whole")
}

/// As [`matrix`], to write to.
fn matrix_mut(values: &mut [f32], columns: usize) -> ArrayViewMut2<'_, f32> {
    ArrayViewMut2::from_shape((values.len() / columns, columns), values).expect("rows are whole")
}
