//! The training steps for labels of one byte, which suit up to 256 classes.

use ndarray::Array2;

use crate::{
    network::Network,
    numerics::{Buffers, Workers},
    samples::{LayerInput, widened},
    shard::{Activations, ShardState, StepReport, first_layer::prepare},
    spec::{NetworkSpec, Shard},
};

impl ShardState {
    /// As [`ShardState::learn`], for the first layer.
    pub fn train_first(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        input: &FirstInput,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        self.learn(spec, shard, &Below::Images(input).widened(), buffers, workers)
    }

    /// As [`ShardState::learn`], for an upper layer. `input` is the output of the layer below.
    pub fn train(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        input: &Activations,
        labels: &[u8],
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> (Activations, StepReport) {
        self.learn(spec, shard, &Below::Layer(input, labels).widened(), buffers, workers)
    }

    /// As [`ShardState::outputs`], for the first layer.
    pub fn forward_first(
        &mut self,
        spec: &NetworkSpec,
        shard: Shard,
        step: u64,
        input: &FirstInput,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Activations {
        self.outputs(spec, shard, step, &Below::Images(input).widened(), buffers, workers)
    }
}

/// The input of the first layer in one step, B samples of D pixels.
#[derive(Debug, Clone, PartialEq)]
pub struct FirstInput {
    /// B x D preprocessed pixels, row-major.
    pub pixels: Array2<f32>,
    /// B right labels.
    pub labels: Vec<u8>,
    /// B wrong labels; empty without a negative pass.
    pub negatives: Vec<u8>,
}

impl FirstInput {
    /// Preprocesses raw images (B x D, about 0 to 1).
    #[must_use]
    pub fn new(
        spec: &NetworkSpec,
        pixels: Array2<f32>,
        labels: Vec<u8>,
        negatives: Vec<u8>,
    ) -> Self {
        Self { pixels: prepare(spec, pixels), labels, negatives }
    }
}

/// The input of a layer in one step.
#[derive(Debug)]
pub enum Below<'a> {
    /// The first layer reads images.
    Images(&'a FirstInput),
    /// An upper layer reads the outputs of the layer below, and the right labels.
    Layer(&'a Activations, &'a [u8]),
}

impl Below<'_> {
    fn widened(&self) -> LayerInput<'_> {
        match self {
            Self::Images(FirstInput { pixels, labels, negatives }) => LayerInput {
                values: pixels,
                logits: None,
                labels: widened(labels).into(),
                negatives,
                outputs: None,
            },
            Self::Layer(below, labels) => LayerInput {
                labels: widened(labels).into(),
                ..LayerInput::from_outputs(below, &[])
            },
        }
    }
}

impl Network {
    /// As [`Network::learn`].
    pub fn train_step(
        &mut self,
        input: &FirstInput,
        workers: &dyn Workers,
    ) -> (Vec<StepReport>, Array2<f32>) {
        self.learn(&Below::Images(input).widened(), workers)
    }

    /// As [`Network::learn_layer`].
    pub fn train_layer(
        &mut self,
        layer: usize,
        below: &Below<'_>,
        workers: &dyn Workers,
    ) -> (Vec<Activations>, Vec<StepReport>) {
        self.learn_layer(layer, &below.widened(), workers)
    }

    /// As [`Network::layer_outputs`].
    pub fn forward(
        &mut self,
        layer: usize,
        step: u64,
        below: &Below<'_>,
        workers: &dyn Workers,
    ) -> Vec<Activations> {
        self.layer_outputs(layer, step, &below.widened(), workers)
    }
}
