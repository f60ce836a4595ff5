//! A model's confusion matrix and worst mistakes, by the run's classifier.

use ndarray::Array2;

use crate::{
    ff::{Answers, Evaluation},
    spec::Spec,
};

/// Mistakes that [`Model::judge`](super::Model::judge) lists, at most.
pub(crate) const MAX_MISTAKES: usize = 60;

/// How a model does on a data set.
#[derive(Clone, Debug, Default)]
pub struct Judgement {
    /// How often each classifier is right.
    pub evaluation: Evaluation,
    /// Counts by true class (rows) and predicted class (columns).
    pub confusion: Vec<Vec<u32>>,
    /// The most confident mistakes, the worst first. It lacks those that involve a label above 255.
    pub mistakes: Vec<Mistake>,
}

/// A misclassified sample.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Mistake {
    /// Its index among the test samples.
    pub sample: u32,
    /// Its class.
    pub label: u8,
    /// The predicted class.
    pub taken_for: u8,
    /// The probability of the predicted class.
    pub probability: f32,
}

/// The probabilities for one classifier's scores, calibrated if the spec has a temperature.
pub(super) fn probabilities(spec: &Spec, scores: &Array2<f32>) -> Array2<f32> {
    let temperature = spec.form.divisor().unwrap_or(1.0);
    Answers::probabilities(&spec.network, &(scores / temperature))
}

impl Judgement {
    /// The recall of a class; `None` if it has no samples.
    #[must_use]
    pub fn recognised(&self, class: usize) -> Option<f64> {
        let row = self.confusion.get(class)?;
        let all: u32 = row.iter().sum();
        (all > 0).then(|| f64::from(row[class]) / f64::from(all))
    }
}
