//! The scales that map floats to bytes, and the arrangement of bytes that the kernels read.
//!
//! Rule: a value that is not finite makes its scale not finite, so that the fault is noticed.

use ffp2p_kernels::{COLUMNS, Line, TERMS};

use crate::numerics::reductions::{byte, extremes};

/// The largest number of a right factor, and of a left one without signs.
pub(crate) const TOP: f32 = 127.0;

/// Blocks of a right factor that are multiplied at a time.
pub(crate) const PANEL: usize = 4;

/// Rows of a left factor that are multiplied at a time, so that their sums stay in the cache.
pub(in crate::layer) const ROWS: usize = 96;

/// Magnitudes are ordered as their bits are, and NaN comes last.
#[inline(always)]
pub(crate) fn magnitude(x: f32) -> u32 {
    x.abs().to_bits()
}

/// Updates the running maximum magnitude of each column with `factor` times its values.
#[inline(always)]
pub(in crate::layer) fn update_maxima(largest: &mut [u32], rows: &[f32], factor: f32) {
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
pub(in crate::layer) fn word([a, b, c, d]: [u8; TERMS]) -> u32 {
    u32::from(a) | u32::from(b) << 8 | u32::from(c) << 16 | u32::from(d) << 24
}

/// Writes the words of all columns to line `at` of each block.
#[inline(always)]
pub(in crate::layer) fn put(words: &[u32], at: usize, blocks: &mut [Line], lines: usize) {
    for (words, block) in words.as_chunks::<COLUMNS>().0.iter().zip(blocks.chunks_exact_mut(lines))
    {
        *block[at].words() = *words;
    }
}
