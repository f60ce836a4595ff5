//! The layers of a network as ONNX operations.
//!
//! Rule: use only operations that OpenCV also supports.

use super::graph::Graph;
use crate::{
    ff::{
        Attribute, Map, NetworkSpec, Objective, OnnxGraph as _, OnnxValue, Tensor,
        whitening_filters,
    },
    spec::SampleForm,
};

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
    fn get(&self, graph: &mut Graph, name: &str) -> OnnxValue {
        match self.all.iter().find(|tensor| tensor.name == name) {
            Some(tensor) => graph.floats(&tensor.shape, &tensor.data),
            None => graph.floats(&[0], &[]),
        }
    }

    fn of(&self, graph: &mut Graph, layer: usize, name: &str) -> OnnxValue {
        self.get(graph, &format!("layers.{layer}.{name}"))
    }

    /// A dense layer's outputs before normalisation.
    fn dense(&self, graph: &mut Graph, layer: usize, rows: &OnnxValue) -> OnnxValue {
        let weight = self.of(graph, layer, "weight");
        let bias = self.of(graph, layer, "bias");
        let product = graph.linear(&[rows, &weight, &bias]);
        graph.op("Relu", &[&product])
    }

    /// Normalises the outputs of each shard of a layer.
    fn scaled(&self, graph: &mut Graph, rows: &OnnxValue) -> OnnxValue {
        let goodness = self.network.layers.contrast().goodness;
        match self.network.shards_per_layer {
            1 => goodness.write_scaled(graph, rows),
            shards => {
                let parts = graph.reshape(rows, &[0, shards as i64, -1]);
                let parts = goodness.write_scaled(graph, &parts);
                graph.flatten(&parts)
            }
        }
    }

    /// The logits of a layer's head, which reads rows.
    fn head(&self, graph: &mut Graph, layer: usize, rows: &OnnxValue) -> OnnxValue {
        let weight = self.get(graph, &format!("heads.{layer}.weight"));
        graph.linear(&[rows, &weight])
    }

    /// The sum of the counted heads' logits, or their mean with the softmax objective.
    pub(super) fn by_heads(&self, graph: &mut Graph, mut rows: OnnxValue) -> OnnxValue {
        let mut logits = Vec::new();
        for layer in 0..self.network.depth() {
            let outputs = self.dense(graph, layer, &rows);
            rows = self.scaled(graph, &outputs);
            if self.network.counts(layer) {
                logits.push(self.head(graph, layer, &rows));
            }
        }
        let kind = if self.network.objective == Objective::Softmax { "Mean" } else { "Sum" };
        graph.op(kind, &logits.iter().collect::<Vec<_>>())
    }

    /// The goodness of each row over all layers that count.
    pub(super) fn goodness(&self, graph: &mut Graph, mut rows: OnnxValue) -> OnnxValue {
        let mut sums = Vec::new();
        for layer in 0..self.network.depth() {
            let outputs = self.dense(graph, layer, &rows);
            if self.network.counts(layer) {
                let width = self.network.layers.map(layer + 1).values();
                sums.push(
                    self.network.layers.contrast().goodness.write_sum(graph, &outputs, width),
                );
            }
            rows = self.scaled(graph, &outputs);
        }
        graph.op("Sum", &sums.iter().collect::<Vec<_>>())
    }

    /// The logits of the last layer's head, with batch normalisation.
    pub(super) fn by_maps(
        &self,
        graph: &mut Graph,
        form: &SampleForm,
        rows: OnnxValue,
    ) -> OnnxValue {
        let map = Map { channels: form.channels, height: form.height, width: form.width };
        let mut images =
            graph.reshape(&rows, &[0, map.channels as i64, map.height as i64, map.width as i64]);
        if self.network.whiten {
            images = whitened(graph, map, &images);
        }
        let features = self.network.write_onnx(graph, self.all, images);
        if let Some(logits) = self.network.write_goodness_head(graph, &features) {
            return logits;
        }
        let rows = graph.flatten(&features);
        self.head(graph, self.network.top_shard().layer, &rows)
    }
}

/// Selects rows and columns of images.
fn gathered(graph: &mut Graph, pixels: &OnnxValue, [rows, columns]: [Vec<i64>; 2]) -> OnnxValue {
    let rows = graph.ints(&rows);
    let columns = graph.ints(&columns);
    let values = graph.op_with("Gather", &[pixels, &rows], [("axis", Attribute::Int(2))]);
    graph.op_with("Gather", &[&values, &columns], [("axis", Attribute::Int(3))])
}

/// Whitening, with the edge padded by replication.
fn whitened(graph: &mut Graph, image: Map, pixels: &OnnxValue) -> OnnxValue {
    let filters = whitening_filters(image.channels);
    let count = filters.len() / (4 * image.channels);
    let filters = graph.floats(&[count, image.channels, 2, 2], &filters);
    let indices = [image.height, image.width]
        .map(|size| (0..=size).map(|at| at.min(size - 1) as i64).collect());
    let wider = gathered(graph, pixels, indices);
    let values =
        graph.op_with("Conv", &[&wider, &filters], [("kernel_shape", Attribute::Ints(vec![2, 2]))]);
    graph.op("Relu", &[&values])
}

/// The indices of a shifted axis, padded by reflection.
fn shifted_indices(size: usize, shift: i64) -> impl Iterator<Item = i64> {
    let last = size as i64 - 1;
    (0..=last).map(move |at| (at - shift).abs()).map(move |at| at.min(2 * last - at).max(0))
}

/// Stacks the views: original and mirrored, both shifted down-right, both shifted up-left.
pub(super) fn views(
    graph: &mut Graph,
    form: &SampleForm,
    count: usize,
    pixels: &OnnxValue,
) -> OnnxValue {
    let mut inputs = Vec::new();
    for view in 0..count {
        let shift = [0, 1, -1][view / 2 % 3];
        let rows = shifted_indices(form.height, shift);
        let columns = shifted_indices(form.width, shift);
        let last = form.width as i64 - 1;
        let columns = columns.map(|at| if view % 2 == 1 { last - at } else { at });
        inputs.push(gathered(graph, pixels, [rows.collect(), columns.collect()]));
    }
    graph.op_with("Concat", &inputs.iter().collect::<Vec<_>>(), [("axis", Attribute::Int(0))])
}
