//! An encoder in a folder that `transformers` has saved.

use std::{fs::File, io::Seek as _, path::Path};

use super::{
    config::{Config, MAX_JSON_BYTES},
    error::ImportError,
    pins::{pin, pinned},
    quantized_file::QuantizedFile,
    tensor_index::{TensorIndex, WEIGHTS, read_range},
};
use crate::{backbone::hub_file::blob_of, cache::models::kept_model, data::BackboneId};

pub(crate) struct ModelFolder {
    config: Config,
    index: TensorIndex,
    weights: File,
}

impl ModelFolder {
    pub(crate) fn open(folder: &Path) -> Result<Self, ImportError> {
        // Opening a pipe would block.
        let open = |name: &str| {
            Some(folder.join(name)).filter(|path| path.is_file()).map(File::open).transpose()
        };
        let config = Config::read::<ImportError>(|name| {
            Ok(open(name)?.map(|mut file| read_range(&mut file, 0..MAX_JSON_BYTES)).transpose()?)
        })?;
        let mut weights = open(WEIGHTS)?
            .ok_or_else(|| ImportError::without_weights(|name| folder.join(name).exists()))?;
        let index = TensorIndex::read::<ImportError>(&config, |range| {
            Ok(read_range(&mut weights, range)?)
        })?;
        index.check_len(weights.metadata()?.len())?;
        Ok(Self { config, index, weights })
    }

    pub(crate) fn quantize(&self) -> Result<QuantizedFile, ImportError> {
        QuantizedFile::convert(&self.config, &self.index, &self.weights, 0)
    }

    /// Puts it into the cache, unless the same content has been imported before.
    pub(crate) fn import(mut self) -> Result<BackboneId, ImportError> {
        self.weights.rewind()?;
        let content = format!(
            "{:?} {}",
            self.config,
            blake3::Hasher::new().update_reader(&self.weights)?.finalize()
        );
        if let Some(id) = pinned(&content).filter(|id| kept_model(blob_of(id)).is_some()) {
            return Ok(id);
        }
        let id = self.quantize()?.keep(None)?;
        pin(&content, &id)?;
        Ok(id)
    }
}
