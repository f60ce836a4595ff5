//! A head without weights: each class owns a group of channels, whose mean goodness is its logit (Papachristodoulou et
//! al. 2024, CwComp).
//!
//! The cross-entropy of these logits raises the goodness of the right class and lowers that of the others, in one pass.

use ndarray::Array2;

use super::Context;
use crate::{
    map::Map,
    numerics::{
        matrix::{flat, flat_mut},
        product::times,
        simd::vectorized,
        workers::{Phase, each},
    },
    onnx::{Attribute, OnnxGraph, OnnxValue},
    spec::{NetworkSpec, Shard},
    variants::Goodness,
};

pub(crate) struct GoodnessHead {
    goodness: Goodness,
    map: Map,
    /// Channels x classes: what the mean goodness of a channel adds to each logit.
    shares: Array2<f32>,
}

impl GoodnessHead {
    /// `None` if the shard's head has weights.
    pub(crate) fn new(spec: &NetworkSpec, shard: Shard) -> Option<Self> {
        let contrast = spec.layers.contrast();
        if !contrast.goodness_head {
            return None;
        }

        let map = spec.output(shard);
        let mut shares = Array2::zeros((map.channels, spec.classes));
        for class in 0..spec.classes {
            let [first, end] = [class, class + 1].map(|at| at * map.channels / spec.classes);
            for channel in first..end {
                shares[[channel, class]] = contrast.scale / (end - first) as f32;
            }
        }
        Some(Self { goodness: contrast.goodness, map, shares })
    }

    /// N x classes, for the shard's outputs.
    pub(super) fn logits(&self, cx: &Context<'_>, outputs: &Array2<f32>) -> Array2<f32> {
        cx.mark(Phase::Head);
        let Self { goodness, map, .. } = *self;
        let mut sums = Array2::zeros((outputs.nrows(), map.channels));
        let samples = flat(outputs).chunks_exact(map.values());
        let parts = flat_mut(&mut sums).chunks_exact_mut(map.channels).zip(samples);
        each(cx.workers, parts, |(sums, sample)| {
            vectorized!(for position in sample.chunks_exact(map.channels) {
                for (sum, output) in sums.iter_mut().zip(position) {
                    *sum += goodness.of_unit(*output);
                }
            });
        });
        times(sums.view(), self.shares.view(), cx.workers) / map.positions() as f32
    }

    /// The gradients of the shard's outputs, for the errors (N x classes) of its logits.
    pub(super) fn gradients(
        &self,
        cx: &mut Context<'_>,
        outputs: &Array2<f32>,
        errors: &Array2<f32>,
    ) -> Array2<f32> {
        let Self { goodness, map, .. } = *self;
        // `differentiate` gives half the derivative.
        let factors =
            times(errors.view(), self.shares.t(), cx.workers) * (2.0 / map.positions() as f32);
        let mut gradients = cx.buffers.take(outputs.dim());
        let samples =
            flat(outputs).chunks_exact(map.values()).zip(flat(&factors).chunks_exact(map.channels));
        let parts = flat_mut(&mut gradients).chunks_exact_mut(map.values()).zip(samples);
        each(cx.workers, parts, |(gradients, (sample, factors))| {
            gradients.copy_from_slice(sample);
            goodness.differentiate(gradients);
            vectorized!(for position in gradients.chunks_exact_mut(map.channels) {
                for (gradient, factor) in position.iter_mut().zip(factors) {
                    *gradient *= factor;
                }
            });
        });
        gradients
    }

    /// Adds the nodes from the outputs of a whole layer to the mean logits of its `shards`.
    pub(crate) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        outputs: &OnnxValue,
        shards: usize,
    ) -> OnnxValue {
        let channels = self.map.channels * shards;
        let units = self.goodness.write_units(graph, outputs);
        let units = graph.reshape_samples(&units, &[channels, self.map.positions()]);
        let means = graph.op_with("ReduceMean", &[&units], [("axes", Attribute::Ints(vec![2]))]);
        let means = graph.flatten(&means);

        let mut weights = Vec::new();
        for class in self.shares.columns() {
            weights.extend(class.iter().cycle().take(channels).map(|share| share / shards as f32));
        }
        let weights = graph.floats(&[self.shares.ncols(), channels], &weights);
        graph.linear(&[&means, &weights])
    }
}
