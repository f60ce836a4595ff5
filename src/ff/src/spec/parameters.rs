//! The list of a shard's parameters, and the sizes that follow from it.

use std::ops::Range;

use super::{NetworkSpec, Objective, Shard};
use crate::ops::{INPUT, Op};
use crate::optimizer::ParameterSpec;

/// The parameters of a head: two hidden layers and the output.
const OF_HEAD: usize = 3;

impl NetworkSpec {
    /// A shard's parameters: weights and bias of its last product, the others of a pair or a stage, the head's
    /// two hidden layers (0 x 0 if absent) and the head's output.
    pub fn parameters(&self, shard: Shard) -> impl Iterator<Item = ParameterSpec> + use<> {
        self.wiring(shard).parameters.into_iter()
    }

    /// How many of [`NetworkSpec::parameters`] belong to the layer. The head's follow them.
    #[must_use]
    pub fn layer_parameters(&self, shard: Shard) -> usize {
        self.wiring(shard).parameters.len() - OF_HEAD
    }

    /// The five parameters that every layer has.
    pub(crate) fn common_parameters(&self, shard: Shard) -> [ParameterSpec; 5] {
        let all = self.wiring(shard).parameters;
        let head = all.len() - OF_HEAD;
        [0, 1, head, head + 1, head + 2].map(|at| all[at])
    }

    /// The number of a shard's weights, without biases and the head's output, which are small.
    #[must_use]
    pub fn weight_count(&self, shard: Shard) -> usize {
        let weights =
            self.parameters(shard).filter(|parameter| parameter.group.is_hidden_weights());
        weights.map(|parameter| parameter.size()).fold(0, usize::saturating_add)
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
            self.validation_range(shard).end
        }
    }

    /// The indices of the variances among a shard's running statistics.
    pub fn variances(&self, shard: Shard) -> impl Iterator<Item = usize> {
        self.statistics_ranges(shard).flat_map(|(_, [_, variances])| variances)
    }

    /// Multiply-accumulates of a shard's forward pass for one sample, without the head.
    #[must_use]
    pub fn product_macs(&self, shard: Shard) -> u64 {
        self.ops(shard.layer).iter().map(Op::macs).sum()
    }

    /// Multiply-accumulates of one training step of a shard.
    #[must_use]
    pub fn step_macs(&self, shard: Shard) -> u64 {
        let (layer_products, head_products) = match (self.objective, shard.layer) {
            // The three passes of the first layer share one product.
            (Objective::Goodness, 0) => (2, 2),
            (Objective::Goodness, _) => (5, 2),
            // Frozen weights need no gradient.
            (Objective::Softmax, _) if self.layers.tuning().freezes_weights => (1, 3),
            (Objective::Softmax, _) => (2, 3),
        };
        let head = self.head_ops(shard);
        let output_layer = head.output().values() as u64 * self.classes as u64;
        let head = head.finish().iter().map(Op::macs).sum::<u64>() + output_layer;
        // These also pass the gradient on.
        let inner = self.ops(shard.layer).into_iter().filter(|op| op.input() != INPUT);
        let is_frozen = self.layers.tuning().freezes_weights
            && !self.ops(shard.layer).iter().any(Op::has_adapter);
        let inside: u64 = if is_frozen { 0 } else { inner.map(|op| op.macs()).sum() };
        let layer = layer_products * self.product_macs(shard) + inside;
        self.batch_size as u64 * (layer + head_products * head)
    }
}
