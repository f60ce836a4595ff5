//! Remembers the weights that a name on the hub, or the content of a folder, has given.
//!
//! Rule: a name keeps its weights when its repository changes, so the same command goes on with the same run.

use super::error::ImportError;
use crate::{cache::models, data::BackboneId, env::Env, spec::is_usable_extractor};

fn record_name(source: &str) -> String {
    format!("{}.json", blake3::hash(source.as_bytes()))
}

pub(crate) fn pinned(env: &Env, source: &str) -> Option<BackboneId> {
    serde_json::from_slice(&models::read_record(env, &record_name(source))?)
        .ok()
        .filter(is_usable_extractor)
}

pub(crate) fn pin(env: &Env, source: &str, id: &BackboneId) -> Result<(), ImportError> {
    models::write_file(env, &record_name(source), serde_json::json!(id).to_string().as_bytes())
        .map_err(ImportError::Cache)
}
