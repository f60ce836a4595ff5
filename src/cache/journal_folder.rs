//! A folder of journals. It lies among the data sets, so `ffp2p data` lists and removes it.

use std::{fs, io, path::PathBuf, time::SystemTime};

use ffp2p_files::{append_to_private_file, claim_private_folder, open_private_file};

use super::{
    files::{CONTENT, SHORT_HASH, data_folder},
    owned_files::{self, OwnedFiles},
};
use crate::{data::Journal, env::Env};

/// Of each kind. A further folder replaces the one that was used longest ago.
const MAX_FOLDERS: usize = 16;

pub(super) struct JournalFolder {
    prefix: &'static str,
    path: PathBuf,
}

impl JournalFolder {
    /// The `prefix` names its kind.
    pub(super) fn new(env: &Env, prefix: &'static str, key: &[u8]) -> io::Result<Self> {
        let name = blake3::hash(key).to_hex();
        Ok(Self {
            prefix,
            path: data_folder(env)?.join(format!("{prefix}{}", &name[..SHORT_HASH])),
        })
    }

    pub(super) fn all(env: &Env, prefix: &'static str) -> Vec<Self> {
        let entries = data_folder(env).and_then(fs::read_dir).into_iter().flatten().flatten();
        let ours = entries.filter(|entry| {
            entry
                .file_name()
                .to_str()
                .is_some_and(|name| name.starts_with(prefix) && owned_files::is_data_set(name))
        });
        ours.map(|entry| Self { prefix, path: entry.path() }).collect()
    }

    /// Creates it if need be, and makes it the latest of its kind.
    pub(super) fn claim(&self, env: &Env) -> io::Result<()> {
        claim_private_folder(&self.path)?;
        open_private_file(&self.file(CONTENT))?.set_modified(SystemTime::now())?;
        let mut others = Self::all(env, self.prefix);
        others.retain(|other| other.path != self.path);
        others.sort_by_cached_key(|other| {
            other.file(CONTENT).metadata().and_then(|file| file.modified()).ok()
        });
        for other in others.iter().rev().skip(MAX_FOLDERS - 1) {
            other.remove();
        }
        Ok(())
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub(super) fn journal(&self, names: [&str; 2]) -> io::Result<Journal> {
        let [index, records] = names.map(|name| append_to_private_file(&self.file(name)));
        Journal::open(index?, records?, &self.path)
    }

    /// What stays is listed by `ffp2p data`.
    pub(super) fn remove(&self) {
        drop(OwnedFiles::at(&self.path, owned_files::data_sets).delete());
    }
}
