//! A tuned model as the weights of its pretrained network in timm and torchvision. The heads of the lower stages are left out.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use super::safetensors::write_safetensors;
use crate::ff::{Network, Tensor};

pub(crate) fn write_timm(
    file: &mut impl Write,
    network: &Network,
    metadata: &BTreeMap<String, String>,
) -> io::Result<()> {
    let tensors = network.to_published().unwrap_or_default();
    let mut metadata = metadata.clone();
    // These describe the tensors of ffp2p's own file.
    metadata.retain(|key, _| !["ffp2p.spec", "ffp2p.model"].contains(&key.as_str()));
    write_safetensors(file, tensors.iter().map(Tensor::view).collect(), &metadata)
}
