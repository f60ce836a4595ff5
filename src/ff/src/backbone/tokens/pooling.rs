//! What stands for a photo: its class token and the mean of its patches, after each token is standardised.

use super::functions::{standardize, unstandardize, write_layer_norm};
use crate::map::Map;
use crate::numerics::reductions::add;
use crate::numerics::simd::vectorized;
use crate::onnx::{OnnxGraph, OnnxValue};

/// `map` is the shape of one photo's input.
pub(crate) fn run(map: Map, inputs: &[f32], outputs: &mut [f32]) {
    let mut token = vec![0.0; map.channels];
    let photos = inputs.chunks_exact(map.values()).zip(outputs.chunks_exact_mut(2 * map.channels));
    vectorized!(for (input, output) in photos {
        let (class_token, means) = output.split_at_mut(map.channels);
        class_token.copy_from_slice(&input[..map.channels]);
        standardize(class_token);
        means.fill(0.0);
        for patch in input.chunks_exact(map.channels).skip(1) {
            token.copy_from_slice(patch);
            standardize(&mut token);
            add(means, &token);
        }
        means.iter_mut().for_each(|sum| *sum /= (map.height - 1) as f32);
    });
}

/// Writes the gradients of the inputs, given those of the outputs.
pub(crate) fn backward(map: Map, inputs: &[f32], gradients: &[f32], to: &mut [f32]) {
    let share = 1.0 / (map.height - 1) as f32;
    for (gradients, to) in
        gradients.chunks_exact(2 * map.channels).zip(to.chunks_exact_mut(map.values()))
    {
        let (of_class_token, of_means) = gradients.split_at(map.channels);
        to[..map.channels].copy_from_slice(of_class_token);
        for patch in to.chunks_exact_mut(map.channels).skip(1) {
            patch.iter_mut().zip(of_means).for_each(|(to, gradient)| *to = share * gradient);
        }
    }
    unstandardize(inputs, map.channels, to);
}

/// The result has the shape samples x features x 1 x 1.
pub(crate) fn write_onnx(graph: &mut impl OnnxGraph, map: Map, input: &OnnxValue) -> OnnxValue {
    let Map { channels, height: count, .. } = map;
    let tokens = write_layer_norm(graph, input, &vec![1.0; channels]);
    let tokens = graph.reshape_samples(&tokens, &[count, channels]);
    // The first row picks the class token, and the second averages the others.
    let mut weights = vec![0.0; 2 * count];
    weights[0] = 1.0;
    weights[count + 1..].fill(1.0 / (count - 1) as f32);
    let weights = graph.floats(&[2, count], &weights);
    let pooled = graph.op("MatMul", &[&weights, &tokens]);
    graph.reshape_samples(&pooled, &[2 * channels, 1, 1])
}
