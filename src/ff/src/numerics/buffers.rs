//! Scratch memory that is reused from step to step.
//!
//! Rule: the old contents of a buffer are never read, so reuse cannot change a result.

use ndarray::Array2;

/// The maximum number of spare matrices: enough for the four stages of a ResNet.
const SPARE: usize = 96;

/// The same for matrices of one shape: enough for a stage, or for the shards of a layer.
const SPARE_ALIKE: usize = 16;

/// Memory for the steps of any shards, one after the other.
#[derive(Debug, Default)]
pub struct Buffers {
    /// All passes x out: pre-activations, then outputs, then directions.
    pub(crate) h: Array2<f32>,
    /// Labelled images only, B x out: shared product, then shared directions.
    pub(crate) shared: Array2<f32>,
    /// Labelled images only, classes x out: directions of the label slots.
    pub(crate) slots: Array2<f32>,
    /// One for each row of `h`.
    pub(crate) goodness: Vec<f32>,
    pub(crate) blocks: Blocks,
    spare: Vec<Array2<f32>>,
}

/// Scratch memory for each thread: part of a gradient, or a map before its pooling.
#[derive(Debug, Default)]
pub(crate) struct Blocks(Vec<Vec<f32>>);

impl Blocks {
    /// `count` blocks of at least `size` values.
    pub(crate) fn reserve(&mut self, count: usize, size: usize) -> &mut [Vec<f32>] {
        self.0.resize_with(self.0.len().max(count), Vec::new);
        self.0.iter_mut().filter(|block| block.len() < size).for_each(|it| it.resize(size, 0.0));
        &mut self.0[..count]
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
        match self.spare.iter().position(|matrix| matrix.dim() == shape) {
            Some(at) => self.spare.swap_remove(at),
            None => Array2::zeros(shape),
        }
    }

    /// Recycles a row-major matrix.
    pub fn give(&mut self, matrix: Array2<f32>) {
        let alike = self.spare.iter().filter(|it| it.dim() == matrix.dim()).count();
        if matrix.is_empty() || alike >= SPARE_ALIKE {
            return;
        }
        if self.spare.len() >= SPARE {
            self.spare.remove(0);
        }
        self.spare.push(matrix);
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
    fn matrices_are_reused_by_shape() {
        let mut buffers = Buffers::default();
        let pointers: Vec<*const f32> = (1..4)
            .map(|rows| {
                let matrix = buffers.take((rows, 5));
                let pointer = matrix.as_ptr();
                buffers.give(matrix);
                pointer
            })
            .collect();
        for rows in 1..4 {
            let matrix = buffers.take((rows, 5));
            assert_eq!((matrix.as_ptr(), matrix.dim()), (pointers[rows - 1], (rows, 5)));
        }
        (0..2 * SPARE).for_each(|rows| buffers.give(Array2::zeros((rows, 1))));
        assert_eq!(buffers.spare.len(), SPARE);
    }
}
