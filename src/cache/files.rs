//! Where the files of the cache lie, and how to read a file within a limit.
//!
//! ```text
//! models/HASH           with HASH.receipt if ffp2p wrote it
//! outputs/HASH          what an output file holds that ffp2p has written
//! data/KIND-DIGITS/     a set: manifest.json, content or content.part, files-STAMP
//! data/features-DIGITS/ the features of photos: content, its index, and job-HASH while they are computed
//! data/previews-DIGITS/ the small images of a folder: content and index; during a job, photos and photos.index
//! data/answers-DIGITS/  a model's answers: content and index; those of other machines in helpers and helpers.index
//! data/model-DIGITS/    a model file that is being fetched: content.part
//! data/read/HASH        an entry of the index of decoded sets
//! data/seen/HASH        the samples that models of one set have seen
//! ```
//!
//! Rule: released versions use these names too, so none may change.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use ffp2p_files::{claim_private_folder, host::lockable};

use crate::{data::SampleStore, env::Env};

pub(super) const MODELS: &str = "models";
pub(super) const OUTPUTS: &str = "outputs";
pub(super) const DATA: &str = "data";
pub(crate) const INDEX: &str = "read";
pub(super) const SEEN: &str = "seen";

pub(super) const MANIFEST: &str = "manifest.json";
/// The concatenated pieces of a complete set.
pub(super) const CONTENT: &str = "content";
/// The pieces of a set during a download.
pub(crate) const PARTIAL: &str = "content.part";
/// How the name of the list of a set's image files begins.
pub(super) const FILE_LIST: &str = "files-";

/// How the name of a lock begins that commands with the same photos share.
pub(super) const JOB: &str = "job-";
pub(super) const FEATURE_INDEX: &str = PREVIEW_JOURNAL[0];
/// The index and the records of each journal of a folder of images.
pub(super) const PREVIEW_JOURNAL: [&str; 2] = ["index", CONTENT];
pub(super) const PHOTO_JOURNAL: [&str; 2] = ["photos.index", "photos"];
/// The index and the records of each journal of a model's answers.
pub(super) const ANSWER_JOURNAL: [&str; 2] = PREVIEW_JOURNAL;
pub(super) const HELPER_JOURNAL: [&str; 2] = ["helpers.index", "helpers"];
pub(super) const JOURNALS: &[&str] =
    [PREVIEW_JOURNAL, PHOTO_JOURNAL, HELPER_JOURNAL].as_flattened();

/// Digits of a hash that name a folder.
pub(crate) const SHORT_HASH: usize = 16;

/// The folder for model files. Hosts that share a home share it.
pub(super) fn models_folder(env: &Env) -> io::Result<PathBuf> {
    Ok(env.cache_folder()?.join(MODELS))
}

/// This host's folder for data sets and features.
pub(super) fn data_folder(env: &Env) -> io::Result<PathBuf> {
    Ok(lockable(env.cache_folder()?, "cache").join(DATA))
}

/// Where samples lie that end with the process. The system's folder comes second, because it may be in memory.
pub(crate) fn scratch_folder(env: &Env) -> PathBuf {
    data_folder(env)
        .ok()
        .filter(|folder| claim_private_folder(folder).is_ok())
        .unwrap_or_else(std::env::temp_dir)
}

pub(crate) fn scratch_store(env: &Env) -> SampleStore {
    SampleStore::temporary(&scratch_folder(env))
}

/// The start of a file, up to `limit` bytes.
pub(crate) fn read_at_most(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a regular file of at most `most` bytes.
pub(crate) fn read_small(path: &Path, most: u64) -> Option<Vec<u8>> {
    let found = fs::metadata(path).ok()?;
    if found.is_file() && found.len() <= most { fs::read(path).ok() } else { None }
}
