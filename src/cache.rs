//! The model files in the user's cache: initial models and backbones.
//!
//! Rule: a model file is used only if it has the hash that was asked for.

use std::{
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use ffp2p_files::{atomic_file::replace_private, create_private_folder};
use ffp2p_proto::{BlobRef, Hash};

/// The place of the model file with this name.
pub(crate) fn model_path(name: &str) -> io::Result<PathBuf> {
    Ok(crate::folders::home_cache()?.join("models").join(name))
}

/// Caches a model file under its hash.
pub(crate) fn keep_model(blob: BlobRef, file: &[u8]) -> io::Result<()> {
    if kept_model(blob).is_some() {
        return Ok(());
    }
    let path = model_path(&blob.hash.to_string())?;
    path.parent().map_or(Ok(()), create_private_folder)?;
    replace_private(&path, file)
}

/// The cached file, if it is intact.
pub(crate) fn kept_model(blob: BlobRef) -> Option<Bytes> {
    read_verified(&model_path(&blob.hash.to_string()).ok()?, blob)
}

/// The content of a file, if it is this blob.
pub(crate) fn read_verified(path: &Path, blob: BlobRef) -> Option<Bytes> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(blob.size + 1).read_to_end(&mut bytes).ok()?;
    (Hash::of(&bytes) == blob.hash).then(|| bytes.into())
}
