//! The journals of a folder of images. With them a reading skips unchanged files, and resumes after a kill.

use std::{collections::BTreeSet, io, path::Path};

use super::{
    files::{PHOTO_JOURNAL, PREVIEW_JOURNAL},
    journal_folder::JournalFolder,
    owned_files::{self, OwnedFiles},
};
use crate::{
    data::{FileHash, Workspace, holds_any_file},
    env::Env,
};

const PREFIX: &str = "previews-";

/// A journal begins anew if it has more entries than this for each file, and these besides.
const MAX_ENTRIES_PER_FILE: usize = 5;
const SPARE_ENTRIES: usize = 10_000;

/// The cache's folder for one folder or archive of images.
pub(crate) struct PreviewCache(JournalFolder);

impl PreviewCache {
    pub(crate) fn of(env: &Env, images: &Path) -> io::Result<Self> {
        JournalFolder::new(env, PREFIX, images.canonicalize()?.as_os_str().as_encoded_bytes())
            .map(Self)
    }

    pub(crate) fn open(&self, env: &Env, workspace: Workspace) -> io::Result<Workspace> {
        self.0.claim(env)?;
        Ok(workspace
            .with_journals(self.0.journal(PREVIEW_JOURNAL)?, self.0.journal(PHOTO_JOURNAL)?))
    }

    /// Gives back the room of what only a running job needs. Others that use it keep their open files.
    pub(crate) fn end_job(&self, entries: usize, files: Option<usize>) {
        if entries == 0
            || files.is_some_and(|files| entries > MAX_ENTRIES_PER_FILE * files + SPARE_ENTRIES)
        {
            return self.0.remove();
        }
        for name in PHOTO_JOURNAL {
            drop(OwnedFiles::at(&self.0.file(name), owned_files::data_set).delete());
        }
    }

    /// Removes the journals that have one of these image files.
    pub(crate) fn forget(env: &Env, files: &BTreeSet<FileHash>) {
        for cache in JournalFolder::all(env, PREFIX) {
            let is_clean = cache
                .journal(PREVIEW_JOURNAL)
                .is_ok_and(|journal| !holds_any_file(&journal, files));
            if !is_clean {
                cache.remove();
            }
        }
    }
}
