//! The names that ffp2p writes into the folders of runs and of data sets.
//!
//! Rule: a file that ffp2p writes there needs its name here, or it is never deleted.

use std::path::Path;

use super::Kind;

/// Digits of a hash, and of the part of it that names a folder.
const HASH: usize = 64;
const SHORT_HASH: usize = 16;

fn is_hex(name: &str, digits: usize) -> bool {
    name.len() == digits && name.bytes().all(|it| it.is_ascii_hexdigit())
}

/// The folder of all runs.
pub(crate) fn runs(name: &str, _: &Path) -> Option<Kind> {
    is_hex(name, SHORT_HASH).then_some(Kind::Folder(run))
}

/// The folder of one run.
pub(crate) fn run(name: &str, path: &Path) -> Option<Kind> {
    let number = name.strip_prefix("node-").or_else(|| name.strip_prefix("train-"));
    let is_store = number.is_some_and(|it| it.parse::<u8>().is_ok())
        || path.join("format").is_file() && path.join("runs").is_dir();
    match name {
        "data" | "events.jsonl" | "events.lock" | "summary.json" => Some(Kind::File),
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
        | "facts.redb" | "facts.damaged" => Some(Kind::File),
        "blobs" => Some(Kind::Folder(|name, _| {
            is_hex(name.strip_suffix(".damaged").unwrap_or(name), HASH).then_some(Kind::File)
        })),
        _ => None,
    }
}

/// The folder of the records of training samples.
pub(crate) const SEEN: &str = "seen";

/// Whether a file is named like such a record, or like an entry of the index of sets that were read.
pub(crate) fn is_record(name: &str) -> bool {
    is_hex(name, HASH)
}

/// The folder of all data sets.
pub(crate) fn data_sets(name: &str, _: &Path) -> Option<Kind> {
    match name {
        "read" | SEEN => Some(Kind::Folder(|name, _| is_record(name).then_some(Kind::File))),
        _ => is_data_set(name).then_some(Kind::Folder(data_set)),
    }
}

/// Whether a folder is named like a data set: its kind, and the start of its hash.
pub(crate) fn is_data_set(name: &str) -> bool {
    name.rsplit_once('-').is_some_and(|(_, digits)| is_hex(digits, SHORT_HASH))
}

/// The folder of one data set.
pub(crate) fn data_set(name: &str, _: &Path) -> Option<Kind> {
    let is_ours = matches!(name, "manifest.json" | "content" | "content.part")
        || name.strip_prefix("files-").is_some_and(|stamp| is_hex(stamp, HASH));
    is_ours.then_some(Kind::File)
}
