//! The model files in the user's cache: initial models, backbones and quick models.
//!
//! Rule: a model file is used only if it has the hash that was asked for.
//!
//! Rule: a quick model that no spec names by its hash is found by the id of its tuning. The disk has only those that this
//! machine has computed, so `train` never uses a peer's.

use std::{
    io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use bytes::Bytes;
use ffp2p_files::{atomic_file::replace_private, create_private_folder};
use ffp2p_proto::{BlobRef, Hash, MAX_FIT_BYTES};

use super::{
    files::{MODELS, models_folder, read_at_most},
    owned_files::{self, OwnedFiles},
};
use crate::env::{Env, VerifiedFile};

/// A run needs at most two pretrained networks, a quick model and an initial one.
const MAX_FILES: usize = 4;

/// Keeps a verified file for this process only.
pub(crate) fn keep_in_memory(env: &Env, hash: Hash, file: Bytes) {
    let mut files = env.loaded().files_in_memory.lock();
    files.retain(|(other, _)| *other != hash);
    files.insert(0, (hash, file));
    files.truncate(MAX_FILES);
}

/// The place of the model file with this name.
pub(crate) fn model_path(env: &Env, name: &str) -> io::Result<PathBuf> {
    Ok(models_folder(env)?.join(name))
}

/// Caches a model file under its hash.
pub(crate) fn keep_model(env: &Env, blob: BlobRef, file: &[u8]) -> io::Result<()> {
    if kept_model(env, blob).is_some() {
        return Ok(());
    }
    write_file(env, &blob.hash.to_string(), file)
}

/// A small file that [`write_file`] has put beside the models.
pub(crate) fn read_record(env: &Env, name: &str) -> Option<Vec<u8>> {
    const MAX_BYTES: u64 = 4096;
    read_at_most(&model_path(env, name).ok()?, MAX_BYTES).ok()
}

pub(crate) fn write_file(env: &Env, name: &str, file: &[u8]) -> io::Result<()> {
    let path = model_path(env, name)?;
    path.parent().map_or(Ok(()), create_private_folder)?;
    replace_private(&path, file)?;
    owned_files::write_receipt(&path)
}

/// Deletes a cached model file and its receipt, if ffp2p wrote it.
#[cfg(feature = "net")]
pub(crate) fn remove_if_ours(path: &Path) -> io::Result<()> {
    let model = OwnedFiles::at(path, owned_files::models);
    if model.is_empty() {
        return Ok(());
    }
    model.delete()?;
    OwnedFiles::at(&owned_files::receipt_of(path), owned_files::models).delete()
}

/// The cached file, if it is intact.
pub(crate) fn kept_model(env: &Env, blob: BlobRef) -> Option<Bytes> {
    in_memory(env, blob.hash)
        .or_else(|| read_verified(env, &model_path(env, &blob.hash.to_string()).ok()?, blob))
}

pub(super) fn in_memory(env: &Env, name: Hash) -> Option<Bytes> {
    env.loaded()
        .files_in_memory
        .lock()
        .iter()
        .find(|(hash, _)| *hash == name)
        .map(|(_, file)| file.clone())
}

/// The content of a file, if it is this blob.
pub(crate) fn read_verified(env: &Env, path: &Path, blob: BlobRef) -> Option<Bytes> {
    let modified = modified_at(path);
    let bytes = read_blob(path, blob);
    let mut verified = env.loaded().verified_files.lock();
    verified.retain(|file| file.path != path);
    if bytes.is_some()
        && let Some(modified) = modified
    {
        verified.insert(0, VerifiedFile { hash: blob.hash, path: path.to_owned(), modified });
        verified.truncate(MAX_FILES);
    }
    bytes
}

fn read_blob(path: &Path, blob: BlobRef) -> Option<Bytes> {
    read_at_most(path, blob.size + 1)
        .ok()
        .filter(|bytes| Hash::of(bytes) == blob.hash)
        .map(Bytes::from)
}

/// The file of this name in one of the [`Env::job_caches`], if it is this blob.
pub(crate) fn kept_by_job(env: &Env, name: &str, blob: BlobRef) -> Option<Bytes> {
    env.job_caches().iter().find_map(|cache| read_blob(&cache.join(MODELS).join(name), blob))
}

/// Whether this process has verified a file of this blob, which has not changed since. That saves hashing it just to
/// learn that it is there.
pub(crate) fn is_known_intact(env: &Env, blob: BlobRef) -> bool {
    env.loaded()
        .verified_files
        .lock()
        .iter()
        .any(|file| file.hash == blob.hash && modified_at(&file.path) == Some(file.modified))
}

fn modified_at(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

/// The name of a run's quick model. No file has this hash, so none that a peer names can take its place.
pub(crate) fn name(run: Hash) -> Hash {
    Hash(blake3::derive_key("ffp2p quick model", &run.0))
}

pub(crate) fn keep_computed(env: &Env, run: Hash, file: Bytes) {
    if let Err(error) = write_file(env, &name(run).to_string(), &file) {
        tracing::debug!(%error, "the quick model is not cached");
    }
    keep_for_process(env, run, file);
}

pub(crate) fn keep_for_process(env: &Env, run: Hash, file: Bytes) {
    keep_in_memory(env, name(run), file);
}

/// The quick model that this process has computed or checked.
pub(crate) fn of_process(env: &Env, run: Hash) -> Option<Bytes> {
    in_memory(env, name(run))
}

/// The quick model on disk, which the caller has to check.
pub(crate) fn computed(env: &Env, run: Hash) -> Option<Bytes> {
    read(&model_path(env, &name(run).to_string()).ok()?)
}

pub(crate) fn read(path: &Path) -> Option<Bytes> {
    read_at_most(path, MAX_FIT_BYTES).ok().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verified_file_is_known_until_it_changes() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"weights").unwrap();
        let blob = BlobRef { hash: Hash::of(b"weights"), size: 7 };
        assert!(!is_known_intact(Env::process(), blob));
        assert!(
            read_verified(Env::process(), file.path(), blob).is_some()
                && is_known_intact(Env::process(), blob)
        );
        file.as_file().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert!(!is_known_intact(Env::process(), blob));
    }
}
