//! Where users put files too, a name proves nothing, so each file that ffp2p writes gets a receipt beside it.

use std::{
    io,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use ffp2p_files::atomic_file::replace_private;

/// The extension of a receipt.
const RECEIPT: &str = "receipt";

/// The first words of a receipt.
const WRITTEN: &str = "ffp2p wrote";

/// Records that ffp2p wrote this file.
pub(in crate::cache) fn write(path: &Path) -> io::Result<()> {
    replace_private(&receipt_of(path), stamp(path)?.as_bytes())
}

/// Whether this is a receipt, or a file that ffp2p wrote and nobody has replaced since.
pub(crate) fn is_ours(path: &Path) -> bool {
    const MAX_BYTES: u64 = 128;
    let read = |path: &Path| {
        path.metadata().ok().filter(|found| found.is_file() && found.len() <= MAX_BYTES)?;
        std::fs::read_to_string(path).ok()
    };
    if path.extension().is_some_and(|extension| extension == RECEIPT) {
        return read(path).is_some_and(|text| text.starts_with(WRITTEN));
    }
    stamp(path).is_ok_and(|stamp| read(&receipt_of(path)) == Some(stamp))
}

pub(in crate::cache) fn receipt_of(path: &Path) -> PathBuf {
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
