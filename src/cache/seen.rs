//! This machine's records of the samples that models were trained on.
//!
//! A run has a record of its split, which includes its initial models but is truncated for a large set. A data set has
//! one with the fingerprints of all its training samples.
//!
//! Rule: they show whether a given sample was trained on, so they reach no spec, model or peer.

use std::{collections::BTreeSet, fs, io, path::PathBuf};

use ffp2p_files::{atomic_file::replace_private, create_private_folder};

use super::{
    files::{SEEN, data_folder, read_at_most},
    owned_files::{self, OwnedFiles},
};
use crate::{
    data::{Fingerprint, SplitRecord},
    env::Env,
    spec::Spec,
};

/// Records that are kept, and their bytes. A further one replaces the oldest. One search for settings makes hundreds.
const MAX_RECORDS: usize = 5000;
const MAX_TOTAL_BYTES: u64 = 2 << 30;

/// Holds a few sets of the largest size.
const MAX_BYTES: u64 = 512 << 20;

fn path_of(env: &Env, name: &str) -> io::Result<PathBuf> {
    Ok(data_folder(env)?.join(SEEN).join(blake3::hash(name.as_bytes()).to_hex().as_str()))
}

/// Names the record of a split by digests of whole files, which no guess at one sample can match.
fn split_name(spec: &Spec) -> String {
    format!("split of {} after {}", spec.data, spec.start.as_ref().map_or("", |start| &start.file))
}

fn read(env: &Env, name: &str) -> Vec<u8> {
    path_of(env, name).and_then(|path| read_at_most(&path, MAX_BYTES)).unwrap_or_default()
}

/// The samples that a model of this data set has seen; empty if it was not trained from files on this machine.
pub(crate) fn recorded(env: &Env, data_id: &str) -> BTreeSet<Fingerprint> {
    let bytes = read(env, data_id);
    let (fingerprints, _) = bytes.as_chunks();
    fingerprints.iter().copied().collect()
}

/// Replaces the record of this data set.
pub(crate) fn write(env: &Env, data_id: &str, seen: &BTreeSet<Fingerprint>) -> io::Result<()> {
    replace(env, data_id, &seen.iter().flatten().copied().collect::<Vec<u8>>())
}

/// Keeps the record of a run's split, if it has samples.
pub(crate) fn keep_split(env: &Env, spec: &Spec, record: Option<&SplitRecord>) {
    let Some(record) = record.filter(|record| record.has_samples()) else { return };
    let bytes = serde_json::to_vec(record).map_err(io::Error::from);
    if let Err(error) = bytes.and_then(|bytes| replace(env, &split_name(spec), &bytes)) {
        tracing::debug!(%error, "the split is not recorded");
    }
}

/// `spec` with the samples of its split, if this machine has their record. It only serves to read files: its run id differs.
pub(crate) fn with_samples(env: &Env, spec: &Spec) -> Spec {
    let mut spec = spec.clone();
    if let Some(own) = spec.split_record().filter(|record| !record.has_samples()).cloned()
        && let Ok(whole) = serde_json::from_slice(&read(env, &split_name(&spec)))
    {
        spec.edit(|extensions| extensions.split = Some(own.with_samples_of(whole).into()));
    }
    spec
}

fn replace(env: &Env, name: &str, bytes: &[u8]) -> io::Result<()> {
    let path = path_of(env, name)?;
    let folder = path.parent().unwrap_or(&path);
    create_private_folder(folder)?;
    replace_private(&path, bytes)?;

    let mut records = Vec::new();
    for entry in fs::read_dir(folder)?.flatten() {
        if owned_files::records(&entry.file_name().to_string_lossy(), &entry.path()).is_some()
            && let Ok(found) = entry.metadata()
        {
            records.push((found.modified().ok(), found.len(), entry.path()));
        }
    }
    records.sort();

    let mut total = 0;
    for (newer, (_, size, path)) in records.iter().rev().enumerate() {
        total += size;
        if newer >= MAX_RECORDS || total > MAX_TOTAL_BYTES {
            OwnedFiles::at(path, owned_files::records).delete()?;
        }
    }
    Ok(())
}

/// Deletes the record of this data set.
pub(crate) fn forget(env: &Env, data_id: &str) {
    // A record that stays only takes room.
    drop(
        path_of(env, data_id).and_then(|path| OwnedFiles::at(&path, owned_files::records).delete()),
    );
}

/// Deletes the records of a run's split and of its data set.
pub(crate) fn forget_run(env: &Env, spec: &Spec) {
    forget(env, &split_name(spec));
    forget(env, &spec.data);
}
