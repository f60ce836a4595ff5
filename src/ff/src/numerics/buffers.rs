//! Scratch memory that is reused from step to step.
//!
//! Rule: the old contents of a buffer are never read, so reuse cannot change a result.

use ffp2p_kernels::Line;
use ndarray::{Array1, Array2, Axis, Slice};

use super::kernel::{PADDING, aligned_start};

/// The maximum number of spare matrices: enough for four stages of a pretrained network.
const SPARE: usize = 96;

/// A matrix may use the memory of one this many times as large, so that all stages share that of the first.
const MAX_EXCESS: usize = 8;

/// The maximum number of spare matrices of one size: enough for a stage, or for the shards of a layer.
const SPARE_ALIKE: usize = 16;

/// Memory for the steps of any shards, one after the other.
#[derive(Debug, Default)]
pub struct Buffers {
    /// All passes x out: pre-activations, then outputs, then gradients.
    pub(crate) h: Array2<f32>,
    /// Labelled images only, B x out: shared product, then shared gradients.
    pub(crate) shared: Array2<f32>,
    /// Labelled images only, classes x out: gradients of the label slots.
    pub(crate) slots: Array2<f32>,
    /// One for each row of `h`.
    pub(crate) goodness: Vec<f32>,
    pub(crate) blocks: Blocks,
    pub(crate) bytes: Spare<u8>,
    pub(crate) lines: Spare<Line>,
    spare: Vec<Vec<f32>>,
}

/// Spare vectors for the factors of integer products.
#[derive(Debug, Default)]
pub(crate) struct Spare<T>(Vec<Vec<T>>);

impl<T: Clone + Default> Spare<T> {
    /// A vector with arbitrary contents.
    pub(crate) fn take(&mut self, len: usize) -> Vec<T> {
        match self.0.iter().rposition(|vector| vector.len() == len) {
            Some(at) => self.0.remove(at),
            None => vec![T::default(); len],
        }
    }

    pub(crate) fn give(&mut self, vector: Vec<T>) {
        if self.0.len() >= SPARE {
            self.0.remove(0);
        }
        self.0.push(vector);
    }
}

/// Scratch memory for each thread: part of a gradient, or a map before its pooling.
#[derive(Debug, Default)]
pub(crate) struct Blocks(Vec<Vec<f32>>);

impl Blocks {
    /// `count` blocks of at least `size` values.
    pub(crate) fn reserve(&mut self, count: usize, size: usize) -> Vec<&mut [f32]> {
        self.0.resize_with(self.0.len().max(count), Vec::new);
        let blocks = self.0[..count].iter_mut().map(|block| {
            block.resize(block.len().max(size + PADDING), 0.0);
            let start = aligned_start(block, size);
            &mut block[start..]
        });
        blocks.collect()
    }
}

/// Scratch memory does not affect equality.
impl PartialEq for Buffers {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// A clone starts empty.
impl Clone for Buffers {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl Buffers {
    /// A row-major matrix with arbitrary contents.
    pub(crate) fn take(&mut self, shape: (usize, usize)) -> Array2<f32> {
        let (rows, columns) = shape;
        let len = rows * columns;
        let sizes = self.spare.iter().map(Vec::len).enumerate().rev();
        let padded = len + PADDING..=len.saturating_mul(MAX_EXCESS).saturating_add(PADDING);
        let fitting = sizes.filter(|(_, size)| *size == len || padded.contains(size));
        let values = match fitting.min_by_key(|(_, size)| *size) {
            Some((at, _)) => self.spare.remove(at),
            None => vec![0.0; len + PADDING],
        };
        let start = aligned_start(&values, len);
        let mut values = Array1::from_vec(values);
        values.slice_axis_inplace(Axis(0), Slice::from(start..start + len));
        values.into_shape_with_order(shape).expect("the values are contiguous")
    }

    /// Recycles a matrix.
    pub fn give(&mut self, matrix: Array2<f32>) {
        let (values, _) = matrix.into_raw_vec_and_offset();
        let alike = self.spare.iter().filter(|spare| spare.len() == values.len()).count();
        if values.is_empty() || alike >= SPARE_ALIKE {
            return;
        }
        if self.spare.len() >= SPARE {
            self.spare.remove(0);
        }
        self.spare.push(values);
    }

    /// Sizes `h` and `goodness`.
    pub(crate) fn fit(&mut self, rows: usize, width: usize) {
        if self.h.dim() != (rows, width) {
            let room = self.take((rows, width));
            let old = std::mem::replace(&mut self.h, room);
            self.give(old);
        }
        self.goodness.resize(rows, 0.0);
    }

    /// Sizes `shared` and `slots`.
    pub(crate) fn fit_first(&mut self, batch: usize, width: usize, classes: usize) {
        if self.shared.dim() != (batch, width) || self.slots.dim() != (classes, width) {
            self.shared = Array2::zeros((batch, width));
            self.slots = Array2::zeros((classes, width));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_memory_that_fits_is_reused() {
        let mut buffers = Buffers::default();
        let matrices = [10, 40, 20].map(|rows| buffers.take((rows, 5)));
        let pointers = matrices.each_ref().map(|matrix| matrix.as_ptr());
        matrices.into_iter().for_each(|matrix| buffers.give(matrix));
        for (shape, used) in [
            ((10, 5), Some(0)),
            ((3, 17), Some(2)),
            ((1, 6), None),
            ((41, 5), None),
            ((5, 40), Some(1)),
        ] {
            let matrix = buffers.take(shape);
            assert_eq!(pointers.iter().position(|pointer| *pointer == matrix.as_ptr()), used);
            assert!(matrix.as_ptr().addr().is_multiple_of(64));
            assert_eq!(matrix.as_slice().map(<[f32]>::len), Some(shape.0 * shape.1));
            if used.is_some() {
                buffers.give(matrix);
            }
        }
        (0..2 * SPARE).for_each(|rows| buffers.give(Array2::zeros((rows, 1))));
        assert_eq!(buffers.spare.len(), SPARE);
    }
}
