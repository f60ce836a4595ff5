//! Initial weights from a model.
//!
//! Rule: layers must have the model's shapes. If the classes differ, the heads start from scratch.

use std::path::Path;

use bytes::Bytes;

use super::{error::ModelError, trained_network::Model};
use crate::{
    ff::{Network, Tensor},
    spec::{Run, Start, StartName},
};

/// Whether a tensor belongs to a head, which knows the classes.
fn is_of_head(tensor: &Tensor) -> bool {
    tensor.name.starts_with("heads.") || tensor.name.contains(".head.")
}

/// The same run, beginning with the model in `file`, which is called `name` in errors.
///
/// # Errors
/// If the file is not a model, or has other layers.
pub(crate) fn begin_with(mut checked: Run, name: &Path, file: Bytes) -> Result<Run, ModelError> {
    let model = Model::read(name, &file)?;
    let spec = &checked.spec;
    let names = |of: &crate::spec::Spec| of.form.names(of.network.classes);
    let same_classes = names(spec) == names(&model.spec);
    let known = model.network.tensors();
    let same = |tensor: &Tensor| {
        known.iter().find(|it| it.name == tensor.name && it.shape == tensor.shape).cloned()
    };
    let tensors = Network::init(spec.network.clone()).tensors().into_iter().map(|tensor| {
        if is_of_head(&tensor) && !same_classes {
            return Ok(tensor);
        }
        same(&tensor).ok_or_else(|| ModelError::Start {
            path: name.display().to_string(),
            its: model.spec.network.layers.to_string(),
            wanted: spec.network.layers.to_string(),
        })
    });
    let tensors = tensors.collect::<Result<Vec<_>, _>>()?;
    let network = Network::from_tensors(spec.network.clone(), &tensors)?;
    let start = StartName::of(&file);
    if start.blob().is_none() {
        let reason = "a run cannot begin with one of more than 1 GiB".to_owned();
        return Err(ModelError::File { path: name.display().to_string(), reason });
    }
    checked.spec.start = Some(start);
    checked.start = Some(Start { file, network: network.into() });
    Ok(checked)
}
