//! An ensemble: the weighted mean of the tuned and the quick model's probabilities, and the choice of its weight.
//!
//! For n validation photos, where the calibrated tuned and quick models give the label the probabilities t and q, the
//! weight w maximises `sum(log(w t + (1 - w) q + 0.01)) + (1 + n / 10) log(w (1 - w))`. For labels or a number, it
//! minimises the squared error.

use ndarray::Array2;

use crate::ff::{Answers, NetworkSpec};

/// A validation photo.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence {
    /// The probability that each model gives to its label.
    pub(super) quick: f64,
    pub(super) tuned: f64,
    /// How much it counts; 1 on average.
    pub(super) importance: f64,
}

/// For each model, the prior counts as one photo that only it gets right, plus this share of all photos. It grows with
/// them because validation photos often have near copies in the training set, a bias that more photos do not remove.
const PRIOR_SHARE: f64 = 0.1;
/// How far the prior of a least-squares weight strays from a half.
const PRIOR_DEVIATION: f64 = 0.25;
/// Added to each probability, so that a wrong label cannot decide.
const LABEL_NOISE: f64 = 0.01;
/// A member with less is not worth its time in every prediction.
const NEGLIGIBLE_PERCENT: u8 = 15;

/// The weight that explains the validation labels best, under a prior around a half.
pub(super) fn tuned_percent(photos: &[Evidence]) -> u8 {
    let prior = 1.0 + PRIOR_SHARE * photos.len() as f64;
    let log_posterior = |percent: u8| {
        let weight = f64::from(percent) / 100.0;
        let likelihoods = photos.iter().map(|photo| {
            let mean = weight * photo.tuned + (1.0 - weight) * photo.quick;
            photo.importance * libm::log(mean + LABEL_NOISE)
        });
        prior * libm::log(weight * (1.0 - weight)) + likelihoods.sum::<f64>()
    };
    let best = (1..100).max_by(|one, other| log_posterior(*one).total_cmp(&log_posterior(*other)));
    without_negligible(best.unwrap_or(0))
}

/// The tuned model's weight for labels and numbers, by the squared error of the outputs.
pub(super) fn least_squares_percent(
    quick: &Array2<f32>,
    tuned: &Array2<f32>,
    truth: &Array2<f32>,
) -> u8 {
    // From the plain mean of both models.
    let mut along = 0.0;
    let mut differences = 0.0;
    let mut errors = 0.0;
    for ((quick, tuned), truth) in quick.iter().zip(tuned).zip(truth) {
        let difference = f64::from(tuned - quick);
        let error = f64::from(truth - quick) - difference / 2.0;
        along += difference * error;
        differences += difference * difference;
        errors += error * error;
    }

    let prior = errors / truth.len() as f64 / (PRIOR_DEVIATION * PRIOR_DEVIATION)
        + PRIOR_SHARE * differences;
    let weight = 0.5 + along / (differences + prior).max(f64::MIN_POSITIVE);
    without_negligible((100.0 * weight.clamp(0.0, 1.0)).round() as u8)
}

fn without_negligible(percent: u8) -> u8 {
    match percent {
        ..NEGLIGIBLE_PERCENT => 0,
        percent if 100 - percent < NEGLIGIBLE_PERCENT => 100,
        percent => percent,
    }
}

/// The mean of the probabilities of both models, which are photos x classes.
pub(in crate::model) fn weighted_mean(
    tuned: Array2<f32>,
    quick: &Array2<f32>,
    quick_percent: u8,
) -> Array2<f32> {
    let share = f32::from(quick_percent) / 100.0;
    tuned * (1.0 - share) + quick * share
}

/// Replaces the calibrated logits of a tuned network with those of the mean. Its layers keep their own answers.
pub(in crate::model) fn mix_into(
    answers: &mut Answers,
    network: &NetworkSpec,
    quick: &Array2<f32>,
    quick_percent: u8,
) {
    let tuned = Answers::probabilities(network, &answers.softmax);
    answers.softmax = weighted_mean(tuned, quick, quick_percent)
        .mapv(|probability| libm::logf(probability + f32::MIN_POSITIVE));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For so many photos that only the tuned model, only the quick one, and both get right.
    fn percent(only_tuned: usize, only_quick: usize, both: usize) -> u8 {
        let photos = |tuned, quick, count| vec![Evidence { quick, tuned, importance: 1.0 }; count];
        tuned_percent(
            &[photos(1.0, 0.0, only_tuned), photos(0.0, 1.0, only_quick), photos(1.0, 1.0, both)]
                .concat(),
        )
    }

    #[test]
    fn the_weight_starts_at_a_half_and_follows_the_evidence() {
        assert_eq!([percent(0, 0, 0), percent(3, 3, 30)], [50, 50]);
        let growing = [percent(1, 0, 39), percent(1, 0, 3), percent(75, 0, 225)];
        assert!(growing.is_sorted_by(|a, b| 50 < *a && a < b && *b < 80), "{growing:?}");
        assert_eq!(percent(2, 9, 29), 100 - percent(9, 2, 29));
    }

    #[test]
    fn a_member_that_adds_nothing_is_dropped() {
        assert_eq!([percent(30, 0, 10), percent(0, 30, 10)], [100, 0]);
    }
}
