//! The layers of a network with batch normalisation as ONNX nodes.

use super::nodes::{LayerTensors, Weights, write_ops};
use super::{OnnxGraph, OnnxValue};
use crate::map::Layout;
use crate::network::Tensor;
use crate::shard::goodness_head::GoodnessHead;
use crate::spec::NetworkSpec;

impl NetworkSpec {
    /// Adds the last layer's goodness head to a graph, after [`NetworkSpec::write_onnx`]; `None` if its head has weights.
    #[doc(hidden)]
    pub fn write_goodness_head(
        &self,
        graph: &mut impl OnnxGraph,
        outputs: &OnnxValue,
    ) -> Option<OnnxValue> {
        let head = GoodnessHead::new(self, self.top_shard())?;
        Some(head.write_onnx(graph, outputs, self.shards_per_layer))
    }

    /// Adds the layers and the last head to a graph, and returns the input of that head's output layer.
    ///
    /// # Panics
    /// If `tensors` are not those of a model with this spec and batch normalisation.
    #[doc(hidden)]
    pub fn write_onnx(
        &self,
        graph: &mut impl OnnxGraph,
        tensors: &[Tensor],
        mut below: OnnxValue,
    ) -> OnnxValue {
        for layer in 0..self.depth() {
            // A model's tensors join the shards, so each layer is written whole.
            let input = Layout::of(self.input(layer).map);
            let ops = self.layers.ops(layer, input, 1).unwrap_or_default();
            below = write_ops(graph, &ops, Weights::Layer(LayerTensors { tensors, layer }), below);
        }
        let top = self.top_shard();
        let tensors = LayerTensors { tensors, layer: top.layer };
        let weights = Weights::Heads { tensors, shards: self.shards_per_layer };
        write_ops(graph, &self.head_ops(top).finish(), weights, below)
    }
}
