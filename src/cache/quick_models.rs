//! Quick models that no spec names by their hash. They are found by the id of their tuning.
//!
//! Rule: the disk has only those that this machine has computed, so `train` never uses a peer's.

use bytes::Bytes;
use ffp2p_proto::{Hash, MAX_FIT_BYTES};

use super::{
    files::read_at_most,
    models::{in_memory, keep_in_memory, model_path, write_file},
};

/// No file has this hash, so none that a peer names can take its place.
pub(crate) fn name(run: Hash) -> Hash {
    Hash(blake3::derive_key("ffp2p quick model", &run.0))
}

pub(crate) fn keep_computed(run: Hash, file: Bytes) {
    if let Err(error) = write_file(&name(run).to_string(), &file) {
        tracing::debug!(%error, "the quick model is not cached");
    }
    keep_for_process(run, file);
}

pub(crate) fn keep_for_process(run: Hash, file: Bytes) {
    keep_in_memory(name(run), file);
}

/// The one that this process has computed or checked.
pub(crate) fn of_process(run: Hash) -> Option<Bytes> {
    in_memory(name(run))
}

/// The one on disk, which the caller has to check.
pub(crate) fn computed(run: Hash) -> Option<Bytes> {
    read(&model_path(&name(run).to_string()).ok()?)
}

pub(crate) fn read(path: &std::path::Path) -> Option<Bytes> {
    read_at_most(path, MAX_FIT_BYTES).map(Bytes::from)
}
