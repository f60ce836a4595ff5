//! The variants of Forward-Forward: what a layer's goodness is, what negative samples are, and the loss that tells them apart.
//!
//! Rule: a variant is a named value, and the formulas of each goodness and loss stand only here. A closure could not be part of a spec.

use serde::{Deserialize, Serialize};

use crate::{
    limits::SpecError,
    numerics::reductions::{TINY, inverse_rms, softplus, sum, sum_squares},
    onnx::{Attribute, OnnxGraph, OnnxValue},
    spec::Objective,
};

/// How active a layer is for a sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Goodness {
    /// The sum of the squared outputs (Hinton 2022, section 2).
    #[default]
    Squares,
    /// The sum of the outputs.
    Activities,
}

impl Goodness {
    #[inline(always)]
    pub(crate) fn of(self, outputs: &[f32]) -> f32 {
        match self {
            Self::Squares => sum_squares(outputs),
            Self::Activities => sum(outputs),
        }
    }

    /// The goodness of one output.
    #[inline(always)]
    pub(crate) fn of_unit(self, output: f32) -> f32 {
        match self {
            Self::Squares => output * output,
            Self::Activities => output,
        }
    }

    /// The factor that gives `width` outputs a goodness of 1 for each. The next layer then cannot just read theirs off.
    #[inline(always)]
    pub(crate) fn scale(self, goodness: f32, width: usize) -> f32 {
        match self {
            Self::Squares => inverse_rms(goodness, width),
            Self::Activities => 1.0 / (goodness / width as f32 + TINY),
        }
    }

    /// Replaces each output by half the derivative of the goodness, which is 0 where the ReLU is off.
    pub(crate) fn differentiate(self, outputs: &mut [f32]) {
        match self {
            Self::Squares => {}
            Self::Activities => {
                for output in outputs {
                    *output = if *output > 0.0 { 0.5 } else { 0.0 };
                }
            }
        }
    }

    /// Adds the nodes for the goodness of each output.
    pub(crate) fn write_units(self, graph: &mut impl OnnxGraph, outputs: &OnnxValue) -> OnnxValue {
        match self {
            Self::Squares => graph.op("Mul", &[outputs, outputs]),
            Self::Activities => outputs.clone(),
        }
    }

    /// Adds the nodes for the goodness of each row, which has `width` outputs.
    #[doc(hidden)]
    pub fn write_sum(
        self,
        graph: &mut impl OnnxGraph,
        rows: &OnnxValue,
        width: usize,
    ) -> OnnxValue {
        let axes = [("axes", Attribute::Ints(vec![1]))];
        match self {
            Self::Squares => graph.op_with("ReduceSumSquare", &[rows], axes),
            Self::Activities => {
                let mean = graph.op_with("ReduceMean", &[rows], axes);
                graph.scalar_op("Mul", &mean, width as f32)
            }
        }
    }

    /// Adds the nodes that scale the last axis of `outputs` to a goodness of 1 for each unit.
    #[doc(hidden)]
    pub fn write_scaled(self, graph: &mut impl OnnxGraph, outputs: &OnnxValue) -> OnnxValue {
        let units = self.write_units(graph, outputs);
        let mean = write_mean(graph, &units);
        let length = match self {
            Self::Squares => graph.op("Sqrt", &[&mean]),
            Self::Activities => mean,
        };
        graph.op("Div", &[outputs, &length])
    }
}

/// Adds the nodes for the mean along the last axis, kept above 0.
fn write_mean(graph: &mut impl OnnxGraph, values: &OnnxValue) -> OnnxValue {
    let mean = graph.op_with("ReduceMean", &[values], [("axes", Attribute::Ints(vec![-1]))]);
    graph.scalar_op("Add", &mean, TINY)
}

/// What a layer minimises, given the goodness of a positive sample and of its negative one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum GoodnessLoss {
    /// Positive goodness should lie above a threshold, and negative goodness below (Hinton 2022, equation 1).
    #[default]
    Hinton,
    /// Positive goodness should exceed negative goodness by a margin (Lee and Song 2023, arXiv 2303.08418).
    Symba,
}

/// What the negative samples of the goodness objective are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NegativeData {
    /// The same samples with a wrong label in their input (Hinton 2022, section 3.3).
    #[default]
    WrongLabels,
    /// Two images under a random mask. The layers see no label, and only the heads do (Hinton 2022, section 3.2).
    Hybrids,
}

/// How layers learn from their goodness.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Contrast {
    /// What is raised for positive samples and lowered for negative ones.
    pub goodness: Goodness,
    /// The loss on it.
    pub loss: GoodnessLoss,
    /// The threshold of Hinton's loss, for each unit of a shard.
    pub threshold: f32,
    /// The factor that makes a logit of a unit's mean goodness: SymBa's alpha, or that of the goodness head.
    pub scale: f32,
    /// The negative samples.
    pub negative_data: NegativeData,
    /// Height and width of the images that hybrids are made of, which dense layers do not know; 0 without hybrids.
    pub image_size: [usize; 2],
    /// With the softmax objective: whether a class's logit is the goodness of its own channels.
    pub goodness_head: bool,
}

/// Numbers are compared by their bits, so that layers equal themselves until a check has refused a NaN.
impl PartialEq for Contrast {
    fn eq(&self, other: &Self) -> bool {
        self.goodness == other.goodness
            && self.loss == other.loss
            && self.threshold.to_bits() == other.threshold.to_bits()
            && self.scale.to_bits() == other.scale.to_bits()
            && self.negative_data == other.negative_data
            && self.image_size == other.image_size
            && self.goodness_head == other.goodness_head
    }
}

impl Eq for Contrast {}

impl Default for Contrast {
    fn default() -> Self {
        Self {
            goodness: Goodness::Squares,
            loss: GoodnessLoss::Hinton,
            threshold: 1.0,
            scale: 4.0,
            negative_data: NegativeData::WrongLabels,
            image_size: [0; 2],
            goodness_head: false,
        }
    }
}

impl Contrast {
    /// The largest threshold and scale.
    const MAX: f32 = 1000.0;

    /// The threshold, if the loss has one.
    #[must_use]
    pub fn used_threshold(self) -> Option<f32> {
        (self.loss == GoodnessLoss::Hinton && !self.goodness_head).then_some(self.threshold)
    }

    /// Whether the negative samples are made from images alone, so that the layers see no label.
    #[must_use]
    pub fn is_unsupervised(self) -> bool {
        self.negative_data != NegativeData::WrongLabels
    }

    /// How far a positive sample and its negative one lie on the wrong side.
    ///
    /// A sample's loss is the softplus of that, and its weight in the gradient the sigmoid. A constant factor of the
    /// derivative is left to the learning rate, so that all losses suit about the same one.
    pub(crate) fn violations(self, positive: f32, negative: f32, width: usize) -> [f32; 2] {
        match self.loss {
            GoodnessLoss::Hinton => {
                let threshold = self.threshold * width as f32;
                [threshold - positive, negative - threshold]
            }
            GoodnessLoss::Symba => [self.scale * (negative - positive) / width as f32; 2],
        }
    }

    /// The violations of B positive samples and then of their negative ones, for `goodness` in that order.
    pub(crate) fn all_violations(self, goodness: &[f32], width: usize) -> Vec<f32> {
        let (positive, negative) = goodness.split_at(goodness.len() / 2);
        let pairs =
            positive.iter().zip(negative).map(|(good, bad)| self.violations(*good, *bad, width));
        pairs.clone().map(|[good, _]| good).chain(pairs.map(|[_, bad]| bad)).collect()
    }

    /// The mean loss of these 2B samples, summed in batch order.
    pub(crate) fn mean_loss(self, goodness: &[f32], width: usize) -> f32 {
        let violations = self.all_violations(goodness, width);
        let (positive, negative) = violations.split_at(violations.len() / 2);
        let [good, bad]: [f64; 2] =
            [positive, negative].map(|half| half.iter().map(|x| f64::from(softplus(*x))).sum());
        ((good + bad) / goodness.len() as f64) as f32
    }

    /// Refuses numbers out of range, and a setting without effect that differs from its default.
    pub(crate) fn check(self, objective: Objective) -> Result<(), SpecError> {
        let usual = Self::default();
        let differs = [
            self.goodness != usual.goodness,
            self.loss != usual.loss,
            self.threshold != usual.threshold,
            self.scale != usual.scale,
            self.negative_data != usual.negative_data,
        ];
        self.check_effect(objective, differs)?;
        self.check_ranges()
    }

    /// Checks the threshold and the scale.
    ///
    /// # Errors
    /// If one of them is out of range.
    #[doc(hidden)]
    pub fn check_ranges(self) -> Result<(), SpecError> {
        const RANGE: &str = "choose a number above 0, up to 1000";
        let is_in_range = |number: f32| number > 0.0 && number <= Self::MAX;
        SpecError::check_all(&[
            ("threshold", RANGE, !is_in_range(self.threshold)),
            ("goodness_scale", RANGE, !is_in_range(self.scale)),
        ])
    }

    /// Checks the settings that are `given`, in the order of the fields.
    ///
    /// # Errors
    /// If one of them has no effect.
    #[doc(hidden)]
    pub fn check_effect(self, objective: Objective, given: [bool; 5]) -> Result<(), SpecError> {
        const UNUSED: &str =
            "it is for the goodness objective; leave it out, or give --objective goodness";
        let [has_goodness, has_loss, has_threshold, has_scale, has_negative_data] = given;
        let is_unused = objective != Objective::Goodness;
        let is_hinton = self.loss == GoodnessLoss::Hinton;
        let is_symba = self.loss == GoodnessLoss::Symba;
        SpecError::check_all(&[
            ("goodness_head", "it needs --objective softmax", self.goodness_head && !is_unused),
            ("goodness", UNUSED, is_unused && has_goodness && !self.goodness_head),
            ("loss", UNUSED, is_unused && has_loss),
            ("threshold", UNUSED, is_unused && has_threshold),
            ("negative_data", UNUSED, is_unused && has_negative_data),
            ("threshold", "only --loss hinton has one", has_threshold && !is_hinton),
            (
                "goodness_scale",
                "it needs --loss symba or --goodness-head",
                has_scale && !is_symba && !self.goodness_head,
            ),
        ])
    }
}
