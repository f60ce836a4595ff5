//! This machine's record of the samples that models were trained on, for models whose spec does not list them all.
//!
//! A record is named after a data set, and holds the fingerprints of its training samples.

use std::{collections::BTreeSet, fs, io, path::PathBuf};

use ffp2p_files::{atomic_file::replace_private, create_private_folder};

use super::{
    files::{SEEN, data_folder, read_at_most},
    owned_files::{self, OwnedFiles},
};
use crate::{data::Fingerprint, env::Env};

/// Records that are kept. A further one replaces the oldest.
const MAX_RECORDS: usize = 200;

/// Holds a few sets of the largest size.
const MAX_BYTES: u64 = 512 << 20;

fn path_of(env: &Env, data_id: &str) -> io::Result<PathBuf> {
    Ok(data_folder(env)?.join(SEEN).join(blake3::hash(data_id.as_bytes()).to_hex().as_str()))
}

/// The samples that a model of this data set has seen; empty if it was not trained from files on this machine.
pub(crate) fn recorded(env: &Env, data_id: &str) -> BTreeSet<Fingerprint> {
    let bytes = path_of(env, data_id).and_then(|path| read_at_most(&path, MAX_BYTES));
    let bytes = bytes.unwrap_or_default();
    let (fingerprints, _) = bytes.as_chunks();
    fingerprints.iter().copied().collect()
}

/// Replaces the record of this data set.
pub(crate) fn write(env: &Env, data_id: &str, seen: &BTreeSet<Fingerprint>) -> io::Result<()> {
    let path = path_of(env, data_id)?;
    let folder = path.parent().unwrap_or(&path);
    create_private_folder(folder)?;
    replace_private(&path, &seen.iter().flatten().copied().collect::<Vec<u8>>())?;
    let mut records: Vec<_> = fs::read_dir(folder)?.flatten().collect();
    records.retain(|entry| {
        owned_files::records(&entry.file_name().to_string_lossy(), &entry.path()).is_some()
    });
    records.sort_by_cached_key(|entry| entry.metadata().and_then(|found| found.modified()).ok());
    for entry in records.iter().rev().skip(MAX_RECORDS) {
        OwnedFiles::at(&entry.path(), owned_files::records).delete()?;
    }
    Ok(())
}

pub(crate) fn forget(env: &Env, data_id: &str) {
    // A record that stays only takes room.
    drop(
        path_of(env, data_id).and_then(|path| OwnedFiles::at(&path, owned_files::records).delete()),
    );
}
