//! The gradient of the filters: the sum over samples and positions of inputs times gradients.
//!
//! The summed axis is packed with K = 4: a word holds the same value of four samples, so that one instruction adds
//! them.
//!
//! Rule: tiles and their pieces are added as floats in batch order, and their sizes depend only on the layer.

use std::array;
use std::ops::Range;

use ffp2p_kernels::{COLUMNS, Kernel, Line, Product, Steps, TERMS};

use crate::layer::convolution::Convolution;
use crate::layer::product::Backward;
use crate::layer::quantized::{Geometry, QuantizedMaps, Sign};
use crate::layer::quantized::{PANEL, ROWS, TOP, put, scales, update_maxima, word};
use crate::numerics::Buffers;
use crate::numerics::kernel::ranges;
use crate::numerics::reductions::byte;
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each, share};

/// Steps of a tile, unless four samples have more positions. The gradients of a tile share their scales.
const TILE_STEPS: usize = 512;

/// Steps that are added as integers.
const PIECE_STEPS: usize = 1024;

/// The factors of some samples.
struct Tile {
    inputs: Vec<u8>,
    /// Packed: blocks of filters, with a line for each four samples and position.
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
        let part = share(tiles.len(), 1, workers);
        let parts = tiles.chunks_mut(part);
        let spread = if layer.pools { TERMS * map.values() } else { 0 };
        let blocks = buffers.blocks.reserve(parts.len(), spread);
        each(workers, parts.zip(blocks), |(tiles, block)| {
            for (samples, tile) in tiles {
                tile.interleave(inputs, samples.start);
                let gradients = Gradients { layer, backward, scales: &inputs.scales };
                tile.quantize(gradients, samples.clone(), &mut block[..spread]);
                tile.steps = steps(input, tile.lines);
            }
        });
        Self { input, tiles: tiles.into_iter().map(|(_, tile)| tile).collect() }
    }

    /// Overwrites `to` with the rows of the gradient from `first` on.
    pub(super) fn rows(&self, first: usize, to: &mut [f32]) {
        let input = self.input;
        let count = self.tiles[0].scales.len();
        let runs = runs_of_rows(input, first..first + to.len() / count);
        to.fill(0.0);
        let mut sums = vec![0; ROWS * PANEL * COLUMNS];
        for tile in &self.tiles {
            for panel in 0..count.div_ceil(PANEL * COLUMNS) {
                let mut done = 0;
                for Run { tap, starts } in &runs {
                    for steps in &tile.steps[*tap] {
                        let to = &mut to[done * count..];
                        tile.add(starts, input.sign, steps, panel, &mut sums, to);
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

/// Neighbouring rows of the gradient that take the same steps, and so are multiplied together.
struct Run {
    /// An index into [`Tile::steps`].
    tap: usize,
    /// Where each row starts in a tile's inputs.
    starts: Vec<usize>,
}

fn runs_of_rows(input: Geometry, rows: Range<usize>) -> Vec<Run> {
    let side = input.window.side;
    let mut runs: Vec<Run> = Vec::new();
    for row in rows {
        let (tap, channel) = input.tap_and_channel(row);
        let byte = tap / side * input.row() + tap % side * input.channels() + channel;
        let start = TERMS * byte;
        let tap = if input.skips_border() { tap } else { 0 };
        match runs.last_mut() {
            Some(run) if run.tap == tap && run.starts.len() < ROWS => run.starts.push(start),
            _ => runs.push(Run { tap, starts: vec![start] }),
        }
    }
    runs
}

/// The [`Tile::steps`] of a tile with so many lines.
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

    /// Quantizes and packs the gradients of the tile's samples.
    fn quantize(&mut self, of: Gradients<'_, '_>, samples: Range<usize>, spread: &mut [f32]) {
        let Gradients { layer, backward, scales: input_scales } = of;
        let count = layer.unpooled.channels;
        let positions = layer.unpooled.positions();
        let mut largest = vec![0; count];
        let pooled = backward.gradients.ncols();
        let all = backward.gradients.to_slice().expect("matrices here are row-major");
        for sample in samples.clone() {
            vectorized!(update_maxima(
                &mut largest,
                &all[sample * pooled..][..pooled],
                input_scales[sample]
            ));
        }
        let inverse_scales: Vec<f32>;
        (self.scales, inverse_scales) = largest.into_iter().map(|most| scales(most, TOP)).unzip();
        let mut words = vec![0; count.next_multiple_of(COLUMNS)];
        for (at, quad) in ranges(samples, TERMS).enumerate() {
            let mut spread = spread.chunks_mut(layer.unpooled.values());
            // Missing samples repeat the last one, times zero.
            let quad_scales: [f32; TERMS] =
                array::from_fn(|term| input_scales[quad.clone()].get(term).copied().unwrap_or(0.0));
            let maps: [&[f32]; TERMS] = array::from_fn(|term| {
                let sample = (quad.start + term).min(quad.end - 1);
                layer.unpooled(backward, sample, spread.next().unwrap_or_default())
            });
            vectorized!(for position in 0..positions {
                let rows = maps.map(|map| &map[position * count..][..count]);
                quantize_and_pack(rows, quad_scales, &inverse_scales, &mut words);
                put(&words, at * positions + position, &mut self.gradients, self.lines);
            });
        }
    }

    /// Adds the product of some rows and a panel of filters to the rows of `to`.
    fn add(
        &self,
        starts: &[usize],
        sign: Sign,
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

/// For each filter, quantizes the gradients of four samples at one position, and packs them into one word.
#[inline(always)]
fn quantize_and_pack(
    gradients: [&[f32]; TERMS],
    input_scales: [f32; TERMS],
    inverse_scales: &[f32],
    words: &mut [u32],
) {
    let [first, second, third, fourth] = gradients;
    let by_filter = first.iter().zip(second).zip(third).zip(fourth).zip(inverse_scales);
    for (packed, ((((first, second), third), fourth), inverse_scale)) in
        words.iter_mut().zip(by_filter)
    {
        *packed = word([
            byte(input_scales[0] * first * inverse_scale),
            byte(input_scales[1] * second * inverse_scale),
            byte(input_scales[2] * third * inverse_scale),
            byte(input_scales[3] * fourth * inverse_scale),
        ]);
    }
}

#[inline(always)]
fn add_scaled(to: &mut [f32], sums: &[i32], zeros: &[i32], scales: &[f32]) {
    for (((to, sum), zero), scale) in to.iter_mut().zip(sums).zip(zeros).zip(scales) {
        *to += sum.wrapping_sub(*zero) as f32 * scale;
    }
}
