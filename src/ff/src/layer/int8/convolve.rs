//! The product of the patches of quantized maps with packed filters.

use std::ops::Range;

use ffp2p_kernels::{COLUMNS, Kernel, Line, Product, Steps, TERMS};
use ndarray::Array2;

use crate::{
    layer::{
        padding::Window,
        pooling::pool,
        product::ArgmaxIndices,
        quantized::{Geometry, PANEL, QuantizedFilters, QuantizedMaps, ROWS, Sign},
    },
    map::{Layout, Map},
    numerics::{
        Buffers, Inline,
        matrix::flat_mut,
        simd::vectorized,
        workers::{Workers, each, share},
    },
};

/// Patches that pass one panel of filters before the next is loaded, unless a sample has more.
const TILE_PATCHES: usize = 1200;

/// A rectangle of positions whose patches overlap the border alike.
struct Region {
    rows: Range<usize>,
    columns: Range<usize>,
    steps: Steps,
}

fn regions(input: Geometry) -> Vec<Region> {
    let runs = |count: usize, size: usize| {
        let mut runs: Vec<(Range<usize>, Range<usize>)> = Vec::new();
        for (at, taps) in (0..count).map(|at| (at, input.taps(at, size))) {
            match runs.last_mut() {
                Some((run, same)) if *same == taps => run.end = at + 1,
                _ => runs.push((at..at + 1, taps)),
            }
        }
        runs
    };
    let map = input.layout.map;
    let output = input.output();
    let mut all = Vec::new();
    for (rows, down) in runs(output.height, map.height) {
        for (columns, across) in runs(output.width, map.width) {
            let bytes = across.start * input.channels()..across.end * input.channels();
            let words = bytes.start / TERMS..bytes.end.div_ceil(TERMS);
            let of_row = |y: usize| {
                let byte = y * input.row();
                let line = y * input.words();
                words.clone().map(move |word| (byte + TERMS * word, line + word))
            };
            let steps = down.clone().flat_map(of_row).collect();
            all.push(Region { rows: rows.clone(), columns, steps });
        }
    }
    all
}

/// Patches that are multiplied at a time.
#[derive(Default)]
struct Patches {
    /// Where each starts. With signed maps, a blank patch follows, whose sums are those of the zeros.
    starts: Vec<usize>,
    /// The position of each in the tile's result, and the scale of its sample.
    targets: Vec<(usize, f32)>,
}

pub(super) struct Convolver<'a> {
    maps: &'a QuantizedMaps,
    filters: &'a [Line],
    /// One for each filter.
    scales: &'a [f32],
    pools: bool,
    regions: Vec<Region>,
}

impl<'a> Convolver<'a> {
    pub(super) fn new(
        maps: &'a QuantizedMaps,
        filters: &'a [Line],
        scales: &'a [f32],
        pools: bool,
    ) -> Self {
        Self { maps, filters, scales, pools, regions: regions(maps.geometry) }
    }

    /// Overwrites `outputs`, and returns the argmax indices of the pooling.
    pub(super) fn run(
        &self,
        outputs: &mut [f32],
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> ArgmaxIndices {
        let map = Map { channels: self.scales.len(), ..self.maps.geometry.output() };
        let size = outputs.len() / self.maps.scales.len();
        let count = self.maps.scales.len();
        let part = share(count, 1, workers);
        let tile = part.div_ceil(part.div_ceil((TILE_PATCHES / map.positions()).max(1)));
        let parts = outputs.chunks_mut(part * size).enumerate();
        if !self.pools {
            each(workers, parts, |(at, outputs)| {
                for (first, to) in (at * part..).step_by(tile).zip(outputs.chunks_mut(tile * size))
                {
                    self.tile(first..first + to.len() / size, to);
                }
            });
            return ArgmaxIndices::new();
        }
        let mut argmax = vec![0; count * size];
        let blocks = buffers.blocks.reserve(parts.len(), tile * map.values());
        let parts = parts.zip(argmax.chunks_mut(part * size)).zip(blocks);
        each(workers, parts, |(((at, outputs), argmax), block)| {
            let tiles = outputs.chunks_mut(tile * size).zip(argmax.chunks_mut(tile * size));
            for (first, (outputs, argmax)) in (at * part..).step_by(tile).zip(tiles) {
                self.tile(first..first + outputs.len() / size, block);
                let pooled = outputs.chunks_exact_mut(size).zip(argmax.chunks_exact_mut(size));
                for (values, (to, argmax)) in block.chunks_exact(map.values()).zip(pooled) {
                    pool(map, values, to, argmax);
                }
            }
        });
        argmax
    }

    fn patches(&self, region: &Region, samples: &Range<usize>) -> Vec<Patches> {
        let input = self.maps.geometry;
        let scales = &self.maps.scales;
        let output = input.output();
        let size = input.size();
        let blank = (input.sign == Sign::Signed).then_some(scales.len() * size);
        let mut all = Vec::new();
        let mut next = Patches::default();
        for (at, sample) in samples.clone().enumerate() {
            for y in region.rows.clone() {
                for x in region.columns.clone() {
                    next.starts.push(sample * size + input.corner(y, x));
                    let position = at * output.positions() + y * output.width + x;
                    next.targets.push((position, scales[sample]));
                    if next.starts.len() + usize::from(blank.is_some()) == ROWS {
                        all.push(std::mem::take(&mut next));
                    }
                }
            }
        }
        all.extend((!next.starts.is_empty()).then_some(next));
        all.iter_mut().for_each(|patches| patches.starts.extend(blank));
        all
    }

    /// Writes the maps of some samples before pooling.
    fn tile(&self, samples: Range<usize>, to: &mut [f32]) {
        let count = self.scales.len();
        let kernel = Kernel::chosen();
        let lines = self.filters.len() / count.div_ceil(COLUMNS);
        let patches: Vec<_> =
            self.regions.iter().map(|region| self.patches(region, &samples)).collect();
        let mut sums = vec![0; ROWS * PANEL * COLUMNS];
        let panels = self.filters.chunks(PANEL * lines).zip(self.scales.chunks(PANEL * COLUMNS));
        for (first, (panel, scales)) in (0..).step_by(PANEL * COLUMNS).zip(panels) {
            for (region, patches) in self.regions.iter().zip(&patches) {
                for Patches { starts, targets } in patches {
                    let left = (&self.maps.bytes[..], &starts[..]);
                    let product = Product::new(left, &region.steps, (panel, lines));
                    let sums = &mut sums[..starts.len() * product.columns()];
                    kernel.multiply(&product, sums);
                    let (sums, zeros) = sums.split_at(targets.len() * product.columns());
                    let zeros = if zeros.is_empty() { &[0; PANEL * COLUMNS] } else { zeros };
                    let rows = sums.chunks_exact(product.columns()).zip(targets);
                    vectorized!(for (sums, (position, own)) in rows {
                        scale(&mut to[position * count + first..], sums, zeros, scales, *own);
                    });
                }
            }
        }
    }
}

#[inline(always)]
fn scale(to: &mut [f32], sums: &[i32], zeros: &[i32], scales: &[f32], own: f32) {
    for (((to, sum), zero), scale) in to.iter_mut().zip(sums).zip(zeros).zip(scales) {
        *to = sum.wrapping_sub(*zero) as f32 * (own * scale);
    }
}

/// Filters that never change, and so are rounded and packed only once. Their inputs must not be negative.
#[derive(Debug)]
pub(crate) struct PackedFilters {
    window: Window,
    lines: Vec<Line>,
    scales: Vec<f32>,
}

fn geometry(input: Map, window: Window) -> Geometry {
    Geometry { layout: Layout::of(input), window, sign: Sign::Unsigned }
}

impl PackedFilters {
    /// Packs filters for all maps with the channels of `input`.
    pub(crate) fn new(weights: &Array2<f32>, input: Map, window: Window) -> Self {
        let buffers = &mut Buffers::default();
        let filters = QuantizedFilters::new(weights, buffers, &Inline);
        let lines = filters.forward(geometry(input, window), buffers, &Inline);
        Self { window, lines, scales: filters.scales().to_vec() }
    }

    /// These filters' bytes with other scales.
    pub(crate) fn with_scales(self, scales: &[f32]) -> Self {
        Self { scales: scales.to_vec(), ..self }
    }

    /// One for each filter.
    pub(crate) fn scales(&self) -> &[f32] {
        &self.scales
    }

    pub(crate) fn forward(
        &self,
        input: Map,
        samples: &Array2<f32>,
        outputs: &mut Array2<f32>,
        buffers: &mut Buffers,
    ) {
        let maps = QuantizedMaps::of(geometry(input, self.window), samples, buffers, &Inline);
        Convolver::new(&maps, &self.lines, &self.scales, false).run(
            flat_mut(outputs),
            buffers,
            &Inline,
        );
        maps.recycle(buffers);
    }
}
