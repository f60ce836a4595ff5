//! The arithmetic of an ensemble: a weighted mean of the tuned and the quick model's probabilities.

use ndarray::Array2;

use crate::ff::{Answers, NetworkSpec};

/// Both are photos x classes.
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
