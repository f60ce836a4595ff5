//! A convolution of a pretrained network, with its batch normalisation folded in. It is never trained.

use ndarray::Array2;

use crate::layer::{Layer, ProductSpec, Window};
use crate::map::Map;
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::matrix::flat_mut;
use crate::numerics::{Buffers, Inline};

/// PyTorch's default for batch normalisation.
const EPSILON: f64 = 1e-5;

/// Feature maps with a row per photo, each stored by row, column and channel.
pub(super) struct Maps {
    pub(super) map: Map,
    pub(super) values: Array2<f32>,
}

/// Square filters and their bias. The input is padded with `side / 2` zeros.
#[derive(Debug)]
pub struct FoldedConvolution {
    window: Window,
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
        Ok(Self { window: Window { side, stride }, weights: folded, bias: bias.collect() })
    }

    /// The distance between the input positions of neighbouring outputs.
    #[must_use]
    pub fn stride(&self) -> usize {
        self.window.stride
    }

    /// One value for each filter.
    #[must_use]
    pub fn bias(&self) -> &[f32] {
        &self.bias
    }

    /// The filters in PyTorch's order: filter, input channel, row, column.
    #[must_use]
    pub fn filters(&self) -> Tensor {
        let side = self.window.side;
        let (taps, rows) = (side * side, self.weights.nrows());
        let inputs = rows / taps;
        let columns = self.weights.columns().into_iter();
        let data =
            columns.flat_map(|it| (0..rows).map(move |at| it[at % taps * inputs + at / taps]));
        let shape = vec![self.bias.len(), inputs, side, side];
        Tensor { name: "weight".to_owned(), shape, data: data.collect() }
    }

    /// The pre-activations, with the bias.
    pub(super) fn apply(&self, input: &Maps, buffers: &mut Buffers) -> Maps {
        let layer = Layer::Convolution { channels: self.bias.len(), pools: false };
        let product = ProductSpec { window: self.window, ..layer.on(input.map) };
        let map = product.output();
        let mut values = buffers.take((input.values.nrows(), map.values()));
        product.with(|it| it.forward(&self.weights, &input.values, &mut values, buffers, &Inline));
        for position in flat_mut(&mut values).chunks_exact_mut(map.channels) {
            position.iter_mut().zip(&self.bias).for_each(|(x, bias)| *x += bias);
        }
        Maps { map, values }
    }
}
