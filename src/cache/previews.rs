//! The journals of a folder of images. With them a reading skips unchanged files, and resumes after a kill.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use ffp2p_files::{append_to_private_file, claim_private_folder, open_private_file};

use super::{
    files::{CONTENT, PHOTO_JOURNAL, PREVIEW_JOURNAL, SHORT_HASH, data_folder},
    owned_files::{OwnedFiles, layouts},
};
use crate::data::{FileHash, Journal, Workspace, holds_any_file};

const PREFIX: &str = "previews-";

/// A further folder replaces the one that was used longest ago.
const MAX_FOLDERS: usize = 16;

/// A journal begins anew if it has more entries than this for each file, and these besides.
const MAX_ENTRIES_PER_FILE: usize = 5;
const SPARE_ENTRIES: usize = 10_000;

/// The cache's folder for one folder or archive of images.
pub(crate) struct PreviewCache(PathBuf);

impl PreviewCache {
    pub(crate) fn of(images: &Path) -> io::Result<Self> {
        let name = blake3::hash(images.canonicalize()?.as_os_str().as_encoded_bytes()).to_hex();
        Ok(Self(data_folder()?.join(format!("{PREFIX}{}", &name[..SHORT_HASH]))))
    }

    fn all() -> Vec<Self> {
        let entries = data_folder().and_then(fs::read_dir).into_iter().flatten().flatten();
        let is_ours = |entry: &fs::DirEntry| {
            entry
                .file_name()
                .to_str()
                .is_some_and(|name| name.starts_with(PREFIX) && layouts::is_data_set(name))
        };
        entries.filter(is_ours).map(|entry| Self(entry.path())).collect()
    }

    fn journal(&self, names: [&str; 2]) -> io::Result<Journal> {
        let [index, records] = names.map(|name| append_to_private_file(&self.0.join(name)));
        Journal::open(index?, records?, &self.0)
    }

    pub(crate) fn open(&self, workspace: Workspace) -> io::Result<Workspace> {
        claim_private_folder(&self.0)?;
        open_private_file(&self.0.join(CONTENT))?.set_modified(SystemTime::now())?;
        let mut all = Self::all();
        all.retain(|other| other.0 != self.0);
        all.sort_by_cached_key(|other| {
            other.0.join(CONTENT).metadata().and_then(|file| file.modified()).ok()
        });
        all.iter().rev().skip(MAX_FOLDERS - 1).for_each(Self::remove);
        Ok(workspace.with_journals(self.journal(PREVIEW_JOURNAL)?, self.journal(PHOTO_JOURNAL)?))
    }

    /// Gives back the room of what only a running job needs. Others that use it keep their open files.
    pub(crate) fn end_job(&self, entries: usize, files: Option<usize>) {
        if entries == 0
            || files.is_some_and(|files| entries > MAX_ENTRIES_PER_FILE * files + SPARE_ENTRIES)
        {
            return self.remove();
        }
        for name in PHOTO_JOURNAL {
            drop(OwnedFiles::at(&self.0.join(name), layouts::data_set).delete());
        }
    }

    /// What stays is listed by `ffp2p data`.
    fn remove(&self) {
        drop(OwnedFiles::at(&self.0, layouts::data_sets).delete());
    }

    /// Removes the journals that have one of these image files.
    pub(crate) fn forget(files: &BTreeSet<FileHash>) {
        let is_clean = |cache: &Self| {
            cache.journal(PREVIEW_JOURNAL).is_ok_and(|journal| !holds_any_file(&journal, files))
        };
        Self::all().iter().filter(|cache| !is_clean(cache)).for_each(Self::remove);
    }
}
