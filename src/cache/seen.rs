//! This machine's record of the samples that models were trained on, so that `eval` can leave them out.
//!
//! A record is named after a data set, and holds the fingerprints of its training samples.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Read as _},
    path::PathBuf,
};

use ffp2p_files::{atomic_file::replace_private, create_private_folder};

use crate::{
    cache::owned_files::layouts::{SEEN, is_record},
    data::Fingerprint,
    system::folders,
};

/// Records that are kept. A further one replaces the oldest.
const MAX_RECORDS: usize = 200;

/// Holds a few sets of the largest size.
const MAX_BYTES: u64 = 32 << 20;

fn path_of(data_id: &str) -> io::Result<PathBuf> {
    Ok(folders::data_sets()?.join(SEEN).join(blake3::hash(data_id.as_bytes()).to_hex().as_str()))
}

/// The samples that a model of this data set has seen; empty if it was not trained from files on this machine.
pub(crate) fn recorded(data_id: &str) -> BTreeSet<Fingerprint> {
    let mut bytes = Vec::new();
    // There may be no record.
    let _ = path_of(data_id)
        .and_then(File::open)
        .and_then(|file| file.take(MAX_BYTES).read_to_end(&mut bytes));
    bytes.as_chunks().0.iter().copied().collect()
}

/// Replaces the record of this data set.
pub(crate) fn write(data_id: &str, seen: &BTreeSet<Fingerprint>) -> io::Result<()> {
    let path = path_of(data_id)?;
    let folder = path.parent().unwrap_or(&path);
    create_private_folder(folder)?;
    replace_private(&path, &seen.iter().flatten().copied().collect::<Vec<u8>>())?;
    let records = fs::read_dir(folder)?.flatten();
    let mut records: Vec<_> =
        records.filter(|entry| is_record(&entry.file_name().to_string_lossy())).collect();
    records.sort_by_cached_key(|entry| entry.metadata().and_then(|found| found.modified()).ok());
    records.iter().rev().skip(MAX_RECORDS).try_for_each(|oldest| fs::remove_file(oldest.path()))
}

pub(crate) fn forget(data_id: &str) {
    // There may be no record.
    let _ = path_of(data_id).and_then(fs::remove_file);
}
