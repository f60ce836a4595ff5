//! Solves large positive definite systems, with every sum in a fixed order.

use ndarray::Array2;

use crate::numerics::Inline;
use crate::numerics::kernel::ranges;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::product::times_transposed;
use crate::numerics::reductions::dot;
use crate::numerics::simd::vectorized;

/// Rows that are factored together, so that they stay in the cache.
const BAND: usize = 16;

/// The factor L of L L^T. Only its lower triangle counts.
pub(super) struct Cholesky(Array2<f32>);

impl Cholesky {
    pub(super) fn of(mut system: Array2<f32>) -> Self {
        let size = system.nrows();
        let all = flat_mut(&mut system);
        vectorized!(for band in ranges(0..size, BAND) {
            for column in 0..band.end {
                for row in band.start.max(column)..band.end {
                    let known = dot(&all[row * size..][..column], &all[column * size..][..column]);
                    let rest = all[row * size + column] - known;
                    all[row * size + column] =
                        if row == column { rest.sqrt() } else { rest / all[column * (size + 1)] };
                }
            }
        });
        Self(system)
    }

    fn rows(&self) -> impl DoubleEndedIterator<Item = (usize, &[f32])> {
        flat(&self.0).chunks_exact(self.0.ncols()).enumerate()
    }

    /// Replaces `right`, which is zero before `first`, with the solution of L x = right.
    fn substitute(&self, right: &mut [f32], first: usize) {
        vectorized!(for (at, row) in self.rows().skip(first) {
            right[at] = (right[at] - dot(&row[first..at], &right[first..at])) / row[at];
        });
    }

    /// The solution for each column of `right`.
    pub(super) fn solve(&self, right: &Array2<f32>) -> Array2<f32> {
        let mut solutions = right.t().as_standard_layout().into_owned();
        for solution in flat_mut(&mut solutions).chunks_exact_mut(right.nrows()) {
            self.substitute(solution, 0);
            for (at, row) in self.rows().rev() {
                solution[at] /= row[at];
                let found = solution[at];
                solution[..at].iter_mut().zip(row).for_each(|(x, factor)| *x -= factor * found);
            }
        }
        solutions.reversed_axes()
    }

    pub(super) fn inverse(&self) -> Array2<f32> {
        let size = self.0.nrows();
        let mut inverse_factor = Array2::eye(size);
        for (at, column) in flat_mut(&mut inverse_factor).chunks_exact_mut(size).enumerate() {
            self.substitute(column, at);
        }
        times_transposed(inverse_factor.view(), &Inline)
    }
}
