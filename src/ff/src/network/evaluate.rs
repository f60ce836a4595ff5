//! Evaluation: counts of correct predictions.

use ndarray::Array2;

use super::Network;
use super::answers::{Answers, answer};
use super::layers::Layers;
use crate::numerics::workers::Workers;
use crate::samples::{Label, widened};

/// The number of correctly classified images, per classifier.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evaluation {
    /// Images.
    pub samples: u32,
    /// By the largest logit of the neutral pass, over all layers (one pass per image).
    pub softmax_correct: u32,
    /// By the label whose input has the largest goodness (one pass per class); 0 with the softmax
    /// objective, whose input has no label.
    pub goodness_correct: u32,
    /// By each entry of [`Answers::layers`].
    pub layers_correct: Vec<u32>,
}

impl Evaluation {
    /// Adds the counts for more images.
    #[must_use]
    pub fn and(mut self, other: &Self) -> Self {
        self.samples += other.samples;
        self.softmax_correct += other.softmax_correct;
        self.goodness_correct += other.goodness_correct;
        self.layers_correct.resize(other.layers_correct.len(), 0);
        self.layers_correct.iter_mut().zip(&other.layers_correct).for_each(|(a, b)| *a += b);
        self
    }

    /// As [`Evaluation::from_answers`], for labels of one byte.
    #[must_use]
    pub fn of(answers: &Answers, labels: &[u8]) -> Self {
        Self::from_answers(answers, &widened(labels))
    }

    /// Counts the correct answers.
    #[must_use]
    pub fn from_answers(answers: &Answers, labels: &[Label]) -> Self {
        Self {
            samples: labels.len() as u32,
            softmax_correct: correct(&answers.softmax, labels),
            goodness_correct: correct(&answers.goodness, labels),
            layers_correct: answers.layers.iter().map(|scores| correct(scores, labels)).collect(),
        }
    }
}

/// Evaluates every classifier on raw images (N x D; label slots are ignored).
///
/// # Errors
/// If a layer cannot be loaded.
///
/// # Panics
/// If an image is not as wide as the input.
pub fn evaluate<L: Layers>(
    layers: &mut L,
    pixels: &Array2<f32>,
    labels: &[u8],
    workers: &dyn Workers,
) -> Result<Evaluation, L::Error> {
    Ok(Evaluation::of(&answer(layers, pixels, true, workers)?, labels))
}

impl Network {
    /// [`evaluate`] of all its layers.
    ///
    /// # Panics
    /// If an image is not as wide as the input.
    #[must_use]
    pub fn evaluate(
        &self,
        pixels: &Array2<f32>,
        labels: &[u8],
        workers: &dyn Workers,
    ) -> Evaluation {
        let Ok(found) = evaluate(&mut &*self, pixels, labels, workers);
        found
    }

    /// [`answer`] of all its layers.
    ///
    /// # Panics
    /// If an image is not as wide as the input.
    #[must_use]
    pub fn answer(
        &self,
        pixels: &Array2<f32>,
        tries_labels: bool,
        workers: &dyn Workers,
    ) -> Answers {
        let Ok(found) = answer(&mut &*self, pixels, tries_labels, workers);
        found
    }
}

/// Counts the rows whose highest score is the label's. Rows that are not finite count as wrong.
fn correct(scores: &Array2<f32>, labels: &[Label]) -> u32 {
    let predicted = Answers::classes(scores);
    let finite = scores.outer_iter().map(|scores| scores.iter().all(|x| x.is_finite()));
    let cases = predicted.iter().zip(labels).zip(finite);
    cases.filter(|((predicted, label), is_finite)| predicted == label && *is_finite).count() as u32
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;

    #[test]
    fn scores_that_are_not_finite_are_never_right() {
        let scores = array![[0.0, 1.0], [f32::NAN, f32::NAN], [f32::INFINITY, 0.0], [2.0, 1.0]];
        assert_eq!(correct(&scores, &[1, 0, 0, 0]), 2);
        assert_eq!(correct(&Array2::zeros((2, 0)), &[0, 0]), 0);
    }
}
