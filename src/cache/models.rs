//! The model files in the user's cache: initial models and backbones.
//!
//! Rule: a model file is used only if it has the hash that was asked for. Users put files here too, so each file
//! that ffp2p writes gets a receipt beside it, and only such files are ever deleted.

use std::{
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use bytes::Bytes;
use ffp2p_files::{atomic_file::replace_private, create_private_folder};
use ffp2p_proto::{BlobRef, Hash};

/// The extension of a receipt.
const RECEIPT: &str = "receipt";

/// The first words of a receipt.
const WRITTEN: &str = "ffp2p wrote";

/// The place of the model file with this name.
pub(crate) fn model_path(name: &str) -> io::Result<PathBuf> {
    Ok(crate::system::folders::home_cache()?.join("models").join(name))
}

/// Caches a model file under its hash.
pub(crate) fn keep_model(blob: BlobRef, file: &[u8]) -> io::Result<()> {
    if kept_model(blob).is_some() {
        return Ok(());
    }
    let path = model_path(&blob.hash.to_string())?;
    path.parent().map_or(Ok(()), create_private_folder)?;
    replace_private(&path, file)?;
    record_as_ours(&path)
}

/// Records that ffp2p wrote this file, so that `ffp2p forget` deletes it.
pub(crate) fn record_as_ours(path: &Path) -> io::Result<()> {
    replace_private(&receipt_of(path), stamp(path)?.as_bytes())
}

/// Deletes a cached model file and its receipt, if ffp2p wrote it.
#[cfg(feature = "net")]
pub(crate) fn remove_if_ours(path: &Path) -> io::Result<()> {
    if is_ours(path) {
        std::fs::remove_file(path)?;
        std::fs::remove_file(receipt_of(path))?;
    }
    Ok(())
}

/// Whether this is a receipt, or a file that ffp2p wrote and nobody has replaced since.
pub(crate) fn is_ours(path: &Path) -> bool {
    const MAX_BYTES: u64 = 128;
    let read = |path: &Path| {
        path.metadata().ok().filter(|it| it.is_file() && it.len() <= MAX_BYTES)?;
        std::fs::read_to_string(path).ok()
    };
    if path.extension().is_some_and(|it| it == RECEIPT) {
        return read(path).is_some_and(|text| text.starts_with(WRITTEN));
    }
    stamp(path).is_ok_and(|stamp| read(&receipt_of(path)) == Some(stamp))
}

fn receipt_of(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{RECEIPT}"));
    name.into()
}

/// The text of a receipt. It changes when the file is replaced.
fn stamp(path: &Path) -> io::Result<String> {
    let found = path.metadata()?;
    let time = found.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok(format!("{WRITTEN} {} bytes at {}\n", found.len(), time.as_nanos()))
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
