//! From a photo to its tokens, in floats.

use ndarray::Array2;

use crate::map::{Layout, Map};
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::matrix::{matrix, matrix_mut};
use crate::numerics::multiply::multiply_add;
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};
use crate::ops::{Embedding, weight_and_bias};

#[derive(Debug, Clone)]
pub(crate) struct FrozenEmbedding {
    op: Embedding,
    /// (Row, column, colour) x channels.
    projection: Array2<f32>,
    bias: Vec<f32>,
    /// The class token with its position embedding; empty if there is none.
    class_token: Vec<f32>,
    /// The position embeddings of the patches, on the published grid.
    positions: Vec<f32>,
}

impl FrozenEmbedding {
    pub(super) fn load(
        op: Embedding,
        channels: usize,
        tensors: &[Tensor],
    ) -> Result<Self, NetworkError> {
        let [weight, bias] = weight_and_bias(op.projection);
        let filters = find_tensor(tensors, &weight, &[channels, 3, op.patch, op.patch])?;
        let bias = find_tensor(tensors, &bias, &[channels])?.to_vec();
        let class_token = op
            .class_token
            .map(|name| find_tensor(tensors, name, &[1, 1, channels]))
            .transpose()?
            .unwrap_or_default();
        let positions = find_tensor(tensors, op.positions, &op.positions_shape(channels))?;
        let (of_class_token, of_patches) = positions.split_at(class_token.len());

        let patch = Layout::of(Map::photo(op.patch));
        let mut projection = Array2::zeros((patch.map.values(), channels));
        for (at, weights) in matrix(filters, patch.map.values()).columns().into_iter().enumerate() {
            projection.row_mut(patch.offset(at)).assign(&weights);
        }
        let class_token =
            class_token.iter().zip(of_class_token).map(|(x, position)| x + position).collect();
        Ok(Self { op, projection, bias, class_token, positions: of_patches.to_vec() })
    }

    /// What does not depend on the photo: the class token, and the bias and position of `grid` x `grid` patches.
    fn offsets(&self, grid: usize) -> Vec<f32> {
        let mut offsets = [self.class_token.clone(), self.bias.repeat(grid * grid)].concat();
        add_positions(&self.positions, self.op.grid, grid, &mut offsets[self.class_token.len()..]);
        offsets
    }

    /// Pixels beyond the last whole patch are ignored, as by a convolution.
    pub(super) fn run(&self, photo: Map, inputs: &[f32], outputs: &mut [f32]) {
        let (patch_values, channels) = self.projection.dim();
        let side = self.op.patch;
        let grid = photo.height / side;
        let offsets = self.offsets(grid);
        let mut patches = Vec::new();
        for (pixels, tokens) in
            inputs.chunks_exact(photo.values()).zip(outputs.chunks_exact_mut(offsets.len()))
        {
            patches.clear();
            for at in 0..grid * grid {
                let rows = pixels.chunks_exact(3 * photo.width).skip(at / grid * side);
                for row in rows.take(side) {
                    patches.extend_from_slice(&row[at % grid * 3 * side..][..3 * side]);
                }
            }
            tokens.copy_from_slice(&offsets);
            let of_patches = matrix_mut(&mut tokens[self.class_token.len()..], channels);
            multiply_add(matrix(&patches, patch_values), self.projection.view(), of_patches);
        }
    }

    /// The filters of the projection, in PyTorch's order.
    fn filters(&self) -> Vec<f32> {
        let patch = Layout::of(Map::photo(self.op.patch));
        let mut filters = Vec::new();
        for filter in self.projection.columns() {
            filters.extend((0..filter.len()).map(|at| filter[patch.offset(at)]));
        }
        filters
    }

    /// The tensors of an ordinary embedding that computes the same.
    pub(super) fn published(&self) -> Vec<Tensor> {
        let Embedding { patch, projection, class_token, positions, .. } = self.op;
        let channels = self.bias.len();
        let [weight, bias] = weight_and_bias(projection);
        let all_positions = [vec![0.0; self.class_token.len()], self.positions.clone()].concat();
        let mut tensors = vec![
            Tensor::new(&weight, &[channels, 3, patch, patch], &self.filters()),
            Tensor::new(&bias, &[channels], &self.bias),
        ];
        tensors.extend(
            class_token.map(|name| Tensor::new(name, &[1, 1, channels], &self.class_token)),
        );
        tensors.push(Tensor::new(positions, &self.op.positions_shape(channels), &all_positions));
        tensors
    }

    pub(super) fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        photo: Map,
        pixels: &OnnxValue,
    ) -> OnnxValue {
        let channels = self.bias.len();
        let side = self.op.patch;
        let grid = photo.height / side;
        let tokens = self.op.class_tokens() + grid * grid;

        let filters = graph.floats(&[channels, 3, side, side], &self.filters());
        let window =
            ["kernel_shape", "strides"].map(|name| (name, Attribute::Ints(vec![side as i64; 2])));
        let projected = graph.op_with("Conv", &[pixels, &filters], window);
        let mut planes = graph.reshape_samples(&projected, &[grid * grid]);

        if self.op.class_token.is_some() {
            // A column of zeros makes room for the class token.
            let pads = graph.ints(&[0, 1, 0, 0]);
            planes = graph.op("Pad", &[&planes, &pads]);
        }

        let by_channel = graph.reshape_samples(&planes, &[channels, tokens]);
        let by_token = graph.transpose(&by_channel, &[0, 2, 1]);
        let offsets = graph.floats(&[1, tokens, channels], &self.offsets(grid));
        let embedded = graph.op("Add", &[&by_token, &offsets]);
        graph.reshape_samples(&embedded, &[channels])
    }
}

/// Resizes the position embeddings of a grid of side `from` to one of side `to`, and adds them to its patches.
pub(crate) fn add_positions(positions: &[f32], from: usize, to: usize, patches: &mut [f32]) {
    let channels = positions.len() / (from * from);
    for (at, token) in patches.chunks_exact_mut(channels).enumerate() {
        for (row, down) in bicubic_taps(at / to, from, to) {
            for (column, across) in bicubic_taps(at % to, from, to) {
                let position = &positions[(row * from + column) * channels..];
                token.iter_mut().zip(position).for_each(|(sum, x)| *sum += down * across * x);
            }
        }
    }
}

/// The indices and weights for output `at`, when PyTorch resizes an axis of `from` values to `to`. Unlike the
/// resizing of photos, that has no antialiasing, and repeats the border.
fn bicubic_taps(at: usize, from: usize, to: usize) -> [(usize, f32); 4] {
    const A: f32 = -0.75;
    let centre = (at as f32 + 0.5) * from as f32 / to as f32 - 0.5;
    [-1.0, 0.0, 1.0, 2.0].map(|step| {
        let index = centre.floor() + step;
        let weight = match (index - centre).abs() {
            x @ ..1.0 => ((A + 2.0) * x - (A + 3.0)) * x * x + 1.0,
            x => A * (((x - 5.0) * x + 8.0) * x - 4.0),
        };
        ((index as usize).min(from - 1), weight)
    })
}
