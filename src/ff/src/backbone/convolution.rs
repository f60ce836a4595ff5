//! A convolution of a pretrained network, with its batch normalisation folded in. It is never trained.

use ndarray::Array2;

use crate::map::Map;
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::matrix::{matrix, matrix_mut};
use crate::numerics::multiply::multiply;

/// PyTorch's default for batch normalisation.
const EPSILON: f64 = 1e-5;
/// Positions whose patches are multiplied at a time, so that they stay in the cache.
const TILE: usize = 384;

/// A feature map, stored by row, column and channel.
pub(super) struct Activations {
    pub(super) map: Map,
    pub(super) values: Vec<f32>,
}

/// Square filters and their bias. The input is padded with `side / 2` zeros.
#[derive(Debug)]
pub struct FoldedConvolution {
    side: usize,
    stride: usize,
    /// (Row, column, input channel) x filters.
    weights: Array2<f32>,
    bias: Vec<f32>,
}

impl FoldedConvolution {
    /// Folds the tensors `NORM.*` into `NAME.weight`, which has `shape` in PyTorch's order.
    pub(super) fn load(
        tensors: &[Tensor],
        [name, norm]: [&str; 2],
        shape: [usize; 4],
        stride: usize,
    ) -> Result<Self, NetworkError> {
        let [filters, inputs, side, _] = shape;
        let weights = find_tensor(tensors, &format!("{name}.weight"), &shape)?;
        let [gain, shift, mean, variance] = ["weight", "bias", "running_mean", "running_var"]
            .map(|part| find_tensor(tensors, &format!("{norm}.{part}"), &[filters]));
        let scale = |(gain, variance): (&f32, &f32)| {
            f64::from(*gain) / (f64::from(variance.max(0.0)) + EPSILON).sqrt()
        };
        let scales: Vec<f64> = gain?.iter().zip(variance?).map(scale).collect();
        let bias = shift?.iter().zip(mean?).zip(&scales);
        let bias = bias
            .map(|((shift, mean), scale)| (f64::from(*shift) - f64::from(*mean) * scale) as f32);
        let mut folded = Array2::zeros((side * side * inputs, filters));
        let all = weights.chunks_exact(folded.nrows()).zip(&scales);
        for (mut column, (filter, scale)) in folded.columns_mut().into_iter().zip(all) {
            for (input, taps) in filter.chunks_exact(side * side).enumerate() {
                for (tap, weight) in taps.iter().enumerate() {
                    column[tap * inputs + input] = (f64::from(*weight) * scale) as f32;
                }
            }
        }
        Ok(Self { side, stride, weights: folded, bias: bias.collect() })
    }

    /// The distance between the input positions of neighbouring outputs.
    #[must_use]
    pub fn stride(&self) -> usize {
        self.stride
    }

    /// One value for each filter.
    #[must_use]
    pub fn bias(&self) -> &[f32] {
        &self.bias
    }

    /// The filters in PyTorch's order: filter, input channel, row, column.
    #[must_use]
    pub fn filters(&self) -> Tensor {
        let (taps, rows) = (self.side * self.side, self.weights.nrows());
        let inputs = rows / taps;
        let columns = self.weights.columns().into_iter();
        let data =
            columns.flat_map(|it| (0..rows).map(move |at| it[at % taps * inputs + at / taps]));
        let shape = vec![self.bias.len(), inputs, self.side, self.side];
        Tensor { name: "weight".to_owned(), shape, data: data.collect() }
    }

    /// The pre-activations, with the bias. `patches` is scratch memory.
    pub(super) fn apply(&self, input: &Activations, patches: &mut Vec<f32>) -> Activations {
        let [height, width] =
            [input.map.height, input.map.width].map(|it| it.div_ceil(self.stride));
        let (rows, channels) = self.weights.dim();
        let mut values = vec![0.0; height * width * channels];
        for (tile, outputs) in values.chunks_mut(TILE * channels).enumerate() {
            let size = outputs.len() / channels * rows;
            patches.resize(patches.len().max(size), 0.0);
            for (position, patch) in (tile * TILE..).zip(patches[..size].chunks_exact_mut(rows)) {
                self.gather(input, [position / width, position % width], patch);
            }
            multiply(
                matrix(&patches[..size], rows),
                self.weights.view(),
                matrix_mut(outputs, channels),
            );
            for position in outputs.chunks_exact_mut(channels) {
                position.iter_mut().zip(&self.bias).for_each(|(x, bias)| *x += bias);
            }
        }
        Activations { map: Map { channels, height, width }, values }
    }

    /// Copies the inputs of one output position.
    fn gather(&self, input: &Activations, position: [usize; 2], patch: &mut [f32]) {
        let Map { channels, height, width } = input.map;
        let ([y, x], padding) = (position.map(|it| it * self.stride), self.side / 2);
        let (left, right) = (x.saturating_sub(padding), width.min(x + padding + 1));
        for (padded, to) in (y..).zip(patch.chunks_exact_mut(self.side * channels)) {
            let row = padded.checked_sub(padding).filter(|row| *row < height);
            if row.is_none() || right - left < self.side {
                to.fill(0.0);
            }
            if let Some(row) = row {
                let from = &input.values
                    [(row * width + left) * channels..(row * width + right) * channels];
                to[(left + padding - x) * channels..][..from.len()].copy_from_slice(from);
            }
        }
    }
}
