//! The quick model of a tuning, beside its checkpoints. It may be the run's result, and only the photos could make it again.

use std::path::{Path, PathBuf};

use super::{
    error::StoreError,
    files::{RUNS, write_atomic},
};
use crate::{
    backbone::blob_of,
    cache::models::{keep_in_memory, kept_model, read_verified},
    spec::Spec,
};

pub(crate) fn path(store: &Path, spec: &Spec) -> PathBuf {
    store.join(RUNS).join(spec.run_id().to_string()).join("quick.safetensors")
}

/// Copies it from the cache, unless the store has it.
pub(super) fn save(store: &Path, spec: &Spec) -> Result<(), StoreError> {
    let path = path(store, spec);
    let blob = spec.baseline().map(|baseline| blob_of(&baseline.file));
    let missing = blob.filter(|blob| read_verified(&path, *blob).is_none());
    missing.and_then(kept_model).map_or(Ok(()), |file| write_atomic(&path, &file))
}

/// Makes it available to this process, if the cache has lost it.
pub(crate) fn restore(store: &Path, spec: &Spec) {
    if let Some(blob) = spec.baseline().map(|baseline| blob_of(&baseline.file))
        && kept_model(blob).is_none()
        && let Some(file) = read_verified(&path(store, spec), blob)
    {
        keep_in_memory(blob.hash, file);
    }
}
