//! The shapes of a shard's inputs and outputs.

use super::body::Body;
use super::choices::{LabelEmbedding, Negatives, Norm, Objective};
use super::{NetworkSpec, Shard};
use crate::layer::{Layer, ProductSpec};
use crate::map::{Layout, Map};
use crate::ops::Op;
use crate::samples::whitening::whitened_map;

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
        } else if self.layers.has_stages() {
            Layout::of(map)
        } else if let Some(whitened) = whitened_map(map).filter(|_| self.whiten) {
            Layout::of(whitened)
        } else if self.label_embedding == LabelEmbedding::Append {
            Layout::of(Map::flat(map.values().saturating_add(self.classes)))
        } else {
            Layout { map, groups: if map.positions() > 1 { map.channels } else { 1 } }
        }
    }

    /// The operations of each shard of a layer. The feedback shard counts as dense.
    pub(crate) fn ops(&self, layer: usize) -> Vec<Op> {
        let input = self.input(layer);
        let shards = self.shards_per_layer;
        let feedback = || Body::Single.ops(Layer::Dense(input.map.channels), input, shards, layer);
        self.layers.ops(layer, input, shards).unwrap_or_else(feedback)
    }

    /// The last product of each shard of a layer.
    pub(crate) fn product(&self, layer: usize) -> ProductSpec {
        self.ops(layer).iter().rev().find_map(Op::product).expect("a layer has a product")
    }

    /// The output map of a shard.
    #[must_use]
    pub fn output(&self, shard: Shard) -> Map {
        let map = self.layers.map(shard.layer + 1);
        Map { channels: map.channels / self.shards_per_layer, ..map }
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

    /// The number of logits that a shard passes up per sample. Only goodness accumulates them, and groups with
    /// adapters pass their pooled outputs in their place.
    #[must_use]
    pub fn output_logits(&self) -> usize {
        match self.objective {
            Objective::Goodness => self.classes,
            Objective::Softmax if self.layers.tuning().has_joint_head => {
                self.pooled_features(self.depth())
            }
            Objective::Softmax => 0,
        }
    }

    /// The number of pooled outputs of the first groups with adapters.
    pub(crate) fn pooled_features(&self, groups: usize) -> usize {
        let Some(pretrained) = self.layers.pretrained() else { return 0 };
        let groups = self.layers.layers()[..groups].iter().enumerate();
        groups.map(|(at, group)| pretrained.vectors(at) * group.channels()).sum()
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
