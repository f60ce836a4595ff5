//! One step of a shard: forward pass, objective, update.
//!
//! Rule: all passes of a step see the weights from before the step.

use ndarray::Array2;

use super::Context;
use super::activations::Activations;
use super::dropout::Dropout;
use super::first_layer::{FirstInput, Labels, Scales};
use super::objectives::StepReport;
use super::state::ShardState;
use crate::layer::{Gradient, dense};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, rows};
use crate::numerics::product::product;
use crate::numerics::workers::{Phase, Workers};
use crate::optimizer::Group;
use crate::spec::{NetworkSpec, Objective, Shard};

impl ShardState {
    /// Trains a shard of the first layer for one step. The outputs are not rounded.
    ///
    /// # Panics
    /// If the input does not have the spec's shapes, or a label is not below `classes`.
    pub fn train_first(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        input: &FirstInput,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        let cx = &mut Context { spec, shard, buffers, workers };
        let batch = input.labels.len();
        let below = Array2::zeros((batch, spec.output_logits()));
        if spec.objective == Objective::Softmax {
            return self.train_on(cx, &input.pixels, &below, &input.labels);
        }
        let scales = self.multiply_labelled(cx, input);
        let rule = spec.rule(self.step, batch, Group::Weights);
        let result = self.objective(cx, &rule, &below, &input.labels);
        cx.mark(Phase::Directions);
        let Buffers { h, shared, slots, blocks, .. } = buffers;
        let directions = &flat(h)[..2 * batch * h.ncols()];
        scales.gather(directions, input, spec.label_strength, shared, slots);
        let gradient = Gradient { inputs: input.pixels.view(), directions: shared.view() };
        dense::update(&mut self.weights, gradient, flat(slots), &rule, blocks, workers);
        self.step += 1;
        result
    }

    /// As [`ShardState::train_first`], for an upper layer. `input` is the output of the layer below.
    ///
    /// # Panics
    /// If the input does not have the spec's shapes, or a label is not below `classes`.
    pub fn train(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        input: &Activations,
        labels: &[u8],
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        let cx = &mut Context { spec, shard, buffers, workers };
        self.train_on(cx, &input.states, &input.logits, labels)
    }

    /// A step on inputs without label slots. `below` are the logits of the lower layers.
    fn train_on(
        &mut self,
        cx: &mut Context<'_>,
        inputs: &Array2<f32>,
        below: &Array2<f32>,
        labels: &[u8],
    ) -> (Activations, StepReport) {
        let lower = self.lower_pass(cx, inputs, false);
        let read = lower.as_ref().map_or(inputs, |lower| &lower.outputs);
        self.multiply_upper(cx, read);
        let (result, rule, inner) = cx.spec.operator(cx.shard.layer).with(|kind| {
            let rule = cx.spec.rule(self.step, labels.len(), kind.weights().group);
            let result = self.objective(cx, &rule, below, labels);
            let h = std::mem::take(&mut cx.buffers.h);
            let count = cx.spec.objective.trained_passes() * labels.len();
            let gradient =
                Gradient { inputs: rows(read, 0..count), directions: rows(&h, 0..count) };
            let Self { weights, extra, .. } = self;
            cx.mark(Phase::Gradient);
            let inner = lower
                .is_some()
                .then(|| kind.input_directions(&weights.value, &h, cx.buffers, cx.workers));
            kind.backward(weights, extra, gradient, &rule, cx.buffers, cx.workers);
            cx.buffers.h = h;
            (result, rule, inner)
        });
        if let Some((lower, directions)) = lower.zip(inner) {
            self.train_lower(cx, &rule, inputs, lower, directions);
        }
        self.step += 1;
        result
    }

    /// The outputs of a first-layer shard for a step, without training. They are not rounded.
    ///
    /// # Panics
    /// If the input does not have the spec's shapes, or a label is not below `classes`.
    pub fn forward_first(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        step: u64,
        input: &FirstInput,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Activations {
        let cx = &mut Context { spec, shard, buffers, workers };
        match spec.objective {
            Objective::Goodness => _ = self.multiply_labelled(cx, input),
            Objective::Softmax => self.multiply(cx, &input.pixels, false),
        }
        self.finish_forward(cx, step, &Array2::zeros((input.labels.len(), spec.output_logits())))
    }

    /// As [`ShardState::forward_first`], for an upper layer.
    ///
    /// # Panics
    /// If the input does not have the spec's shapes.
    pub fn forward(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        step: u64,
        input: &Activations,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Activations {
        let cx = &mut Context { spec, shard, buffers, workers };
        self.multiply(cx, &input.states, false);
        self.finish_forward(cx, step, &input.logits)
    }

    fn finish_forward(&self, cx: &mut Context<'_>, step: u64, below: &Array2<f32>) -> Activations {
        let states = self.activate(cx, &Dropout::new(cx.spec, cx.shard, step), None).states;
        let batch = below.nrows();
        let logits = if cx.spec.counts(cx.shard.layer) && cx.spec.objective == Objective::Goodness {
            self.logits(cx, rows(&states, 2 * batch..3 * batch), below)
        } else {
            below.clone()
        };
        Activations { states, logits }
    }

    /// Writes the pre-activations, without bias, to `buffers.h`.
    pub(crate) fn multiply(&self, cx: &mut Context<'_>, inputs: &Array2<f32>, is_inference: bool) {
        let Some(lower) = self.lower_pass(cx, inputs, is_inference) else {
            return self.multiply_upper(cx, inputs);
        };
        self.multiply_upper(cx, &lower.outputs);
        lower.recycle(cx);
    }

    /// As [`ShardState::multiply`], without the lower convolution of a pair.
    fn multiply_upper(&self, cx: &mut Context<'_>, inputs: &Array2<f32>) {
        cx.mark(Phase::Forward);
        cx.buffers.fit(inputs.nrows(), cx.spec.width(cx.shard));
        let mut h = std::mem::take(&mut cx.buffers.h);
        cx.spec.operator(cx.shard.layer).with(|kind| {
            kind.forward(&self.weights.value, &self.extra, inputs, &mut h, cx.buffers, cx.workers);
        });
        cx.buffers.h = h;
    }

    /// As [`ShardState::multiply`], for the three passes over images with label slots.
    fn multiply_labelled(&self, cx: &mut Context<'_>, input: &FirstInput) -> Scales {
        cx.mark(Phase::Forward);
        let (batch, weights) = (input.labels.len(), &self.weights.value);
        cx.buffers.fit(cx.spec.objective.passes() * batch, weights.ncols());
        cx.buffers.fit_first(batch, weights.ncols(), cx.spec.classes);
        let Buffers { h, shared, .. } = cx.buffers;
        product(input.pixels.view(), weights.view(), shared.view_mut(), cx.workers);
        let scales = Scales::new(cx.spec, &input.pixels);
        let label = |pass: usize, image: usize| match pass {
            0 => Some(input.labels[image]),
            1 => Some(input.negatives[image]),
            _ => None,
        };
        let labels = Labels::new(cx.spec, weights);
        labels.spread(flat(shared), &scales, flat_mut(h), &label, cx.workers);
        scales
    }
}
