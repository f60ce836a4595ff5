//! Orthogonalisation: keeps a matrix's singular vectors and moves its singular values towards 1.

use ndarray::{Array2, ArrayView1, ArrayView2};

use super::product::{times, times_transposed};
use super::reductions::{TINY, sum_squares};
use super::workers::Workers;

/// Rounds of the iteration. Three are enough for singular values of at least a fiftieth of the matrix's norm.
const ROUNDS: usize = 3;

/// A round maps each singular value `s` to `a s + b s^3 + c s^5` (Jordan et al. 2024, "Muon").
const A: f32 = 3.4445;
const B: f32 = -4.7750;
const C: f32 = 2.0315;

/// A Newton-Schulz iteration on the smaller Gram matrix. A zero matrix stays zero.
///
/// # Panics
/// If the rows are not contiguous.
pub(crate) fn orthogonal(matrix: ArrayView2<'_, f32>, workers: &dyn Workers) -> Array2<f32> {
    let squares = |row: ArrayView1<'_, f32>| sum_squares(row.to_slice().expect("contiguous rows"));
    let squares: f32 = matrix.rows().into_iter().map(squares).sum();
    let scale = 1.0 / (squares.sqrt() + TINY);
    let is_tall = matrix.nrows() >= matrix.ncols();
    let (left, right) = if is_tall { (matrix.t(), matrix) } else { (matrix, matrix.t()) };
    // The Gram matrix is cheaper to scale than the matrix.
    let mut gram = times_transposed(left, workers) * (scale * scale);
    let mut round = polynomial(&gram, workers);
    let mut all = round.clone();
    for _ in 1..ROUNDS {
        gram = times(times(round.view(), gram.view(), workers).view(), round.view(), workers);
        round = polynomial(&gram, workers);
        all = times(all.view(), round.view(), workers);
    }
    all *= scale;
    if is_tall { times(right, all.view(), workers) } else { times(all.view(), left, workers) }
}

/// The factor of one round: `a + b g + c g^2` for the Gram matrix `g`.
fn polynomial(gram: &Array2<f32>, workers: &dyn Workers) -> Array2<f32> {
    let mut all = times(gram.view(), gram.view(), workers);
    all.zip_mut_with(gram, |square, product| *square = C * *square + B * product);
    all.diag_mut().mapv_inplace(|x| x + A);
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::numerics::Inline;
    use crate::rng::{Key, Purpose};

    /// The iteration as it is published, in double precision.
    fn defined(matrix: &Array2<f32>) -> Array2<f64> {
        let mut x = matrix.mapv(f64::from);
        x /= x.mapv(|x| x * x).sum().sqrt();
        let [a, b, c] = [A, B, C].map(f64::from);
        for _ in 0..ROUNDS {
            let products = x.dot(&x.t());
            x = &x * a + (&products * b + products.dot(&products) * c).dot(&x);
        }
        x
    }

    #[test]
    fn it_is_the_published_iteration() {
        let mut stream = Key::new(3, Purpose::Data).stream();
        for shape in [(40, 12), (12, 40), (9, 9), (30, 1)] {
            let matrix = Array2::from_shape_simple_fn(shape, || 1e-3 * stream.normal());
            let found = orthogonal(matrix.view(), &Inline);
            let far = (defined(&matrix) - found.mapv(f64::from)).mapv(f64::abs);
            assert!(far.into_iter().fold(0.0, f64::max) < 1e-4, "{shape:?}");
        }
    }

    #[test]
    fn every_direction_counts_alike() {
        let unequal = Array2::from_diag(&ndarray::array![5.0, 1.0, 0.3]);
        let found = orthogonal(unequal.view(), &Inline);
        assert!(found.diag().iter().all(|x| (0.6..1.3).contains(x)), "{found}");
        let nothing = Array2::zeros((4, 3));
        assert_eq!(orthogonal(nothing.view(), &Inline), nothing);
    }
}
