//! The file of an imported encoder: its int8 weights, with its description in the metadata. One hash thus covers both.
//!
//! Peers can verify the int8 file's hash without the floats or the hub.

use std::{
    collections::HashMap,
    io::{Read, Seek},
};

use safetensors::{Dtype, SafeTensors, tensor::TensorView};
use serde::{Deserialize, Serialize};

use super::{
    config::{Config, TextConfig},
    error::ImportError,
    tensor_index::TensorIndex,
    tokenizer::TOKENIZER,
};
use crate::{
    backbone::hub_file::blob_of,
    cache::models::{self, keep_model},
    data::BackboneId,
    env::Env,
    ff::{Encoder, Pretrained, Tensor, TextDescription, signed_bytes},
    spec::{HubName, encoder_weights, is_usable_extractor, pinned_encoders, text_weights},
};

const DESCRIPTION: &str = "ffp2p.encoder";

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Description {
    Image(Encoder),
    Text(TextDescription),
}

pub(crate) struct QuantizedFile {
    encoder: Description,
    pub(in crate::backbone) bytes: Vec<u8>,
}

impl QuantizedFile {
    /// `file` has the published floats, but for its first `skipped` bytes.
    pub(crate) fn convert(
        config: &Config,
        index: &TensorIndex,
        mut file: impl Read + Seek,
        skipped: u64,
    ) -> Result<Self, ImportError> {
        index.check_memory()?;
        let mut writer = TensorWriter::default();
        let mut failure = None;
        let read = &mut |name: &str| {
            index.tensor(name, &mut file, skipped).unwrap_or_else(|error| {
                failure = Some(error);
                None
            })
        };
        let (encoder, quantized) = match config {
            Config::Image(image) => {
                let quantized = image.encoder.quantize(read, &mut |tensor| writer.push(tensor));
                (Description::Image(image.encoder), quantized)
            }
            Config::Text(TextConfig { description, tokenizer }) => {
                let quantized = description.quantize(read, &mut |tensor| writer.push(tensor));
                writer.push_file(TOKENIZER, tokenizer.as_bytes());
                (Description::Text(*description), quantized)
            }
        };
        // A tensor that could not be read looks like a missing one.
        failure.map_or(Ok(()), Err)?;
        quantized?;
        let bytes = serde_json::to_string(&encoder)
            .ok()
            .and_then(|description| writer.finish(Some((DESCRIPTION, description))));
        let bytes = bytes.filter(|bytes| bytes.len() as u64 <= BackboneId::MAX_ENCODER_BYTES);
        Ok(Self {
            encoder,
            bytes: bytes.ok_or_else(|| {
                ImportError::Unsupported("it has over 1 GiB even as int8".to_owned())
            })?,
        })
    }

    pub(crate) fn id(&self, origin: Option<&HubName>) -> BackboneId {
        id_of(&self.bytes, self.encoder, origin)
    }

    /// Puts it into the cache.
    pub(crate) fn keep(
        &self,
        env: &Env,
        origin: Option<&HubName>,
    ) -> Result<BackboneId, ImportError> {
        let id = self.id(origin);
        keep_model(env, blob_of(&id), &self.bytes).map_err(ImportError::Cache)?;
        Ok(id)
    }
}

/// A pinned network has one id, wherever it came from.
pub(crate) fn id_of(file: &[u8], encoder: Description, origin: Option<&HubName>) -> BackboneId {
    let id = match encoder {
        Description::Image(image) => encoder_weights(BackboneId::of(file), image, origin),
        Description::Text(text) => text_weights(BackboneId::of(file), text, origin),
    };
    pinned_encoders()
        .map(|(_, pinned)| pinned)
        .find(|pinned| pinned.hash() == id.hash())
        .unwrap_or(id)
}

/// `None` unless these bytes are such a file, within the bounds.
pub(crate) fn description_in(file: &[u8]) -> Option<Description> {
    let (_, header) = SafeTensors::read_metadata(file).ok()?;
    let encoder = serde_json::from_str(header.metadata().as_ref()?.get(DESCRIPTION)?).ok()?;
    match encoder {
        Description::Image(image) => {
            Pretrained::from_encoder(image).ok()?.encoder().map(Description::Image)
        }
        Description::Text(text) => text.check().is_ok().then_some(encoder),
    }
}

struct Encoded {
    name: String,
    shape: Vec<usize>,
    dtype: Dtype,
    bytes: Vec<u8>,
}

/// Writes the compact form of a network as safetensors.
#[derive(Default)]
pub(crate) struct TensorWriter(Vec<Encoded>);

impl TensorWriter {
    pub(crate) fn push(&mut self, tensor: Tensor) {
        let (dtype, bytes) = if tensor.holds_bytes() {
            (Dtype::I8, signed_bytes(&tensor.data))
        } else {
            (Dtype::F32, tensor.data.iter().flat_map(|value| value.to_le_bytes()).collect())
        };
        self.0.push(Encoded { name: tensor.name, shape: tensor.shape, dtype, bytes });
    }

    pub(super) fn push_file(&mut self, name: &str, bytes: &[u8]) {
        self.0.push(Encoded {
            name: name.to_owned(),
            shape: vec![bytes.len()],
            dtype: Dtype::U8,
            bytes: bytes.to_vec(),
        });
    }

    /// There is one entry of metadata at most, because several would be written in a random order.
    pub(crate) fn finish(self, metadata: Option<(&str, String)>) -> Option<Vec<u8>> {
        let views = self.0.iter().map(|Encoded { name, shape, dtype, bytes }| {
            Some((name, TensorView::new(*dtype, shape.clone(), bytes).ok()?))
        });
        let metadata = metadata.map(|(key, value)| HashMap::from([(key.to_owned(), value)]));
        safetensors::serialize(views.collect::<Option<Vec<_>>>()?, metadata).ok()
    }
}

fn record_name(source: &str) -> String {
    format!("{}.json", blake3::hash(source.as_bytes()))
}

/// The weights that a name on the hub, or the content of a folder, has given before.
///
/// Rule: a name keeps its weights when its repository changes, so the same command goes on with the same run.
pub(crate) fn pinned(env: &Env, source: &str) -> Option<BackboneId> {
    serde_json::from_slice(&models::read_record(env, &record_name(source))?)
        .ok()
        .filter(is_usable_extractor)
}

pub(crate) fn pin(env: &Env, source: &str, id: &BackboneId) -> Result<(), ImportError> {
    models::write_file(env, &record_name(source), serde_json::json!(id).to_string().as_bytes())
        .map_err(ImportError::Cache)
}
