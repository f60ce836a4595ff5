//! The names that ffp2p writes into the folders of runs and of the cache.
//!
//! Rule: a file that ffp2p writes there needs its name here, or it is never deleted.

use std::path::Path;

use ffp2p_files::host::is_record;

use super::{Kind, receipts};
use crate::cache::files::{
    CONTENT, DATA, FILE_LIST, INDEX, JOB, JOURNALS, MANIFEST, MODELS, PARTIAL, SEEN, SHORT_HASH,
};

/// Digits of a hash.
const HASH: usize = 64;

fn is_hex(name: &str, digits: usize) -> bool {
    name.len() == digits && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The folder of all runs.
pub(crate) fn runs(name: &str, _: &Path) -> Option<Kind> {
    is_hex(name, SHORT_HASH).then_some(Kind::Folder(run))
}

/// The folder of one run.
pub(crate) fn run(name: &str, path: &Path) -> Option<Kind> {
    let number = name.strip_prefix("node-").or_else(|| name.strip_prefix("train-"));
    let is_store = number.is_some_and(|number| number.parse::<u8>().is_ok())
        || path.join("format").is_file() && path.join("runs").is_dir();
    match name {
        "data" | "events.jsonl" | "events.lock" | "helped" | "summary.json" => Some(Kind::File),
        _ => is_store.then_some(Kind::Folder(store)),
    }
}

pub(crate) fn store(name: &str, _: &Path) -> Option<Kind> {
    match name {
        "format" | "lock" | "peers" => Some(Kind::File),
        "runs" => {
            Some(Kind::Folder(|name, _| is_hex(name, HASH).then_some(Kind::Folder(run_in_store))))
        }
        _ => None,
    }
}

/// A run's folder in a store.
pub(crate) fn run_in_store(name: &str, _: &Path) -> Option<Kind> {
    match name {
        "spec.json" | "version" | "flags.json" | "needs-secret" | "needs-allow-list"
        | "requests" | "quick.safetensors" | "facts.redb" | "facts.damaged" => Some(Kind::File),
        "blobs" => Some(Kind::Folder(|name, _| {
            is_hex(name.strip_suffix(".damaged").unwrap_or(name), HASH).then_some(Kind::File)
        })),
        _ => None,
    }
}

/// The folder of the catalogue of runs.
#[cfg(feature = "cli")]
pub(crate) fn catalogue(name: &str, _: &Path) -> Option<Kind> {
    let is_ours = matches!(name, "index.json" | "lock")
        || name.strip_suffix(".requests").is_some_and(|id| is_hex(id, HASH))
        || name.strip_suffix(".pending").is_some_and(|stamp| stamp.parse::<u64>().is_ok());
    is_ours.then_some(Kind::File)
}

/// The whole cache.
pub(crate) fn cache(name: &str, _: &Path) -> Option<Kind> {
    match name {
        DATA => Some(Kind::Folder(data_sets)),
        MODELS => Some(Kind::Folder(models)),
        _ => is_record(name).then_some(Kind::File),
    }
}

/// The folder of model files.
pub(crate) fn models(_: &str, path: &Path) -> Option<Kind> {
    receipts::is_ours(path).then_some(Kind::File)
}

/// The folder of all data sets.
pub(crate) fn data_sets(name: &str, _: &Path) -> Option<Kind> {
    match name {
        INDEX | SEEN => Some(Kind::Folder(records)),
        _ => is_data_set(name).then_some(Kind::Folder(data_set)),
    }
}

/// The index of decoded sets, or the folder of the records of seen samples.
pub(crate) fn records(name: &str, _: &Path) -> Option<Kind> {
    is_hex(name, HASH).then_some(Kind::File)
}

/// Whether a folder is named like a data set: its kind, and the start of its hash.
pub(crate) fn is_data_set(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(_, digits)| is_hex(digits, SHORT_HASH))
}

/// The folder of one data set.
pub(crate) fn data_set(name: &str, _: &Path) -> Option<Kind> {
    let is_ours = matches!(name, MANIFEST | CONTENT | PARTIAL)
        || JOURNALS.contains(&name)
        || name
            .strip_prefix(FILE_LIST)
            .or(name.strip_prefix(JOB))
            .is_some_and(|stamp| is_hex(stamp, HASH));
    is_ours.then_some(Kind::File)
}
