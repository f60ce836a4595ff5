//! A model's answers on test samples, by the run's classifier. Their size does not grow with the square of the classes.

use std::{cmp::Reverse, collections::BTreeMap};

use ndarray::Array2;

use crate::{
    data::{BYTE_CLASSES, Label},
    events::{ClassSummary, ConfusedPair, Event},
    ff::{Answers, Evaluation},
    spec::{Classifier, Spec},
};

/// With more classes, nobody can read a confusion matrix.
const FEW_CLASSES: usize = 20;
const TOP: usize = 5;
pub(crate) const LISTED_PAIRS: usize = 10;

/// A misclassified sample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WrongAnswer {
    /// Its index among the test samples.
    pub(crate) sample: u32,
    pub(crate) label: Label,
    pub(crate) taken_for: Label,
    pub(crate) probability: f32,
}

#[derive(Debug, Default)]
pub(crate) struct Results {
    evaluation: Evaluation,
    top5_correct: u32,
    /// For each true class, how often each answer was given.
    rows: Vec<BTreeMap<Label, u32>>,
    /// How often each class was the answer.
    answered: Vec<u32>,
    mistakes: Vec<WrongAnswer>,
}

impl Results {
    pub(super) fn new(classes: usize) -> Self {
        Self { rows: vec![BTreeMap::new(); classes], answered: vec![0; classes], ..Self::default() }
    }

    /// Adds the answers for `samples`, which index into `labels`. Returns their probabilities.
    pub(super) fn add(
        &mut self,
        spec: &Spec,
        samples: &[u32],
        labels: &[Label],
        answers: &Answers,
    ) -> Array2<f32> {
        let labels: Vec<Label> = samples.iter().map(|&sample| labels[sample as usize]).collect();
        self.evaluation =
            std::mem::take(&mut self.evaluation).and(&Evaluation::from_answers(answers, &labels));
        let scores = match spec.classifier {
            Classifier::Softmax => &answers.softmax,
            Classifier::Goodness => &answers.goodness,
        };
        let probabilities = probabilities(spec, scores);
        for (row, (label, taken_for)) in
            labels.into_iter().zip(Answers::classes(scores)).enumerate()
        {
            self.count(label, taken_for);
            let own = scores[[row, label.into()]];
            // Ties go to the first class.
            let ahead = scores
                .row(row)
                .into_iter()
                .zip(0..)
                .filter(|(score, class)| **score > own || (**score == own && *class < label));
            self.top5_correct += u32::from(own.is_finite() && ahead.count() < TOP);
            if label != taken_for {
                self.mistakes.push(WrongAnswer {
                    sample: samples[row],
                    label,
                    taken_for,
                    probability: probabilities[[row, taken_for.into()]],
                });
            }
        }
        probabilities
    }

    pub(super) fn count(&mut self, label: Label, taken_for: Label) {
        *self.rows[usize::from(label)].entry(taken_for).or_default() += 1;
        self.answered[usize::from(taken_for)] += 1;
    }

    /// Adds samples of which only these counts are known. The classes must exist, and the sums fit.
    pub(super) fn add_counts(&mut self, pairs: &[ConfusedPair], top5_correct: u32) {
        for &ConfusedPair { label, taken_for, count } in pairs {
            *self.rows[usize::from(label)].entry(taken_for).or_default() += count;
            self.answered[usize::from(taken_for)] += count;
            self.evaluation.samples += count;
        }
        self.top5_correct += top5_correct;
    }

    pub(super) fn top5_correct(&self) -> u32 {
        self.top5_correct
    }

    pub(crate) fn evaluation(&self) -> &Evaluation {
        &self.evaluation
    }

    /// The most confident first.
    pub(crate) fn mistakes(&self) -> Vec<WrongAnswer> {
        let mut all = self.mistakes.clone();
        all.sort_by(|a, b| b.probability.total_cmp(&a.probability));
        all
    }

    pub(crate) fn has_many_classes(&self) -> bool {
        self.rows.len() > FEW_CLASSES
    }

    fn share(&self, count: u32) -> f64 {
        f64::from(count) / f64::from(self.evaluation.samples.max(1))
    }

    pub(crate) fn top5_accuracy(&self) -> f64 {
        self.share(self.top5_correct)
    }

    pub(crate) fn cell(&self, class: usize, answer: usize) -> u32 {
        self.rows[class].get(&(answer as Label)).copied().unwrap_or(0)
    }

    pub(crate) fn tested(&self, class: usize) -> u32 {
        self.rows[class].values().sum()
    }

    fn correct_of(&self, class: usize, all: u32) -> Option<f64> {
        (all > 0).then(|| f64::from(self.cell(class, class)) / f64::from(all))
    }

    /// `None` if the class has no samples.
    pub(crate) fn recall(&self, class: usize) -> Option<f64> {
        self.correct_of(class, self.tested(class))
    }

    /// `None` if the class is never the answer.
    pub(crate) fn precision(&self, class: usize) -> Option<f64> {
        self.correct_of(class, self.answered[class])
    }

    pub(crate) fn f1(&self, class: usize) -> Option<f64> {
        Some(2.0 * self.correct_of(class, self.tested(class) + self.answered[class])?)
    }

    /// The cells of a row of the matrix that are not 0.
    pub(crate) fn pairs(&self, class: usize) -> impl Iterator<Item = ConfusedPair> {
        self.rows[class].iter().map(move |(&taken_for, &count)| ConfusedPair {
            label: class as Label,
            taken_for,
            count,
        })
    }

    pub(crate) fn most_confused(&self, most: usize) -> Vec<ConfusedPair> {
        let pairs = (0..self.rows.len()).flat_map(|class| self.pairs(class));
        let mut wrong = Vec::from_iter(pairs.filter(|pair| pair.label != pair.taken_for));
        wrong.sort_by_key(|pair| Reverse(pair.count));
        wrong.truncate(most);
        wrong
    }

    fn full_matrix(&self) -> Vec<Vec<u32>> {
        let classes = 0..self.rows.len();
        classes
            .clone()
            .map(|class| classes.clone().map(|answer| self.cell(class, answer)).collect())
            .collect()
    }

    /// `None` if it would be too large to print.
    pub(crate) fn matrix(&self) -> Option<Vec<Vec<u32>>> {
        (self.rows.len() <= BYTE_CLASSES).then(|| self.full_matrix())
    }

    /// `are_ranked` tells whether the answers had scores for more than their first class.
    pub(super) fn events(&self, epoch: u64, is_last: bool, are_ranked: bool) -> Vec<Event> {
        let classes = 0..self.rows.len();
        let correct = classes.clone().map(|class| self.cell(class, class));
        let listed = if is_last { classes.len() } else { 0 };
        let summary = self.has_many_classes().then(|| ClassSummary {
            epoch,
            samples: self.evaluation.samples,
            accuracy: self.share(correct.clone().sum()),
            top5_accuracy: are_ranked.then(|| self.top5_accuracy()),
            most_confused: self.most_confused(LISTED_PAIRS),
            tested: classes.take(listed).map(|class| self.tested(class)).collect(),
            correct: correct.take(listed).collect(),
        });
        let matrix = self.matrix().map(|counts| Event::Confusion { epoch, counts });
        summary.map(Event::Classes).into_iter().chain(matrix).collect()
    }

    pub(super) fn into_judgement(self) -> Judgement {
        let in_bytes = self.mistakes().into_iter().filter_map(
            |WrongAnswer { sample, label, taken_for, probability }| {
                Some(Mistake {
                    sample,
                    label: label.try_into().ok()?,
                    taken_for: taken_for.try_into().ok()?,
                    probability,
                })
            },
        );
        let mistakes = in_bytes.take(MAX_MISTAKES).collect();
        Judgement { confusion: self.full_matrix(), mistakes, evaluation: self.evaluation }
    }
}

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
