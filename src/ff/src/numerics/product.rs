//! Matrix products by several threads.
//!
//! Rule: threads split a product by its output, never along the summed dimension.

use ndarray::{Array2, ArrayView2, ArrayViewMut2, Axis};

use super::multiply::multiply;
use super::workers::{Workers, each, share};

/// Work is split in multiples of the widest register.
pub(crate) const EDGE: usize = 16;

/// `c = a b`, split by columns of `c`.
pub(crate) fn product(
    a: ArrayView2<'_, f32>,
    b: ArrayView2<'_, f32>,
    mut c: ArrayViewMut2<'_, f32>,
    workers: &dyn Workers,
) {
    let columns = share(c.ncols(), EDGE, workers);
    let parts = c.axis_chunks_iter_mut(Axis(1), columns).zip(b.axis_chunks_iter(Axis(1), columns));
    each(workers, parts, |(c, b)| {
        multiply(a, b, c);
    });
}

/// `a b` as a new matrix.
pub(crate) fn times(
    a: ArrayView2<'_, f32>,
    b: ArrayView2<'_, f32>,
    workers: &dyn Workers,
) -> Array2<f32> {
    let mut c = Array2::zeros((a.nrows(), b.ncols()));
    product(a, b, c.view_mut(), workers);
    c
}
