//! The shapes of a shard's inputs, outputs and head.

use super::choices::{Head, LabelEmbedding, Negatives, Norm, Objective};
use super::{NetworkSpec, Shard};
use crate::layer::{Layer, Operator};
use crate::map::{Layout, Map};
use crate::samples::whitening::whitened_map;

/// Maps are average-pooled to this side for a head's output layer. It learns faster than 1 or 2.
const HEAD_SIDE: usize = 4;

/// The same for a head's first convolution, which benefits from more detail.
const FILTERED_SIDE: usize = 7;

/// Filters of each of a head's convolutions.
const HEAD_FILTERS: usize = 64;

/// Units of a head's hidden layer. More would cost more than the layer itself.
const HEAD_UNITS: usize = 256;

impl NetworkSpec {
    /// Number of layers above the input.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.layers.layers().len()
    }

    /// Every shard, layer by layer and shard by shard.
    #[must_use]
    pub fn shards(&self) -> Vec<Shard> {
        let layer = |layer| (0..self.shards_per_layer).map(move |index| Shard { layer, index });
        (0..self.depth()).flat_map(layer).collect()
    }

    /// The shard above the last layer that draws wrong labels from its logits; it has no weights and
    /// is no part of the model.
    #[must_use]
    pub fn feedback_shard(&self) -> Option<Shard> {
        let shard = Shard { layer: self.depth(), index: 0 };
        (self.negatives == Negatives::Adaptive).then_some(shard)
    }

    /// The first shard of the last layer.
    #[must_use]
    pub fn top_shard(&self) -> Shard {
        Shard { layer: self.depth().saturating_sub(1), index: 0 }
    }

    /// Whether a shard sends its states. The feedback shard reads only logits.
    #[must_use]
    pub fn outputs_states(&self, shard: Shard) -> bool {
        shard.layer + 1 < self.depth() || self.feedback_shard().is_none()
    }

    /// False if whitening is requested but impossible.
    pub(super) fn can_whiten(&self) -> bool {
        !self.whiten
            || (self.layers.is_convolutional() && whitened_map(self.layers.map(0)).is_some())
    }

    /// The input of a layer, including appended label slots.
    pub(crate) fn input(&self, layer: usize) -> Layout {
        let map = self.layers.map(layer);
        if layer > 0 {
            Layout { map, groups: self.shards_per_layer }
        } else if let Some(whitened) = whitened_map(map).filter(|_| self.whiten) {
            Layout::of(whitened)
        } else if self.label_embedding == LabelEmbedding::Append {
            Layout::of(Map::flat(map.values().saturating_add(self.classes)))
        } else {
            Layout { map, groups: if map.positions() > 1 { map.channels } else { 1 } }
        }
    }

    /// The operator of each shard of a layer. The feedback shard counts as dense.
    pub(crate) fn operator(&self, layer: usize) -> Operator {
        let first = self.first_of_pair(layer);
        let input = first.map_or_else(|| self.input(layer), |it| Layout::of(it.output()));
        let layer = self.layers.layers().get(layer).copied();
        let layer = layer.unwrap_or(Layer::Dense(input.map.channels));
        Operator { layer, input, shards: self.shards_per_layer }
    }

    /// The lower convolution, if the layer is a pair. Its outputs are the inputs of [`NetworkSpec::operator`].
    pub(crate) fn first_of_pair(&self, layer: usize) -> Option<Operator> {
        let first = self.layers.first_of_pair(layer)?;
        Some(Operator { layer: first, input: self.input(layer), shards: 1 })
    }

    /// The output map of a shard.
    #[must_use]
    pub fn output(&self, shard: Shard) -> Map {
        let map = self.layers.map(shard.layer + 1);
        Map { channels: map.channels / self.shards_per_layer, ..map }
    }

    /// The hidden layers of a shard's head, and the input of its output layer.
    pub(crate) fn head_layers(&self, shard: Shard) -> ([Option<Operator>; 2], Map) {
        let map = self.output(shard);
        let pooled = map.within(HEAD_SIDE);
        match self.head {
            Head::Linear => ([None, None], pooled),
            Head::Mlp => ([Some(Layer::Dense(HEAD_UNITS).on(pooled)), None], Map::flat(HEAD_UNITS)),
            Head::Conv => {
                let layer = if self.operator(shard.layer).layer.is_dense() {
                    Layer::Dense(HEAD_FILTERS)
                } else {
                    Layer::Convolution { channels: HEAD_FILTERS, pools: false }
                };
                let filtered = Map { channels: HEAD_FILTERS, ..pooled };
                ([map.within(FILTERED_SIDE), filtered].map(|it| Some(layer.on(it))), filtered)
            }
        }
    }

    /// The inputs of a head's hidden layers and of its output layer, after average pooling.
    #[must_use]
    pub fn head_maps(&self, shard: Shard) -> (Vec<Map>, Map) {
        let (layers, features) = self.head_layers(shard);
        (layers.iter().flatten().map(|it| it.input.map).collect(), features)
    }

    /// The number of values that a shard reads per sample and pass.
    #[must_use]
    pub fn input_width(&self, shard: Shard) -> usize {
        self.input(shard.layer).map.values()
    }

    /// The number of values that a shard outputs per sample and pass. With the goodness objective, its
    /// threshold.
    #[must_use]
    pub fn width(&self, shard: Shard) -> usize {
        self.output(shard).values()
    }

    /// The number of logits that a shard passes up per sample. Only goodness accumulates them.
    #[must_use]
    pub fn output_logits(&self) -> usize {
        match self.objective {
            Objective::Goodness => self.classes,
            Objective::Softmax => 0,
        }
    }

    /// Whether a layer contributes to predictions. With goodness, the first layer does so only if
    /// it is the only one (`minlevelsup` in ffnew.m). With batch normalisation, the last layer
    /// alone is more accurate than the sum.
    #[must_use]
    pub fn counts(&self, layer: usize) -> bool {
        match (self.objective, self.norm) {
            (Objective::Goodness, _) => layer > 0 || self.depth() == 1,
            (Objective::Softmax, Norm::Rms) => true,
            (Objective::Softmax, Norm::Batch) => layer + 1 == self.depth(),
        }
    }
}
