//! A tuned network with the tensor names under which its pretrained weights are published.

use std::collections::BTreeMap;

use super::tensors::{Tensor, find_tensor};
use super::{Network, NetworkError};
use crate::shard::ShardState;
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
    #[doc(hidden)]
    pub fn from_published(spec: NetworkSpec, tensors: &[Tensor]) -> Result<Self, NetworkError> {
        spec.check()?;
        let names = published_names(&spec);
        Self::init(spec).with_tensors(|name, shape| {
            names.get(name).map(|published| find_tensor(tensors, published, shape)).transpose()
        })
    }

    /// The tensors of the ordinary network that gives the same answers; `None` unless the layers are stages.
    /// The last two are the weight and bias of its classifier.
    #[doc(hidden)]
    #[must_use]
    pub fn to_published(&self) -> Option<Vec<Tensor>> {
        let pretrained = self.spec().layers.pretrained()?;
        let mut names = published_names(self.spec());
        let renamed = |tensor: Tensor| Some(Tensor { name: names.remove(&tensor.name)?, ..tensor });
        let mut tensors: Vec<Tensor> = self.tensors().into_iter().filter_map(renamed).collect();
        tensors.extend(folded_head(self.shards().last()?, pretrained.classifier));
        Some(tensors)
    }
}

/// The last head, whose normalisation is folded into a linear module with this name.
fn folded_head(last: &ShardState, module: &str) -> [Tensor; 2] {
    let (channels, classes) = last.head.value.dim();
    let (means, variances) =
        last.statistics[last.statistics.len() - 2 * channels..].split_at(channels);
    let scales: Vec<f32> = variances.iter().copied().map(scale).collect();
    let shifts = last.hidden[0].value.iter().zip(means).zip(&scales);
    let shifts: Vec<f64> =
        shifts.map(|((bias, mean), scale)| f64::from(*bias) - f64::from(mean * scale)).collect();
    let mut weight = Vec::new();
    let mut bias = Vec::new();
    for class in last.head.value.columns() {
        weight.extend(class.iter().zip(&scales).map(|(weight, scale)| weight * scale));
        let terms = class.iter().zip(&shifts).map(|(weight, shift)| f64::from(*weight) * shift);
        bias.push(terms.sum::<f64>() as f32);
    }
    [
        Tensor { name: format!("{module}.weight"), shape: vec![classes, channels], data: weight },
        Tensor { name: format!("{module}.bias"), shape: vec![classes], data: bias },
    ]
}
