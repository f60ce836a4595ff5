//! The passes of a mini-batch through a shard, between its product and its weight gradient.
//!
//! Rule: pre-activations come in, activations and directions go out. Each objective has one
//! method here; what they share is in [`ShardState::passes`], once.

use ndarray::Array2;

use super::activations::Activations;
use super::batch_norm::Moments;
use super::dropout::Dropout;
use super::fault::Fault;
use super::goodness;
use super::head;
use super::state::{LogitsBelow, ShardState, StepReport};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, rows};
use crate::numerics::product::product;
use crate::numerics::workers::{Mark, Phase, Workers};
use crate::optimizer::Rule;
use crate::spec::{NetworkSpec, Objective, Shard};

/// The outputs of a shard in a training pass, and what the way back needs of them.
struct Made {
    states: Array2<f32>,
    /// With batch normalisation, by what the products were normalised.
    moments: Option<Moments>,
    /// The scale of what dropout left.
    slope: f32,
}

impl ShardState {
    /// From pre-activations (without bias) in `buffers.h` to the outputs, and to directions of the
    /// cases in `buffers.h`. Bias and head learn on the way.
    pub(crate) fn passes(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        below: LogitsBelow<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        let dropout = Dropout::new(spec, shard, self.step);
        let made = self.outputs(spec, &dropout, None, buffers, workers);
        if let Some(moments) = &made.moments {
            moments.remember(&mut self.statistics);
        }
        let (logits, mut report) = match spec.objective {
            Objective::Goodness => self.contrast(spec, below, &made, buffers, workers),
            Objective::Softmax => self.classify(spec, shard, below, &made, buffers, workers),
        };
        let logits = if spec.counts(shard.layer) { logits } else { below.logits.clone() };
        let states = made.states;
        let outputs = Activations { states, logits };
        report.fault = report.fault_with(spec, &outputs);
        (outputs, report)
    }

    /// From pre-activations (without bias) in `buffers.h` to the outputs in a step, with the weights
    /// as they are.
    pub(crate) fn forward_outputs(
        &self,
        spec: &NetworkSpec,
        shard: Shard,
        step: u64,
        below: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Activations {
        let dropout = Dropout::new(spec, shard, step);
        let Made { states, .. } = self.outputs(spec, &dropout, None, buffers, workers);
        let adds = spec.counts(shard.layer) && spec.objective == Objective::Goodness;
        let batch = below.nrows();
        let logits = if adds {
            self.logits(rows(&states, 2 * batch..3 * batch), below, workers)
        } else {
            below.clone()
        };
        Activations { states, logits }
    }

    /// From pre-activations (without bias) in `buffers.h` to the outputs for images that are classified:
    /// nothing is left out, and what a mini-batch would tell is what training remembers. With the
    /// goodness objective, that of each row is in `buffers.goodness`.
    pub(crate) fn answer(
        &self,
        spec: &NetworkSpec,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let running = (!spec.norm.is_rms()).then(|| Moments::of(self.running()[0]));
        self.outputs(spec, &Dropout::none(), running, buffers, workers).states
    }

    /// Turns pre-activations (without bias) in `buffers.h` into outputs before the last normalisation,
    /// or with batch normalisation into normalised ones; returns the outputs. `moments` are those of the
    /// mini-batch if they are not given.
    fn outputs(
        &self,
        spec: &NetworkSpec,
        dropout: &Dropout,
        moments: Option<Moments>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Made {
        workers.mark(Mark::Phase(Phase::Normalization));
        let mut states = buffers.take(buffers.h.dim());
        let Buffers { h, goodness, .. } = buffers;
        let (samples, bias, slope) = (h.nrows(), flat(&self.bias.value), dropout.scale());
        if spec.norm.is_rms() {
            goodness::activate(flat_mut(h), bias, dropout, goodness, workers);
            goodness::normalize(flat(h), goodness, flat_mut(&mut states), workers);
            return Made { states, moments: None, slope };
        }
        let measure = || Moments::measure(flat(h), samples, bias.len(), workers);
        let moments = moments.unwrap_or_else(measure);
        moments.activate(flat_mut(h), bias, dropout, flat_mut(&mut states), samples, workers);
        Made { states, moments: Some(moments), slope }
    }

    /// The goodness objective: towards more for the positive, less for the negative pass. The head
    /// reads the neutral pass, and nothing learns from it but itself.
    fn contrast(
        &mut self,
        spec: &NetworkSpec,
        LogitsBelow { logits: below, labels }: LogitsBelow<'_>,
        Made { states, slope, .. }: &Made,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Array2<f32>, StepReport) {
        let (batch, width) = (labels.len(), self.statistics.len());
        workers.mark(Mark::Phase(Phase::Directions));
        let h = flat_mut(&mut buffers.h);
        let strength = spec.peer_normalization;
        let peers = goodness::peer_term(&mut self.statistics, &h[..batch * width], strength);
        let cases = &buffers.goodness[..2 * batch];
        goodness::directions(&mut h[..2 * batch * width], cases, *slope, &peers, workers);
        let mut sums = vec![0.0; width];
        goodness::add_columns(&h[..2 * batch * width], &mut sums);
        self.train_bias(spec, batch, &sums);
        let neutral = rows(states, 2 * batch..3 * batch);
        let logits = self.logits(neutral, below, workers);
        let mut errors = logits.clone();
        let outcome = head::directions(&mut errors, labels, 0.0);
        self.train_output(spec, neutral, &errors, &mut buffers.blocks, workers);
        let report = StepReport {
            loss: goodness::loss(cases, width),
            head_loss: outcome.loss,
            correct: outcome.correct,
            positive_goodness: goodness::mean(&cases[..batch]),
            negative_goodness: goodness::mean(&cases[batch..]),
            fault: None,
        };
        (logits, report)
    }

    /// The softmax objective: the head's error goes through the head, as it was before the step,
    /// into this shard's weights, and no further.
    fn classify(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        LogitsBelow { logits: below, labels }: LogitsBelow<'_>,
        made: &Made,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Array2<f32>, StepReport) {
        let nothing = Array2::zeros((labels.len(), spec.classes));
        let mut pass = self.head_pass(spec, shard, &made.states, false, buffers, workers);
        let mut errors = self.logits(pass.read(), &nothing, workers);
        let outcome = head::directions(&mut errors, labels, spec.label_smoothing);
        let (sums, size) = match &made.moments {
            None => self.descend_scaled(&errors, made, buffers, workers),
            Some(moments) => {
                let directions = pass.descend(self, &errors, buffers, workers);
                (
                    Self::descend_normalized(moments, made, directions, buffers, workers),
                    moments.variance(),
                )
            }
        };
        self.train_output(spec, pass.read(), &errors, &mut buffers.blocks, workers);
        self.train_hidden(spec, shard.layer, pass, buffers, workers);
        self.train_bias(spec, labels.len(), &sums);
        let report = StepReport {
            // Outputs that overflow are normalised to zero, for which the head is merely unsure.
            loss: if size.is_finite() { outcome.loss } else { f32::INFINITY },
            head_loss: outcome.loss,
            correct: outcome.correct,
            positive_goodness: size,
            negative_goodness: 0.0,
            fault: None,
        };
        (below.clone(), report)
    }

    /// The head's errors (B x classes) become directions of the products in `buffers.h`, where each
    /// sample was scaled by itself. Returns the sum of those of the bias, and the mean goodness.
    fn descend_scaled(
        &self,
        errors: &Array2<f32>,
        made: &Made,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Vec<f32>, f32) {
        let Buffers { h, goodness, .. } = buffers;
        product(errors.view(), self.head.value.t(), h.view_mut(), workers);
        workers.mark(Mark::Phase(Phase::Directions));
        goodness::unnormalize(flat(&made.states), goodness, made.slope, flat_mut(h), workers);
        let mut sums = vec![0.0; self.bias.value.len()];
        goodness::add_columns(flat(h), &mut sums);
        (sums, goodness::mean(goodness))
    }

    /// The directions of the outputs become those of the products, in `buffers.h`, where these were
    /// normalised over the mini-batch. Returns the sum of those of the bias.
    fn descend_normalized(
        moments: &Moments,
        made: &Made,
        mut directions: Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Vec<f32> {
        workers.mark(Mark::Phase(Phase::Directions));
        let (normalized, outputs) = (flat(&buffers.h), flat(&made.states));
        let (back, samples) = (flat_mut(&mut directions), made.states.nrows());
        let sums = moments.directions(normalized, outputs, made.slope, back, samples, workers);
        let normalized = std::mem::replace(&mut buffers.h, directions);
        buffers.give(normalized);
        sums
    }

    /// The bias follows the sum of its directions over the cases, without decay.
    fn train_bias(&mut self, spec: &NetworkSpec, batch: usize, sums: &[f32]) {
        let rule = Rule::new(spec, self.step, batch, spec.bias_group());
        for part in self.bias.parts(&rule, 1) {
            rule.apply(part, sums);
        }
    }
}

impl StepReport {
    /// The fault of the step that it reports, which had these outputs.
    fn fault_with(&self, spec: &NetworkSpec, outputs: &Activations) -> Option<Fault> {
        let goodness = [self.positive_goodness, self.negative_goodness];
        let contrasts = spec.objective == Objective::Goodness;
        let is_sound =
            goodness.iter().all(|x| x.is_finite()) && (!contrasts || self.loss.is_finite());
        let losses = self.loss.is_finite() && self.head_loss.is_finite();
        let of_outputs = (!is_sound).then_some(Fault::Weights);
        let of_losses = (!losses).then_some(Fault::Head);
        of_outputs.or_else(|| outputs.fault()).or(of_losses)
    }
}
