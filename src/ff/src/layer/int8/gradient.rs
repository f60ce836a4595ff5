//! The gradient of the filters: the sum over samples and positions of inputs times gradients.
//!
//! A word holds the same value of four samples, so that one instruction adds them.
//!
//! Rule: tiles and their pieces are added as floats in batch order, and their sizes depend only on the layer.

use std::ops::Range;

use ffp2p_kernels::{COLUMNS, Kernel, Line, Product, Steps, TERMS};

use crate::layer::convolution::Convolution;
use crate::layer::product::Backward;
use crate::layer::quantized::maps::{Geometry, QuantizedMaps, Sign};
use crate::layer::quantized::rounding::{PANEL, ROWS, TOP, put, scales, update_maxima, word};
use crate::numerics::Buffers;
use crate::numerics::kernel::ranges;
use crate::numerics::reductions::byte;
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each};

/// Steps of a tile, unless four samples have more positions. The gradients of a tile share their scales.
const TILE_STEPS: usize = 512;

/// Steps that are added as integers.
const PIECE_STEPS: usize = 1024;

/// The factors of some samples.
struct Tile {
    inputs: Vec<u8>,
    /// Blocks of filters, with a line for each four samples and position.
    gradients: Vec<Line>,
    lines: usize,
    /// One for each filter.
    scales: Vec<f32>,
    /// The steps of each piece: for each tap, or for all if the border is not skipped.
    steps: Vec<Vec<Steps>>,
}

pub(super) struct Factors {
    input: Geometry,
    tiles: Vec<Tile>,
}

impl Factors {
    pub(super) fn new(
        layer: &Convolution,
        inputs: &QuantizedMaps,
        backward: Backward<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
        let input = inputs.geometry;
        let map = layer.unpooled;
        let count = inputs.scales.len();
        let samples = ranges(0..count, TERMS * (TILE_STEPS / map.positions()).max(1));
        let empty = |samples: Range<usize>| {
            let quads = samples.len().div_ceil(TERMS);
            let lines = quads * map.positions();
            let inputs = buffers.bytes.take(quads * TERMS * input.size());
            let gradients = buffers.lines.take(map.channels.div_ceil(COLUMNS) * lines);
            (samples, Tile { inputs, gradients, lines, scales: Vec::new(), steps: Vec::new() })
        };
        let mut tiles: Vec<_> = samples.map(empty).collect();
        let part = tiles.len().div_ceil(workers.count().max(1));
        let parts = tiles.chunks_mut(part);
        let spread = if layer.pools { TERMS * map.values() } else { 0 };
        let blocks = buffers.blocks.reserve(parts.len(), spread);
        each(workers, parts.zip(blocks), |(tiles, block)| {
            for (samples, tile) in tiles {
                tile.interleave(inputs, samples.start);
                let gradients = Gradients { layer, backward, scales: &inputs.scales };
                tile.round(gradients, samples.clone(), &mut block[..spread]);
                tile.steps = steps(input, tile.lines);
            }
        });
        Self { input, tiles: tiles.into_iter().map(|(_, tile)| tile).collect() }
    }

    /// Overwrites `to` with the rows of the gradient from `first` on.
    pub(super) fn rows(&self, first: usize, to: &mut [f32]) {
        let input = self.input;
        let count = self.tiles[0].scales.len();
        let start = |row: usize| {
            let (tap, channel) = input.tap_and_channel(row);
            let side = input.window.side;
            let byte = tap / side * input.row() + tap % side * input.channels() + channel;
            (if input.skips_border() { tap } else { 0 }, TERMS * byte)
        };
        let rows: Vec<(usize, usize)> = (first..first + to.len() / count).map(start).collect();
        let runs = rows.chunk_by(|a, b| a.0 == b.0).flat_map(|run| run.chunks(ROWS));
        let runs: Vec<(usize, Vec<usize>)> =
            runs.map(|run| (run[0].0, run.iter().map(|row| row.1).collect())).collect();
        to.fill(0.0);
        let mut sums = vec![0; ROWS * PANEL * COLUMNS];
        for tile in &self.tiles {
            for panel in 0..count.div_ceil(PANEL * COLUMNS) {
                let mut done = 0;
                for (tap, starts) in &runs {
                    for steps in &tile.steps[*tap] {
                        let rows = (&starts[..], input.sign);
                        let to = &mut to[done * count..];
                        tile.add(rows, steps, panel, &mut sums, to);
                    }
                    done += starts.len();
                }
            }
        }
    }

    pub(super) fn recycle(self, buffers: &mut Buffers) {
        for tile in self.tiles {
            buffers.bytes.give(tile.inputs);
            buffers.lines.give(tile.gradients);
        }
    }
}

/// See [`Tile::steps`].
fn steps(input: Geometry, lines: usize) -> Vec<Vec<Steps>> {
    let map = input.layout.map;
    let output = input.output();
    let side = input.window.side;
    let positions = (0..output.height).flat_map(|y| (0..output.width).map(move |x| (y, x)));
    let of_tap = |tap: usize| {
        let is_inside = |(y, x): (usize, usize)| {
            input.taps(y, map.height).contains(&(tap / side))
                && input.taps(x, map.width).contains(&(tap % side))
        };
        let corner = |(y, x)| is_inside((y, x)).then(|| input.corner(y, x));
        let corners: Vec<Option<usize>> = positions.clone().map(corner).collect();
        let quads = (0..).step_by(input.size());
        let all =
            quads.flat_map(|start| corners.iter().map(move |corner| Some(start + (*corner)?)));
        let mut all = all.zip(0..lines).map(|(byte, line)| Some((TERMS * byte?, line)));
        let piece = |_| all.by_ref().take(PIECE_STEPS).flatten().collect();
        (0..lines.div_ceil(PIECE_STEPS)).map(piece).collect()
    };
    (0..if input.skips_border() { side * side } else { 1 }).map(of_tap).collect()
}

/// The gradients of a mini-batch. The inputs' `scales` vary along the summed axis, so they are folded in here.
#[derive(Clone, Copy)]
struct Gradients<'a, 'g> {
    layer: &'a Convolution,
    backward: Backward<'g>,
    scales: &'a [f32],
}

impl Tile {
    fn interleave(&mut self, maps: &QuantizedMaps, first: usize) {
        let quads = self.inputs.chunks_exact_mut(TERMS * maps.geometry.size());
        for (first, to) in (first..).step_by(TERMS).zip(quads) {
            let [a, b, c, d] = [0, 1, 2, 3].map(|at| maps.sample(first + at));
            let terms = a.iter().zip(b).zip(c).zip(d);
            vectorized!(for (to, (((a, b), c), d)) in to.as_chunks_mut().0.iter_mut().zip(terms) {
                *to = word([*a, *b, *c, *d]).to_le_bytes();
            });
        }
    }

    fn round(&mut self, of: Gradients<'_, '_>, samples: Range<usize>, spread: &mut [f32]) {
        let Gradients { layer, backward, scales: factors } = of;
        let count = layer.unpooled.channels;
        let positions = layer.unpooled.positions();
        let mut largest = vec![0; count];
        let pooled = backward.gradients.ncols();
        let all = backward.gradients.to_slice().expect("matrices here are row-major");
        for sample in samples.clone() {
            vectorized!(update_maxima(
                &mut largest,
                &all[sample * pooled..][..pooled],
                factors[sample]
            ));
        }
        let inverses: Vec<f32>;
        (self.scales, inverses) = largest.into_iter().map(|most| scales(most, TOP)).unzip();
        let mut words = vec![0; count.next_multiple_of(COLUMNS)];
        for (at, quad) in ranges(samples, TERMS).enumerate() {
            let mut spread = spread.chunks_mut(layer.unpooled.values());
            // Missing samples repeat the last one, times zero.
            let [(a, p), (b, q), (c, r), (d, s)] = [0, 1, 2, 3].map(|term| {
                let sample = quad.start + term;
                let spread = spread.next().unwrap_or_default();
                let rows = layer.unpooled(backward, sample.min(quad.end - 1), spread);
                (rows.chunks_exact(count), if sample < quad.end { factors[sample] } else { 0.0 })
            });
            let rows = (at * positions..).zip(a.zip(b).zip(c).zip(d));
            vectorized!(for (line, (((a, b), c), d)) in rows {
                round_words([a, b, c, d], [p, q, r, s], &inverses, &mut words);
                put(&words, line, &mut self.gradients, self.lines);
            });
        }
    }

    /// Adds the product of some rows and a panel of filters to the rows of `to`.
    fn add(
        &self,
        (starts, sign): (&[usize], Sign),
        steps: &Steps,
        panel: usize,
        sums: &mut [i32],
        to: &mut [f32],
    ) {
        let blocks = self.gradients.chunks(PANEL * self.lines).nth(panel).unwrap_or_default();
        let right = (blocks, self.lines);
        let first = panel * PANEL * COLUMNS;
        let product = Product::new((&self.inputs, starts), steps, right);
        let columns = product.columns();
        let mut zeros = [0; PANEL * COLUMNS];
        let sums = &mut sums[..starts.len() * columns];
        Kernel::chosen().multiply(&product, sums);
        if sign == Sign::Signed {
            let blank = [sign.zero(); TERMS];
            let steps = steps.without_offsets();
            let product = Product::new((&blank, &[0]), &steps, right);
            Kernel::chosen().multiply(&product, &mut zeros[..columns]);
        }
        let rows = to.chunks_exact_mut(self.scales.len()).zip(sums.chunks_exact(columns));
        vectorized!(for (to, sums) in rows {
            add_scaled(&mut to[first..], sums, &zeros, &self.scales[first..]);
        });
    }
}

#[inline(always)]
fn round_words(rows: [&[f32]; TERMS], factors: [f32; TERMS], inverses: &[f32], to: &mut [u32]) {
    let ([a, b, c, d], [p, q, r, s]) = (rows, factors);
    let terms = a.iter().zip(b).zip(c).zip(d).zip(inverses);
    for (to, ((((a, b), c), d), by)) in to.iter_mut().zip(terms) {
        *to = word([byte(p * a * by), byte(q * b * by), byte(r * c * by), byte(s * d * by)]);
    }
}

#[inline(always)]
fn add_scaled(to: &mut [f32], sums: &[i32], zeros: &[i32], scales: &[f32]) {
    for (((to, sum), zero), scale) in to.iter_mut().zip(sums).zip(zeros).zip(scales) {
        *to += sum.wrapping_sub(*zero) as f32 * scale;
    }
}
