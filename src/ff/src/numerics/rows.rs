//! A matrix that is read row by row: from floats, or from the bytes in which it has arrived.
//!
//! A wide layer's input outgrows the cache as floats. Its bytes fit, and one row at a time is cheap to decode.

use std::ops::Range;

use ndarray::{ArrayView2, Axis};

use super::simd::vectorized;

/// Blocks of columns, each with a byte for every value and a scale for every row.
#[derive(Debug)]
pub(crate) struct ByteMatrix<'a> {
    pub(crate) rows: usize,
    /// The columns of one block.
    pub(crate) width: usize,
    /// The scales as little-endian floats, and the values.
    pub(crate) blocks: Vec<(&'a [[u8; 4]], &'a [u8])>,
}

#[inline(always)]
pub(crate) fn scale_bytes(to: &mut [f32], bytes: &[u8], scale: f32) {
    to.iter_mut().zip(bytes).for_each(|(x, byte)| *x = f32::from(*byte) * scale);
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Rows<'a> {
    /// Row-major.
    Floats(ArrayView2<'a, f32>),
    Bytes(&'a ByteMatrix<'a>),
}

impl Rows<'_> {
    pub(crate) fn dim(self) -> (usize, usize) {
        match self {
            Self::Floats(matrix) => matrix.dim(),
            Self::Bytes(matrix) => (matrix.rows, matrix.blocks.len() * matrix.width),
        }
    }

    /// Some columns of a row. Bytes are decoded into `scratch`.
    pub(crate) fn read<'b>(
        &'b self,
        row: usize,
        columns: Range<usize>,
        scratch: &'b mut Vec<f32>,
    ) -> &'b [f32] {
        let ByteMatrix { width, blocks, .. } = match self {
            Self::Floats(matrix) => {
                let all = matrix.view().index_axis_move(Axis(0), row).to_slice();
                return &all.expect("matrices here are row-major")[columns];
            }
            Self::Bytes(matrix) => matrix,
        };

        scratch.resize(columns.len(), 0.0);
        let mut at = columns.start;
        vectorized!(while at < columns.end {
            let (scales, bytes) = blocks[at / width];
            let bytes = &bytes[row * width..][at % width..*width];
            scale_bytes(&mut scratch[at - columns.start..], bytes, f32::from_le_bytes(scales[row]));
            at += bytes.len();
        });
        scratch
    }
}
