//! Any number of labels for each sample: a sigmoid and a binary cross-entropy for each.
//!
//! Each logit is offset by its label's frequency, so rare labels start rare.

use ndarray::Array2;
use serde::{Deserialize, Serialize};

use super::{Elementwise, Loss, calibration::Affine};
use crate::onnx::{OnnxGraph, OnnxValue};

/// What a least-squares fit aims at, with either sign.
const IDEAL_LOGIT: f64 = 4.0;
const DEFAULT_THRESHOLD: f32 = 0.5;
/// A model that knows next to nothing would otherwise give every sample all labels.
const MIN_THRESHOLD: f64 = 0.1;
const THRESHOLD_ROUNDS: usize = 8;

/// The labels that a network predicts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LabelSet {
    /// The training samples that were counted, and those among them with each label.
    samples: u32,
    counts: Vec<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) affine: Option<Affine>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) threshold: Option<f32>,
}

fn sigmoid(logit: f64) -> f64 {
    1.0 / (1.0 + libm::exp(-logit))
}

impl LabelSet {
    /// For training samples with these values: 0 or 1 for each label.
    #[must_use]
    pub fn fit(values: &Array2<f64>) -> Self {
        let columns = values.columns().into_iter();
        let counts =
            columns.map(|column| column.iter().filter(|value| **value > 0.5).count() as u32);
        Self {
            samples: values.nrows() as u32,
            counts: counts.collect(),
            affine: None,
            threshold: None,
        }
    }

    pub(super) fn is_sound(&self, outputs: usize) -> bool {
        self.counts.len() == outputs
            && self.counts.iter().all(|count| *count <= self.samples)
            && self.affine.is_none_or(Affine::is_sound)
            && (0.0..=1.0).contains(&self.threshold())
    }

    /// The probability from which a label is part of the answer.
    #[must_use]
    pub fn threshold(&self) -> f32 {
        self.threshold.unwrap_or(DEFAULT_THRESHOLD)
    }

    /// Whether a label with this probability is part of the answer.
    #[must_use]
    pub fn is_present(&self, probability: f32) -> bool {
        probability >= self.threshold()
    }

    /// For calibrated probabilities, the best threshold is half of the best F1 (Lipton et al. 2014). On few samples, that
    /// varies much less than the threshold that happens to score best.
    pub(super) fn fit_threshold(&mut self, outputs: &Array2<f32>, truth: &Array2<f32>) {
        for _ in 0..THRESHOLD_ROUNDS {
            let cases = outputs.iter().zip(truth);
            let counts =
                Counts::of(cases.map(|(output, right)| (self.is_present(*output), *right > 0.5)));
            let hundredths = (100.0 * (counts.f1() / 2.0).max(MIN_THRESHOLD)).round();
            self.threshold = Some((hundredths / 100.0) as f32);
        }
    }

    /// For each label, whether it is in the constant answer with the best micro-F1 on the training samples.
    pub(super) fn constant_answer(&self) -> Vec<bool> {
        let total: f64 = self.counts.iter().copied().map(f64::from).sum();
        let f1 = |least: u32| {
            let chosen = self.counts.iter().filter(|count| **count >= least);
            let found: f64 = chosen.clone().copied().map(f64::from).sum();
            2.0 * found / (total + chosen.count() as f64 * f64::from(self.samples)).max(1.0)
        };
        let scored = self.counts.iter().map(|count| (f1(*count), *count));
        let least = scored
            .max_by(|(one, _), (other, _)| one.total_cmp(other))
            .map_or(0, |(_, count)| count);
        self.counts.iter().map(|count| *count >= least).collect()
    }

    pub(super) fn write_outputs(
        &self,
        graph: &mut impl OnnxGraph,
        logits: &OnnxValue,
    ) -> OnnxValue {
        let offsets =
            Vec::from_iter(self.offsets(self.counts.len()).into_iter().map(|offset| offset as f32));
        let offsets = graph.floats(&[1, offsets.len()], &offsets);
        let logits = graph.op("Add", &[logits, &offsets]);
        let logits = self.affine().write(graph, &logits);
        graph.op("Sigmoid", &[&logits])
    }
}

impl Elementwise for LabelSet {
    /// The log-odds of the label, so that an untrained head already answers with how common it is.
    fn offset(&self, column: usize) -> f64 {
        let count = f64::from(self.counts[column]);
        libm::log((count + 0.5) / (f64::from(self.samples) - count + 0.5))
    }

    fn loss(&self, logit: f64, truth: f64) -> Loss {
        // One exponential serves both, and cannot overflow.
        let small = libm::exp(-logit.abs());
        let probability = if logit < 0.0 { small } else { 1.0 } / (1.0 + small);
        Loss {
            value: logit.max(0.0) + libm::log1p(small) - truth * logit,
            gradient: truth - probability,
            curvature: probability * (1.0 - probability),
        }
    }

    fn output(&self, logit: f64) -> f64 {
        sigmoid(logit)
    }

    fn ideal_logit(&self, truth: f64) -> f64 {
        IDEAL_LOGIT * (2.0 * truth - 1.0)
    }

    fn affine(&self) -> Affine {
        self.affine.unwrap_or(Affine::IDENTITY)
    }
}

/// The counts behind precision, recall and F1.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) found: u64,
    pub(super) answered: u64,
    pub(super) present: u64,
}

pub(super) fn ratio(part: u64, all: u64) -> f64 {
    part as f64 / all.max(1) as f64
}

impl Counts {
    /// A case is whether a label is in the answer, and whether the sample has it.
    pub(super) fn of(cases: impl Iterator<Item = (bool, bool)>) -> Self {
        cases.fold(Self::default(), |sum, (is_answered, is_present)| {
            sum.plus(Self {
                found: (is_answered && is_present).into(),
                answered: is_answered.into(),
                present: is_present.into(),
            })
        })
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            found: self.found + other.found,
            answered: self.answered + other.answered,
            present: self.present + other.present,
        }
    }

    pub(super) fn f1(self) -> f64 {
        ratio(2 * self.found, self.answered + self.present)
    }
}
