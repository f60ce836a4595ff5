//! What stands for a photo: any class token, and the mean of its patches, after each token is standardised.

use super::functions::{standardize, unstandardize, write_layer_norm};
use crate::map::Map;
use crate::numerics::reductions::add;
use crate::numerics::simd::vectorized;
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};
use crate::ops::Pooling;

const EPSILON: f32 = 1e-6;

impl Pooling {
    fn class_tokens(self) -> usize {
        self.vectors() - 1
    }

    /// `map` is the shape of one photo's input.
    pub(crate) fn run(self, map: Map, inputs: &[f32], outputs: &mut [f32]) {
        let first_patch = self.class_tokens();
        let mut token = vec![0.0; map.channels];
        let photos = inputs
            .chunks_exact(map.values())
            .zip(outputs.chunks_exact_mut(self.vectors() * map.channels));
        vectorized!(for (input, output) in photos {
            let (class_token, means) = output.split_at_mut(first_patch * map.channels);
            if self == Self::ClassTokenAndMean {
                class_token.copy_from_slice(&input[..map.channels]);
                standardize(class_token, EPSILON);
            }
            means.fill(0.0);
            for patch in input.chunks_exact(map.channels).skip(first_patch) {
                token.copy_from_slice(patch);
                standardize(&mut token, EPSILON);
                add(means, &token);
            }
            means.iter_mut().for_each(|sum| *sum /= (map.height - first_patch) as f32);
        });
    }

    /// Writes the gradients of the inputs, given those of the outputs.
    pub(crate) fn backward(self, map: Map, inputs: &[f32], gradients: &[f32], to: &mut [f32]) {
        let first_patch = self.class_tokens();
        let share = 1.0 / (map.height - first_patch) as f32;
        for (gradients, to) in gradients
            .chunks_exact(self.vectors() * map.channels)
            .zip(to.chunks_exact_mut(map.values()))
        {
            let (of_class_token, of_means) = gradients.split_at(first_patch * map.channels);
            to[..of_class_token.len()].copy_from_slice(of_class_token);
            for patch in to.chunks_exact_mut(map.channels).skip(first_patch) {
                patch.iter_mut().zip(of_means).for_each(|(to, gradient)| *to = share * gradient);
            }
        }
        unstandardize(inputs, map.channels, EPSILON, to);
    }

    /// The result has the shape samples x features x 1 x 1.
    pub(crate) fn write_onnx(
        self,
        graph: &mut impl OnnxGraph,
        map: Map,
        input: &OnnxValue,
    ) -> OnnxValue {
        let Map { channels, height: count, .. } = map;
        let first_patch = self.class_tokens();
        let tokens = write_layer_norm(graph, input, &vec![1.0; channels], EPSILON);
        let tokens = graph.reshape_samples(&tokens, &[count, channels]);
        // One row picks the class token, and the last averages the patches.
        let mut weights = vec![0.0; self.vectors() * count];
        weights[..first_patch].fill(1.0);
        weights[first_patch * (count + 1)..].fill(1.0 / (count - first_patch) as f32);
        let weights = graph.floats(&[self.vectors(), count], &weights);
        let pooled = graph.op("MatMul", &[&weights, &tokens]);
        graph.reshape_samples(&pooled, &[self.vectors() * channels, 1, 1])
    }
}

pub(super) fn first_token(map: Map, inputs: &[f32], outputs: &mut [f32]) {
    for (input, output) in
        inputs.chunks_exact(map.values()).zip(outputs.chunks_exact_mut(map.channels))
    {
        output.copy_from_slice(&input[..map.channels]);
    }
}

pub(super) fn write_first_token(
    graph: &mut impl OnnxGraph,
    map: Map,
    input: &OnnxValue,
) -> OnnxValue {
    let tokens = graph.reshape_samples(input, &[map.height, map.channels]);
    let index = graph.ints(&[0]);
    let first = graph.op_with("Gather", &[&tokens, &index], [("axis", Attribute::Int(1))]);
    graph.reshape_samples(&first, &[map.channels])
}
