//! The metrics of numbers and of labels, beside those of the best constant answer.
//!
//! Rule: they are defined as in scikit-learn, where what is undefined counts as 0.

use std::collections::BTreeMap;

use ndarray::Array2;
use serde::{Deserialize, Serialize};

use super::labels::{Counts, ratio};
use super::{LabelSet, NumberScale};

/// The name of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Metric {
    /// The coefficient of determination.
    R2,
    /// The mean absolute error, in the unit of the number.
    Mae,
    /// The root mean squared error, in the unit of the number.
    Rmse,
    /// The share of the numbers that lie in their interval.
    Coverage,
    /// The F1 score of all labels together.
    MicroF1,
    /// The mean of the labels' F1 scores.
    MacroF1,
    /// The mean of the labels' average precisions.
    Map,
}

/// Metrics by name, the main one first.
pub type MetricValues = BTreeMap<Metric, f64>;

/// How a model of a number or of labels does on some samples.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Metrics {
    /// The number of samples.
    pub samples: u32,
    /// The metrics of the model.
    pub metrics: MetricValues,
    /// The metrics of a constant answer: the mean of the training samples, or their most common labels.
    pub baseline: MetricValues,
    /// The metrics of each label; empty for a number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub by_label: Vec<LabelMetrics>,
}

/// How a model does on one label.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LabelMetrics {
    /// The samples that have the label.
    pub samples: u32,
    /// The share of the answers with the label that are right.
    pub precision: f64,
    /// The share of the label's samples that are found.
    pub recall: f64,
    /// The harmonic mean of precision and recall.
    pub f1: f64,
    /// The mean precision over all thresholds.
    pub average_precision: f64,
}

fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len().max(1);
    values.sum::<f64>() / count as f64
}

/// A case is a probability, and whether the sample has the label. Equal probabilities are one threshold.
fn average_precision(mut cases: Vec<(f32, bool)>) -> f64 {
    cases.sort_unstable_by(|(one, _), (other, _)| other.total_cmp(one));
    let mut found = 0;
    let mut answered = 0;
    let mut sum = 0.0;
    for equal in cases.chunk_by(|(one, _), (other, _)| one == other) {
        let hits = equal.iter().filter(|(_, is_present)| *is_present).count() as u64;
        found += hits;
        answered += equal.len() as u64;
        sum += hits as f64 * ratio(found, answered);
    }
    sum / found.max(1) as f64
}

fn label_metrics(by_label: &[(Counts, f64)]) -> MetricValues {
    let all = by_label.iter().fold(Counts::default(), |sum, (counts, _)| sum.plus(*counts));
    MetricValues::from([
        (Metric::MicroF1, all.f1()),
        (Metric::MacroF1, mean(by_label.iter().map(|(counts, _)| counts.f1()))),
        (Metric::Map, mean(by_label.iter().map(|(_, precision)| *precision))),
    ])
}

pub(super) fn of_labels(labels: &LabelSet, outputs: &Array2<f32>, values: &Array2<f64>) -> Metrics {
    let mut own = Vec::new();
    let mut constant = Vec::new();
    for (label, is_constant) in labels.constant_answer().into_iter().enumerate() {
        let present = Vec::from_iter(values.column(label).iter().map(|value| *value > 0.5));
        let cases =
            Vec::from_iter(outputs.column(label).iter().copied().zip(present.iter().copied()));
        let counts = Counts::of(
            cases.iter().map(|(output, is_present)| (labels.is_present(*output), *is_present)),
        );
        own.push((counts, average_precision(cases)));
        let always = Counts::of(present.iter().map(|is_present| (is_constant, *is_present)));
        constant.push((always, ratio(counts.present, present.len() as u64)));
    }
    let by_label = own.iter().map(|&(counts, average_precision)| LabelMetrics {
        samples: counts.present as u32,
        precision: ratio(counts.found, counts.answered),
        recall: ratio(counts.found, counts.present),
        f1: counts.f1(),
        average_precision,
    });
    Metrics {
        samples: values.nrows() as u32,
        metrics: label_metrics(&own),
        baseline: label_metrics(&constant),
        by_label: by_label.collect(),
    }
}

fn number_metrics(answers: impl Iterator<Item = f64>, values: &Array2<f64>) -> MetricValues {
    let errors = Vec::from_iter(answers.zip(values).map(|(answer, value)| answer - value));
    let centre = mean(values.iter().copied());
    let variance = mean(values.iter().map(|value| (value - centre) * (value - centre)));
    let squared = mean(errors.iter().map(|error| error * error));
    let r2 = if variance == 0.0 { f64::from(squared == 0.0) } else { 1.0 - squared / variance };
    let metrics = [
        (Metric::R2, r2),
        (Metric::Mae, mean(errors.iter().map(|error| error.abs()))),
        (Metric::Rmse, squared.sqrt()),
    ];
    // JSON has no other numbers.
    metrics.into_iter().filter(|(_, value)| value.is_finite()).collect()
}

pub(super) fn of_number(
    scale: &NumberScale,
    outputs: &Array2<f32>,
    values: &Array2<f64>,
) -> Metrics {
    let estimates = Vec::from_iter(outputs.iter().map(|output| scale.estimate(*output)));
    let mut metrics = number_metrics(estimates.iter().map(|estimate| estimate.value), values);
    let covered = estimates.iter().zip(values).map(|(estimate, value)| {
        estimate.interval.map(|[low, high]| u64::from((low..=high).contains(value)))
    });
    let coverage = covered.sum::<Option<u64>>().map(|count| ratio(count, values.len() as u64));
    metrics.extend(coverage.map(|share| (Metric::Coverage, share)));
    Metrics {
        samples: values.nrows() as u32,
        metrics,
        baseline: number_metrics(std::iter::repeat(scale.mean()), values),
        by_label: Vec::new(),
    }
}
