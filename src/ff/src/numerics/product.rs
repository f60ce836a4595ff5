//! Matrix products by several threads.
//!
//! Rule: threads split a product by its output, never along the summed dimension.

use ndarray::{Array2, ArrayView2, ArrayViewMut2, Axis};

use super::matrix::{columns_mut, flat_mut, rows};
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

/// Columns of a symmetric product that are computed at a time.
const STRIP: usize = 64;

/// As [`times`], bit for bit, where `b` is the transpose of `a`. Most of the lower half is mirrored.
pub(crate) fn times_transposed(a: ArrayView2<'_, f32>, workers: &dyn Workers) -> Array2<f32> {
    let size = a.nrows();
    let mut c = Array2::zeros((size, size));
    let mut strips: Vec<_> = c.axis_chunks_iter_mut(Axis(0), STRIP).enumerate().collect();
    // Long and short strips alternate, so that neighbours make equal shares.
    let last = strips.len().saturating_sub(1);
    strips.sort_by_key(|(at, _)| (last - at).min(*at));
    let part = share(strips.len(), 1, workers);
    each(workers, strips.chunks_mut(part), |strips| {
        for (at, c) in strips {
            let first = *at * STRIP;
            let left = rows(&a, first..first + c.nrows());
            let right = rows(&a, first..size);
            multiply(left, right.t(), columns_mut(c, first..size));
        }
    });
    let all = flat_mut(&mut c);
    for row in STRIP..size {
        (0..row / STRIP * STRIP).for_each(|at| all[row * size + at] = all[at * size + row]);
    }
    c
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mirrored_product_has_the_bits_of_the_whole_one() {
        for shape in [(1, 3), (64, 300), (150, 70), (257, 9)] {
            let matrix = Array2::from_shape_fn(shape, |(i, j)| libm::sinf((i * 31 + j) as f32));
            for a in [matrix.view(), matrix.t()] {
                let whole = times(a, a.t(), &crate::Inline);
                assert_eq!(times_transposed(a, &crate::tests::Scoped(3)), whole);
            }
        }
    }
}
