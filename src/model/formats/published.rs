//! A tuned model as the weights of its pretrained network under their published names. The heads of the lower stages are left out.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use super::safetensors::write_safetensors;
use crate::ff::Tensor;

pub(crate) fn write_published(
    file: &mut impl Write,
    tensors: &[Tensor],
    metadata: &BTreeMap<String, String>,
) -> io::Result<()> {
    let mut metadata = metadata.clone();
    // These describe the tensors of ffp2p's own file.
    metadata.retain(|key, _| !["ffp2p.spec", "ffp2p.model"].contains(&key.as_str()));
    write_safetensors(file, tensors.iter().map(Tensor::view).collect(), &metadata)
}
