//! What a network predicts: a class, a set of labels, or a number.
//!
//! Rule: the loss, the outputs and the calibration of each kind are only here. Training ignores the calibration.
//! Classes are scored by counts and calibrated by a temperature instead, as their released files and events require.

mod calibration;
mod class;
mod labels;
mod metrics;
mod number;
#[cfg(test)]
mod tests;

use ndarray::{Array2, ArrayView2, Axis};
use serde::{Deserialize, Serialize};

use self::calibration::Affine;
pub use self::calibration::Validation;
pub(crate) use self::class::Outcome;
pub use self::labels::LabelSet;
pub use self::metrics::{LabelMetrics, Metric, MetricValues, Metrics};
pub use self::number::{Estimate, NumberScale};
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::samples::Label;

/// What a network predicts for a sample.
///
/// Its *outputs* are a row of numbers for each sample: the probability of each class or label, or the number in the
/// unit of its [`NumberScale`]. The mean of two models' outputs is again an output.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Target {
    /// One of several classes.
    #[default]
    Class,
    /// Any number of labels.
    Labels(LabelSet),
    /// A number.
    Number(NumberScale),
}

/// The numbers of a valid target are finite.
impl Eq for Target {}

/// The right answers for the samples of a step.
#[derive(Clone, Copy)]
pub(crate) struct Truth<'a> {
    pub(crate) labels: &'a [Label],
    /// The right outputs; no columns for classes.
    pub(crate) outputs: ArrayView2<'a, f32>,
}

/// The loss of one output that does not depend on the others, and its first two derivatives by the logit.
struct Loss {
    value: f64,
    /// Negated, like all gradients in this package.
    gradient: f64,
    curvature: f64,
}

/// What labels and numbers have in common: each output is a function of its own logit.
trait Elementwise {
    /// What is added to a head's logit, because heads have no bias.
    fn offset(&self, column: usize) -> f64;
    fn loss(&self, logit: f64, truth: f64) -> Loss;
    fn output(&self, logit: f64) -> f64;
    /// The logit that a least-squares fit aims at.
    fn ideal_logit(&self, truth: f64) -> f64;
    fn affine(&self) -> Affine;

    fn offsets(&self, columns: usize) -> Vec<f64> {
        (0..columns).map(|column| self.offset(column)).collect()
    }
}

impl Target {
    fn elementwise(&self) -> Option<&dyn Elementwise> {
        match self {
            Self::Class => None,
            Self::Labels(labels) => Some(labels),
            Self::Number(scale) => Some(scale),
        }
    }

    /// Whether it is [`Target::Class`].
    #[must_use]
    pub fn is_class(&self) -> bool {
        *self == Self::Class
    }

    /// Whether it has a threshold or an interval, which [`Target::calibrated`] fits to held-out samples.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_validation(&self) -> bool {
        self.elementwise().is_some()
    }

    /// The fewest outputs of a network.
    pub(crate) fn min_outputs(&self) -> usize {
        if self.is_class() { 2 } else { 1 }
    }

    /// Its scale, if it is a number.
    #[must_use]
    pub fn as_number(&self) -> Option<&NumberScale> {
        if let Self::Number(scale) = self { Some(scale) } else { None }
    }

    /// Its labels, if it is a set of them.
    #[must_use]
    pub fn as_labels(&self) -> Option<&LabelSet> {
        if let Self::Labels(labels) = self { Some(labels) } else { None }
    }

    /// Whether an untrusted target suits a network with so many outputs.
    pub(crate) fn is_sound(&self, outputs: usize) -> bool {
        match self {
            Self::Class => true,
            Self::Labels(labels) => labels.is_sound(outputs),
            Self::Number(scale) => outputs == 1 && scale.is_sound(),
        }
    }

    /// Whether a network with this target can go on to learn the samples that `fitted` was fitted to.
    #[doc(hidden)]
    #[must_use]
    pub fn can_continue_with(&self, fitted: &Self) -> bool {
        match (self, fitted) {
            (Self::Number(own), Self::Number(other)) => own.covers(other),
            _ => std::mem::discriminant(self) == std::mem::discriminant(fitted),
        }
    }

    /// The right outputs for samples with these values, which are 0 or 1 for each label, or the number.
    #[must_use]
    pub fn encode(&self, values: &Array2<f64>) -> Array2<f32> {
        let scale = self.as_number();
        values.mapv(|value| scale.map_or(value, |scale| scale.normalized(value)) as f32)
    }

    /// Whether a model can have this output.
    #[doc(hidden)]
    #[must_use]
    pub fn allows_output(&self, output: f32) -> bool {
        // A mean of two models may be rounded up.
        const MAX_PROBABILITY: f32 = 1.001;
        match self {
            Self::Class | Self::Labels(_) => (0.0..=MAX_PROBABILITY).contains(&output),
            Self::Number(_) => output.is_finite(),
        }
    }

    /// Turns a head's logits (B x outputs) into gradients of the log-likelihood.
    pub(crate) fn gradients(
        &self,
        logits: &mut Array2<f32>,
        truth: Truth<'_>,
        smoothing: f32,
    ) -> Outcome {
        let Some(target) = self.elementwise() else {
            return class::gradients(logits, truth.labels, smoothing);
        };
        let offsets = target.offsets(logits.ncols());
        let mut total = 0.0;
        for ((row, column), logit) in logits.indexed_iter_mut() {
            let right = truth.outputs[[row, column]];
            let loss = target.loss(f64::from(*logit) + offsets[column], right.into());
            total += loss.value;
            *logit = loss.gradient as f32;
        }
        let loss = (total / logits.nrows() as f64) as f32;
        Outcome { loss, smoothed_loss: loss, correct: 0 }
    }

    /// The logits that a least-squares fit aims at; `None` for classes, where that depends on the fit.
    pub(crate) fn ideal_logits(&self, outputs: ArrayView2<'_, f32>) -> Option<Array2<f32>> {
        let target = self.elementwise()?;
        let offsets = target.offsets(outputs.ncols());
        Some(Array2::from_shape_fn(outputs.dim(), |(row, column)| {
            (target.ideal_logit(outputs[[row, column]].into()) - offsets[column]) as f32
        }))
    }

    /// The calibrated outputs for the mean logits of the heads.
    pub(crate) fn outputs(&self, mut logits: Array2<f32>) -> Array2<f32> {
        let Some(target) = self.elementwise() else { return class::probabilities(logits) };
        let offsets = target.offsets(logits.ncols());
        let affine = target.affine();
        for mut row in logits.axis_iter_mut(Axis(0)) {
            for (logit, offset) in row.iter_mut().zip(&offsets) {
                *logit = target.output(affine.apply(f64::from(*logit) + offset)) as f32;
            }
        }
        logits
    }

    /// Adds the nodes that turn the mean logits of the heads into calibrated outputs.
    #[doc(hidden)]
    pub fn write_outputs(&self, graph: &mut impl OnnxGraph, logits: &OnnxValue) -> OnnxValue {
        match self {
            Self::Class => class::write_probabilities(graph, logits),
            Self::Labels(labels) => labels.write_outputs(graph, logits),
            Self::Number(scale) => scale.write_outputs(graph, logits),
        }
    }

    /// How good the `outputs` are for samples with these `values`; `None` for classes.
    #[must_use]
    pub fn metrics(&self, outputs: &Array2<f32>, values: &Array2<f64>) -> Option<Metrics> {
        match self {
            Self::Class => None,
            Self::Labels(labels) => Some(metrics::of_labels(labels, outputs, values)),
            Self::Number(scale) => Some(metrics::of_number(scale, outputs, values)),
        }
    }

    /// For each sample, how wrong its answer is: the absolute error of a number, or else the sum of those of the wrong
    /// labels' probabilities.
    #[doc(hidden)]
    #[must_use]
    pub fn errors(&self, outputs: &Array2<f32>, values: &Array2<f64>) -> Vec<f64> {
        let rows = outputs.outer_iter().zip(values.outer_iter());
        rows.map(|(outputs, values)| {
            outputs.iter().zip(&values).map(|(output, value)| self.error(*output, *value)).sum()
        })
        .collect()
    }

    fn error(&self, output: f32, value: f64) -> f64 {
        match self {
            Self::Number(scale) => (scale.estimate(output).value - value).abs(),
            Self::Labels(labels) if labels.is_present(output) == (value > 0.5) => 0.0,
            Self::Labels(_) | Self::Class => (f64::from(output) - value).abs(),
        }
    }
}
