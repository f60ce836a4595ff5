//! Inputs and filters quantized to 8-bit integers, laid out as the kernels read them.
//!
//! Rule: a value that is not finite makes its scale not finite, so that the fault is noticed.

use std::ops::Range;

use ffp2p_kernels::{COLUMNS, Line, TERMS};
use ndarray::Array2;

use super::padding::Window;
use crate::{
    map::{Layout, Map},
    numerics::{
        Buffers,
        matrix::flat,
        reductions::{byte, extremes},
        simd::vectorized,
        workers::{Workers, each, share},
    },
};

/// The factors of a forward product, which the backward pass uses again.
pub(crate) struct Quantized {
    pub(super) inputs: QuantizedMaps,
    pub(super) filters: QuantizedFilters,
}

impl Quantized {
    pub(crate) fn recycle(self, buffers: &mut Buffers) {
        self.inputs.recycle(buffers);
        self.filters.recycle(buffers);
    }
}

/// Filters as bytes, rounded once a step, and packed as the right factor of either direction.
pub(super) struct QuantizedFilters {
    /// Shaped like the weights.
    bytes: Vec<u8>,
    /// One for each filter.
    scales: Vec<f32>,
}

impl QuantizedFilters {
    pub(super) fn new(weights: &Array2<f32>, buffers: &mut Buffers, workers: &dyn Workers) -> Self {
        let (rows, count) = weights.dim();
        let parts = flat(weights).chunks(share(rows, 1, workers) * count);
        let mut largest = vec![0; parts.len() * count];
        each(workers, parts.clone().zip(largest.chunks_mut(count)), |(part, largest)| {
            vectorized!(update_maxima(largest, part, 1.0));
        });
        let of = |filter| largest.iter().skip(filter).step_by(count).copied().fold(0, u32::max);
        let (scales, inverses): (Vec<f32>, Vec<f32>) =
            (0..count).map(|filter| scales(of(filter), TOP)).unzip();
        let mut bytes = buffers.bytes.take(weights.len());
        let to = bytes.chunks_mut(share(rows, 1, workers) * count);
        each(workers, parts.zip(to), |(from, to)| {
            vectorized!(
                for (from, to) in from.chunks_exact(count).zip(to.chunks_exact_mut(count)) {
                    let all = to.iter_mut().zip(from).zip(&inverses);
                    all.for_each(|((to, weight), inverse)| *to = byte(weight * inverse));
                }
            );
        });
        Self { bytes, scales }
    }

    pub(super) fn scales(&self) -> &[f32] {
        &self.scales
    }

    /// The blocks of filters, with a line for each word of a patch.
    pub(super) fn forward(
        &self,
        input: Geometry,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Vec<Line> {
        let count = self.scales.len();
        let side = input.window.side;
        let channels = input.channels();
        let lines = side * input.words();
        let zeros = vec![0; count];
        let mut rows: Vec<&[u8]> = Vec::with_capacity(lines * TERMS);
        for y in 0..side {
            for tap in y * side..(y + 1) * side {
                let row = |channel| &self.bytes[input.weight_row(tap, channel) * count..][..count];
                rows.extend((0..channels).map(row));
            }
            rows.resize(rows.len().next_multiple_of(TERMS), &zeros);
        }
        let mut all = buffers.lines.take(count.div_ceil(COLUMNS) * lines);
        each(workers, all.chunks_mut(PANEL * lines).enumerate(), |(panel, blocks)| {
            let first = panel * PANEL * COLUMNS;
            let mut words = [0; PANEL * COLUMNS];
            vectorized!(for (at, [a, b, c, d]) in rows.as_chunks().0.iter().enumerate() {
                let terms = a[first..].iter().zip(&b[first..]).zip(&c[first..]).zip(&d[first..]);
                for (to, (((a, b), c), d)) in words.iter_mut().zip(terms) {
                    *to = word([*a, *b, *c, *d]);
                }
                put(&words, at, blocks, lines);
            });
        });
        all
    }

    /// The filters of the backward convolution: rotated by 180 degrees, with inputs and outputs exchanged.
    pub(super) fn backward(
        &self,
        inputs: usize,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Vec<Line> {
        let words = self.bytes.as_chunks::<TERMS>().0;
        let of_row = self.scales.len() / TERMS;
        let lines = words.len() / inputs;
        let mut all = buffers.lines.take(inputs.div_ceil(COLUMNS) * lines);
        each(workers, all.chunks_mut(lines).enumerate(), |(block, to)| {
            for (to, tap) in to.chunks_mut(of_row).zip(words.chunks(inputs * of_row).rev()) {
                let rows = tap.chunks_exact(of_row).skip(block * COLUMNS);
                for (column, row) in (0..COLUMNS).zip(rows) {
                    let all = to.iter_mut().zip(row);
                    all.for_each(|(to, bytes)| to.words()[column] = u32::from_le_bytes(*bytes));
                }
            }
        });
        all
    }

    pub(super) fn recycle(self, buffers: &mut Buffers) {
        buffers.bytes.give(self.bytes);
    }
}

/// Up to this size, enough of a map's patches lie on its border that it pays to skip their zeros.
const SMALL_MAP: usize = 256;

/// How values become numbers of 0 to 127.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sign {
    /// None is negative.
    Unsigned,
    /// -63 to 63, plus 64.
    Signed,
}

impl Sign {
    pub(super) fn zero(self) -> u8 {
        if self == Self::Signed { 64 } else { 0 }
    }

    fn top(self) -> f32 {
        TOP - f32::from(self.zero())
    }
}

/// The input of a convolution.
#[derive(Debug, Clone, Copy)]
pub(super) struct Geometry {
    /// The layout of the floats, which the rows of the weights follow. The bytes are a single group.
    pub(super) layout: Layout,
    pub(super) window: Window,
    pub(super) sign: Sign,
}

impl Geometry {
    pub(super) fn channels(self) -> usize {
        self.layout.map.channels
    }

    /// Bytes of a row, with its border.
    pub(super) fn row(self) -> usize {
        (self.layout.map.width + self.window.side - 1) * self.channels()
    }

    /// Bytes of a sample. The last word of a patch may reach beyond its map.
    pub(super) fn size(self) -> usize {
        ((self.layout.map.height + self.window.side - 1) * self.row() + TERMS).next_multiple_of(64)
    }

    /// Words of one row of a patch.
    pub(super) fn words(self) -> usize {
        (self.window.side * self.channels()).div_ceil(TERMS)
    }

    /// The positions of the patches.
    pub(super) fn output(self) -> Map {
        self.window.over(self.layout.map)
    }

    /// Where a patch starts in its sample.
    pub(super) fn corner(self, y: usize, x: usize) -> usize {
        self.window.stride * (y * self.row() + x * self.channels())
    }

    pub(super) fn skips_border(self) -> bool {
        self.output().positions() <= SMALL_MAP
    }

    /// The taps that are multiplied for output `at` along a side of `size` inputs.
    pub(super) fn taps(self, at: usize, size: usize) -> Range<usize> {
        let Window { side, stride } = self.window;
        if !self.skips_border() {
            return 0..side;
        }
        (side / 2).saturating_sub(at * stride)..side.min(size + side / 2 - at * stride)
    }

    /// The row of the weights for a tap and a channel.
    pub(super) fn weight_row(self, tap: usize, channel: usize) -> usize {
        let taps = self.window.side * self.window.side;
        let channels = self.layout.channels();
        (channel / channels * taps + tap) * channels + channel % channels
    }

    /// The inverse of [`Geometry::weight_row`].
    pub(super) fn tap_and_channel(self, row: usize) -> (usize, usize) {
        let taps = self.window.side * self.window.side;
        let channels = self.layout.channels();
        (row / channels % taps, row / channels / taps * channels + row % channels)
    }

    /// Rounds one sample, and returns its scale.
    #[inline(always)]
    fn round(self, values: &[f32], to: &mut [u8]) -> f32 {
        let largest = values.iter().fold(0, |most, x| magnitude(*x).max(most));
        let (scale, inverse) = scales(largest, self.sign.top());
        let zero = self.sign.zero();
        let border = self.window.side / 2;
        let mut done = 0;
        for (y, from) in values.chunks_exact(self.layout.map.width * self.channels()).enumerate() {
            let start = (y + border) * self.row() + border * self.channels();
            to[done..start].fill(zero);
            done = start + from.len();
            for (to, x) in to[start..done].iter_mut().zip(from) {
                // The mask keeps the kernels equal, whatever the input.
                *to = byte(x * inverse).wrapping_add(zero) & 127;
            }
        }
        to[done..].fill(zero);
        scale
    }
}

/// Gives the values of a sample, or writes them to the first slice. The second is scratch memory of the same size.
pub(super) type Source<'a, 'f> =
    &'f (dyn Fn(usize, &mut [f32], &mut [f32]) -> Option<&'a [f32]> + Sync);

/// A mini-batch of maps as bytes: channel after channel at each position, within a border of zeros.
pub(super) struct QuantizedMaps {
    pub(super) geometry: Geometry,
    /// The samples, then a blank one.
    pub(super) bytes: Vec<u8>,
    /// One for each sample.
    pub(super) scales: Vec<f32>,
}

impl QuantizedMaps {
    pub(super) fn new(
        geometry: Geometry,
        count: usize,
        buffers: &mut Buffers,
        workers: &dyn Workers,
        source: Source<'_, '_>,
    ) -> Self {
        let size = geometry.size();
        let values = geometry.layout.map.values();
        let mut bytes = buffers.bytes.take((count + 1) * size);
        let mut scales = vec![0.0; count];
        let (samples, blank) = bytes.split_at_mut(count * size);
        blank.fill(geometry.sign.zero());
        let part = share(count, 1, workers);
        let parts = samples.chunks_mut(part * size).zip(scales.chunks_mut(part)).enumerate();
        let blocks = buffers.blocks.reserve(parts.len(), 2 * values);
        each(workers, parts.zip(blocks), |((at, (samples, scales)), block)| {
            let (own, scratch) = block[..2 * values].split_at_mut(values);
            for (sample, (to, scale)) in (at * part..).zip(samples.chunks_mut(size).zip(scales)) {
                let values = source(sample, own, scratch).unwrap_or(own);
                *scale = vectorized!(geometry.round(values, to));
            }
        });
        Self { geometry, bytes, scales }
    }

    /// The bytes of a sample; the blank one for any number beyond the last.
    pub(super) fn sample(&self, at: usize) -> &[u8] {
        let size = self.geometry.size();
        &self.bytes[at.min(self.scales.len()) * size..][..size]
    }

    pub(super) fn recycle(self, buffers: &mut Buffers) {
        buffers.bytes.give(self.bytes);
    }
}

/// The largest number of a right factor, and of a left one without signs.
pub(crate) const TOP: f32 = 127.0;

/// Blocks of a right factor that are multiplied at a time.
pub(crate) const PANEL: usize = 4;

/// Rows of a left factor that are multiplied at a time, so that their sums stay in the cache.
pub(super) const ROWS: usize = 96;

/// Magnitudes are ordered as their bits are, and NaN comes last.
#[inline(always)]
pub(crate) fn magnitude(x: f32) -> u32 {
    x.abs().to_bits()
}

/// Updates the running maximum magnitude of each column with `factor` times its values.
#[inline(always)]
pub(super) fn update_maxima(largest: &mut [u32], rows: &[f32], factor: f32) {
    for row in rows.chunks_exact(largest.len()) {
        largest.iter_mut().zip(row).for_each(|(most, x)| *most = magnitude(factor * x).max(*most));
    }
}

/// The scale that takes `top` to the `largest` magnitude, and its inverse. Negligible values get zeros.
pub(crate) fn scales(largest: u32, top: f32) -> (f32, f32) {
    let scale = f32::from_bits(largest) / top;
    if scale < f32::MIN_POSITIVE { (0.0, 0.0) } else { (scale, 1.0 / scale) }
}

/// A row's values are `lowest` plus `step` times its bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RowScale {
    pub(crate) lowest: f32,
    pub(crate) step: f32,
}

impl RowScale {
    /// Rounds a row to numbers of 0 to 127.
    #[inline(always)]
    pub(crate) fn quantize(row: &[f32], bytes: &mut [u8]) -> Self {
        let [lowest, highest] = extremes(row);
        let (step, inverse) = scales(magnitude(highest - lowest), TOP);
        for (to, x) in bytes.iter_mut().zip(row) {
            // The mask keeps the kernels equal, whatever the input.
            *to = byte((x - lowest) * inverse) & 127;
        }
        Self { lowest, step }
    }

    /// Leaves in a row what its rounding to `bytes` has lost.
    #[inline(always)]
    pub(crate) fn subtract(self, bytes: &[u8], row: &mut [f32]) {
        for (x, byte) in row.iter_mut().zip(bytes) {
            *x -= self.lowest + self.step * f32::from(*byte);
        }
    }
}

#[inline(always)]
pub(super) fn word([a, b, c, d]: [u8; TERMS]) -> u32 {
    u32::from(a) | u32::from(b) << 8 | u32::from(c) << 16 | u32::from(d) << 24
}

/// Writes the words of all columns to line `at` of each block.
#[inline(always)]
pub(super) fn put(words: &[u32], at: usize, blocks: &mut [Line], lines: usize) {
    for (words, block) in words.as_chunks::<COLUMNS>().0.iter().zip(blocks.chunks_exact_mut(lines))
    {
        *block[at].words() = *words;
    }
}
