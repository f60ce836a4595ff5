//! An encoder in a folder that `transformers` has saved.

use std::{fs::File, io::Seek as _, path::Path};

use super::{
    config::{Config, MAX_JSON_BYTES},
    error::ImportError,
    quantized_file::{QuantizedFile, pin, pinned},
    tensor_index::{TensorIndex, WEIGHTS, read_range},
};
use crate::{
    backbone::hub_file::blob_of,
    cache::models::{is_known_intact, kept_model},
    data::{BackboneId, file_state},
    env::Env,
};

pub(crate) struct ModelFolder {
    config: Config,
    index: TensorIndex,
    weights: File,
}

impl ModelFolder {
    pub(crate) fn open(folder: &Path) -> Result<Self, ImportError> {
        // Opening a pipe would block.
        let open = |name: &str| {
            let path = folder.join(name);
            if path.is_file() { File::open(path).map(Some) } else { Ok(None) }
        };
        let config = Config::read::<ImportError>(|name| {
            Ok(open(name)?.map(|mut file| read_range(&mut file, 0..MAX_JSON_BYTES)).transpose()?)
        })?;
        let Some(mut weights) = open(WEIGHTS)? else {
            return Err(ImportError::without_weights(|name| folder.join(name).try_exists())?);
        };
        let index = TensorIndex::read::<ImportError>(&config, |range| {
            Ok(read_range(&mut weights, range)?)
        })?;
        index.check_len(weights.metadata()?.len())?;
        Ok(Self { config, index, weights })
    }

    pub(crate) fn quantize(&self) -> Result<QuantizedFile, ImportError> {
        QuantizedFile::convert(&self.config, &self.index, &self.weights, 0)
    }

    /// Puts the encoder of a folder into the cache, unless the same content has been imported before.
    pub(crate) fn import(env: &Env, folder: &Path) -> Result<BackboneId, ImportError> {
        let path = std::path::absolute(folder.join(WEIGHTS))?;
        let state = file_state(&path);
        let mut opened = Self::open(folder)?;
        let cached = |key: &str| {
            let id = pinned(env, key)?;
            let blob = blob_of(&id);
            (is_known_intact(env, blob) || kept_model(env, blob).is_some()).then_some(id)
        };
        let config = opened.config.key();

        // A job asks several times, and hashing a large network takes seconds.
        let state = state.map(|state| format!("{config} {path:?} {state:?}"));
        if let Some(id) = state.as_deref().and_then(cached) {
            return Ok(id);
        }

        opened.weights.rewind()?;
        let hash = blake3::Hasher::new().update_reader(&opened.weights)?.finalize();
        let content = format!("{config} {hash}");
        let id = match cached(&content) {
            Some(id) => id,
            None => {
                let id = opened.quantize()?.keep(env, None)?;
                pin(env, &content, &id)?;
                id
            }
        };
        // This only saves time, and the cache may be read-only.
        if let Some(state) = state {
            drop(pin(env, &state, &id));
        }
        Ok(id)
    }
}
