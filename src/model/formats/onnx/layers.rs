//! The layers of a network as ONNX operations.
//!
//! Rule: use only operations that OpenCV also supports.

use ndarray::{Array2, linalg::kron};

use super::{
    graph::{Graph, Setting, Value},
    scaled,
};
use crate::{
    ff::{Head, Layer, Map, NetworkSpec, Objective, Shard, Tensor, whitening_filters},
    spec::SampleForm,
};

const EPSILON: f32 = 1e-5;

/// The tensors of a model by their names.
pub(super) struct Tensors<'a> {
    network: &'a NetworkSpec,
    all: &'a [Tensor],
}

impl<'a> Tensors<'a> {
    pub(super) fn new(network: &'a NetworkSpec, all: &'a [Tensor]) -> Self {
        Self { network, all }
    }

    /// A tensor as a constant. A model has every tensor of its spec.
    fn get(&self, graph: &mut Graph, name: &str) -> Value {
        match self.all.iter().find(|tensor| tensor.name == name) {
            Some(tensor) => graph.floats(&tensor.shape, &tensor.data),
            None => graph.floats(&[0], &[]),
        }
    }

    fn of(&self, graph: &mut Graph, layer: usize, name: &str) -> Value {
        self.get(graph, &format!("layers.{layer}.{name}"))
    }

    /// A dense layer's outputs before normalisation.
    fn dense(&self, graph: &mut Graph, layer: usize, rows: &Value) -> Value {
        let (weight, bias) = (self.of(graph, layer, "weight"), self.of(graph, layer, "bias"));
        let product = graph.linear(&[rows, &weight, &bias]);
        graph.op("Relu", &[&product])
    }

    /// The logits of a layer's head, which reads rows.
    fn head(&self, graph: &mut Graph, layer: usize, rows: &Value) -> Value {
        let weight = self.get(graph, &format!("heads.{layer}.weight"));
        graph.linear(&[rows, &weight])
    }

    /// The sum of the counted heads' logits, or their mean with the softmax objective.
    pub(super) fn by_heads(&self, graph: &mut Graph, mut rows: Value) -> Value {
        let mut logits = Vec::new();
        for layer in 0..self.network.depth() {
            let outputs = self.dense(graph, layer, &rows);
            rows = scaled(graph, &outputs, self.network.shards_per_layer);
            if self.network.counts(layer) {
                logits.push(self.head(graph, layer, &rows));
            }
        }
        let kind = if self.network.objective == Objective::Softmax { "Mean" } else { "Sum" };
        graph.op(kind, &logits.iter().collect::<Vec<_>>())
    }

    /// The goodness of each row over all layers that count.
    pub(super) fn goodness(&self, graph: &mut Graph, mut rows: Value) -> Value {
        let mut sums = Vec::new();
        for layer in 0..self.network.depth() {
            let outputs = self.dense(graph, layer, &rows);
            if self.network.counts(layer) {
                sums.push(graph.op_with(
                    "ReduceSumSquare",
                    &[&outputs],
                    [("axes", Setting::Ints(vec![1]))],
                ));
            }
            rows = scaled(graph, &outputs, self.network.shards_per_layer);
        }
        graph.op("Sum", &sums.iter().collect::<Vec<_>>())
    }

    /// The logits of the last layer's head, with batch normalisation.
    pub(super) fn by_maps(&self, graph: &mut Graph, form: &SampleForm, rows: Value) -> Value {
        let layers = self.network.layers.layers();
        let mut map = Map { channels: form.channels, height: form.height, width: form.width };
        let mut values =
            graph.reshape(&rows, &[0, map.channels as i64, map.height as i64, map.width as i64]);
        if self.network.whiten {
            values = whitened(graph, map, &values);
        }
        for (at, layer) in layers.iter().enumerate() {
            let name = format!("layers.{at}");
            if let Some(first) = self.network.layers.first_of_pair(at) {
                values = self.layer(graph, &format!("{name}.first"), &first, &values);
            }
            values = self.layer(graph, &name, layer, &values);
            map = self.network.layers.map(at + 1);
        }
        let (last, shards) = (layers.len() - 1, self.network.shards_per_layer);
        let (maps, output) = self.network.head_maps(Shard { layer: last, index: 0 });
        for (at, read) in maps.into_iter().enumerate() {
            let inputs = averaged(graph, map, read, shards, values);
            values = self.hidden(graph, last, at, &inputs);
            // Convolutions preserve height and width.
            map = if self.network.head == Head::Conv { read } else { output };
        }
        let inputs = averaged(graph, map, output, shards, values);
        let rows = graph.flatten(&inputs);
        self.head(graph, last, &rows)
    }

    /// The outputs of a layer whose tensors start with `name`.
    fn layer(&self, graph: &mut Graph, name: &str, layer: &Layer, values: &Value) -> Value {
        let values = self.pre_activations(graph, name, layer, values);
        let bias = format!("{name}.bias");
        let channels = self.all.iter().find(|it| it.name == bias).map_or(0, |it| it.data.len());
        let bias = self.get(graph, &bias);
        self.normalised(graph, name, &values, channels, &bias)
    }

    /// The ONNX form of each layer type.
    fn pre_activations(
        &self,
        graph: &mut Graph,
        name: &str,
        layer: &Layer,
        values: &Value,
    ) -> Value {
        let weight = self.get(graph, &format!("{name}.weight"));
        match layer {
            Layer::Dense(_) => {
                let rows = graph.flatten(values);
                graph.linear(&[&rows, &weight])
            }
            Layer::Convolution { pools, .. } => {
                let pads = [kernel(3), ("pads", Setting::Ints(vec![1; 4]))];
                let filtered = graph.op_with("Conv", &[values, &weight], pads);
                if *pools { pooled(graph, &filtered) } else { filtered }
            }
        }
    }

    /// Batch normalisation with the running statistics, then bias and ReLU.
    fn normalised(
        &self,
        graph: &mut Graph,
        of: &str,
        values: &Value,
        channels: usize,
        bias: &Value,
    ) -> Value {
        let [mean, variance] =
            ["running_mean", "running_var"].map(|name| self.get(graph, &format!("{of}.{name}")));
        let ones = graph.floats(&[channels], &vec![1.0; channels]);
        let inputs = [values, &ones, bias, &mean, &variance];
        let values =
            graph.op_with("BatchNormalization", &inputs, [("epsilon", Setting::Float(EPSILON))]);
        graph.op("Relu", &[&values])
    }

    /// A hidden layer of the head, as a convolution with one group per shard.
    fn hidden(&self, graph: &mut Graph, layer: usize, at: usize, values: &Value) -> Value {
        let shards = self.network.shards_per_layer;
        let name = format!("layers.{layer}.{}", ["head", "head.next"][at]);
        let weights = self.all.iter().find(|it| it.name == format!("{name}.weight"));
        let (units, read) = weights.map_or((0, 0), |it| (it.shape[0], it.shape[1]));
        let no_bias = graph.floats(&[units], &vec![0.0; units]);
        // A dense layer becomes a 1 x 1 convolution, because `Gemm` has no groups.
        let (side, values) = match weights.is_some_and(|it| it.shape.len() == 4) {
            true => (3, values.clone()),
            false => (1, reshaped(graph, values, &[shards * read, 1, 1])),
        };
        let weight = graph.floats(&[units, read, side, side], weights.map_or(&[], |it| &it.data));
        let pads = ("pads", Setting::Ints(vec![side as i64 / 2; 4]));
        let settings = [kernel(side as i64), pads, ("group", Setting::Int(shards as i64))];
        let filtered = graph.op_with("Conv", &[&values, &weight], settings);
        self.normalised(graph, &name, &filtered, units, &no_bias)
    }
}

fn kernel(side: i64) -> (&'static str, Setting) {
    ("kernel_shape", Setting::Ints(vec![side; 2]))
}

/// Reshapes to a batch of items with this shape.
fn reshaped(graph: &mut Graph, values: &Value, item: &[usize]) -> Value {
    let shape: Vec<i64> = [-1].into_iter().chain(item.iter().map(|it| *it as i64)).collect();
    graph.reshape(values, &shape)
}

/// Selects rows and columns of images.
fn gathered(graph: &mut Graph, pixels: &Value, [rows, columns]: [Vec<i64>; 2]) -> Value {
    let (rows, columns) = (graph.ints(&rows), graph.ints(&columns));
    let values = graph.op_with("Gather", &[pixels, &rows], [("axis", Setting::Int(2))]);
    graph.op_with("Gather", &[&values, &columns], [("axis", Setting::Int(3))])
}

fn pooled(graph: &mut Graph, values: &Value) -> Value {
    graph.op_with("MaxPool", &[values], [kernel(2), ("strides", Setting::Ints(vec![2; 2]))])
}

/// Average pooling from `map` to `read`, whose channels are those of one shard.
fn averaged(graph: &mut Graph, map: Map, read: Map, shards: usize, values: Value) -> Value {
    if (map.height, map.width) == (read.height, read.width) {
        return values;
    }
    let means = kron(&averages(map.height, read.height), &averages(map.width, read.width));
    let means = graph.floats(means.shape(), means.as_slice().unwrap_or_default());
    let planes = reshaped(graph, &values, &[map.height * map.width]);
    let planes = graph.linear(&[&planes, &means]);
    reshaped(graph, &planes, &[shards * read.channels, read.height, read.width])
}

/// The matrix that pools `side` positions to `count`.
fn averages(side: usize, count: usize) -> Array2<f32> {
    Array2::from_shape_fn((count, side), |(at, position)| {
        let window = at * side / count..((at + 1) * side).div_ceil(count);
        if window.contains(&position) { 1.0 / window.len() as f32 } else { 0.0 }
    })
}

/// Whitening, with the edge padded by replication.
fn whitened(graph: &mut Graph, image: Map, pixels: &Value) -> Value {
    let filters = whitening_filters(image.channels);
    let count = filters.len() / (4 * image.channels);
    let filters = graph.floats(&[count, image.channels, 2, 2], &filters);
    let indices = |size: usize| (0..=size).map(|at| at.min(size - 1) as i64).collect();
    let wider = gathered(graph, pixels, [image.height, image.width].map(indices));
    let values = graph.op_with("Conv", &[&wider, &filters], [kernel(2)]);
    graph.op("Relu", &[&values])
}

/// Stacks the views: original and mirrored, both shifted down-right, both shifted up-left.
pub(super) fn views(graph: &mut Graph, form: &SampleForm, count: usize, pixels: &Value) -> Value {
    let view = |view: usize| {
        let indices = |size: usize, is_mirrored: bool| {
            let (last, shift) = (size as i64 - 1, [0, 1, -1][view / 2 % 3]);
            // Padding by reflection.
            let from =
                (0..=last).map(|at: i64| (at - shift).abs()).map(|at| at.min(2 * last - at).max(0));
            from.map(|at| if is_mirrored { last - at } else { at }).collect()
        };
        gathered(graph, pixels, [indices(form.height, false), indices(form.width, view % 2 == 1)])
    };
    let inputs: Vec<Value> = (0..count).map(view).collect();
    graph.op_with("Concat", &inputs.iter().collect::<Vec<_>>(), [("axis", Setting::Int(0))])
}
