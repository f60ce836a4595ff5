//! Ridge regression in closed form, as a linear probe of features and as the head of an export.

use ndarray::{Array2, Axis};

use super::Inline;
use super::matrix::{flat, flat_mut};
use super::product::times;
use super::reductions::{dot, sum};

/// For each standardised feature. Cross-validation chose 0.1 to 0.3 on all sets of photos that were tried.
const PENALTY: f32 = 0.3;
/// Added to each variance, because the features are rounded to bytes.
const ROUNDING_VARIANCE: f32 = 1.0;
/// Keeps the system of [`fit`] regular where a feature is constant.
const MIN_VARIANCE: f32 = 1e-5;

/// The share of the labels' variance that a ridge classifier explains on held-out samples (R squared). `features` has
/// a row of bytes for each label, and `folds` the samples that are held out in turn. Where `outputs` has columns, it
/// takes the place of the labels.
#[must_use]
pub fn probe_score(
    features: &[u8],
    labels: &[u16],
    outputs: &Array2<f32>,
    folds: &[Vec<usize>],
) -> f32 {
    let count = labels.len();
    let width = features.len() / count;
    let mut by_feature = centred(Array2::from_shape_fn((width, count), |(at, sample)| {
        features[sample * width + at].into()
    }));
    for values in flat_mut(&mut by_feature).chunks_exact_mut(count) {
        let deviation = (dot(values, values) / count as f32 + ROUNDING_VARIANCE).sqrt();
        values.iter_mut().for_each(|x| *x /= deviation);
    }
    // The constant stands for a bias.
    let gram = times(by_feature.t(), by_feature.view(), &Inline) / width as f32 + 1.0;
    let classes = labels.iter().max().map_or(0, |last| usize::from(*last) + 1);
    let targets = centred(match outputs.ncols() {
        0 => Array2::from_shape_fn((classes, count), |(class, sample)| {
            (usize::from(labels[sample]) == class).into()
        }),
        columns => {
            Array2::from_shape_fn((columns, count), |(column, sample)| outputs[[sample, column]])
        }
    });
    let mut error = 0.0;
    for held_out in folds {
        let learnt: Vec<usize> = (0..count).filter(|sample| !held_out.contains(sample)).collect();
        let against_learnt = |rows: &[usize]| {
            Array2::from_shape_fn((rows.len(), learnt.len()), |(row, at)| {
                gram[[rows[row], learnt[at]]]
            })
        };
        let mut system = against_learnt(&learnt);
        system.diag_mut().mapv_inplace(|square| square + PENALTY);
        let mut weights = targets.t().select(Axis(0), &learnt);
        solve(system, &mut weights);
        let errors = times(against_learnt(held_out).view(), weights.view(), &Inline)
            - targets.t().select(Axis(0), held_out);
        error += dot(flat(&errors), flat(&errors));
    }
    1.0 - error / dot(flat(&targets), flat(&targets)).max(1.0)
}

/// A linear function of features.
pub(crate) struct LinearFit {
    /// Outputs x features.
    pub(crate) weights: Array2<f32>,
    pub(crate) bias: Vec<f32>,
}

/// Fits the targets (N x outputs) to the features (N x D). `penalty` is for each standardised feature.
pub(crate) fn fit(features: &Array2<f32>, targets: &Array2<f32>, penalty: f32) -> LinearFit {
    let (count, width) = features.dim();
    let transposed = |all: &Array2<f32>| {
        Array2::from_shape_fn((all.ncols(), count), |(at, sample)| all[[sample, at]])
    };
    let means = |rows: &Array2<f32>| {
        Vec::from_iter(flat(rows).chunks_exact(count).map(|row| sum(row) / count as f32))
    };
    let by_feature = transposed(features);
    let feature_means = means(&by_feature);
    let by_feature = centred(by_feature);
    let mut system = times(by_feature.view(), by_feature.t(), &Inline);
    // A penalty in proportion to the variance is the same as standardising.
    system.diag_mut().mapv_inplace(|square| {
        square + penalty * width as f32 * (square / count as f32 + MIN_VARIANCE)
    });
    let mut solution = times(by_feature.view(), targets.view(), &Inline);
    solve(system, &mut solution);
    let weights =
        Array2::from_shape_fn((targets.ncols(), width), |(output, at)| solution[[at, output]]);
    let outputs = flat(&weights).chunks_exact(width).zip(means(&transposed(targets)));
    let bias = outputs.map(|(weights, mean)| mean - dot(weights, &feature_means)).collect();
    LinearFit { weights, bias }
}

fn centred(mut rows: Array2<f32>) -> Array2<f32> {
    let count = rows.ncols();
    for row in flat_mut(&mut rows).chunks_exact_mut(count) {
        let mean = sum(row) / count as f32;
        row.iter_mut().for_each(|x| *x -= mean);
    }
    rows
}

/// Replaces `right` with the solution of `left x = right`. `left` is positive definite, and so needs no pivoting.
pub(crate) fn solve(mut left: Array2<f32>, right: &mut Array2<f32>) {
    for pivot in 0..left.nrows() {
        let column = left.column(pivot).to_vec();
        for side in [&mut left, &mut *right] {
            let unit = &side.row(pivot) / column[pivot];
            for (mut row, factor) in side.rows_mut().into_iter().zip(&column) {
                row.scaled_add(-factor, &unit);
            }
            side.row_mut(pivot).assign(&unit);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{Key, Purpose};

    #[test]
    fn a_fit_recovers_a_linear_function_beside_a_constant_feature() {
        let mut noise = Key::new(1, Purpose::Data).stream();
        let features =
            Array2::from_shape_fn((500, 3), |(_, at)| 4.0 + [1.0, 10.0, 0.0][at] * noise.normal());
        let target = |(sample, _)| 2.0 * features[[sample, 0]] - features[[sample, 1]] + 7.0;
        let LinearFit { weights, bias } =
            fit(&features, &Array2::from_shape_fn((500, 1), target), 0.1);
        for (found, expected) in weights.iter().chain(&bias).zip([2.0, -1.0, 0.0, 7.0]) {
            assert!((found - expected).abs() < 0.02, "{weights} {bias:?}");
        }
    }

    #[test]
    fn the_score_grows_with_the_signal_and_noise_earns_none() {
        let labels: Vec<u16> = (0..60).map(|sample| sample % 3).collect();
        let folds = [0, 15, 30, 45].map(|first| Vec::from_iter(first..first + 15));
        let [none, weak, strong] = [0, 15, 120].map(|signal| {
            let mut noise = Key::new(1, Purpose::Data).stream();
            let feature = |at: usize| {
                (100.0 * noise.unit()) as u8 + signal * u8::from(at / 300 % 3 == at % 3)
            };
            probe_score(
                &Vec::from_iter((0..60 * 300).map(feature)),
                &labels,
                &Array2::zeros((60, 0)),
                &folds,
            )
        });
        assert!(none < 0.05 && weak > 0.3 && strong > weak.max(0.95), "{none} {weak} {strong}");
    }
}
