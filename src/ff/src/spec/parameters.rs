//! The list of a shard's parameters, and the sizes that follow from it.
//!
//! Rule: the order of the list is the order in checkpoints, changes and initialisation.

use std::ops::Range;

use super::{NetworkSpec, Objective, Shard};
use crate::map::{Layout, Map};
use crate::optimizer::{Group, Optimizer, ParameterSpec};

impl NetworkSpec {
    /// A shard's parameters: weights, bias, any extra ones of its layer type, weights and bias of
    /// the lower convolution of a pair, the head's two hidden layers (0 x 0 if absent) and the head's output.
    pub fn parameters(&self, shard: Shard) -> impl Iterator<Item = ParameterSpec> + use<> {
        self.layer_parameters(shard).chain(self.head_parameters(shard))
    }

    fn layer_parameters(&self, shard: Shard) -> impl Iterator<Item = ParameterSpec> + use<> {
        let bias = ParameterSpec::bias("bias", self.output(shard).channels);
        let bias = ParameterSpec { has_statistics: !self.norm.is_rms(), ..bias };
        let own = self
            .operator(shard.layer)
            .with(|kind| [kind.weights(), bias].into_iter().chain(kind.extra()));
        let first = self.first_of_pair(shard.layer).map(|first| {
            let weights = ParameterSpec { name: "first.weight", ..first.with(|it| it.weights()) };
            [weights, ParameterSpec { name: "first.bias", columns: weights.columns, ..bias }]
        });
        own.chain(first.into_iter().flatten())
    }

    fn head_parameters(&self, shard: Shard) -> [ParameterSpec; 3] {
        let (layers, features) = self.head_layers(shard);
        let hidden = |name, at: usize| {
            let Some(layer) = layers[at] else {
                return ParameterSpec::new(name, Group::HeadWeights, Layout::of(Map::flat(0)), 0);
            };
            let weights = layer.with(|kind| kind.weights());
            ParameterSpec { name, group: weights.group.in_head(), has_statistics: true, ..weights }
        };
        let output =
            ParameterSpec::new("output", Group::Output, Layout::of(features), self.classes);
        [hidden("head.weight", 0), hidden("head.next.weight", 1), output]
    }

    /// The five parameters that every layer type has.
    fn common_parameters(&self, shard: Shard) -> [ParameterSpec; 5] {
        let layer: Vec<_> = self.layer_parameters(shard).collect();
        let [first, second, output] = self.head_parameters(shard);
        [layer[0], layer[1], first, second, output]
    }

    /// The shapes of [`NetworkSpec::parameters`], without the extra ones.
    #[must_use]
    pub fn tensor_shapes(&self, shard: Shard) -> [(usize, usize); 5] {
        self.common_parameters(shard).map(|it| it.shape())
    }

    /// The optimisers of [`NetworkSpec::parameters`], without the extra ones.
    #[must_use]
    pub fn optimizers(&self, shard: Shard) -> [Optimizer; 5] {
        self.common_parameters(shard).map(|it| self.optimizer.for_group(it.group))
    }

    /// The number of a shard's weights, without biases and the head's output, which are small.
    #[must_use]
    pub fn weight_count(&self, shard: Shard) -> usize {
        let weights = self.parameters(shard).filter(|it| it.group.is_hidden_weights());
        weights.map(|it| it.size()).fold(0, usize::saturating_add)
    }

    /// Each parameter with the ranges of its running means and variances in a shard's statistics.
    /// The ranges are empty if it has none.
    pub(crate) fn statistics_ranges(
        &self,
        shard: Shard,
    ) -> impl Iterator<Item = (ParameterSpec, [Range<usize>; 2])> {
        let mut end = 0;
        self.parameters(shard).map(move |parameter| {
            let channels = if parameter.has_statistics { parameter.columns } else { 0 };
            let start = end;
            end += 2 * channels;
            (parameter, [start..start + channels, start + channels..end])
        })
    }

    /// The number of a shard's running statistics.
    #[must_use]
    pub fn statistics(&self, shard: Shard) -> usize {
        if self.norm.is_rms() {
            self.output(shard).channels
        } else {
            2 * self.variances(shard).count()
        }
    }

    /// The indices of the variances among a shard's running statistics.
    pub fn variances(&self, shard: Shard) -> impl Iterator<Item = usize> {
        self.statistics_ranges(shard).flat_map(|(_, [_, variances])| variances)
    }

    /// Multiply-accumulates of a shard's forward pass for one sample, without the head.
    #[must_use]
    pub fn product_macs(&self, shard: Shard) -> u64 {
        self.layer_parameters(shard).map(|it| it.macs()).sum()
    }

    /// Multiply-accumulates of one training step of a shard.
    #[must_use]
    pub fn step_macs(&self, shard: Shard) -> u64 {
        let (layer_products, head_products) = match (self.objective, shard.layer) {
            // The three passes of the first layer share one product.
            (Objective::Goodness, 0) => (2, 2),
            (Objective::Goodness, _) => (5, 2),
            (Objective::Softmax, _) => (2, 3),
        };
        let head: u64 = self.head_parameters(shard).iter().map(ParameterSpec::macs).sum();
        let is_pair = self.layers.first_of_pair(shard.layer).is_some();
        let inside =
            if is_pair { self.operator(shard.layer).with(|it| it.weights().macs()) } else { 0 };
        let layer = layer_products * self.product_macs(shard) + inside;
        self.batch_size as u64 * (layer + head_products * head)
    }
}
