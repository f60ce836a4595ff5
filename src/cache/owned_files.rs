//! Tells ffp2p's own files from everything else in its folders, and deletes only those.
//!
//! Rule: a file is ours only if the layout of its folder says so. A file of unknown origin stays,
//! with the folders around it. No link is followed or deleted.
//!
//! Rule: a file that ffp2p writes into the folder of a run or of the cache needs its name here, or it is never deleted.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use ffp2p_files::{
    atomic_file::{is_part, replace_private},
    host::is_record,
};

use super::files::{
    CONTENT, DATA, FILE_LIST, INDEX, JOB, JOURNALS, MANIFEST, MODELS, OUTPUTS, PARTIAL, SEEN,
    SHORT_HASH, read_small,
};

/// What ffp2p keeps under a name.
pub(crate) enum Kind {
    File,
    Folder(Layout),
    /// A file, or a folder with everything in it.
    Whole,
}

/// Says what an entry of a folder is, from its name and its path; `None` if it is not ours.
pub(crate) type Layout = fn(&str, &Path) -> Option<Kind>;

/// The content of a folder, sorted by origin.
#[derive(Debug, Default)]
pub(crate) struct OwnedFiles {
    /// What is deleted outright.
    own: Vec<PathBuf>,
    /// What is deleted once it is empty, inner folders first.
    folders: Vec<PathBuf>,
    foreign: Vec<PathBuf>,
}

impl OwnedFiles {
    pub(crate) fn find(folder: &Path, layout: Layout) -> Self {
        let mut files = Self::default();
        files.add_folder(folder, layout);
        files.foreign.sort();
        files
    }

    /// The files of ffp2p in one entry of a folder with this layout.
    pub(crate) fn at(path: &Path, layout: Layout) -> Self {
        let mut files = Self::default();
        let file_type = path.symlink_metadata().map(|found| found.file_type());
        files.add_entry(path.to_owned(), file_type, layout);
        files
    }

    /// The recursion ends because no layout contains itself.
    fn add_folder(&mut self, folder: &Path, layout: Layout) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            self.add_entry(entry.path(), entry.file_type(), layout);
        }
        self.folders.push(folder.to_owned());
    }

    fn add_entry(&mut self, path: PathBuf, file_type: io::Result<fs::FileType>, layout: Layout) {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let kind = if is_part(&name) { Some(Kind::File) } else { layout(&name, &path) };
        match (kind, file_type) {
            (Some(Kind::File), Ok(found)) if found.is_file() => self.own.push(path),
            (Some(Kind::Whole), Ok(found)) if !found.is_symlink() => self.own.push(path),
            (Some(Kind::Folder(inner)), Ok(found)) if found.is_dir() => {
                self.add_folder(&path, inner)
            }
            _ => self.foreign.push(path),
        }
    }

    /// Whether there is no file of ours.
    pub(crate) fn is_empty(&self) -> bool {
        self.own.is_empty()
    }

    /// The files and folders that ffp2p is not known to have written.
    pub(crate) fn foreign(&self) -> &[PathBuf] {
        &self.foreign
    }

    /// Deletes our files, and the folders that this leaves empty.
    pub(crate) fn delete(&self) -> io::Result<()> {
        for path in &self.own {
            let deleted =
                if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            match deleted {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        for folder in self.folders.iter().filter(|folder| !folder.is_symlink()) {
            match fs::remove_dir(folder) {
                // Unread files of ours may be left in it.
                Err(_) if folder.exists() => drop(fs::read_dir(folder)?),
                _ => {}
            }
        }
        Ok(())
    }

    /// The size of our files.
    pub(crate) fn bytes(&self) -> u64 {
        let mut bytes = 0u64;
        let mut open = self.own.clone();
        while let Some(path) = open.pop() {
            match fs::symlink_metadata(&path) {
                Ok(found) if found.is_dir() => {
                    let entries = fs::read_dir(path).into_iter().flatten().flatten();
                    open.extend(entries.map(|entry| entry.path()));
                }
                found => bytes = bytes.saturating_add(found.map_or(0, |found| found.len())),
            }
        }
        bytes
    }

    /// Whether `path` is one of our files or folders.
    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.own.iter().chain(&self.folders).any(|own| own == path)
    }
}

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
        || (path.join("format").is_file() && path.join("runs").is_dir());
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
        "spec.json" | "version" | "flags.json" | "room" | "needs-secret" | "needs-allow-list"
        | "requests" | "quick.safetensors" | "ledger.json" | "seal.json" | "ledger.damaged"
        | "seal.damaged" | "facts.redb" | "facts.damaged" => Some(Kind::File),
        "blobs" => Some(Kind::Folder(|name, _| {
            is_hex(name.trim_suffix(".damaged"), HASH).then_some(Kind::File)
        })),
        _ => None,
    }
}

/// The folder of all sweeps: those of this machine's user, and those of others.
#[cfg(feature = "cli")]
pub(crate) fn sweeps(name: &str, _: &Path) -> Option<Kind> {
    let each = |name: &str, _: &Path| is_hex(name, SHORT_HASH).then_some(Kind::Folder(sweep));
    matches!(name, "asked" | "helped").then_some(Kind::Folder(each))
}

/// The folder of one sweep. A helper's has a store for each run.
pub(crate) fn sweep(name: &str, _: &Path) -> Option<Kind> {
    match name {
        "plan.json" | "results.json" | "room" | "needs-secret" | "needs-allow-list" => {
            Some(Kind::File)
        }
        _ => is_hex(name, SHORT_HASH).then_some(Kind::Folder(store)),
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
        OUTPUTS => Some(Kind::Folder(records)),
        _ => is_record(name).then_some(Kind::File),
    }
}

/// The folder of model files.
pub(crate) fn models(_: &str, path: &Path) -> Option<Kind> {
    is_ours(path).then_some(Kind::File)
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

/// The extension of a receipt.
const RECEIPT: &str = "receipt";

/// The first words of a receipt.
const WRITTEN: &str = "ffp2p wrote";

/// Records that ffp2p wrote this file. Where users put files too, a name proves nothing.
pub(super) fn write_receipt(path: &Path) -> io::Result<()> {
    replace_private(&receipt_of(path), stamp(path)?.as_bytes())
}

/// Whether this is a receipt, or a file that ffp2p wrote and nobody has replaced since.
pub(crate) fn is_ours(path: &Path) -> bool {
    const MAX_BYTES: u64 = 128;
    if path.extension().is_some_and(|extension| extension == RECEIPT) {
        let text = read_small(path, MAX_BYTES).and_then(|bytes| String::from_utf8(bytes).ok());
        return text.is_some_and(|text| text.starts_with(WRITTEN));
    }
    stamp(path)
        .is_ok_and(|stamp| read_small(&receipt_of(path), MAX_BYTES) == Some(stamp.into_bytes()))
}

pub(super) fn receipt_of(path: &Path) -> PathBuf {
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
