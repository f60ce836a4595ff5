//! One step of a shard: forward pass, objective, update.
//!
//! Rule: all passes of a step see the weights from before the step.

use std::{borrow::Cow, mem::take};

use ndarray::{Array2, aview2};

use super::Context;
use super::activations::{Activations, EncodedActivations};
use super::dropout::Dropout;
use super::first_layer::{Labels, Scales};
use super::goodness::HardSamples;
use super::goodness::sample_weights;
use super::head::passed_up;
use super::objectives::StepReport;
use super::pass::{Mode, Pass};
use super::state::ShardState;
use crate::layer::{Backward, dense};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, rows};
use crate::numerics::rows::Rows;
use crate::numerics::workers::{Phase, Workers};
use crate::optimizer::Rule;
use crate::samples::{Label, LayerInput, with_negative_images};
use crate::spec::{Encoding, NetworkSpec, Objective, Precision, Shard};
use crate::target::Truth;

/// The rows of all passes of a step; `None` for images whose label slots are still to be filled.
fn rows_of_all_passes<'a>(
    spec: &NetworkSpec,
    step: u64,
    input: &LayerInput<'a>,
) -> Option<Cow<'a, Array2<f32>>> {
    if spec.objective == Objective::Softmax || input.logits.is_some() {
        return Some(Cow::Borrowed(input.values));
    }
    with_negative_images(spec, step, input.values).map(Cow::Owned)
}

impl NetworkSpec {
    /// Whether a step of this shard reads its input only row by row, so that [`ShardState::learn_encoded`] can do it.
    #[must_use]
    pub fn reads_encoded(&self, shard: Shard) -> bool {
        shard.layer > 0
            && self.encoding == Encoding::U8
            && self.norm.is_rms()
            && self.selects_hard_samples()
            && self.input_width(shard) <= dense::MAX_TERMS
    }

    fn selects_hard_samples(&self) -> bool {
        self.objective == Objective::Goodness && self.layers.dense_products() == Precision::I8
    }
}

impl ShardState {
    /// Trains the shard for one step. The outputs are not rounded.
    ///
    /// # Panics
    /// If the input does not have the spec's shapes, or a label is not below `classes`.
    pub fn learn(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        input: &LayerInput<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        let cx = &mut Context { spec, shard, buffers, workers };
        let batch = input.labels.len();
        let below = input.lower_logits(spec);
        if let Some(inputs) = rows_of_all_passes(spec, self.step, input) {
            return self.train_on(cx, &inputs, &below, input.truth());
        }

        let scales = self.multiply_labelled(cx, input);
        let rule = spec.rule(shard.layer, self.step, batch);
        let result = self.objective(cx, &rule, &below, input.truth());

        cx.mark(Phase::Directions);
        let mut shared = take(&mut cx.buffers.shared);
        let mut slots = take(&mut cx.buffers.slots);
        let gradients = &flat(&cx.buffers.h)[..2 * batch * shared.ncols()];
        scales.gather(gradients, input, spec.label_strength, &mut shared, &mut slots);
        let backward = Backward::new(input.values.view(), shared.view());
        self.update_weights(cx, backward, flat(&slots), &rule);
        cx.buffers.shared = shared;
        cx.buffers.slots = slots;
        self.step += 1;
        result
    }

    /// As [`ShardState::learn`] on the decoded outputs of the layer below, and with the same bytes.
    ///
    /// # Panics
    /// As [`ShardState::learn`], and unless [`NetworkSpec::reads_encoded`] holds.
    pub fn learn_encoded(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        below: &EncodedActivations<'_>,
        labels: &[Label],
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        assert!(spec.reads_encoded(shard), "this shard needs its input as floats");
        let cx = &mut Context { spec, shard, buffers, workers };
        let inputs = Rows::Bytes(&below.states);
        cx.mark(Phase::Forward);
        cx.buffers.fit(below.states.rows, self.weights.value.ncols());
        let mut outputs = take(&mut cx.buffers.h);
        dense::int8_forward(inputs, &self.weights.value, &mut outputs, cx.buffers, workers);
        cx.buffers.h = outputs;

        let rule = spec.rule(shard.layer, self.step, labels.len());
        let truth = Truth { labels, outputs: aview2::<f32, 0>(&[]) };
        let result = self.objective(cx, &rule, &below.logits, truth);
        self.update_from_hard_samples(cx, inputs, labels.len(), &rule);
        self.step += 1;
        result
    }

    /// A step on inputs without label slots. `below` are the logits of the lower layers.
    fn train_on(
        &mut self,
        cx: &mut Context<'_>,
        inputs: &Array2<f32>,
        below: &Array2<f32>,
        truth: Truth<'_>,
    ) -> (Activations, StepReport) {
        let rule = cx.spec.rule(cx.shard.layer, self.step, truth.labels.len());
        let result = if cx.spec.norm.is_rms() {
            self.multiply(cx, inputs);
            let result = self.objective(cx, &rule, below, truth);
            self.update_from_outputs(cx, inputs, truth.labels.len(), &rule);
            result
        } else if (cx.spec.learning_steps()..cx.spec.steps).contains(&self.step) {
            self.validate(cx, inputs, below, truth)
        } else {
            self.train_ops(cx, &rule, inputs, below, truth)
        };
        self.step += 1;
        result
    }

    /// The outputs of the shard for a step, without training. They are not rounded.
    ///
    /// # Panics
    /// If the input does not have the spec's shapes, or a label is not below `classes`.
    pub fn outputs(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        step: u64,
        input: &LayerInput<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Activations {
        let cx = &mut Context { spec, shard, buffers, workers };
        let below = input.lower_logits(spec);
        if let Some(inputs) = rows_of_all_passes(spec, step, input) {
            return self.forward_on(cx, step, &inputs, &below);
        }
        self.multiply_labelled(cx, input);
        self.finish_forward(cx, step, &below)
    }

    /// As [`ShardState::outputs`], for an upper layer.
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
        self.forward_on(cx, step, &input.states, &input.logits)
    }

    fn forward_on(
        &self,
        cx: &mut Context<'_>,
        step: u64,
        inputs: &Array2<f32>,
        below: &Array2<f32>,
    ) -> Activations {
        if cx.spec.norm.is_rms() {
            self.multiply(cx, inputs);
            return self.finish_forward(cx, step, below);
        }
        let wiring = cx.spec.wiring(cx.shard);
        let dropout = Dropout::new(cx.spec, cx.shard, step);
        let pass = Pass::of_layer(&wiring, inputs).forward(cx, self, Mode::Training(&dropout));
        let states = pass.finish(cx);
        passed_up(cx, states, below)
    }

    fn finish_forward(&self, cx: &mut Context<'_>, step: u64, below: &Array2<f32>) -> Activations {
        let states = self.activate(cx, &Dropout::new(cx.spec, cx.shard, step)).states;
        let batch = below.nrows();
        let logits = if cx.spec.counts(cx.shard.layer) && cx.spec.objective == Objective::Goodness {
            self.logits(cx, rows(&states, cx.spec.head_rows(batch)), below)
        } else {
            below.clone()
        };
        Activations { states, logits }
    }

    /// Writes the pre-activations of a shard that scales each sample, without bias, to `buffers.h`.
    pub(crate) fn multiply(&self, cx: &mut Context<'_>, inputs: &Array2<f32>) {
        cx.mark(Phase::Forward);
        cx.buffers.fit(inputs.nrows(), self.weights.value.ncols());
        let mut outputs = take(&mut cx.buffers.h);
        self.product(cx, inputs, &mut outputs);
        cx.buffers.h = outputs;
    }

    /// Overwrites `outputs` with `inputs` times the weights of a dense shard.
    pub(crate) fn product(
        &self,
        cx: &mut Context<'_>,
        inputs: &Array2<f32>,
        outputs: &mut Array2<f32>,
    ) {
        let precision = cx.spec.layers.dense_products();
        let weights = &self.weights.value;
        dense::forward(precision, inputs.view(), weights, outputs, cx.buffers, cx.workers);
    }

    /// Updates the weights by the gradients that the objective has left in `buffers.h`.
    fn update_from_outputs(
        &mut self,
        cx: &mut Context<'_>,
        inputs: &Array2<f32>,
        batch: usize,
        rule: &Rule,
    ) {
        if cx.spec.selects_hard_samples() {
            return self.update_from_hard_samples(cx, Rows::Floats(inputs.view()), batch, rule);
        }
        let count = cx.spec.objective.trained_passes() * batch;
        let gradients = take(&mut cx.buffers.h);
        let backward = Backward::new(rows(inputs, 0..count), rows(&gradients, 0..count));
        self.update_weights(cx, backward, &[], rule);
        cx.buffers.h = gradients;
    }

    fn update_from_hard_samples(
        &mut self,
        cx: &mut Context<'_>,
        inputs: Rows<'_>,
        batch: usize,
        rule: &Rule,
    ) {
        cx.mark(Phase::Gradient);
        let count = cx.spec.objective.trained_passes() * batch;
        let gradients = take(&mut cx.buffers.h);
        let goodness = &cx.buffers.goodness[..count];
        let weights = sample_weights(cx.spec.layers.contrast(), goodness, gradients.ncols());
        let hard = HardSamples::select(&weights, inputs, &gradients, cx.buffers, cx.workers);
        self.update_weights(cx, hard.backward(), &[], rule);
        hard.recycle(cx.buffers);
        cx.buffers.h = gradients;
    }

    fn update_weights(
        &mut self,
        cx: &mut Context<'_>,
        backward: Backward<'_>,
        label_rows: &[f32],
        rule: &Rule,
    ) {
        let precision = cx.spec.layers.dense_products();
        let weights = &mut self.weights;
        dense::update(precision, weights, backward, label_rows, rule, cx.buffers, cx.workers);
    }

    /// As [`ShardState::multiply`], for the three passes over images with label slots.
    fn multiply_labelled(&self, cx: &mut Context<'_>, input: &LayerInput<'_>) -> Scales {
        cx.mark(Phase::Forward);
        let batch = input.labels.len();
        let weights = &self.weights.value;
        cx.buffers.fit(cx.spec.objective.passes() * batch, weights.ncols());
        cx.buffers.fit_first(batch, weights.ncols(), cx.spec.classes);
        let mut shared = take(&mut cx.buffers.shared);
        self.product(cx, input.values, &mut shared);
        let scales = Scales::new(cx.spec, input.values);
        let label = |pass: usize, image: usize| match pass {
            0 => Some(input.labels[image]),
            1 => Some(input.negatives[image].into()),
            _ => None,
        };
        let labels = Labels::new(cx.spec, weights);
        labels.spread(flat(&shared), &scales, flat_mut(&mut cx.buffers.h), &label, cx.workers);
        cx.buffers.shared = shared;
        scales
    }
}
