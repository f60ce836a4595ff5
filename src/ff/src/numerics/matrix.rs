//! Views of matrices.

use std::ops::Range;

use ndarray::{Array2, ArrayRef2, ArrayView2, ArrayViewMut2, Axis, Slice};

use super::reductions;

/// The values of a matrix as one slice.
///
/// # Panics
/// If the matrix is not in row-major order.
pub(crate) fn flat(matrix: &ArrayRef2<f32>) -> &[f32] {
    matrix.as_slice().expect("matrices here are row-major")
}

pub(crate) fn flat_mut(matrix: &mut Array2<f32>) -> &mut [f32] {
    matrix.as_slice_mut().expect("matrices here are row-major")
}

/// Whole rows of `columns` values as a matrix.
pub(crate) fn matrix(values: &[f32], columns: usize) -> ArrayView2<'_, f32> {
    ArrayView2::from_shape((values.len() / columns, columns), values).expect("rows are whole")
}

pub(crate) fn matrix_mut(values: &mut [f32], columns: usize) -> ArrayViewMut2<'_, f32> {
    ArrayViewMut2::from_shape((values.len() / columns, columns), values).expect("rows are whole")
}

pub(crate) fn rows(matrix: &ArrayRef2<f32>, range: Range<usize>) -> ArrayView2<'_, f32> {
    matrix.slice_axis(Axis(0), Slice::from(range))
}

pub(crate) fn rows_mut(matrix: &mut ArrayRef2<f32>, range: Range<usize>) -> ArrayViewMut2<'_, f32> {
    matrix.slice_axis_mut(Axis(0), Slice::from(range))
}

pub(crate) fn columns(matrix: &ArrayRef2<f32>, range: Range<usize>) -> ArrayView2<'_, f32> {
    matrix.slice_axis(Axis(1), Slice::from(range))
}

pub(crate) fn columns_mut(
    matrix: &mut ArrayRef2<f32>,
    range: Range<usize>,
) -> ArrayViewMut2<'_, f32> {
    matrix.slice_axis_mut(Axis(1), Slice::from(range))
}

/// The index of each row's maximum; ties go to the first.
pub(crate) fn argmax_rows(matrix: &Array2<f32>) -> Vec<u16> {
    flat(matrix).chunks_exact(matrix.ncols()).map(|row| reductions::argmax(row) as u16).collect()
}
