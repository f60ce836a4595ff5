//! The state of a shard, and one step of its training.
//!
//! Rule: all passes of a step see the weights from before the step; its outputs never depend on
//! what the step then learns.

use ndarray::Array2;

use super::activations::Activations;
use super::batch_norm;
use super::fault::Fault;
use super::first_layer::{FirstInput, Labels, Scales};
use crate::layer::convolution::Convolution;
use crate::layer::dense::{Gradient, update};
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut, rows};
use crate::numerics::product::product;
use crate::numerics::workers::{Mark, Phase, Workers};
use crate::optimizer::{Parameter, Rule};
use crate::rng::{Key, Purpose};
use crate::spec::{NetworkSpec, Norm, Objective, Shard};

/// The running mean output of a unit before the first step (ffnew.m).
const FIRST_PEER_MEAN: f32 = 0.5;

/// The weights of a shard and all that its training remembers.
#[derive(Debug, Clone, PartialEq)]
pub struct ShardState {
    /// Values that a unit reads x units; those of a convolution are its filters.
    pub weights: Parameter,
    /// 1 x units.
    pub bias: Parameter,
    /// The hidden layers of the head: values that a unit or a filter reads x units; 0 x 0 for each that it does
    /// not have.
    pub hidden: [Parameter; 2],
    /// Values that the head's output reads x classes: from the shard's neutral outputs, or what the hidden
    /// layers made of them, to logits.
    pub head: Parameter,
    /// Running mean output of each unit in the positive pass, unchanged where there is none; with
    /// batch normalisation the running means of the products of each unit, then their variances, and
    /// then the same of each of the head's hidden layers.
    pub statistics: Vec<f32>,
    /// Steps done.
    pub step: u64,
}

/// The measurements of one step of a shard.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct StepReport {
    /// The loss of the weights, in nats. Goodness: mean of -ln p over the positive and
    /// -ln (1 - p) over the negative samples. Softmax: `head_loss`. Not finite once outputs are not.
    pub loss: f32,
    /// Mean cross-entropy of the head, in nats: of the accumulated logits, this shard's included, or
    /// with the softmax objective of its own.
    pub head_loss: f32,
    /// Samples of the mini-batch whose largest such logit was the label's.
    pub correct: u32,
    /// Mean goodness of the positive pass (the neutral one where there is no other); the threshold
    /// is the shard's width. With batch normalisation the summed variance of the products.
    pub positive_goodness: f32,
    /// Mean goodness of the negative pass; 0 where there is none.
    pub negative_goodness: f32,
    /// The reason why training cannot go on from the step.
    pub fault: Option<Fault>,
}

/// The logits of the layers below, and the right labels.
#[derive(Clone, Copy)]
pub(crate) struct LogitsBelow<'a> {
    /// B x [`NetworkSpec::output_logits`].
    pub(crate) logits: &'a Array2<f32>,
    /// B right labels.
    pub(crate) labels: &'a [u8],
}

impl ShardState {
    /// A shard before its first step: weights N(0, 1/fan-in), biases and head 0 (ffnew.m). The first
    /// filters of a convolution hand on the channels that they read, as they are.
    #[must_use]
    pub fn init(spec: &NetworkSpec, shard: Shard) -> Self {
        let [weights, bias, first, second, head] = spec.tensor_shapes(shard);
        let key = Key::new(spec.seed, Purpose::Weights);
        let mut stream =
            Key { layer: shard.layer as u32, shard: shard.index as u32, ..key }.stream();
        let mut drawn = |shape: (usize, usize)| {
            let spread = 1.0 / (shape.0 as f32).sqrt();
            Array2::from_shape_simple_fn(shape, || spread * stream.normal())
        };
        let [mut weights, first, second] = [weights, first, second].map(&mut drawn);
        if let Some(convolution) = Convolution::of(spec, shard) {
            convolution.hand_on(shard, &mut weights);
        }
        let statistics = Self::first_statistics(spec, shard);
        let [bias, head] = [bias, head].map(Array2::zeros);
        Self::new([weights, bias, first, second, head], statistics)
    }

    /// The statistics of a shard before its first step.
    pub(crate) fn first_statistics(spec: &NetworkSpec, shard: Shard) -> Vec<f32> {
        let [_, (_, channels), (_, first), (_, second), _] = spec.tensor_shapes(shard);
        match spec.norm {
            Norm::Rms => vec![FIRST_PEER_MEAN; channels],
            Norm::Batch => [channels, first, second].map(batch_norm::first_statistics).concat(),
        }
    }

    /// A shard with given tensors (of [`NetworkSpec::tensor_shapes`]) and statistics, and no step done.
    #[must_use]
    pub fn new(tensors: [Array2<f32>; 5], statistics: Vec<f32>) -> Self {
        Self::from_parts(tensors.map(Parameter::new), statistics, 0)
    }

    /// The shard as if it had begun with its weights: what its optimiser remembers is dropped.
    #[must_use]
    pub fn only_weights(self) -> Self {
        let (parameters, statistics) = self.into_parts();
        Self::new(parameters.map(|it| it.value), statistics)
    }

    /// A shard from its parts, as a checkpoint has them.
    #[must_use]
    pub fn from_parts(parameters: [Parameter; 5], statistics: Vec<f32>, step: u64) -> Self {
        let [weights, bias, first, second, head] = parameters;
        Self { weights, bias, hidden: [first, second], head, statistics, step }
    }

    /// Its parameters and statistics, as [`ShardState::from_parts`] takes them.
    pub(crate) fn into_parts(self) -> ([Parameter; 5], Vec<f32>) {
        let Self { weights, bias, hidden: [first, second], head, statistics, .. } = self;
        ([weights, bias, first, second, head], statistics)
    }

    /// Its parameters, in the order of [`NetworkSpec::tensor_shapes`].
    #[must_use]
    pub fn parameters(&self) -> [&Parameter; 5] {
        let [first, second] = &self.hidden;
        [&self.weights, &self.bias, first, second, &self.head]
    }

    /// With batch normalisation, the running means and variances of its own products, and those of each of its
    /// head's hidden layers.
    pub(crate) fn running(&self) -> [&[f32]; 3] {
        let (own, of_head) = self.statistics.split_at(2 * self.bias.value.len());
        let (first, second) = of_head.split_at(2 * self.hidden[0].value.ncols());
        [own, first, second]
    }

    /// Whether every tensor has the shape that the spec asks for.
    #[must_use]
    pub fn fits(&self, spec: &NetworkSpec, shard: Shard) -> bool {
        let expected = spec.tensor_shapes(shard).into_iter().zip(spec.optimizers(shard));
        let mut all = self.parameters().into_iter().zip(expected);
        self.statistics.len() == spec.statistics(shard)
            && all.all(|(it, ((rows, columns), optimizer))| it.fits(optimizer, rows, columns))
    }

    /// The reason why it cannot be a checkpoint.
    #[must_use]
    pub fn fault(&self) -> Option<Fault> {
        let is_finite = self.statistics.iter().all(|x| x.is_finite());
        if !(is_finite && self.weights.is_sound() && self.bias.is_sound()) {
            return Some(Fault::Weights);
        }
        let [first, second] = &self.hidden;
        (![first, second, &self.head].into_iter().all(Parameter::is_sound)).then_some(Fault::Head)
    }

    /// One step of a shard of the first layer. Its outputs are not rounded.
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
        let nothing = Array2::zeros((input.labels.len(), spec.output_logits()));
        let below = LogitsBelow { logits: &nothing, labels: &input.labels };
        match spec.objective {
            Objective::Goodness => self.train_labelled(spec, shard, input, below, buffers, workers),
            Objective::Softmax => {
                self.train_on(spec, shard, &input.pixels, below, buffers, workers)
            }
        }
    }

    /// One step of a shard of an upper layer, on the outputs of the layer below (3B x in, or B x in
    /// with the softmax objective). Its own are not rounded.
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
        let below = LogitsBelow { logits: &input.logits, labels };
        self.train_on(spec, shard, &input.states, below, buffers, workers)
    }

    /// A step on images that carry labels.
    fn train_labelled(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        input: &FirstInput,
        below: LogitsBelow<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        let (batch, width) = (input.labels.len(), self.statistics.len());
        let scales = self.read_labelled(spec, input, buffers, workers);
        let done = self.passes(spec, shard, below, buffers, workers);
        workers.mark(Mark::Phase(Phase::Directions));
        let Buffers { h, shared, slots: extra, blocks, .. } = buffers;
        let pixels = input.pixels.view();
        let directions = &flat(h)[..2 * batch * width];
        scales.gather(directions, input, spec.label_strength, shared, extra);
        let extra = extra.view();
        let gradient = Gradient { inputs: pixels, directions: shared.view(), extra };
        let rule = self.rule(spec, shard, batch);
        update(&mut self.weights, &gradient, &rule, blocks, workers);
        self.step += 1;
        done
    }

    /// A step on the states of a layer or unlabelled images, all passes in one matrix.
    fn train_on(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        states: &Array2<f32>,
        below: LogitsBelow<'_>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        let batch = below.labels.len();
        self.read(spec, shard, states, buffers, workers);
        let done = self.passes(spec, shard, below, buffers, workers);
        let rule = self.rule(spec, shard, batch);
        if let Some(convolution) = Convolution::of(spec, shard) {
            convolution.update(&mut self.weights, states, &rule, buffers, workers);
        } else {
            let Buffers { h, blocks, .. } = buffers;
            let cases = 0..spec.objective.cases() * batch;
            let gradient = Gradient {
                inputs: rows(states, cases.clone()),
                directions: rows(h, cases),
                extra: rows(h, 0..0),
            };
            update(&mut self.weights, &gradient, &rule, blocks, workers);
        }
        self.step += 1;
        done
    }

    /// The rule by which the weights change at the end of a step.
    fn rule(&self, spec: &NetworkSpec, shard: Shard, batch: usize) -> Rule {
        Rule::new(spec, self.step, batch, spec.weights_group(shard.layer))
    }

    /// The outputs of a shard of the first layer in a step with the weights as they are; nothing
    /// learns. They are not rounded.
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
        match spec.objective {
            Objective::Goodness => _ = self.read_labelled(spec, input, buffers, workers),
            Objective::Softmax => self.read(spec, shard, &input.pixels, buffers, workers),
        }
        let nothing = Array2::zeros((input.labels.len(), spec.output_logits()));
        self.forward_outputs(spec, shard, step, &nothing, buffers, workers)
    }

    /// As [`ShardState::forward_first`], for a shard of an upper layer.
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
        self.read(spec, shard, &input.states, buffers, workers);
        self.forward_outputs(spec, shard, step, &input.logits, buffers, workers)
    }

    /// Pre-activations, without bias, of all passes over the states of a layer or unlabelled images.
    pub(crate) fn read(
        &self,
        spec: &NetworkSpec,
        shard: Shard,
        states: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) {
        workers.mark(Mark::Phase(Phase::Forward));
        buffers.fit(states.nrows(), spec.width(shard));
        let weights = &self.weights.value;
        match Convolution::of(spec, shard) {
            Some(convolution) => convolution.forward(weights, states, buffers, workers),
            None => product(states.view(), weights.view(), buffers.h.view_mut(), workers),
        }
    }

    /// Pre-activations, without bias, of all passes over images that carry labels.
    fn read_labelled(
        &self,
        spec: &NetworkSpec,
        input: &FirstInput,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Scales {
        workers.mark(Mark::Phase(Phase::Forward));
        let (batch, width) = (input.labels.len(), self.statistics.len());
        buffers.fit(spec.objective.passes() * batch, width);
        buffers.fit_first(batch, width, spec.classes);
        let Buffers { h, shared, .. } = buffers;
        product(input.pixels.view(), self.weights.value.view(), shared.view_mut(), workers);
        let scales = Scales::new(spec, &input.pixels);
        let label = |pass: usize, image: usize| match pass {
            0 => Some(input.labels[image]),
            1 => Some(input.negatives[image]),
            _ => None,
        };
        let labels = Labels::new(spec, &self.weights.value);
        labels.spread(flat(shared), &scales, flat_mut(h), &label, workers);
        scales
    }
}
