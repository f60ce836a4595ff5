//! A model's confusion matrix and worst mistakes, by the run's classifier.

use ndarray::Array2;

use crate::{
    ff::{Answers, Evaluation},
    spec::{Classifier, Spec},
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
    /// The most confident mistakes, the worst first.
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
    pub(super) fn new(spec: &Spec) -> Self {
        let classes = spec.network.classes;
        Self { confusion: vec![vec![0; classes]; classes], ..Self::default() }
    }

    /// Adds the answers for `samples`, which index into `labels`.
    pub(super) fn add(&mut self, spec: &Spec, samples: &[u32], labels: &[u8], answers: &Answers) {
        let labels: Vec<u8> = samples.iter().map(|&sample| labels[sample as usize]).collect();
        self.evaluation =
            std::mem::take(&mut self.evaluation).and(&Evaluation::of(answers, &labels));
        let scores = match spec.classifier {
            Classifier::Softmax => &answers.softmax,
            Classifier::Goodness => &answers.goodness,
        };
        let probabilities = probabilities(spec, scores);
        let predicted = Answers::labels(scores);
        for (((&sample, &label), &taken_for), row) in
            samples.iter().zip(&labels).zip(&predicted).zip(probabilities.rows())
        {
            self.confusion[usize::from(label)][usize::from(taken_for)] += 1;
            let probability = row[usize::from(taken_for)];
            if label != taken_for {
                self.mistakes.push(Mistake { sample, label, taken_for, probability });
            }
        }
    }

    /// The precision of a class; `None` if it is never the answer.
    pub(crate) fn precision(&self, class: usize) -> Option<f64> {
        let answers = self.answers(class);
        (answers > 0).then(|| f64::from(self.confusion[class][class]) / f64::from(answers))
    }

    /// The F1 score of a class; `None` if it has neither samples nor answers.
    pub(crate) fn f1(&self, class: usize) -> Option<f64> {
        let both = self.answers(class) + self.confusion[class].iter().sum::<u32>();
        (both > 0).then(|| 2.0 * f64::from(self.confusion[class][class]) / f64::from(both))
    }

    fn answers(&self, class: usize) -> u32 {
        self.confusion.iter().map(|row| row[class]).sum()
    }

    /// The recall of a class; `None` if it has no samples.
    #[must_use]
    pub fn recognised(&self, class: usize) -> Option<f64> {
        let row = self.confusion.get(class)?;
        let all: u32 = row.iter().sum();
        (all > 0).then(|| f64::from(row[class]) / f64::from(all))
    }
}
