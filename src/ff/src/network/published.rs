//! A tuned network with the tensor names under which its pretrained weights are published.

use std::collections::BTreeMap;

use super::named_tensor::{Tensor, find_tensor};
use super::{Network, NetworkError};
use crate::backbone::FrozenNetwork;
use crate::backbone::tokens::Adapter;
use crate::numerics::matrix::flat;
use crate::onnx::{Attribute, OnnxGraph, OnnxValue};
use crate::ops::Op;
use crate::shard::batch_norm::scale;
use crate::spec::NetworkSpec;

/// The published name of each tensor of the stages. Those of the heads have none.
fn published_names(spec: &NetworkSpec) -> BTreeMap<String, String> {
    let Some(pretrained) = spec.layers.pretrained() else { return BTreeMap::new() };
    pretrained.published_names(&spec.layers.channels()).into_iter().collect()
}

impl Network {
    /// A network whose stages have published weights, and whose heads are new.
    ///
    /// # Errors
    /// If the spec is invalid, or a tensor is missing, has the wrong shape or is not finite.
    pub fn from_published(spec: NetworkSpec, tensors: &[Tensor]) -> Result<Self, NetworkError> {
        spec.check()?;
        let names = published_names(&spec);
        Self::init(spec).with_tensors(|name, shape| {
            names.get(name).map(|published| find_tensor(tensors, published, shape)).transpose()
        })
    }

    /// The tensors of the ordinary network that gives the same answers; `None` unless the layers are stages
    /// with all their weights. The last two are the weight and bias of its classifier.
    #[must_use]
    pub fn to_published(&self) -> Option<Vec<Tensor>> {
        let pretrained = self.spec().layers.pretrained()?;
        let mut tensors = Vec::new();
        if pretrained.tuning.freezes_weights {
            let frozen = self.spec().layers.frozen()?;
            for (layer, adapters) in self.adapters().into_iter().enumerate() {
                for (at, (op, adapter)) in self.spec().ops(layer).iter().zip(adapters).enumerate() {
                    let Op::Tokens(op) = op else { return None };
                    tensors.extend(frozen.token_op(layer, at)?.published(op, adapter));
                }
                tensors.extend(frozen.published_head(layer, self.spec().layers.map(1)));
            }
        } else {
            let mut names = published_names(self.spec());
            let renamed =
                |tensor: Tensor| Some(Tensor { name: names.remove(&tensor.name)?, ..tensor });
            tensors.extend(self.tensors().into_iter().filter_map(renamed));
        }
        tensors.extend(folded_head(self, pretrained.classifier, true)?);
        Some(tensors)
    }

    /// Adds the nodes from `pixels`, which are 0 to 255, to the logits. `None` where [`Network::to_published`] is.
    #[doc(hidden)]
    pub fn write_stages(
        &self,
        graph: &mut impl OnnxGraph,
        pixels: &OnnxValue,
    ) -> Option<OnnxValue> {
        let layers = &self.spec().layers;
        let pretrained = layers.pretrained()?;
        let pooled = if pretrained.tuning.has_joint_head {
            let frozen = layers.frozen()?;
            let maps = frozen.write_onnx(graph, layers.map(0), &self.adapters(), pixels);
            let each: Vec<_> = maps
                .iter()
                .enumerate()
                .map(|(group, tokens)| frozen.write_pooled(graph, group, layers.map(1), tokens))
                .collect();
            graph.op_with("Concat", &each.iter().collect::<Vec<_>>(), [("axis", Attribute::Int(1))])
        } else {
            let frozen =
                FrozenNetwork::new(pretrained, &layers.channels(), &self.to_published()?).ok()?;
            let maps = frozen.write_onnx(graph, layers.map(0), &[], pixels);
            graph.op("GlobalAveragePool", &[maps.last()?])
        };
        let rows = graph.flatten(&pooled);
        let [weight, bias] = folded_head(self, pretrained.classifier, true)?
            .map(|tensor| graph.floats(&tensor.shape, &tensor.data));
        Some(graph.linear(&[&rows, &weight, &bias]))
    }

    /// The weight and bias of the head that reads only the last layer.
    #[doc(hidden)]
    #[must_use]
    pub fn last_layer_classifier(&self) -> Option<[Tensor; 2]> {
        folded_head(self, self.spec().layers.pretrained()?.classifier, false)
    }

    /// Divides the scores of a network with adapters.
    #[doc(hidden)]
    pub fn calibrate(&mut self, temperature: f32) {
        if let Some((place, top)) =
            self.spec.wiring(self.spec.top_shard()).joint.zip(self.shards.last_mut())
        {
            top.parameter_mut(place.weights).value /= temperature;
            top.parameter_mut(place.bias).value /= temperature;
        }
    }

    /// By layer and operation.
    fn adapters(&self) -> Vec<Vec<Option<Adapter<'_>>>> {
        let wirings = self.spec().shards().into_iter().map(|shard| self.spec().wiring(shard));
        wirings
            .zip(self.shards())
            .map(|(wiring, state)| wiring.layer.iter().map(|wired| state.adapter(wired)).collect())
            .collect()
    }
}

/// The last head, whose normalisation is folded into a linear module with this name.
fn folded_head(network: &Network, module: &str, may_be_joint: bool) -> Option<[Tensor; 2]> {
    let last = network.shards().last()?;
    let mut wiring = network.spec().wiring(network.spec().top_shard());
    // The joint head has its bias after the product, and any other before it.
    let (weights, statistics, before, after) = match wiring.joint.filter(|_| may_be_joint) {
        Some(place) => (
            last.parameter(place.weights).value.t(),
            place.statistics,
            &[][..],
            flat(&last.parameter(place.bias).value),
        ),
        None => (
            last.head.value.view(),
            wiring.head.pop()?.statistics,
            flat(&last.hidden[0].value),
            &[][..],
        ),
    };
    let or_zero = |biases: &[f32], at: usize| biases.get(at).copied().map_or(0.0, f64::from);
    let (channels, classes) = weights.dim();
    let (means, variances) = last.statistics[statistics].split_at(channels);
    let scales: Vec<f32> = variances.iter().copied().map(scale).collect();
    let shifts: Vec<f64> =
        (0..channels).map(|at| or_zero(before, at) - f64::from(means[at] * scales[at])).collect();
    let mut weight = Vec::new();
    let mut bias = Vec::new();
    for (at, class) in weights.columns().into_iter().enumerate() {
        weight.extend(class.iter().zip(&scales).map(|(weight, scale)| weight * scale));
        let terms = class.iter().zip(&shifts).map(|(weight, shift)| f64::from(*weight) * shift);
        bias.push((terms.sum::<f64>() + or_zero(after, at)) as f32);
    }
    Some([
        Tensor { name: format!("{module}.weight"), shape: vec![classes, channels], data: weight },
        Tensor { name: format!("{module}.bias"), shape: vec![classes], data: bias },
    ])
}
