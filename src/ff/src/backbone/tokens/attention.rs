//! Self-attention. It stays in floats: it is a small part of the work, and its softmax amplifies errors.

use ndarray::Axis;

use super::functions::softmax;
use crate::map::Map;
use crate::numerics::matrix::{columns, matrix, matrix_mut};
use crate::numerics::multiply::multiply;
use crate::numerics::reductions::dot;
use crate::numerics::simd::{preload, vectorized};
use crate::numerics::workers::{Workers, each};
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};

fn score_factor(head_channels: usize) -> f32 {
    1.0 / (head_channels as f32).sqrt()
}

/// `map` is the shape of one photo's output.
pub(super) fn run(
    map: Map,
    heads: usize,
    inputs: &[f32],
    outputs: &mut [f32],
    workers: &dyn Workers,
) {
    let Map { channels, height: tokens, .. } = map;
    let head_channels = channels / heads;

    let photos = inputs.chunks_exact(3 * map.values()).zip(outputs.chunks_exact_mut(map.values()));
    for (input, output) in photos {
        preload(input);
        let input = matrix(input, 3 * channels);
        let mut output = matrix_mut(output, channels);
        each(
            workers,
            output.axis_chunks_iter_mut(Axis(1), head_channels).enumerate(),
            |(head, of_head)| {
                let mut scores = vec![0.0; tokens * tokens];
                let first = head * head_channels;
                let starts = [first, channels + first, 2 * channels + first];
                let [queries, keys, values] =
                    starts.map(|start| columns(&input, start..start + head_channels));
                multiply(queries, keys.t(), matrix_mut(&mut scores, tokens));
                vectorized!(softmax(&mut scores, tokens, score_factor(head_channels)));
                multiply(matrix(&scores, tokens), values, of_head);
            },
        );
    }
}

/// Writes the gradients of the inputs, given those of the outputs. The weights are computed again, to save memory.
pub(crate) fn backward(
    map: Map,
    heads: usize,
    inputs: &[f32],
    gradients: &[f32],
    to: &mut [f32],
    workers: &dyn Workers,
) {
    let Map { channels, height: tokens, .. } = map;
    let head_channels = channels / heads;
    let factor = score_factor(head_channels);

    let photos = inputs.chunks_exact(3 * map.values()).zip(gradients.chunks_exact(map.values()));
    for ((input, gradients), to) in photos.zip(to.chunks_exact_mut(3 * map.values())) {
        preload(input);
        let input = matrix(input, 3 * channels);
        preload(gradients);
        let gradients = matrix(gradients, channels);
        let mut to = matrix_mut(to, 3 * channels);
        let (of_queries, rest) = to.axis_chunks_iter_mut(Axis(1), head_channels).split_at(heads);
        let (of_keys, of_values) = rest.split_at(heads);
        each(
            workers,
            of_queries.zip(of_keys).zip(of_values).enumerate(),
            |(head, ((of_queries, of_keys), of_values))| {
                let mut weights = vec![0.0; tokens * tokens];
                let mut of_scores = vec![0.0; tokens * tokens];
                let first = head * head_channels;
                let part = |at: usize| at * channels + first..at * channels + first + head_channels;
                let [queries, keys, values] = [0, 1, 2].map(|at| columns(&input, part(at)));
                let of_outputs = columns(&gradients, part(0));
                multiply(queries, keys.t(), matrix_mut(&mut weights, tokens));
                vectorized!(softmax(&mut weights, tokens, factor));
                multiply(of_outputs, values.t(), matrix_mut(&mut of_scores, tokens));
                let rows = of_scores.chunks_exact_mut(tokens).zip(weights.chunks_exact(tokens));
                vectorized!(for (row, weights) in rows {
                    let mean = dot(row, weights);
                    row.iter_mut()
                        .zip(weights)
                        .for_each(|(x, weight)| *x = factor * weight * (*x - mean));
                });
                multiply(matrix(&of_scores, tokens), keys, of_queries);
                multiply(matrix(&of_scores, tokens).t(), queries, of_keys);
                multiply(matrix(&weights, tokens).t(), of_outputs, of_values);
            },
        );
    }
}

pub(super) fn write_onnx(
    graph: &mut impl OnnxGraph,
    map: Map,
    heads: usize,
    input: &OnnxValue,
) -> OnnxValue {
    let by_token = graph.reshape_samples(input, &[map.height, 3 * heads, map.channels / heads]);
    write_heads(graph, map.channels, heads, &by_token, None)
}

/// `by_token` is samples x tokens x three times the heads x their channels. `bias` is added to the scores.
pub(super) fn write_heads(
    graph: &mut impl OnnxGraph,
    channels: usize,
    heads: usize,
    by_token: &OnnxValue,
    bias: Option<&OnnxValue>,
) -> OnnxValue {
    let head_channels = channels / heads;
    let by_head = graph.transpose(by_token, &[0, 2, 1, 3]);
    let [queries, keys, values] = [0, heads, 2 * heads].map(|first| {
        let indices: Vec<i64> = (first as i64..).take(heads).collect();
        let indices = graph.ints(&indices);
        graph.op_with("Gather", &[&by_head, &indices], [("axis", Attribute::Int(1))])
    });
    let queries = graph.scalar_op("Mul", &queries, score_factor(head_channels));
    let keys = graph.transpose(&keys, &[0, 1, 3, 2]);
    let scores = graph.op("MatMul", &[&queries, &keys]);
    let scores = bias.map(|bias| graph.op("Add", &[&scores, bias])).unwrap_or(scores);
    let weights = graph.op_with("Softmax", &[&scores], [("axis", Attribute::Int(3))]);
    let attended = graph.op("MatMul", &[&weights, &values]);
    let by_token = graph.transpose(&attended, &[0, 2, 1, 3]);
    graph.reshape_samples(&by_token, &[channels])
}
