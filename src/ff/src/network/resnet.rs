//! A network of stages as an ordinary ResNet, with the tensor names of torchvision and timm.

use super::tensors::{Tensor, find_tensor};
use super::{Network, NetworkError};
use crate::shard::batch_norm::scale;
use crate::spec::NetworkSpec;

/// The name of one of our tensors in an ordinary ResNet; `None` for those of the heads.
fn usual_name(name: &str) -> Option<String> {
    let (layer, rest) = name.strip_prefix("layers.")?.split_once('.')?;
    let (unit, part) = rest.rsplit_once('.')?;
    let stage = layer.parse::<usize>().ok()? + 1;
    let [convolution, norm] = match unit.split_once('.') {
        None if unit == "stem" => ["conv1", "bn1"].map(str::to_owned),
        Some((block @ ("0" | "1"), unit)) => {
            let names = match unit {
                "conv1" => ["conv1", "bn1"],
                "conv2" => ["conv2", "bn2"],
                _ => ["downsample.0", "downsample.1"],
            };
            names.map(|name| format!("layer{stage}.{block}.{name}"))
        }
        _ => return None,
    };
    Some(match part {
        "weight" => format!("{convolution}.weight"),
        "gain" => format!("{norm}.weight"),
        other => format!("{norm}.{other}"),
    })
}

impl Network {
    /// A network whose stages have the weights of a ResNet, and whose heads are new.
    ///
    /// # Errors
    /// If the spec is invalid, or a tensor is missing, has the wrong shape or is not finite.
    pub fn from_resnet(spec: NetworkSpec, resnet: &[Tensor]) -> Result<Self, NetworkError> {
        spec.check()?;
        Self::init(spec).with_tensors(|name, shape| {
            usual_name(name).map(|name| find_tensor(resnet, &name, shape)).transpose()
        })
    }

    /// The tensors of an ordinary ResNet that gives the same answers; `None` unless the layers are stages.
    /// The last head becomes `fc`.
    #[must_use]
    pub fn to_resnet(&self) -> Option<Vec<Tensor>> {
        let last = self.shards().last().filter(|_| self.spec().layers.has_stages())?;
        let renamed = |it: Tensor| Some(Tensor { name: usual_name(&it.name)?, ..it });
        let mut tensors: Vec<Tensor> = self.tensors().into_iter().filter_map(renamed).collect();
        let (channels, classes) = last.head.value.dim();
        let (means, variances) =
            last.statistics[last.statistics.len() - 2 * channels..].split_at(channels);
        let scales: Vec<f32> = variances.iter().copied().map(scale).collect();
        let shifts = last.hidden[0].value.iter().zip(means).zip(&scales);
        let shifts: Vec<f64> = shifts
            .map(|((bias, mean), scale)| f64::from(*bias) - f64::from(mean * scale))
            .collect();
        let (mut weight, mut bias) = (Vec::new(), Vec::new());
        for class in last.head.value.columns() {
            weight.extend(class.iter().zip(&scales).map(|(weight, scale)| weight * scale));
            let terms = class.iter().zip(&shifts).map(|(weight, shift)| f64::from(*weight) * shift);
            bias.push(terms.sum::<f64>() as f32);
        }
        let fc = [("fc.weight", vec![classes, channels], weight), ("fc.bias", vec![classes], bias)];
        tensors.extend(fc.map(|(name, shape, data)| Tensor { name: name.to_owned(), shape, data }));
        Some(tensors)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_torchvision() {
        for (ours, usual) in [
            ("layers.0.stem.weight", Some("conv1.weight")),
            ("layers.0.stem.gain", Some("bn1.weight")),
            ("layers.0.1.conv2.running_var", Some("layer1.1.bn2.running_var")),
            ("layers.3.0.downsample.weight", Some("layer4.0.downsample.0.weight")),
            ("layers.3.0.downsample.bias", Some("layer4.0.downsample.1.bias")),
            ("layers.3.head.bias", None),
            ("layers.1.head.next.weight", None),
            ("heads.3.weight", None),
        ] {
            assert_eq!(usual_name(ours).as_deref(), usual);
        }
    }
}
