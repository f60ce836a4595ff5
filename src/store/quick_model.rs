//! The quick model of a tuning, beside its checkpoints. It may be the run's result, and only the photos could make it again.

use std::path::{Path, PathBuf};

use super::{
    error::StoreError,
    files::{RUNS, write_atomic},
};
use crate::{
    cache::models::read,
    env::Env,
    model::{adopt_baseline, baseline_file},
    spec::Spec,
};

pub(crate) fn path(store: &Path, spec: &Spec) -> PathBuf {
    store.join(RUNS).join(spec.run_id().to_string()).join("quick.safetensors")
}

/// Copies the quick model from the cache, unless the store has it.
pub(crate) fn save(env: &Env, store: &Path, spec: &Spec) -> Result<(), StoreError> {
    let path = path(store, spec);
    match baseline_file(env, spec) {
        Some(file) if read(&path).as_ref() != Some(&file) => write_atomic(&path, &file),
        _ => Ok(()),
    }
}

/// Makes the stored quick model available to this process, if the cache lacks it.
pub(crate) fn restore(env: &Env, store: &Path, spec: &Spec) {
    if spec.baseline().is_some()
        && baseline_file(env, spec).is_none()
        && let Some(file) = read(&path(store, spec))
    {
        adopt_baseline(env, spec, file);
    }
}
