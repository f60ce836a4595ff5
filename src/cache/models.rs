//! The model files in the user's cache: initial models and backbones.
//!
//! Rule: a model file is used only if it has the hash that was asked for.

use std::{
    io,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use ffp2p_files::{atomic_file::replace_private, create_private_folder};
use ffp2p_proto::{BlobRef, Hash};
use parking_lot::Mutex;

use super::{
    files::{models_folder, read_at_most},
    owned_files::{OwnedFiles, layouts, receipts},
};

/// A run needs at most two pretrained networks, a quick model and an initial one.
const MAX_IN_MEMORY: usize = 4;

/// The files that the disk could not take, the latest first.
static IN_MEMORY: Mutex<Vec<(Hash, Bytes)>> = Mutex::new(Vec::new());

/// Keeps a verified file for this process only.
pub(crate) fn keep_in_memory(hash: Hash, file: Bytes) {
    let mut files = IN_MEMORY.lock();
    files.insert(0, (hash, file));
    files.truncate(MAX_IN_MEMORY);
}

/// The place of the model file with this name.
pub(crate) fn model_path(name: &str) -> io::Result<PathBuf> {
    Ok(models_folder()?.join(name))
}

/// Caches a model file under its hash.
pub(crate) fn keep_model(blob: BlobRef, file: &[u8]) -> io::Result<()> {
    if kept_model(blob).is_some() {
        return Ok(());
    }
    let path = model_path(&blob.hash.to_string())?;
    path.parent().map_or(Ok(()), create_private_folder)?;
    replace_private(&path, file)?;
    receipts::write(&path)
}

/// Deletes a cached model file and its receipt, if ffp2p wrote it.
#[cfg(feature = "net")]
pub(crate) fn remove_if_ours(path: &Path) -> io::Result<()> {
    let model = OwnedFiles::at(path, layouts::models);
    if model.is_empty() {
        return Ok(());
    }
    model.delete()?;
    OwnedFiles::at(&receipts::receipt_of(path), layouts::models).delete()
}

/// The cached file, if it is intact.
pub(crate) fn kept_model(blob: BlobRef) -> Option<Bytes> {
    if let Some((_, file)) = IN_MEMORY.lock().iter().find(|(hash, _)| *hash == blob.hash) {
        return Some(file.clone());
    }
    read_verified(&model_path(&blob.hash.to_string()).ok()?, blob)
}

/// The content of a file, if it is this blob.
pub(crate) fn read_verified(path: &Path, blob: BlobRef) -> Option<Bytes> {
    let bytes = read_at_most(path, blob.size + 1)?;
    (Hash::of(&bytes) == blob.hash).then(|| bytes.into())
}
