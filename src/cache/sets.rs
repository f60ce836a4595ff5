//! The on-disk cache of data sets.
//!
//! Rule: every read verifies the content against the set's id. One process at a time writes a set,
//! and an interrupted download can be resumed.

use std::{
    fs::{self, File},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

use ffp2p_files::{
    LockedFile,
    atomic_file::{self, replace_private},
    claim_private_folder, open_private_file,
};
use ffp2p_proto::Hash;

use super::{
    files::{CONTENT, JOURNALS, MANIFEST, PARTIAL, SHORT_HASH, data_folder, read_at_most},
    owned_files::{self, OwnedFiles},
};
use crate::{
    data::{
        Data, SampleStore, kind_of,
        manifest::{MAX_MANIFEST, Manifest, PIECE},
    },
    env::Env,
    text::shown_path,
};

/// A model file that is being fetched lies among the sets, as one of this kind.
pub(crate) const MODEL_KIND: &str = "model";

/// The folder of fetched data sets.
#[derive(Clone, Debug)]
pub struct Cache(PathBuf);

/// A data set in the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedSet {
    /// Its name: kind and first digits of its id.
    pub name: String,
    /// Its folder.
    pub folder: PathBuf,
    /// Bytes on the disk.
    pub bytes: u64,
    /// Whether the download is complete.
    pub is_complete: bool,
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> SharingError {
    let path = path.to_owned();
    |source| SharingError::Io { path, source }
}

/// The hash in a set's id.
pub(crate) fn hash_in(id: &str) -> Option<Hash> {
    id.split_once(':').and_then(|(_, digits)| Hash::from_hex(digits))
}

impl Cache {
    /// The folder of this user: `ffp2p/data` in `$XDG_CACHE_HOME` (`~/.cache` by default).
    ///
    /// # Errors
    /// If the user has no home.
    pub fn of_user() -> Result<Self, SharingError> {
        Self::of(Env::process())
    }

    pub(crate) fn of(env: &Env) -> Result<Self, SharingError> {
        let folder = data_folder(env).map_err(|error| SharingError::NoHome(error.to_string()))?;
        Ok(Self(folder))
    }

    /// A cache in the folder `path`.
    #[must_use]
    pub fn at(path: PathBuf) -> Self {
        Self(path)
    }

    /// Its path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn folder(&self, id: &str) -> Option<PathBuf> {
        let digits: String = hash_in(id)?.to_string().chars().take(SHORT_HASH).collect();
        let kind = if id.starts_with(MODEL_KIND) { MODEL_KIND } else { kind_of(id) };
        Some(self.0.join(format!("{kind}-{digits}")))
    }

    /// Whether the set with this id is complete here. It is not verified.
    pub(crate) fn has(&self, id: &str) -> bool {
        self.folder(id).is_some_and(|folder| folder.join(CONTENT).is_file())
    }

    /// Whether its download has begun, and not ended.
    pub(crate) fn has_part_of(&self, id: &str) -> bool {
        self.folder(id).is_some_and(|folder| folder.join(PARTIAL).is_file())
    }

    /// The set with this id, if it is complete and intact.
    #[must_use]
    pub fn open(&self, id: &str) -> Option<Data> {
        let folder = self.folder(id)?;
        let manifest = read_manifest(&folder, id)?;
        let content = SampleStore::from_file(File::open(folder.join(CONTENT)).ok()?, &folder);
        verified(id, manifest, content).ok()?
    }

    /// Makes the folder of a set, and returns the path of its unfinished content.
    pub(crate) fn partial_path(&self, id: &str) -> Result<PathBuf, SharingError> {
        let folder = self.folder(id).ok_or_else(|| SharingError::Malformed(id.to_owned()))?;
        for folder in [&self.0, &folder] {
            claim_private_folder(folder).map_err(failed(folder))?;
        }
        Ok(folder.join(PARTIAL))
    }

    /// Starts or resumes writing a set. Blocks while another process is writing it.
    pub(crate) fn begin(&self, id: &str, manifest: Manifest) -> Result<Opened, SharingError> {
        let path = self.partial_path(id)?;
        let folder = atomic_file::folder_of(&path).to_owned();
        let file = open_private_file(&path).and_then(LockedFile::lock).map_err(failed(&path))?;
        if let Some(data) = self.open(id) {
            return Ok(Opened::Complete(data.into()));
        }
        let at = folder.join(MANIFEST);
        replace_private(&at, &manifest.to_bytes()).map_err(failed(&at))?;
        Partial::of(id, folder, file, manifest).map(Box::new).map(Opened::Partial)
    }

    /// The cached sets, sorted by name.
    #[must_use]
    pub fn list(&self) -> Vec<CachedSet> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let mut sets = Vec::new();
        for entry in entries {
            let Ok(name) = entry.file_name().into_string() else { continue };
            let folder = entry.path();
            let is_complete = folder.join(CONTENT).is_file();
            let files = [MANIFEST, PARTIAL].iter().chain(JOURNALS);
            let bytes = files
                .map(|file| fs::metadata(folder.join(file)).map_or(0, |meta| meta.len()))
                .sum();
            if bytes > 0 && owned_files::is_data_set(&name) {
                sets.push(CachedSet { name, folder, bytes, is_complete });
            }
        }
        sets.sort_by(|one, other| one.name.cmp(&other.name));
        sets
    }

    /// Removes the only set whose name starts with `name`. Files in its folder that ffp2p did not write stay.
    ///
    /// # Errors
    /// If there is none, or several, or it cannot be removed.
    pub fn remove(&self, name: &str) -> Result<CachedSet, SharingError> {
        let mut found = self.list().into_iter().filter(|set| set.name.starts_with(name));
        match (found.next(), found.next()) {
            (Some(set), None) => {
                OwnedFiles::find(&set.folder, owned_files::data_set)
                    .delete()
                    .map_err(failed(&set.folder))?;
                Ok(set)
            }
            _ => Err(SharingError::Unknown(name.to_owned())),
        }
    }
}

/// Reads a manifest and verifies it against the id.
fn read_manifest(folder: &Path, id: &str) -> Option<Manifest> {
    let bytes = read_at_most(&folder.join(MANIFEST), MAX_MANIFEST as u64 + 1).ok()?;
    (hash_in(id) == Some(Hash::of(&bytes))).then(|| Manifest::read(&bytes))?
}

/// `None` if a piece does not match the manifest, or that does not match the id.
pub(crate) fn verified(
    id: &str,
    manifest: Manifest,
    content: SampleStore,
) -> io::Result<Option<Data>> {
    Ok(Data::from_content(kind_of(id), manifest, content)?.filter(|data| data.id() == id))
}

#[derive(Debug)]
pub(crate) enum Opened {
    Complete(Box<Data>),
    Partial(Box<Partial>),
}

/// An incomplete set.
#[derive(Debug)]
pub(crate) struct Partial {
    id: String,
    folder: PathBuf,
    file: LockedFile,
    manifest: Manifest,
    missing: Vec<(Hash, usize)>,
}

impl Partial {
    /// A set whose pieces were all downloaded to `file`, which lies at [`Cache::partial_path`].
    pub(crate) fn from_download(
        id: &str,
        path: &Path,
        file: LockedFile,
        manifest: Manifest,
    ) -> Self {
        let folder = atomic_file::folder_of(path).to_owned();
        // Without its manifest the set serves this run, and is fetched again for the next.
        if let Err(error) = replace_private(&folder.join(MANIFEST), &manifest.to_bytes()) {
            tracing::warn!(%error, "the data set is not cached");
        }
        Self { id: id.to_owned(), folder, file, manifest, missing: Vec::new() }
    }

    /// Verifies the existing pieces against the manifest.
    fn of(
        id: &str,
        folder: PathBuf,
        mut file: LockedFile,
        manifest: Manifest,
    ) -> Result<Self, SharingError> {
        let path = folder.join(PARTIAL);
        let len = manifest.content_len();
        let had = file.metadata().map_err(failed(&path))?.len().min(len);
        file.set_len(len).map_err(failed(&path))?;
        let mut missing = Vec::new();
        let mut piece = Vec::with_capacity(PIECE);
        for (number, hash) in manifest.hashes().enumerate() {
            piece.resize(manifest.piece_len(number), 0);
            let is_there = number as u64 * (PIECE as u64) < had;
            if is_there {
                file.read_exact(&mut piece).map_err(failed(&path))?;
            }
            if !is_there || blake3::hash(&piece) != blake3::Hash::from(hash) {
                missing.push((Hash(hash), number));
            }
        }
        Ok(Self { id: id.to_owned(), folder, file, manifest, missing })
    }

    /// The hash and index of each piece that was missing when the set was opened.
    pub(crate) fn missing(&self) -> Vec<(Hash, usize)> {
        self.missing.clone()
    }

    /// Writes a verified piece.
    pub(crate) fn put(&mut self, number: usize, bytes: &[u8]) -> Result<(), SharingError> {
        let written = self
            .file
            .seek(SeekFrom::Start(number as u64 * PIECE as u64))
            .and_then(|_| self.file.write_all(bytes));
        written.map_err(failed(&self.folder.join(PARTIAL)))
    }

    /// Verifies the complete set and commits it to the cache.
    pub(crate) fn finish(self) -> Result<Data, SharingError> {
        let from = self.folder.join(PARTIAL);
        let to = self.folder.join(CONTENT);

        let file = self.file.try_clone().map_err(failed(&from))?;
        let data = verified(&self.id, self.manifest, SampleStore::from_file(file, &self.folder))
            .map_err(failed(&from))?;

        if data.is_none() {
            // The set is malformed at its source, so there is nothing to resume.
            fs::remove_file(&from).map_err(failed(&from))?;
        } else {
            atomic_file::rename(&from, &to).map_err(failed(&to))?;
        }
        data.ok_or(SharingError::Malformed(self.id))
    }
}

/// Why a data set is unavailable from peers or the cache.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SharingError {
    /// No peer serves it.
    #[error(
        "no peer gives its data set ({id}){kept}; start a node that has the files, or name them with --data"
    )]
    Nobody {
        /// The set's id.
        id: String,
        /// A description of the progress so far.
        kept: String,
    },
    /// No peer serves the run's initial model.
    #[error(
        "no peer gives the model that the run begins with ({0}); name its file with --run ID --init FILE"
    )]
    NoModel(String),
    /// The set does not match its id, or cannot be parsed.
    #[error("the data set {0} is malformed: whoever started the run has to load it again")]
    Malformed(String),
    /// The cache cannot be used.
    #[error(
        "{}: {source}; name a folder on a local disk with free space in XDG_CACHE_HOME",
        shown_path(path)
    )]
    Io {
        /// The file.
        path: PathBuf,
        /// The problem.
        source: io::Error,
    },
    /// No peer delivers a model file.
    #[error("no peer gives the model any more; try again when a machine that has it is back")]
    GivenUp,
    /// A download can be kept neither on disk nor in memory.
    #[error("the download cannot be kept: {0}")]
    NoRoom(#[source] io::Error),
    /// The user has no home.
    #[error("there is no folder for fetched data sets: {0}; set HOME")]
    NoHome(String),
    /// No cached set, or several, have that name.
    #[error("{0}: no single cached set has such an id; `ffp2p data list` lists them")]
    Unknown(String),
    /// The network cannot be used.
    #[error(transparent)]
    Network(#[from] ffp2p_net::StartError),
    /// The network ended.
    #[error("the network stopped while a data set was fetched")]
    Stopped,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A set of several pieces, and a cache for it.
    fn set(folder: &Path) -> (Data, Cache) {
        let all: Vec<u32> = (0..3000).collect();
        let drawn = Data::open("digits:3000+40").unwrap().part(&all, 1);
        let manifest = drawn.manifest().unwrap();
        let pieces = (0..manifest.hashes().count())
            .flat_map(|number| drawn.piece(number, 0, manifest.piece_len(number)).unwrap());
        (
            Data::from_content("npz", manifest.clone(), SampleStore::from_bytes(pieces.collect()))
                .unwrap()
                .unwrap(),
            Cache::at(folder.join("cache")),
        )
    }

    fn begin(cache: &Cache, data: &Data) -> Partial {
        match cache.begin(data.id(), data.manifest().unwrap().clone()).unwrap() {
            Opened::Partial(partial) => *partial,
            Opened::Complete(_) => panic!("it is whole"),
        }
    }

    fn put(partial: &mut Partial, data: &Data, number: usize) {
        let bytes = data.piece(number, 0, partial.manifest.piece_len(number)).unwrap();
        partial.put(number, &bytes).unwrap();
    }

    #[test]
    fn a_set_opens_only_when_complete() {
        let temp = tempfile::tempdir().unwrap();
        let (data, cache) = set(temp.path());
        assert!(cache.open(data.id()).is_none() && cache.list().is_empty());
        let mut partial = begin(&cache, &data);
        let missing: Vec<usize> = partial.missing().into_iter().map(|(_, number)| number).collect();
        assert_eq!(missing, [0, 1, 2]);
        put(&mut partial, &data, 2);
        drop(partial);
        assert!(cache.open(data.id()).is_none() && !cache.list()[0].is_complete);
        let mut partial = begin(&cache, &data);
        assert_eq!(partial.missing().len(), 2, "one is there");
        for number in 0..2 {
            put(&mut partial, &data, number);
        }
        let read = partial.finish().unwrap();
        assert_eq!((read.id(), read.shape()), (data.id(), data.shape()));
        assert_eq!(read.train(1).row(2999), data.train(1).row(2999));
        let again = cache.begin(data.id(), data.manifest().unwrap().clone()).unwrap();
        assert!(matches!(again, Opened::Complete(_)));
        let name = &cache.list()[0].name;
        assert!(matches!(cache.remove("no"), Err(SharingError::Unknown(_))));
        assert!(cache.remove(&name[..9]).unwrap().is_complete && cache.list().is_empty());
    }

    #[test]
    fn a_damaged_set_is_a_cache_miss() {
        let temp = tempfile::tempdir().unwrap();
        let (data, cache) = set(temp.path());
        let mut partial = begin(&cache, &data);
        for number in 0..3 {
            put(&mut partial, &data, number);
        }
        partial.finish().unwrap();
        let content = cache.list()[0].folder.join(CONTENT);
        let mut bytes = fs::read(&content).unwrap();
        bytes[7] ^= 1;
        fs::write(&content, &bytes).unwrap();
        assert!(cache.open(data.id()).is_none());
        fs::write(&content, &bytes[..100]).unwrap();
        assert!(cache.open(data.id()).is_none());
        let partial = begin(&cache, &data);
        assert_eq!(partial.missing().len(), 3, "it is fetched again");
        for id in ["", "mnist", "mnist:12", "mnist:../../etc"] {
            assert!(cache.open(id).is_none() && cache.folder(id).is_none(), "{id}");
        }
    }
}
