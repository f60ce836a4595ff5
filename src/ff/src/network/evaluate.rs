//! Evaluation: counts of correct predictions, and the temperature that calibrates their probabilities.

use ndarray::Array2;

use super::{
    Layers, Network,
    answers::{Answers, answer},
};
use crate::{
    numerics::workers::Workers,
    samples::{Label, widened},
};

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
        for (sum, count) in self.layers_correct.iter_mut().zip(&other.layers_correct) {
            *sum += count;
        }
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

/// The temperatures that are tried, in hundredths, and the step between them in percent.
const COLDEST: u16 = 25;
const HOTTEST: u16 = 800;
const STEP: u16 = 6;

/// A model's answers for samples that it has not learnt.
#[derive(Debug)]
pub struct HeldOut {
    logits: Array2<f64>,
    labels: Vec<Label>,
}

impl HeldOut {
    /// A row of probabilities for each label.
    pub fn new(probabilities: &Array2<f32>, labels: Vec<Label>) -> Self {
        let logits = probabilities
            .mapv(|probability| libm::log(f64::from(probability.max(f32::MIN_POSITIVE))));
        Self { logits, labels }
    }

    /// The number of right answers.
    pub fn correct(&self) -> usize {
        let answers = Answers::classes(&self.logits.mapv(|logit| logit as f32));
        answers.iter().zip(&self.labels).filter(|(answer, label)| answer == label).count()
    }

    /// The probabilities at a temperature, which is given in hundredths.
    pub fn calibrated(&self, hundredths: u16) -> Array2<f64> {
        let mut all = self.logits.mapv(|logit| libm::exp(logit * 100.0 / f64::from(hundredths)));
        for mut shares in all.rows_mut() {
            shares /= shares.iter().sum::<f64>();
        }
        all
    }

    /// The Brier score of each calibrated answer, from 0 to 255. It says more than right or wrong, and unlike the
    /// cross-entropy it is not ruled by one wrong label.
    pub fn errors(&self, fit: Fit) -> Vec<u8> {
        let mut errors = Vec::new();
        let mut all = self.calibrated(fit.hundredths);
        for (mut shares, label) in all.rows_mut().into_iter().zip(&self.labels) {
            shares[usize::from(*label)] -= 1.0;
            errors.push((127.5 * shares.iter().map(|x| x * x).sum::<f64>()).round() as u8);
        }
        errors
    }
}

/// The best temperature, and the mean cross-entropy with it.
///
/// Temperature scaling (Guo et al. 2017) divides the scores so that probabilities match how often a model is right.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Fit {
    /// The temperature, in hundredths.
    pub hundredths: u16,
    /// The mean cross-entropy.
    pub loss: f64,
}

impl Fit {
    /// With `is_balanced`, each class counts the same, however many samples it has.
    pub fn of(folds: &[HeldOut], is_balanced: bool) -> Self {
        let samples =
            || folds.iter().flat_map(|fold| fold.logits.rows().into_iter().zip(&fold.labels));
        let mut counts = vec![0.0; folds.first().map_or(0, |fold| fold.logits.ncols())];
        for (_, label) in samples() {
            counts[usize::from(*label)] += 1.0;
        }

        // As in Platt 1999: a few samples without a mistake do not justify certainty.
        let doubt = 1.0 / (counts.iter().sum::<f64>() + 2.0);
        let fit_at = |hundredths: u16| {
            let mut sum = 0.0;
            let mut weights = 0.0;
            let scale = 100.0 / f64::from(hundredths);
            for (logits, &label) in samples() {
                let total = libm::log(logits.iter().map(|logit| libm::exp(logit * scale)).sum());
                let mean = logits.iter().sum::<f64>() / logits.len() as f64;
                let target = (1.0 - doubt) * logits[usize::from(label)] + doubt * mean;
                let weight = if is_balanced { 1.0 / counts[usize::from(label)] } else { 1.0 };
                sum += weight * (total - target * scale);
                weights += weight;
            }
            Self { hundredths, loss: sum / weights }
        };
        let temperatures =
            std::iter::successors(Some(COLDEST), |last| Some(last + last * STEP / 100));
        let all = temperatures.take_while(|hundredths| *hundredths <= HOTTEST).map(fit_at);
        all.min_by(|a, b| a.loss.total_cmp(&b.loss)).unwrap_or_else(|| fit_at(100))
    }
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

    /// The confidence after calibration, where a model says `said` and is right in `right` of `count` samples.
    fn calibrated(said: f32, right: usize, count: usize) -> f64 {
        let probabilities = Array2::from_shape_fn((count, 2), |(_, at)| [said, 1.0 - said][at]);
        let labels = (0..count).map(|at| Label::from(at >= right)).collect();
        let fit = Fit::of(&[HeldOut::new(&probabilities, labels)], false);
        let odds = libm::pow(f64::from(said / (1.0 - said)), 100.0 / f64::from(fit.hundredths));
        odds / (1.0 + odds)
    }

    #[test]
    fn confidence_comes_to_match_the_share_of_right_answers() {
        assert!((calibrated(0.99, 750, 1000) - 0.75).abs() < 0.01);
        assert!((calibrated(0.7, 950, 1000) - 0.95).abs() < 0.01);
        assert!((0.95..0.99).contains(&calibrated(0.9999, 20, 20)));
    }
}
