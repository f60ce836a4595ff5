//! The objectives: from a shard's pre-activations to its outputs, losses and gradients.
//!
//! With goodness, each head learns by cross-entropy given the logits of the layers below. With softmax, a head stands
//! alone, and its exact gradient goes into its own layer only. Convolutions need softmax: in one comparison on
//! CIFAR-10, methods with negative samples reached 29 to 42 %, and a local cross-entropy 89 % (arXiv 2609.33240).

use ndarray::Array2;

use super::activations::Activations;
use super::activations::Fault;
use super::dropout::Dropout;
use super::goodness_head::GoodnessHead;
use super::head::HeadPass;
use super::head::passed_up;
use super::pass::{Mode, Pass};
use super::state::ShardState;
use super::{Context, goodness};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, rows};
use crate::numerics::product::product;
use crate::numerics::workers::Phase;
use crate::optimizer::{Group, Rule};
use crate::spec::{Objective, Wiring};
use crate::target::{Outcome, Truth};

/// The measurements of one step of a shard.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct StepReport {
    /// The loss that the layer minimises, in nats. Goodness: the mean over the positive and the negative
    /// samples. Softmax: `head_loss`, but against the smoothed labels. Not finite if the outputs overflow.
    pub loss: f32,
    /// The head's mean cross-entropy, in nats. Goodness: of the logits accumulated up to this
    /// shard. Softmax: of its own logits.
    pub head_loss: f32,
    /// The number of samples that these logits classify correctly.
    pub correct: u32,
    /// Mean goodness of the positive pass, or of the only pass; the threshold is a multiple of the shard's width.
    /// With batch normalisation, the summed variance of the pre-activations.
    pub positive_goodness: f32,
    /// Mean goodness of the negative pass; 0 without one.
    pub negative_goodness: f32,
    /// Set if training cannot continue after this step.
    pub fault: Option<Fault>,
}

/// The outputs of a shard that scales each sample.
pub(super) struct Outputs {
    pub(super) states: Array2<f32>,
    /// Dropout's scale for the remaining units.
    slope: f32,
}

impl ShardState {
    /// For a shard that scales each sample: replaces the pre-activations in `buffers.h` with their gradients,
    /// and trains bias and head. `below` are the logits of the lower layers.
    pub(super) fn objective(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        below: &Array2<f32>,
        truth: Truth<'_>,
    ) -> (Activations, StepReport) {
        let outputs = self.activate(cx, &Dropout::new(cx.spec, cx.shard, self.step));
        let (logits, report) = match cx.spec.objective {
            Objective::Goodness => self.goodness(cx, rule, &outputs, below, truth),
            Objective::Softmax => (below.clone(), self.softmax(cx, rule, &outputs, truth)),
        };
        let logits = if cx.spec.counts(cx.shard.layer) { logits } else { below.clone() };
        report.with(cx.spec.objective, Activations { states: outputs.states, logits })
    }

    /// A whole step of a shard with batch normalisation: the head's error is backpropagated through its operations.
    pub(super) fn train_ops(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        inputs: &Array2<f32>,
        below: &Array2<f32>,
        truth: Truth<'_>,
    ) -> (Activations, StepReport) {
        let wiring = cx.spec.wiring(cx.shard);
        let dropout = Dropout::new(cx.spec, cx.shard, self.step);
        let layer_rule = cx.spec.layer_rule(cx.shard.layer, self.step, truth.labels.len());
        let mode = layer_rule.map_or(Mode::Inference, |_| Mode::Training(&dropout));
        let layer = Pass::of_layer(&wiring, inputs).forward(cx, self, mode);

        let (outcome, gradients) = self.train_head(cx, rule, &wiring, layer.outputs(), truth);
        match &layer_rule {
            Some(rule) => drop(layer.backward(cx, self, rule, gradients)),
            None => cx.buffers.give(gradients),
        }

        let report = StepReport::of_softmax(&outcome, layer.variance());
        let states = layer.finish(cx);
        let outputs = passed_up(cx, states, below);
        if let Some(place) = &wiring.joint {
            self.train_joint(cx.spec, place, outputs.pooled_outputs(), truth);
        }
        report.with(Objective::Softmax, outputs)
    }

    /// Trains the head of a shard with batch normalisation, and returns the gradients of the shard's `outputs`.
    fn train_head(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        wiring: &Wiring,
        outputs: &Array2<f32>,
        truth: Truth<'_>,
    ) -> (Outcome, Array2<f32>) {
        let spec = cx.spec;
        let priors = spec.prior_logits(truth.labels.len());
        if let Some(head) = GoodnessHead::new(spec, cx.shard) {
            let mut errors = head.logits(cx, outputs) + &priors;
            let outcome = spec.target().gradients(&mut errors, truth, spec.label_smoothing);
            return (outcome, head.gradients(cx, outputs, &errors));
        }

        let head = HeadPass::new(cx, self, wiring, outputs, Mode::Training(&Dropout::none()));
        let mut errors = self.logits(cx, head.features(), &priors);
        let outcome = spec.target().gradients(&mut errors, truth, spec.label_smoothing);
        (outcome, head.backward(cx, self, rule, &errors))
    }

    /// A step that learns nothing, and records its answers.
    pub(super) fn validate(
        &mut self,
        cx: &mut Context<'_>,
        inputs: &Array2<f32>,
        below: &Array2<f32>,
        truth: Truth<'_>,
    ) -> (Activations, StepReport) {
        let (outputs, mut logits) = self.infer_ops(cx, inputs, below);
        cx.spec.record_validation(cx.shard, self.step, &logits, truth, &mut self.statistics);
        let report =
            StepReport::of_softmax(&cx.spec.target().gradients(&mut logits, truth, 0.0), 0.0);
        report.with(Objective::Softmax, outputs)
    }

    /// The outputs and the own logits of a shard with batch normalisation, by its running statistics.
    pub(crate) fn infer_ops(
        &self,
        cx: &mut Context<'_>,
        inputs: &Array2<f32>,
        below: &Array2<f32>,
    ) -> (Activations, Array2<f32>) {
        let wiring = cx.spec.wiring(cx.shard);
        let states = Pass::of_layer(&wiring, inputs).forward(cx, self, Mode::Inference).finish(cx);
        let outputs = passed_up(cx, states, below);

        if let Some(place) = &wiring.joint {
            let logits = self.joint_logits(place, outputs.pooled_outputs());
            return (outputs, logits);
        }
        if let Some(head) = GoodnessHead::new(cx.spec, cx.shard) {
            let logits = head.logits(cx, &outputs.states);
            return (outputs, logits);
        }

        let head = HeadPass::new(cx, self, &wiring, &outputs.states, Mode::Inference);
        let logits =
            self.logits(cx, head.features(), &Array2::zeros((inputs.nrows(), cx.spec.classes)));
        head.recycle(cx);
        (outputs, logits)
    }

    /// As [`ShardState::activate`], without dropout.
    pub(crate) fn infer(&self, cx: &mut Context<'_>) -> Array2<f32> {
        self.activate(cx, &Dropout::none()).states
    }

    /// The outputs for the pre-activations in `buffers.h`, each scaled by its goodness. Leaves the unscaled
    /// outputs there, and fills `buffers.goodness`.
    pub(super) fn activate(&self, cx: &mut Context<'_>, dropout: &Dropout) -> Outputs {
        cx.mark(Phase::Normalization);
        let mut states = cx.buffers.take(cx.buffers.h.dim());
        let Buffers { h, goodness, .. } = cx.buffers;
        let measure = cx.spec.layers.contrast().goodness;
        goodness::activate(
            measure,
            flat_mut(h),
            flat(&self.bias.value),
            dropout,
            goodness,
            cx.workers,
        );
        goodness::normalize(measure, flat(h), goodness, flat_mut(&mut states), cx.workers);
        Outputs { states, slope: dropout.scale() }
    }

    /// Raises the goodness of the positive pass and lowers that of the negative one. The head reads
    /// the neutral pass, and its error does not reach the layer.
    fn goodness(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        outputs: &Outputs,
        below: &Array2<f32>,
        truth: Truth<'_>,
    ) -> (Array2<f32>, StepReport) {
        let batch = truth.labels.len();
        let width = self.statistics.len();

        cx.mark(Phase::Directions);
        let h = &mut flat_mut(&mut cx.buffers.h)[..2 * batch * width];
        let strength = cx.spec.peer_normalization;
        let peers = goodness::peer_term(&mut self.statistics, &h[..batch * width], strength);
        let scores = &cx.buffers.goodness[..2 * batch];
        let contrast = cx.spec.layers.contrast();
        goodness::gradients(contrast, h, scores, outputs.slope, &peers, cx.workers);
        let sums = goodness::column_sums(h, width);
        rule.for_group(Group::Bias).update(&mut self.bias, &sums, cx.workers);

        let neutral = rows(&outputs.states, cx.spec.head_rows(batch));
        let logits = self.logits(cx, neutral, below);
        let mut errors = logits.clone();
        let outcome = cx.spec.target().gradients(&mut errors, truth, 0.0);
        let report = StepReport {
            loss: contrast.mean_loss(scores, width),
            head_loss: outcome.loss,
            correct: outcome.correct,
            positive_goodness: goodness::mean(&scores[..batch]),
            negative_goodness: goodness::mean(&scores[batch..]),
            fault: None,
        };
        self.train_output(cx, rule, neutral, &errors);
        (logits, report)
    }

    /// Backpropagates the head's error into this shard, and no further.
    fn softmax(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        outputs: &Outputs,
        truth: Truth<'_>,
    ) -> StepReport {
        let Outputs { states, slope } = outputs;
        let mut errors = self.logits(cx, states.view(), &cx.spec.prior_logits(truth.labels.len()));
        let outcome = cx.spec.target().gradients(&mut errors, truth, cx.spec.label_smoothing);
        product(errors.view(), self.head.value.t(), cx.buffers.h.view_mut(), cx.workers);

        cx.mark(Phase::Directions);
        let Buffers { h, goodness, .. } = cx.buffers;
        goodness::unnormalize(flat(states), goodness, *slope, flat_mut(h), cx.workers);
        let sums = goodness::column_sums(flat(h), h.ncols());
        let magnitude = goodness::mean(goodness);
        self.train_output(cx, rule, states.view(), &errors);
        rule.for_group(Group::Bias).update(&mut self.bias, &sums, cx.workers);
        StepReport::of_softmax(&outcome, magnitude)
    }
}

impl StepReport {
    fn of_softmax(outcome: &Outcome, magnitude: f32) -> Self {
        Self {
            // Outputs that overflow are normalised to zero, which would hide them from the loss.
            loss: if magnitude.is_finite() { outcome.smoothed_loss } else { f32::INFINITY },
            head_loss: outcome.loss,
            correct: outcome.correct,
            positive_goodness: magnitude,
            negative_goodness: 0.0,
            fault: None,
        }
    }

    /// The result of a step.
    fn with(self, objective: Objective, outputs: Activations) -> (Activations, Self) {
        let fault = self.find_fault(objective, &outputs);
        (outputs, Self { fault, ..self })
    }

    fn find_fault(&self, objective: Objective, outputs: &Activations) -> Option<Fault> {
        let is_finite = self.positive_goodness.is_finite() && self.negative_goodness.is_finite();
        if !is_finite || (objective == Objective::Goodness && !self.loss.is_finite()) {
            return Some(Fault::Weights);
        }
        let are_losses_finite = self.loss.is_finite() && self.head_loss.is_finite();
        outputs.fault().or((!are_losses_finite).then_some(Fault::Head))
    }
}
