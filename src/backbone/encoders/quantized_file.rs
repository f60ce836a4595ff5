//! The file of an imported encoder: its int8 weights, with its description in the metadata. One hash thus covers both.

use std::io::{Read, Seek};

use safetensors::SafeTensors;

use super::{
    config::Config, error::ImportError, tensor_index::TensorIndex, tensor_writer::TensorWriter,
};
use crate::{
    backbone::hub_file::blob_of,
    cache::models::keep_model,
    data::BackboneId,
    ff::{Encoder, Pretrained},
    spec::{HubName, encoder_weights, siglip},
};

const DESCRIPTION: &str = "ffp2p.encoder";

pub(crate) struct QuantizedFile {
    encoder: Encoder,
    pub(super) bytes: Vec<u8>,
}

impl QuantizedFile {
    /// `file` has the published floats, but for its first `skipped` bytes.
    pub(crate) fn convert(
        &Config { encoder, .. }: &Config,
        index: &TensorIndex,
        mut file: impl Read + Seek,
        skipped: u64,
    ) -> Result<Self, ImportError> {
        let mut writer = TensorWriter::default();
        encoder.quantize(&mut |name| index.tensor(name, &mut file, skipped), &mut |tensor| {
            writer.push(tensor)
        })?;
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
    pub(crate) fn keep(&self, origin: Option<&HubName>) -> Result<BackboneId, ImportError> {
        let id = self.id(origin);
        keep_model(blob_of(&id), &self.bytes).map_err(ImportError::Cache)?;
        Ok(id)
    }
}

/// The pinned network has one id, wherever it came from.
pub(crate) fn id_of(file: &[u8], encoder: Encoder, origin: Option<&HubName>) -> BackboneId {
    let id = encoder_weights(BackboneId::of(file), encoder, origin);
    Some(siglip()).filter(|pinned| pinned.hash() == id.hash()).unwrap_or(id)
}

/// `None` unless these bytes are such a file, within the bounds.
pub(crate) fn description_in(file: &[u8]) -> Option<Encoder> {
    let (_, header) = SafeTensors::read_metadata(file).ok()?;
    let encoder = serde_json::from_str(header.metadata().as_ref()?.get(DESCRIPTION)?).ok()?;
    Pretrained::from_encoder(encoder).ok()?.encoder()
}
