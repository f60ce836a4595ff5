//! The ONNX nodes of each operation.
//!
//! Rule: use only nodes that OpenCV and the exported web page also support.

use ndarray::linalg::kron;

use super::{Attribute, OnnxGraph, OnnxValue};
use crate::backbone::tokens::Adapter;
use crate::backbone::{FoldedConvolution, FrozenOp};
use crate::layer::averages::{Averages, averaging_matrix};
use crate::layer::pooling::OVERLAPPING;
use crate::layer::{Layer, Window};
use crate::network::Tensor;
use crate::ops::{ConvNormAct, Op};

const EPSILON: f32 = 1e-5;

/// Where a list of operations has its weights.
#[derive(Clone, Copy)]
pub(crate) enum Weights<'a> {
    /// A frozen stage: by operation.
    Frozen { frozen: &'a [FrozenOp], adapters: &'a [Option<Adapter<'a>>] },
    /// A trained layer.
    Layer(LayerTensors<'a>),
    /// The heads of a layer's shards, side by side.
    Heads { tensors: LayerTensors<'a>, shards: usize },
}

/// The tensors of one layer of a model.
#[derive(Clone, Copy)]
pub(crate) struct LayerTensors<'a> {
    pub(super) tensors: &'a [Tensor],
    pub(super) layer: usize,
}

impl<'a> LayerTensors<'a> {
    fn find(self, name: &str) -> &'a Tensor {
        let name = format!("layers.{}.{name}", self.layer);
        let found = self.tensors.iter().find(|tensor| tensor.name == name);
        found.expect("a model has every tensor of its spec")
    }

    fn constant(self, graph: &mut impl OnnxGraph, name: &str) -> OnnxValue {
        let tensor = self.find(name);
        graph.floats(&tensor.shape, &tensor.data)
    }

    /// A gain or bias, or `absent` for each channel if the operation has none.
    fn per_channel(
        self,
        graph: &mut impl OnnxGraph,
        op: &ConvNormAct,
        name: Option<&str>,
        absent: f32,
    ) -> OnnxValue {
        let channels = self.find(&op.names.statistic("running_mean")).data.len();
        match name {
            Some(name) => self.constant(graph, name),
            None => graph.floats(&[channels], &vec![absent; channels]),
        }
    }
}

/// Adds a list of operations to a graph, and returns its output.
pub(crate) fn write_ops(
    graph: &mut impl OnnxGraph,
    ops: &[Op],
    weights: Weights<'_>,
    input: OnnxValue,
) -> OnnxValue {
    let mut values = vec![None; ops.len() + 1];
    values[0] = Some(input);
    Writer { graph, ops, weights, values }.value(ops.len())
}

struct Writer<'a, G> {
    graph: &'a mut G,
    ops: &'a [Op],
    weights: Weights<'a>,
    /// The values that are in the graph already, by number.
    values: Vec<Option<OnnxValue>>,
}

impl<G: OnnxGraph> Writer<'_, G> {
    /// A value's nodes are written when it is first needed.
    fn value(&mut self, number: usize) -> OnnxValue {
        if let Some(written) = &self.values[number] {
            return written.clone();
        }

        let at = number - 1;
        let op = self.ops[at];
        let input = self.value(op.input());
        let output = match op {
            Op::ConvNormAct(op) => self.conv_norm_act(&op, at, &input),
            Op::AveragePool { pooling, .. } => self.average_pool(pooling, &input),
            Op::Tokens(op) => {
                let Weights::Frozen { frozen, adapters } = self.weights else {
                    unreachable!("a transformer's weights are frozen")
                };
                let adapter = adapters.get(at).copied().flatten();
                let output = frozen[at].tokens().write_onnx(self.graph, &op, adapter, &input);
                self.add_shortcut(output, op.shortcut())
            }
        };
        self.values[number] = Some(output.clone());
        output
    }

    fn add_shortcut(&mut self, output: OnnxValue, shortcut: Option<usize>) -> OnnxValue {
        let Some(shortcut) = shortcut else { return output };
        let shortcut = self.value(shortcut);
        self.graph.op("Add", &[&output, &shortcut])
    }

    fn conv_norm_act(&mut self, op: &ConvNormAct, at: usize, input: &OnnxValue) -> OnnxValue {
        let graph = &mut *self.graph;
        let mut output = match self.weights {
            Weights::Frozen { frozen, .. } => {
                folded_convolution(graph, frozen[at].convolution(), input)
            }
            Weights::Layer(tensors) => {
                let products = layer_product(graph, op, tensors, input);
                let bias = tensors.per_channel(graph, op, op.names.bias, 0.0);
                batch_norm(graph, op, tensors, &products, &bias)
            }
            Weights::Heads { tensors, shards } => {
                let bias = tensors.per_channel(graph, op, op.names.bias, 0.0);
                let products = grouped_product(graph, tensors.find(op.names.weight), shards, input);
                batch_norm(graph, op, tensors, &products, &bias)
            }
        };

        output = self.add_shortcut(output, op.shortcut);
        if op.has_relu {
            output = self.graph.op("Relu", &[&output]);
        }
        if op.pools {
            output = self.graph.op_with("MaxPool", &[&output], attributes_of(OVERLAPPING));
        }
        output
    }

    /// A matrix product, because ONNX has no adaptive pooling.
    fn average_pool(&mut self, pooling: Averages, input: &OnnxValue) -> OnnxValue {
        let Averages { input: from, output: to } = pooling;
        let shards = if let Weights::Heads { shards, .. } = self.weights { shards } else { 1 };
        let down = averaging_matrix(from.height, to.height);
        let across = averaging_matrix(from.width, to.width);
        let means = kron(&down, &across);
        let means = self.graph.floats(means.shape(), means.as_slice().unwrap_or_default());
        let planes = self.graph.reshape_samples(input, &[from.positions()]);
        let planes = self.graph.linear(&[&planes, &means]);
        self.graph.reshape_samples(&planes, &[shards * to.channels, to.height, to.width])
    }
}

fn folded_convolution(
    graph: &mut impl OnnxGraph,
    convolution: &FoldedConvolution,
    input: &OnnxValue,
) -> OnnxValue {
    let weight = convolution.write_filters(graph);
    let bias = graph.floats(&[convolution.bias().len()], convolution.bias());
    graph.op_with("Conv", &[input, &weight, &bias], attributes_of(convolution.window()))
}

fn layer_product(
    graph: &mut impl OnnxGraph,
    op: &ConvNormAct,
    tensors: LayerTensors<'_>,
    input: &OnnxValue,
) -> OnnxValue {
    let Some(product) = op.product else { return input.clone() };
    let weight = tensors.constant(graph, op.names.weight);
    match product.layer {
        Layer::Dense(_) => {
            let rows = graph.flatten(input);
            graph.linear(&[&rows, &weight])
        }
        Layer::Convolution { pools, .. } => {
            let [kernel, strides, pads] = attributes_of(product.window);
            let strides = (product.window.stride > 1).then_some(strides);
            let attributes = [kernel, pads].into_iter().chain(strides);
            let filtered = graph.op_with("Conv", &[input, &weight], attributes);
            if !pools {
                return filtered;
            }
            let [kernel, strides, _] = attributes_of(Window { side: 2, stride: 2 });
            graph.op_with("MaxPool", &[&filtered], [kernel, strides])
        }
    }
}

/// A convolution with one group per shard. A dense product becomes one of 1 x 1, because `Gemm` has no groups.
fn grouped_product(
    graph: &mut impl OnnxGraph,
    weights: &Tensor,
    shards: usize,
    input: &OnnxValue,
) -> OnnxValue {
    let outputs = weights.shape[0];
    let inputs = weights.shape[1];
    let (side, input) = match weights.shape.get(2) {
        Some(side) => (*side, input.clone()),
        None => (1, graph.reshape_samples(input, &[shards * inputs, 1, 1])),
    };
    let weight = graph.floats(&[outputs, inputs, side, side], &weights.data);
    let [kernel, _, pads] = attributes_of(Window { side, stride: 1 });
    let group = ("group", Attribute::Int(shards as i64));
    graph.op_with("Conv", &[&input, &weight], [kernel, pads, group])
}

/// Batch normalisation with the running statistics.
fn batch_norm(
    graph: &mut impl OnnxGraph,
    op: &ConvNormAct,
    tensors: LayerTensors<'_>,
    products: &OnnxValue,
    bias: &OnnxValue,
) -> OnnxValue {
    let mean = tensors.constant(graph, &op.names.statistic("running_mean"));
    let variance = tensors.constant(graph, &op.names.statistic("running_var"));
    let gain = tensors.per_channel(graph, op, op.names.gain, 1.0);
    let inputs = [products, &gain, bias, &mean, &variance];
    graph.op_with("BatchNormalization", &inputs, [("epsilon", Attribute::Float(EPSILON))])
}

fn attributes_of(Window { side, stride }: Window) -> [(&'static str, Attribute); 3] {
    let ints = |number: usize, count: usize| Attribute::Ints(vec![number as i64; count]);
    [("kernel_shape", ints(side, 2)), ("strides", ints(stride, 2)), ("pads", ints(side / 2, 4))]
}
