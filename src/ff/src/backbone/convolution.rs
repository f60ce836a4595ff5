//! A convolution of a pretrained network, with its batch normalisation folded in. It is never trained.

use std::sync::Arc;

use ndarray::{Array2, ArrayView1};

use super::fidelity::Fidelity;
use super::frozen::compact::CompactModule;
use crate::layer::{Layer, PackedFilters, ProductSpec, Window};
use crate::map::Map;
use crate::network::{NetworkError, Tensor, find_tensor};
use crate::numerics::matrix::{flat_mut, matrix};
use crate::numerics::reductions::{byte, nearest};
use crate::numerics::{Buffers, Inline};
use crate::onnx::{OnnxGraph, OnnxValue};

/// PyTorch's default for batch normalisation.
const EPSILON: f64 = 1e-5;

/// Square filters and their bias. The input is padded with `side / 2` zeros.
#[derive(Debug, Clone)]
pub struct FoldedConvolution {
    window: Window,
    /// (Row, column, input channel) x filters.
    weights: Arc<Array2<f32>>,
    bias: Vec<f32>,
    /// Set if it multiplies 8-bit integers. `weights` are then rounded alike.
    packed: Option<Arc<PackedFilters>>,
}

impl FoldedConvolution {
    /// Folds the tensors `NORM.*` into `NAME.weight`.
    pub(super) fn load(
        tensors: &[Tensor],
        [name, norm]: [&str; 2],
        [filters, inputs]: [usize; 2],
        window: Window,
    ) -> Result<Self, NetworkError> {
        let side = window.side;
        let weights =
            find_tensor(tensors, &format!("{name}.weight"), &[filters, inputs, side, side])?;
        let of_norm = |part: &str| find_tensor(tensors, &format!("{norm}.{part}"), &[filters]);
        let gains = of_norm("weight")?;
        let variances = of_norm("running_var")?;
        let shifts = of_norm("bias")?;
        let means = of_norm("running_mean")?;
        let scales: Vec<f64> = gains
            .iter()
            .zip(variances)
            .map(|(gain, variance)| {
                f64::from(*gain) / (f64::from(variance.max(0.0)) + EPSILON).sqrt()
            })
            .collect();
        let bias = (0..filters)
            .map(|at| (f64::from(shifts[at]) - f64::from(means[at]) * scales[at]) as f32);

        let mut folded = Array2::zeros((side * side * inputs, filters));
        let all = weights.chunks_exact(folded.nrows()).zip(&scales);
        for (mut column, (filter, scale)) in folded.columns_mut().into_iter().zip(all) {
            for (input, taps) in filter.chunks_exact(side * side).enumerate() {
                for (tap, weight) in taps.iter().enumerate() {
                    column[tap * inputs + input] = (f64::from(*weight) * scale) as f32;
                }
            }
        }
        Ok(Self { window, weights: Arc::new(folded), bias: bias.collect(), packed: None })
    }

    /// This convolution with integer products, for inputs with the channels of `input` that are not negative.
    pub(super) fn quantized(mut self, input: Map) -> Self {
        let packed = PackedFilters::new(&self.weights, input, self.window);
        for row in flat_mut(Arc::make_mut(&mut self.weights)).chunks_exact_mut(self.bias.len()) {
            for (weight, scale) in row.iter_mut().zip(packed.scales()) {
                *weight = steps(*weight, *scale) * scale;
            }
        }
        Self { packed: Some(Arc::new(packed)), ..self }
    }

    /// A convolution with integer products, from the compact form.
    pub(super) fn from_compact(compact: &CompactModule<'_>, input: Map, window: Window) -> Self {
        let mut weights = matrix(compact.integers, compact.scales.len()).to_owned();
        // The largest integer of each filter is the top one, so packing rounds nothing.
        let packed = PackedFilters::new(&weights, input, window).with_scales(compact.scales);
        weights *= &ArrayView1::from(compact.scales);
        Self {
            window,
            weights: Arc::new(weights),
            bias: compact.bias.to_vec(),
            packed: Some(Arc::new(packed)),
        }
    }

    /// Its tensors in the compact form; `None` if it multiplies floats.
    pub(super) fn compact(&self, name: &str) -> Option<Vec<Tensor>> {
        let scales = self.packed.as_ref()?.scales();
        let scaled = self.weights.iter().zip(scales.iter().cycle());
        let integers: Vec<f32> = scaled.map(|(weight, scale)| steps(*weight, *scale)).collect();
        let module = CompactModule { integers: &integers, scales, bias: &self.bias };
        Some(module.to_tensors(name, self.weights.dim().into()))
    }

    pub(crate) fn window(&self) -> Window {
        self.window
    }

    /// Adds the filters that it multiplies with to a graph.
    pub(crate) fn write_filters(&self, graph: &mut impl OnnxGraph) -> OnnxValue {
        let Tensor { shape, data, .. } = self.filters();
        let Some(packed) = &self.packed else { return graph.floats(&shape, &data) };
        let mut bytes = Vec::new();
        for (filter, scale) in data.chunks_exact(self.weights.nrows()).zip(packed.scales()) {
            bytes.extend(filter.iter().map(|weight| byte(steps(*weight, *scale))));
        }
        graph.quantized(&shape, bytes, packed.scales())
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
        let taps = side * side;
        let rows = self.weights.nrows();
        let inputs = rows / taps;
        let columns = self.weights.columns().into_iter();
        let data = columns
            .flat_map(|filter| (0..rows).map(move |at| filter[at % taps * inputs + at / taps]));
        let shape = vec![self.bias.len(), inputs, side, side];
        Tensor { name: "weight".to_owned(), shape, data: data.collect() }
    }

    /// The pre-activations, with the bias. Both matrices have a row per photo.
    pub(super) fn apply(
        &self,
        input_map: Map,
        inputs: &Array2<f32>,
        fidelity: Fidelity,
        buffers: &mut Buffers,
    ) -> Array2<f32> {
        let layer = Layer::Convolution { channels: self.bias.len(), pools: false };
        let product = ProductSpec { window: self.window, ..layer.on(input_map) };
        let mut outputs = buffers.take((inputs.nrows(), product.output().values()));

        if let Some(packed) = &self.packed
            && fidelity == Fidelity::Fast
        {
            packed.forward(input_map, inputs, &mut outputs, buffers);
        } else {
            product.with(|op| op.forward(&self.weights, inputs, &mut outputs, buffers, &Inline));
        }
        for position in flat_mut(&mut outputs).chunks_exact_mut(self.bias.len()) {
            position.iter_mut().zip(&self.bias).for_each(|(x, bias)| *x += bias);
        }
        outputs
    }
}

/// The integer that stands for a weight.
fn steps(weight: f32, scale: f32) -> f32 {
    if scale > 0.0 { nearest(weight * (1.0 / scale)) } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Key, Purpose};

    #[test]
    fn a_folded_convolution_equals_its_definition() {
        let mut stream = Key::new(1, Purpose::Data).stream();
        for (side, stride) in [(7, 2), (3, 1), (3, 2), (1, 2)] {
            let mut tensor = |name: &str, shape: &[usize]| {
                let data = (0..shape.iter().product()).map(|_| 0.1 + stream.unit()).collect();
                Tensor { name: name.to_owned(), shape: shape.to_vec(), data }
            };
            let mut tensors = vec![tensor("c.weight", &[3, 2, side, side])];
            tensors.extend(
                ["n.weight", "n.bias", "n.running_mean", "n.running_var"]
                    .map(|name| tensor(name, &[3])),
            );
            let map = Map { channels: 2, height: 42, width: 40 };
            let values = tensor("", &[map.values()]).data;
            let input = Array2::from_shape_vec((1, map.values()), values).unwrap();
            let folded =
                FoldedConvolution::load(&tensors, ["c", "n"], [3, 2], Window { side, stride })
                    .unwrap();
            let found = folded.apply(map, &input, Fidelity::Fast, &mut Buffers::default());
            assert_eq!(found.dim(), (1, 3 * (42 / stride) * (40 / stride)));
            for (at, found) in found.iter().enumerate() {
                let filter = at % 3;
                let y = at / 3 / (40 / stride);
                let x = at / 3 % (40 / stride);
                let term = |tap: usize| {
                    let y = (y * stride + tap / side % side)
                        .checked_sub(side / 2)
                        .filter(|y| *y < 42)?;
                    let x = (x * stride + tap % side).checked_sub(side / 2).filter(|x| *x < 40)?;
                    let value = input[[0, (y * 40 + x) * 2 + tap / (side * side)]];
                    Some(value * tensors[0].data[filter * 2 * side * side + tap])
                };
                let sum: f32 = (0..2 * side * side).filter_map(term).sum();
                let [gain, shift, mean, variance] =
                    [1, 2, 3, 4].map(|index| tensors[index].data[filter]);
                let expected = (sum - mean) / (variance + 1e-5).sqrt() * gain + shift;
                assert!(
                    (found - expected).abs() < 1e-3,
                    "{side} {stride} {at}: {found} {expected}"
                );
            }
        }
    }
}
