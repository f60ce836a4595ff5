//! Initial weights from a model.
//!
//! Rule: layers must have the model's shapes. If the classes, the labels or the range of the number differ, the heads start from scratch.

use std::path::Path;

use bytes::Bytes;
use safetensors::SafeTensors;

use super::{error::ModelError, trained_network::Model};
use crate::{
    backbone::tensors_in,
    ff::{LabelEmbedding, Network, Pretrained, Tensor},
    spec::{Run, Spec, Start, StartName},
};

/// Whether a tensor belongs to a head, which knows the classes.
fn is_of_head(tensor: &Tensor) -> bool {
    tensor.name.starts_with("heads.") || tensor.name.contains(".head.")
}

/// Makes a run begin with the model or the pretrained network in `file`, which is called `name` in errors.
///
/// # Errors
/// If the file is neither, or has other layers.
pub(crate) fn begin_with(mut run: Run, name: &Path, file: Bytes) -> Result<Run, ModelError> {
    let spec = &run.spec;
    let start = StartName::of(&file);
    let wrong = |reason: String| ModelError::File { path: name.display().to_string(), reason };
    let network = match spec.network.layers.pretrained() {
        Some(pretrained)
            if spec.form.is_fine_tuning()
                && !pretrained.tuning.freezes_weights
                && has_weights_for(pretrained, &file) =>
        {
            let tensors = tensors_in(pretrained, &file).map_err(wrong)?;
            Network::from_published(spec.network.clone(), &tensors)?
        }
        _ => of_model(spec, name, &file)?,
    };
    if start.blob().is_none() {
        return Err(wrong("a run cannot begin with one of more than 1 GiB".to_owned()));
    }
    run.spec.start = Some(start);
    run.start = Some(Start { file, network: network.into() });
    Ok(run)
}

/// Builds the initial network of a run again, after its spec has changed.
pub(crate) fn renew_start(mut run: Run) -> Result<Run, ModelError> {
    match run.start.take() {
        Some(start) => begin_with(run, Path::new("the initial model"), start.file),
        None => Ok(run),
    }
}

/// Gives a run the initial weights of `other`, which has the same layers and outputs. The file is not read again.
pub(crate) fn begin_like(mut run: Run, other: &Run) -> Result<Run, ModelError> {
    let Some(start) = &other.start else { return Ok(run) };
    let network = Network::from_tensors(run.spec.network.clone(), &start.network.tensors())?;
    run.spec.start.clone_from(&other.spec.start);
    run.start = Some(Start { file: start.file.clone(), network: network.into() });
    Ok(run)
}

/// Whether a file is of this pretrained network. Only the first tensor counts, so that an error can name another that is missing.
fn has_weights_for(pretrained: Pretrained, file: &[u8]) -> bool {
    let Ok(file) = SafeTensors::deserialize(file) else { return false };
    pretrained.tensor_names().first().is_some_and(|name| file.tensor(name).is_ok())
}

/// An appended label widens the first layer, which `--layers` does not show.
fn layers_in_words(spec: &Spec) -> String {
    let layers = &spec.network.layers;
    match spec.network.label_embedding {
        LabelEmbedding::Append => format!("{layers} with an appended label"),
        LabelEmbedding::Overlay | LabelEmbedding::None => layers.to_string(),
    }
}

fn of_model(spec: &Spec, name: &Path, file: &[u8]) -> Result<Network, ModelError> {
    let model = Model::read(name, file)?.into_start(Some(spec.form.is_fine_tuning()));
    let had_heads = !model.spec.network.layers.contrast().goodness_head;
    let keeps_heads = had_heads && spec.has_outputs_of(&model.spec);
    let known = model.network.tensors();
    let tensors = Network::init(spec.network.clone()).tensors().into_iter().map(|tensor| {
        if is_of_head(&tensor) && !keeps_heads {
            return Ok(tensor);
        }
        let same =
            known.iter().find(|other| other.name == tensor.name && other.shape == tensor.shape);
        same.cloned().ok_or_else(|| ModelError::Start {
            path: name.display().to_string(),
            its: layers_in_words(&model.spec),
            wanted: layers_in_words(spec),
        })
    });
    let tensors = tensors.collect::<Result<Vec<_>, _>>()?;
    Ok(Network::from_tensors(spec.network.clone(), &tensors)?)
}
