//! A number for each sample: its scale, its loss, and the interval around an answer.
//!
//! Rule: both losses are least at the mean of the numbers, so a skewed target needs no correction afterwards.

use ndarray::Array2;
use serde::{Deserialize, Serialize};

use super::calibration::Affine;
use super::{Elementwise, Loss};
use crate::onnx::{OnnxGraph, OnnxValue};

/// One number in this many, at either end, may be an outlier.
const TAIL: usize = 200;
/// Outliers are clipped this many times the range of the rest beyond its ends, so that a typo cannot flatten the rest.
const REACH: f64 = 3.0;
/// Keeps the sums of powers finite.
const MAX_MAGNITUDE: f64 = 1e100;
/// Amounts with more skewness are learnt on a logarithmic scale.
const MAX_SKEWNESS: f64 = 1.5;
/// The error, in deviations, from which the Huber loss grows only linearly.
const HUBER: f64 = 3.0;
/// Added before a logarithm, in units of the mean.
const FLOOR: f64 = 0.05;
/// Above this logit the Poisson loss goes on as a line, so that it stays finite.
const MAX_LOGIT: f64 = 20.0;
/// Answers are rounded this many decimal places below the unit, which is the precision of an `f32`.
const DIGITS: i32 = 6;
/// An interval misses one sample in this many on either side.
const MISSED: usize = 20;
/// The growths of an interval that are tried.
const GROWTHS: [f64; 7] = [0.0, 0.3, 1.0, 3.0, 10.0, 30.0, 100.0];
/// Fewer samples cannot tell whether the errors grow with the number.
const MIN_FOR_GROWTH: usize = 100;

/// How a number becomes an output of about unit size, and back. Answers stay within the range of the training samples.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NumberScale {
    mean: f64,
    /// The standard deviation, or on a logarithmic scale the mean.
    unit: f64,
    least: f64,
    most: f64,
    /// Whether the head gives the logarithm of the output, and learns by the Poisson loss instead of the Huber loss.
    logarithmic: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) affine: Option<Affine>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) interval: Option<Interval>,
}

/// A bound is `output + factor * (1 + growth * (output - the least output))`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Interval {
    factors: [f32; 2],
    growth: f32,
}

impl Interval {
    /// The width around an output that lies `span` above the least.
    fn width(self, span: f32) -> f32 {
        (self.factors[1] - self.factors[0]) * (1.0 + self.growth * span)
    }

    fn is_sound(self) -> bool {
        let Self { factors: [low, high], growth } = self;
        low.is_finite() && high.is_finite() && low <= high && growth.is_finite() && growth >= 0.0
    }
}

/// A predicted number.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Estimate {
    /// The expected value, in the unit of the training data.
    pub value: f64,
    /// The bounds of the 90 % prediction interval; `None` if no training samples could be held out for it.
    pub interval: Option<[f64; 2]>,
}

impl NumberScale {
    /// For training samples with these finite values, of which there is at least one.
    #[must_use]
    pub fn fit(values: &Array2<f64>) -> Self {
        let mut sorted =
            Vec::from_iter(values.iter().map(|value| value.clamp(-MAX_MAGNITUDE, MAX_MAGNITUDE)));
        sorted.sort_unstable_by(f64::total_cmp);
        let tail = sorted.len().div_ceil(TAIL).min(sorted.len() / 10);
        let low = sorted[tail];
        let high = sorted[sorted.len() - 1 - tail];
        if low < high {
            let reach = REACH * (high - low);
            // A stray code such as -999 must not make amounts negative.
            let floor = if low >= 0.0 && sorted[0] < low - reach { 0.0 } else { low - reach };
            for value in &mut sorted {
                *value = value.clamp(floor, high + reach);
            }
        }

        let count = sorted.len() as f64;
        let mean = sorted.iter().sum::<f64>() / count;
        let deviation = (sorted.iter().map(|value| (value - mean) * (value - mean)).sum::<f64>()
            / count)
            .sqrt();
        let deviation = if deviation.is_normal() { deviation } else { 1.0 };

        // Without the tails, so that a single outlier does not decide.
        let scores = sorted.iter().map(|value| (value.clamp(low, high) - mean) / deviation);
        let skewness = scores.map(|score| score * score * score).sum::<f64>() / count;
        let least = sorted[0];
        let logarithmic =
            least >= 0.0 && skewness > MAX_SKEWNESS && mean < 2.0 * deviation && mean.is_normal();

        Self {
            mean,
            unit: if logarithmic { mean } else { deviation },
            least,
            most: sorted[sorted.len() - 1],
            logarithmic,
            affine: None,
            interval: None,
        }
    }

    pub(super) fn is_sound(&self) -> bool {
        [self.mean, self.least, self.most].iter().all(|number| number.abs() <= 2.0 * MAX_MAGNITUDE)
            && self.unit.is_normal()
            && self.unit > 0.0
            && self.least <= self.most
            && self.outputs().iter().all(|output| (*output as f32).is_finite())
            && (!self.logarithmic || self.least >= 0.0)
            && self.affine.is_none_or(Affine::is_sound)
            && self.interval.is_none_or(Interval::is_sound)
    }

    /// Whether the numbers of `other` lie in its range, and are not tiny within it.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.least <= other.least && other.most <= self.most && self.unit <= REACH * other.unit
    }

    /// The mean of the training samples.
    #[must_use]
    pub fn mean(&self) -> f64 {
        self.mean
    }

    /// The difference between two numbers whose outputs differ by 1.
    #[must_use]
    pub fn unit(&self) -> f64 {
        self.unit
    }

    /// The number whose output is 0.
    #[must_use]
    pub fn origin(&self) -> f64 {
        if self.logarithmic { 0.0 } else { self.mean }
    }

    /// The least and the greatest answer.
    #[must_use]
    pub fn range(&self) -> [f64; 2] {
        [self.least, self.most]
    }

    fn outputs(&self) -> [f64; 2] {
        self.range().map(|bound| self.normalized(bound))
    }

    pub(super) fn normalized(&self, value: f64) -> f64 {
        (value.clamp(self.least, self.most) - self.origin()) / self.unit
    }

    /// Rounded, so that a printed answer is exactly the one that is scored.
    fn value(&self, output: f64) -> f64 {
        let places = DIGITS - libm::log10(self.unit).floor() as i32;
        let factor = libm::exp10(places.unsigned_abs().into()).round();
        let value = self.origin() + self.unit * output;
        let rounded = if places < 0 {
            (value / factor).round() * factor
        } else {
            (value * factor).round() / factor
        };
        // Adding 0 turns -0 into 0.
        if rounded.is_finite() { rounded } else { value }.clamp(self.least, self.most) + 0.0
    }

    /// The answer that an output stands for.
    #[must_use]
    pub fn estimate(&self, output: f32) -> Estimate {
        let output = f64::from(output);
        let interval = self
            .bound_lines()
            .map(|lines| lines.map(|[slope, shift]| self.value(slope * output + shift)));
        Estimate { value: self.value(output), interval }
    }

    /// The slope and the shift that turn an output into that of each bound of its interval.
    #[doc(hidden)]
    #[must_use]
    pub fn bound_lines(&self) -> Option<[[f64; 2]; 2]> {
        let Interval { factors, growth } = self.interval?;
        let growth = f64::from(growth);
        let [least, _] = self.outputs();
        Some(
            factors
                .map(f64::from)
                .map(|factor| [1.0 + factor * growth, factor * (1.0 - growth * least)]),
        )
    }

    /// Takes the interval of `other`, whatever its scale, if that is wider around the mean.
    pub(super) fn widen_to(&mut self, other: &Self) {
        let Some(Interval { factors, growth }) = other.interval else { return };
        // The bounds of `other` grow from its own least number on.
        let spread = other.unit + f64::from(growth) * (self.least - other.least).max(0.0);
        let ratio = (spread / self.unit) as f32;
        let moved =
            Interval { factors: factors.map(|factor| factor * ratio), growth: growth / ratio };

        let span = ((self.mean - self.least) / self.unit) as f32;
        if moved.is_sound() && self.interval.is_none_or(|own| own.width(span) < moved.width(span)) {
            self.interval = Some(moved);
        }
    }

    /// A conformal interval (Lei et al. 2018), with the growth that has the best interval score. Too few samples give none.
    pub(super) fn fit_interval(&mut self, outputs: &Array2<f32>, truth: &Array2<f32>) {
        let count = outputs.len();
        let Some(rank) = ((count + 1) / MISSED).checked_sub(1) else { return };
        let [least, _] = self.outputs();
        let span = (self.normalized(self.mean) - least).max(f64::from(f32::EPSILON));

        let growths =
            if count >= MIN_FOR_GROWTH || self.logarithmic { &GROWTHS[..] } else { &GROWTHS[..1] };

        let scored = growths.iter().map(|growth| {
            let growth = growth / span;
            let cases = Vec::from_iter(outputs.iter().zip(truth).map(|(output, right)| {
                let spread = 1.0 + growth * (f64::from(*output) - least).max(0.0);
                (f64::from(right - output) / spread, spread)
            }));
            let mut errors = Vec::from_iter(cases.iter().map(|(error, _)| *error));
            errors.sort_unstable_by(f64::total_cmp);
            // An interval contains its answer.
            let low = errors[rank].min(0.0);
            let high = errors[count - 1 - rank].max(0.0);
            let scores = cases.iter().map(|(error, spread)| {
                spread * (high - low + MISSED as f64 * (low - error).max(error - high).max(0.0))
            });
            let interval = Interval { factors: [low as f32, high as f32], growth: growth as f32 };
            (scores.sum::<f64>(), interval)
        });
        let best = scored.min_by(|(one, _), (other, _)| one.total_cmp(other));
        self.interval = best.filter(|(score, _)| score.is_finite()).map(|(_, interval)| interval);
    }

    pub(super) fn write_outputs(
        &self,
        graph: &mut impl OnnxGraph,
        logits: &OnnxValue,
    ) -> OnnxValue {
        let mut outputs = self.affine().write(graph, logits);
        if self.logarithmic {
            outputs = graph.op("Exp", &[&outputs]);
        }
        let [least, most] = self.outputs();
        let outputs = graph.scalar_op("Max", &outputs, least as f32);
        graph.scalar_op("Min", &outputs, most as f32)
    }
}

impl Elementwise for NumberScale {
    fn offset(&self, _: usize) -> f64 {
        0.0
    }

    fn loss(&self, logit: f64, truth: f64) -> Loss {
        if self.logarithmic {
            let capped = logit.min(MAX_LOGIT);
            let output = libm::exp(capped);
            let least = if truth > 0.0 { truth - truth * libm::log(truth) } else { 0.0 };
            let value = output * (1.0 + logit - capped) - truth * logit - least;
            return Loss { value, gradient: truth - output, curvature: output };
        }
        let error = truth - logit;
        let gradient = error.clamp(-HUBER, HUBER);
        Loss { value: gradient * (error - gradient / 2.0), gradient, curvature: 1.0 }
    }

    fn output(&self, logit: f64) -> f64 {
        let [least, most] = self.outputs();
        if self.logarithmic { libm::exp(logit) } else { logit }.clamp(least, most)
    }

    fn ideal_logit(&self, truth: f64) -> f64 {
        if self.logarithmic { libm::log(truth + FLOOR) } else { truth }
    }

    fn affine(&self) -> Affine {
        self.affine.unwrap_or(Affine::IDENTITY)
    }
}
