//! A mini-batch of maps as bytes: channel after channel at each position, within a border of zeros.

use std::ops::Range;

use ffp2p_kernels::TERMS;

use super::rounding::{TOP, magnitude, scales};
use crate::layer::padding::Window;
use crate::map::{Layout, Map};
use crate::numerics::Buffers;
use crate::numerics::reductions::byte;
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each, share};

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
    pub(in crate::layer) fn zero(self) -> u8 {
        if self == Self::Signed { 64 } else { 0 }
    }

    fn top(self) -> f32 {
        TOP - f32::from(self.zero())
    }
}

/// The input of a convolution.
#[derive(Debug, Clone, Copy)]
pub(in crate::layer) struct Geometry {
    /// Of the floats, which the rows of the weights follow. The bytes are a single group.
    pub(in crate::layer) layout: Layout,
    pub(in crate::layer) window: Window,
    pub(in crate::layer) sign: Sign,
}

impl Geometry {
    pub(in crate::layer) fn channels(self) -> usize {
        self.layout.map.channels
    }

    /// Bytes of a row, with its border.
    pub(in crate::layer) fn row(self) -> usize {
        (self.layout.map.width + self.window.side - 1) * self.channels()
    }

    /// Bytes of a sample. The last word of a patch may reach beyond its map.
    pub(in crate::layer) fn size(self) -> usize {
        ((self.layout.map.height + self.window.side - 1) * self.row() + TERMS).next_multiple_of(64)
    }

    /// Words of one row of a patch.
    pub(in crate::layer) fn words(self) -> usize {
        (self.window.side * self.channels()).div_ceil(TERMS)
    }

    /// The positions of the patches.
    pub(in crate::layer) fn output(self) -> Map {
        self.window.over(self.layout.map)
    }

    /// Where a patch starts in its sample.
    pub(in crate::layer) fn corner(self, y: usize, x: usize) -> usize {
        self.window.stride * (y * self.row() + x * self.channels())
    }

    pub(in crate::layer) fn skips_border(self) -> bool {
        self.output().positions() <= SMALL_MAP
    }

    /// The taps that are multiplied for output `at` along a side of `size` inputs.
    pub(in crate::layer) fn taps(self, at: usize, size: usize) -> Range<usize> {
        let Window { side, stride } = self.window;
        if !self.skips_border() {
            return 0..side;
        }
        (side / 2).saturating_sub(at * stride)..side.min(size + side / 2 - at * stride)
    }

    /// The row of the weights for a tap and a channel.
    pub(in crate::layer) fn weight_row(self, tap: usize, channel: usize) -> usize {
        let taps = self.window.side * self.window.side;
        let channels = self.layout.channels();
        (channel / channels * taps + tap) * channels + channel % channels
    }

    /// The inverse of [`Geometry::weight_row`].
    pub(in crate::layer) fn tap_and_channel(self, row: usize) -> (usize, usize) {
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
pub(in crate::layer) type Source<'a, 'f> =
    &'f (dyn Fn(usize, &mut [f32], &mut [f32]) -> Option<&'a [f32]> + Sync);

pub(in crate::layer) struct QuantizedMaps {
    pub(in crate::layer) geometry: Geometry,
    /// The samples, then a blank one.
    pub(in crate::layer) bytes: Vec<u8>,
    /// One for each sample.
    pub(in crate::layer) scales: Vec<f32>,
}

impl QuantizedMaps {
    pub(in crate::layer) fn new(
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
    pub(in crate::layer) fn sample(&self, at: usize) -> &[u8] {
        let size = self.geometry.size();
        &self.bytes[at.min(self.scales.len()) * size..][..size]
    }

    pub(in crate::layer) fn recycle(self, buffers: &mut Buffers) {
        buffers.bytes.give(self.bytes);
    }
}
