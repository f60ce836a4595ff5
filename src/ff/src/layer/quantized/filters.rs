//! Filters as bytes, rounded once a step, and packed as the right factor of either direction.

use ffp2p_kernels::{COLUMNS, Line, TERMS};
use ndarray::Array2;

use super::maps::Geometry;
use super::rounding::{PANEL, TOP, put, scales, update_maxima, word};
use crate::numerics::Buffers;
use crate::numerics::matrix::flat;
use crate::numerics::reductions::byte;
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each, share};

pub(in crate::layer) struct QuantizedFilters {
    /// Shaped like the weights.
    bytes: Vec<u8>,
    /// One for each filter.
    scales: Vec<f32>,
}

impl QuantizedFilters {
    pub(in crate::layer) fn new(
        weights: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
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

    pub(in crate::layer) fn scales(&self) -> &[f32] {
        &self.scales
    }

    /// The blocks of filters, with a line for each word of a patch.
    pub(in crate::layer) fn forward(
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
    pub(in crate::layer) fn backward(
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

    pub(in crate::layer) fn recycle(self, buffers: &mut Buffers) {
        buffers.bytes.give(self.bytes);
    }
}
