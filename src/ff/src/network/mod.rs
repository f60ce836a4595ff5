//! The whole network in one place: the sequential reference.
//!
//! Rule: activations are rounded between layers exactly as their encoding rounds them, so a shared
//! run gives the same bytes.

mod activity;
mod answers;
mod distillation;
mod error;
mod evaluate;
mod named_tensor;
mod tensors;

use std::borrow::Cow;

use ndarray::Array2;

use crate::{
    encoding::{encode, round},
    numerics::{
        Buffers,
        workers::{Mark, Phase, Workers, map},
    },
    samples::{Label, LayerInput},
    shard::{
        ShardState, StepReport,
        activations::EncodedActivations,
        activations::{Activations, concat_in},
    },
    spec::{NetworkSpec, Shard},
};

pub use activity::LayerActivity;
pub use answers::{Answers, answer, answer_and_observe, embed};
pub use distillation::DistillationSet;
pub use error::NetworkError;
pub use evaluate::{Evaluation, Fit, HeldOut, evaluate};
pub use named_tensor::Tensor;
pub(crate) use named_tensor::find_tensor;
pub use tensors::{TensorView, hash_layers, model_hash};

/// The shards of a network, with memory for their steps.
#[derive(Debug, Clone, PartialEq)]
pub struct Network {
    spec: NetworkSpec,
    shards: Vec<ShardState>,
    buffers: Buffers,
    second_member: Option<Box<Member>>,
}

impl Network {
    /// A network before its first step. The spec must be valid.
    #[must_use]
    pub fn init(spec: NetworkSpec) -> Self {
        let shards =
            spec.shards().into_iter().map(|shard| ShardState::init(&spec, shard)).collect();
        Self { spec, shards, buffers: Buffers::default(), second_member: None }
    }

    /// A network of shards trained elsewhere, in the order of [`NetworkSpec::shards`].
    ///
    /// # Errors
    /// If the spec is wrong, or the shards are not those of the spec.
    pub fn from_shards(spec: NetworkSpec, shards: Vec<ShardState>) -> Result<Self, NetworkError> {
        spec.check()?;
        let expected = spec.shards();
        if shards.len() != expected.len() {
            return Err(NetworkError::Shards { expected: expected.len(), found: shards.len() });
        }
        match expected.iter().zip(&shards).find(|(shard, state)| !state.fits(&spec, **shard)) {
            Some((shard, _)) => Err(NetworkError::Shape(*shard)),
            None => Ok(Self { spec, shards, buffers: Buffers::default(), second_member: None }),
        }
    }

    /// The spec that the network was made from.
    #[must_use]
    pub fn spec(&self) -> &NetworkSpec {
        &self.spec
    }

    /// The shards, in the order of [`NetworkSpec::shards`].
    #[must_use]
    pub fn shards(&self) -> &[ShardState] {
        &self.shards
    }

    /// Takes the shards out of the network.
    #[must_use]
    pub fn into_shards(self) -> Vec<ShardState> {
        self.shards
    }

    /// Swaps in shards of the same shapes, and returns the old ones.
    #[must_use]
    pub fn replace_shards(&mut self, shards: Vec<ShardState>) -> Vec<ShardState> {
        std::mem::replace(&mut self.shards, shards)
    }

    /// One step of every shard, from the first layer up. The reports are in shard order; the
    /// logits (B x [`NetworkSpec::output_logits`]) are those of the last layer.
    ///
    /// # Panics
    /// If the input does not have the spec's shapes, or a label is not below `classes`.
    pub fn learn(
        &mut self,
        input: &LayerInput<'_>,
        workers: &dyn Workers,
    ) -> (Vec<StepReport>, Array2<f32>) {
        let (mut shards, mut reports) = self.learn_layer(0, input, workers);
        for layer in 1..self.spec.depth() {
            if let Some((above, more)) = self.learn_encoded(layer, &shards, input.labels, workers) {
                self.give(std::mem::replace(&mut shards, above));
                reports.extend(more);
                continue;
            }

            let shards_below = self.rounded(shards, workers);
            let below = concat_in(shards_below, &mut self.buffers, workers);
            let read = LayerInput {
                outputs: input.outputs,
                ..LayerInput::from_outputs(&below, input.labels)
            };
            let (above, more) = self.learn_layer(layer, &read, workers);
            self.buffers.give(below.states);
            shards = above;
            reports.extend(more);
        }

        let Activations { states, logits } = concat_in(shards, &mut self.buffers, workers);
        self.buffers.give(states);
        (reports, logits)
    }

    /// Several shards read a layer's outputs faster as bytes. `None` if they cannot, or the outputs have overflowed.
    fn learn_encoded(
        &mut self,
        layer: usize,
        below: &[Activations],
        labels: &[Label],
        workers: &dyn Workers,
    ) -> Option<(Vec<Activations>, Vec<StepReport>)> {
        let Self { spec, shards, buffers, .. } = self;
        if below.len() == 1 || !spec.reads_encoded(Shard { layer, index: 0 }) {
            return None;
        }

        workers.mark(Mark::Phase(Phase::Encoding));
        let lower = Shard { layer: layer - 1, index: 0 };
        let bytes = map(workers, below.iter(), |outputs| encode(outputs, spec, lower));
        let bytes = Vec::from_iter(bytes.iter().map(Vec::as_slice));
        let input = EncodedActivations::open(&bytes, spec, lower).ok()?;

        workers.mark(Mark::Layer(layer));
        let states = shards.iter_mut().skip(layer * below.len()).take(below.len());
        let learnt = states.enumerate().map(|(index, state)| {
            state.learn_encoded(spec, Shard { layer, index }, &input, labels, buffers, workers)
        });
        Some(learnt.unzip())
    }

    /// Recycles the outputs of [`Network::learn_layer`] or [`Network::layer_outputs`].
    pub fn give(&mut self, shards: Vec<Activations>) {
        for shard in shards {
            self.buffers.give(shard.states);
        }
    }

    fn rounded(&self, mut shards: Vec<Activations>, workers: &dyn Workers) -> Vec<Activations> {
        workers.mark(Mark::Phase(Phase::Encoding));
        for shard in &mut shards {
            round(shard, self.spec.encoding, workers);
        }
        shards
    }

    /// One step of the shards of one layer: the outputs of each, not rounded, and its report.
    ///
    /// # Panics
    /// As [`Network::learn`].
    pub fn learn_layer(
        &mut self,
        layer: usize,
        input: &LayerInput<'_>,
        workers: &dyn Workers,
    ) -> (Vec<Activations>, Vec<StepReport>) {
        workers.mark(Mark::Layer(layer));
        let Self { spec, shards, buffers, .. } = self;
        let shards =
            shards.iter_mut().skip(layer * spec.shards_per_layer).take(spec.shards_per_layer);
        shards
            .enumerate()
            .map(|(index, state)| {
                state.learn(spec, Shard { layer, index }, input, buffers, workers)
            })
            .unzip()
    }

    /// The unrounded outputs of one layer's shards for a step, without training.
    ///
    /// # Panics
    /// As [`Network::learn`].
    pub fn layer_outputs(
        &mut self,
        layer: usize,
        step: u64,
        input: &LayerInput<'_>,
        workers: &dyn Workers,
    ) -> Vec<Activations> {
        let Self { spec, shards, buffers, .. } = self;
        let shards =
            shards.iter_mut().skip(layer * spec.shards_per_layer).take(spec.shards_per_layer);
        shards
            .enumerate()
            .map(|(index, state)| {
                state.outputs(spec, Shard { layer, index }, step, input, buffers, workers)
            })
            .collect()
    }

    /// The other member of an ensemble, as a file has it. No other method of a network takes it into account.
    #[doc(hidden)]
    #[must_use]
    pub fn second_member(&self) -> Option<&Member> {
        self.second_member.as_deref()
    }

    #[doc(hidden)]
    pub fn set_second_member(&mut self, member: Option<Member>) {
        self.second_member = member.map(Box::new);
    }
}

/// The other member of an ensemble. It reads other inputs, so the caller asks it and takes the mean.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Member {
    /// Its weights.
    pub network: Network,
    /// Its share of the mean probabilities, in percent.
    pub percent: u8,
    /// The encoded spec of its run, which says what it reads.
    pub spec: Vec<u8>,
    /// The target of the first member, calibrated for its answers alone.
    #[doc(hidden)]
    pub first_target: Option<crate::Target>,
}

impl Member {
    /// A member with these fields.
    #[must_use]
    pub fn new(network: Network, percent: u8, spec: Vec<u8>) -> Self {
        Self { network, percent, spec, first_target: None }
    }
}

/// A network layer by layer, so that not all of it has to be in memory.
///
/// Rule: loading a layer twice gives the same values.
pub trait Layers {
    /// Why a layer cannot be loaded.
    type Error;

    /// The spec that the network was made from.
    fn spec(&self) -> &NetworkSpec;

    /// Whether answers may use the lower [`Precision`](crate::Precision) of training. Otherwise they use floats, as
    /// other programs do with the exported model.
    fn is_estimate(&self) -> bool {
        false
    }

    /// The shards of one layer, in order.
    ///
    /// # Errors
    /// If the layer cannot be loaded.
    fn layer(&mut self, layer: usize) -> Result<Cow<'_, [ShardState]>, Self::Error>;

    /// The heads of one layer's shards, H x classes each, in order.
    ///
    /// # Errors
    /// As [`Layers::layer`].
    fn heads(&mut self, layer: usize) -> Result<Vec<Array2<f32>>, Self::Error> {
        Ok(self.layer(layer)?.iter().map(|shard| shard.head.value.clone()).collect())
    }
}

impl Layers for &Network {
    type Error = !;

    fn spec(&self) -> &NetworkSpec {
        Network::spec(self)
    }

    fn layer(&mut self, layer: usize) -> Result<Cow<'_, [ShardState]>, !> {
        let shards = Network::spec(self).shards_per_layer;
        Ok(Cow::Borrowed(&self.shards()[layer * shards..][..shards]))
    }
}
