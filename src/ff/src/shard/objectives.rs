//! The objectives: from a shard's pre-activations to its outputs, losses and ascent directions.

use ndarray::Array2;

use super::activations::Activations;
use super::batch_norm::BatchNorm;
use super::dropout::Dropout;
use super::fault::Fault;
use super::state::ShardState;
use super::{Context, goodness, head};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, rows};
use crate::numerics::product::product;
use crate::numerics::workers::Phase;
use crate::optimizer::{Group, Rule};
use crate::spec::Objective;

/// The measurements of one step of a shard.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct StepReport {
    /// The layer's loss, in nats. Goodness: mean of -ln p over the positive and -ln (1 - p) over
    /// the negative samples. Softmax: `head_loss`. Not finite if the outputs overflow.
    pub loss: f32,
    /// The head's mean cross-entropy, in nats. Goodness: of the logits accumulated up to this
    /// shard. Softmax: of its own logits.
    pub head_loss: f32,
    /// The number of samples that these logits classify correctly.
    pub correct: u32,
    /// Mean goodness of the positive pass, or of the only pass; the threshold is the shard's width.
    /// With batch normalisation, the summed variance of the pre-activations.
    pub positive_goodness: f32,
    /// Mean goodness of the negative pass; 0 without one.
    pub negative_goodness: f32,
    /// Set if training cannot continue after this step.
    pub fault: Option<Fault>,
}

/// A shard's outputs, and the values that the backward pass needs.
pub(super) struct Outputs {
    pub(super) states: Array2<f32>,
    norm: Option<BatchNorm>,
    /// Dropout's scale for the remaining units.
    slope: f32,
}

impl ShardState {
    /// Replaces the pre-activations in `buffers.h` with their directions, and trains bias and head.
    /// `below` are the logits of the lower layers.
    pub(super) fn objective(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        below: &Array2<f32>,
        labels: &[u8],
    ) -> (Activations, StepReport) {
        let outputs = self.activate(cx, &Dropout::new(cx.spec, cx.shard, self.step), None);
        if let Some(norm) = &outputs.norm {
            norm.update_running(&mut self.statistics);
        }
        let (logits, mut report) = match cx.spec.objective {
            Objective::Goodness => self.goodness(cx, rule, &outputs, below, labels),
            Objective::Softmax => (below.clone(), self.softmax(cx, rule, &outputs, labels)),
        };
        let logits = if cx.spec.counts(cx.shard.layer) { logits } else { below.clone() };
        let outputs = Activations { states: outputs.states, logits };
        report.fault = report.find_fault(cx.spec.objective, &outputs);
        (outputs, report)
    }

    /// As [`ShardState::activate`], for inference: running statistics and no dropout.
    pub(crate) fn infer(&self, cx: &mut Context<'_>) -> Array2<f32> {
        let running = || BatchNorm::of(&self.statistics[..2 * self.bias.value.len()]);
        let norm = (!cx.spec.norm.is_rms()).then(running);
        self.activate(cx, &Dropout::none(), norm).states
    }

    /// The outputs for the pre-activations in `buffers.h`. RMS normalisation leaves the unscaled
    /// outputs there and fills `buffers.goodness`. Batch normalisation leaves the normalised
    /// pre-activations, and measures the mini-batch unless `norm` is given.
    pub(super) fn activate(
        &self,
        cx: &mut Context<'_>,
        dropout: &Dropout,
        norm: Option<BatchNorm>,
    ) -> Outputs {
        cx.mark(Phase::Normalization);
        let mut states = cx.buffers.take(cx.buffers.h.dim());
        let Buffers { h, goodness, .. } = cx.buffers;
        let (bias, slope) = (flat(&self.bias.value), dropout.scale());
        if cx.spec.norm.is_rms() {
            goodness::activate(flat_mut(h), bias, dropout, goodness, cx.workers);
            goodness::normalize(flat(h), goodness, flat_mut(&mut states), cx.workers);
            return Outputs { states, norm: None, slope };
        }
        let norm = norm.unwrap_or_else(|| BatchNorm::measure(h, bias.len(), cx.workers));
        norm.activate(h, bias, dropout, &mut states, cx.workers);
        Outputs { states, norm: Some(norm), slope }
    }

    /// Raises the goodness of the positive pass and lowers that of the negative one. The head reads
    /// the neutral pass, and its error does not reach the layer.
    fn goodness(
        &mut self,
        cx: &mut Context<'_>,
        rule: &Rule,
        outputs: &Outputs,
        below: &Array2<f32>,
        labels: &[u8],
    ) -> (Array2<f32>, StepReport) {
        let (batch, width) = (labels.len(), self.statistics.len());
        cx.mark(Phase::Directions);
        let h = &mut flat_mut(&mut cx.buffers.h)[..2 * batch * width];
        let strength = cx.spec.peer_normalization;
        let peers = goodness::peer_term(&mut self.statistics, &h[..batch * width], strength);
        let scores = &cx.buffers.goodness[..2 * batch];
        goodness::directions(h, scores, outputs.slope, &peers, cx.workers);
        let sums = goodness::column_sums(h, width);
        rule.for_group(Group::Bias).update(&mut self.bias, &sums, cx.workers);
        let neutral = rows(&outputs.states, 2 * batch..3 * batch);
        let logits = self.logits(cx, neutral, below);
        let mut errors = logits.clone();
        let outcome = head::directions(&mut errors, labels, 0.0);
        let report = StepReport {
            loss: goodness::loss(scores, width),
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
        labels: &[u8],
    ) -> StepReport {
        let Outputs { states, norm, slope } = outputs;
        let zeros = Array2::zeros((labels.len(), cx.spec.classes));
        let mut pass = self.head_pass(cx, states, false);
        let mut errors = self.logits(cx, pass.features(), &zeros);
        let outcome = head::directions(&mut errors, labels, cx.spec.label_smoothing);
        let (sums, magnitude) = if let Some(norm) = norm {
            let mut directions = pass.backward(cx, self, &errors);
            cx.mark(Phase::Directions);
            let sums = norm.backward(&cx.buffers.h, states, *slope, &mut directions, cx.workers);
            let normalized = std::mem::replace(&mut cx.buffers.h, directions);
            cx.buffers.give(normalized);
            (sums, norm.variance())
        } else {
            product(errors.view(), self.head.value.t(), cx.buffers.h.view_mut(), cx.workers);
            cx.mark(Phase::Directions);
            let Buffers { h, goodness, .. } = cx.buffers;
            goodness::unnormalize(flat(states), goodness, *slope, flat_mut(h), cx.workers);
            (goodness::column_sums(flat(h), h.ncols()), goodness::mean(goodness))
        };
        self.train_output(cx, rule, pass.features(), &errors);
        self.train_hidden(cx, rule, pass);
        rule.for_group(Group::Bias).update(&mut self.bias, &sums, cx.workers);
        StepReport {
            // Outputs that overflow are normalised to zero, which would hide them from the loss.
            loss: if magnitude.is_finite() { outcome.loss } else { f32::INFINITY },
            head_loss: outcome.loss,
            correct: outcome.correct,
            positive_goodness: magnitude,
            negative_goodness: 0.0,
            fault: None,
        }
    }
}

impl StepReport {
    fn find_fault(&self, objective: Objective, outputs: &Activations) -> Option<Fault> {
        let is_finite = self.positive_goodness.is_finite() && self.negative_goodness.is_finite();
        if !is_finite || objective == Objective::Goodness && !self.loss.is_finite() {
            return Some(Fault::Weights);
        }
        let are_losses_finite = self.loss.is_finite() && self.head_loss.is_finite();
        outputs.fault().or((!are_losses_finite).then_some(Fault::Head))
    }
}
