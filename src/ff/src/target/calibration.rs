//! Calibrates labels and numbers on held-out samples: first the logits (Platt 1999), then the threshold or the interval.

use ndarray::{Array2, ArrayView2, Axis};
use serde::{Deserialize, Serialize};

use super::{Elementwise, Target};
use crate::onnx::{OnnxGraph, OnnxValue};
use crate::spec::NetworkSpec;

/// How strongly slope and shift are drawn to 1 and 0, which matters only with few samples.
const PRIOR: f64 = 4.0;
const NEWTON_STEPS: usize = 12;
/// A step that raises the loss is halved up to this often.
const MAX_HALVINGS: usize = 12;
/// A model that has learnt nothing gives a nearly constant answer, not a reversed one.
const MIN_SLOPE: f64 = 0.01;

/// What turns a logit into a calibrated one.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Affine {
    slope: f32,
    shift: f32,
}

/// The penalised loss at a slope and a shift, and Newton's step from there.
struct Point {
    at: [f64; 2],
    loss: f64,
    step: [f64; 2],
}

impl Point {
    /// A case is a logit and its right output.
    fn new(target: &dyn Elementwise, cases: &[[f64; 2]], at @ [slope, shift]: [f64; 2]) -> Self {
        let mut loss = PRIOR * ((slope - 1.0) * (slope - 1.0) + shift * shift) / 2.0;
        let mut by_slope = PRIOR * (1.0 - slope);
        let mut by_shift = -PRIOR * shift;
        let [mut first, mut mixed, mut second] = [PRIOR, 0.0, PRIOR];
        for [logit, truth] in cases {
            let own = target.loss(slope * logit + shift, *truth);
            loss += own.value;
            by_slope += own.gradient * logit;
            by_shift += own.gradient;
            first += own.curvature * logit * logit;
            mixed += own.curvature * logit;
            second += own.curvature;
        }

        let determinant = first * second - mixed * mixed;
        let step = [second * by_slope - mixed * by_shift, first * by_shift - mixed * by_slope];
        Self { at, loss, step: step.map(|part| part / determinant) }
    }
}

impl Affine {
    pub(super) const IDENTITY: Self = Self { slope: 1.0, shift: 0.0 };

    pub(super) fn is_sound(self) -> bool {
        self.slope.is_finite() && self.shift.is_finite()
    }

    pub(super) fn apply(self, logit: f64) -> f64 {
        f64::from(self.slope) * logit + f64::from(self.shift)
    }

    pub(super) fn write(self, graph: &mut impl OnnxGraph, logits: &OnnxValue) -> OnnxValue {
        let scaled = graph.scalar_op("Mul", logits, self.slope);
        graph.scalar_op("Add", &scaled, self.shift)
    }

    /// The best slope and shift for these cases, with the sum of the losses.
    fn fit(target: &dyn Elementwise, cases: &[[f64; 2]]) -> (Self, f64) {
        let mut best = Point::new(target, cases, [1.0, 0.0]);
        for _ in 0..NEWTON_STEPS {
            if best.step.iter().all(|part| part.abs() < 1e-3) {
                break;
            }
            let mut tried = (0..MAX_HALVINGS).map(|halvings| {
                let [slope, shift] = [0, 1]
                    .map(|part| best.at[part] + libm::ldexp(best.step[part], -(halvings as i32)));
                Point::new(target, cases, [slope.max(MIN_SLOPE), shift])
            });
            let Some(better) = tried.find(|point| point.loss < best.loss) else {
                break;
            };
            best = better;
        }
        let [slope, shift] = best.at.map(|part| part as f32);
        (Self { slope, shift }, best.loss)
    }
}

/// A network's answers for samples that it has not learnt, and the right ones.
#[derive(Debug, Clone)]
pub struct Validation {
    /// The mean of the heads.
    logits: Array2<f32>,
    truth: Array2<f32>,
}

impl Validation {
    /// `scores` are [`Answers::softmax`](crate::Answers::softmax), and `truth` has the right outputs.
    #[must_use]
    pub fn new(spec: &NetworkSpec, scores: &Array2<f32>, truth: Array2<f32>) -> Self {
        Self { logits: spec.mean_logits(scores), truth }
    }

    /// The samples of all folds; `None` without any.
    #[must_use]
    pub fn joined(folds: &[Self]) -> Option<Self> {
        let stack = |part: fn(&Self) -> ArrayView2<'_, f32>| {
            ndarray::concatenate(Axis(0), &Vec::from_iter(folds.iter().map(part))).ok()
        };
        Some(Self {
            logits: stack(|fold| fold.logits.view())?,
            truth: stack(|fold| fold.truth.view())?,
        })
    }

    /// The outputs that a target makes of its logits.
    #[must_use]
    pub fn outputs(&self, target: &Target) -> Array2<f32> {
        target.outputs(self.logits.clone())
    }

    /// The right outputs.
    #[must_use]
    pub fn truth(&self) -> &Array2<f32> {
        &self.truth
    }
}

impl Target {
    /// This target, calibrated on these samples, and the mean loss with it. `None` for classes, which get a
    /// temperature instead, and if a logit is not finite.
    #[doc(hidden)]
    #[must_use]
    pub fn calibrated(&self, held_out: &Validation) -> Option<(Self, f64)> {
        let Validation { logits, truth } = held_out;
        let target = self.elementwise()?;
        let offsets = target.offsets(logits.ncols());
        let cases = logits.indexed_iter().map(|((row, column), logit)| {
            [f64::from(*logit) + offsets[column], truth[[row, column]].into()]
        });
        let (affine, loss) = Affine::fit(target, &Vec::from_iter(cases));

        let mut calibrated = self.uncalibrated();
        calibrated.set_affine(Some(affine));
        let calibrated = calibrated.with_decision(&held_out.outputs(&calibrated), truth);
        (loss.is_finite() && calibrated.is_sound(logits.ncols()))
            .then(|| (calibrated, loss / logits.nrows() as f64))
    }

    /// This target, with the threshold or the interval that suits these outputs of held-out samples.
    #[doc(hidden)]
    #[must_use]
    pub fn with_decision(&self, outputs: &Array2<f32>, truth: &Array2<f32>) -> Self {
        let mut target = self.clone();
        match &mut target {
            Self::Class => {}
            Self::Labels(labels) => labels.fit_threshold(outputs, truth),
            Self::Number(scale) => scale.fit_interval(outputs, truth),
        }
        target
    }

    /// If its own held-out samples were too few for an interval, it takes that of another model of the same scale.
    #[doc(hidden)]
    #[must_use]
    pub fn or_interval_of(mut self, other: Option<&Self>) -> Self {
        if let (Self::Number(own), Some(Self::Number(other))) = (&mut self, other) {
            own.interval = own.interval.or(other.interval);
        }
        self
    }

    /// This target with an interval at least as wide as that of `other`, and without sharpened logits.
    /// It is for a model that may have learnt its held-out samples before.
    #[doc(hidden)]
    #[must_use]
    pub fn no_surer_than(mut self, other: &Self) -> Self {
        if let (Self::Number(own), Self::Number(other)) = (&mut self, other) {
            own.widen_to(other);
        }
        self.without_affine()
    }

    /// The target as training sees it.
    #[doc(hidden)]
    #[must_use]
    pub fn uncalibrated(&self) -> Self {
        let mut target = self.clone().without_affine();
        match &mut target {
            Self::Class => {}
            Self::Labels(labels) => labels.threshold = None,
            Self::Number(scale) => scale.interval = None,
        }
        target
    }

    /// This target's threshold or interval on the logits as they are, for a model that the held-out samples say little about.
    #[doc(hidden)]
    #[must_use]
    pub fn without_affine(mut self) -> Self {
        self.set_affine(None);
        self
    }

    fn set_affine(&mut self, affine: Option<Affine>) {
        match self {
            Self::Class => {}
            Self::Labels(labels) => labels.affine = affine,
            Self::Number(scale) => scale.affine = affine,
        }
    }
}
