//! The index of the cached sets that were made from local files. With them, a run goes on after its files have changed.
//!
//! An entry is keyed by the source and the way to read it. Any error is a cache miss.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use ffp2p_files::{create_private_folder, output_file};
use serde::{Deserialize, Serialize};

use super::{
    files::{FILE_LIST, INDEX, read_at_most},
    owned_files::{self, OwnedFiles},
    sets::{Cache, Opened},
};
use crate::{
    data::{Data, FileHash, disk_room},
    env::Env,
    system::pool::Pool,
};

const MAX_ENTRY_BYTES: u64 = 1 << 20;

/// Threads that gather the scattered samples of pieces.
const READERS: usize = 4;

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// A hash of what the set was made from.
    stamp: String,
    /// The id of the set.
    id: String,
}

/// The place in the cache for one way to read some files, as they are at present.
pub(crate) struct DecodedSet<'a> {
    cache: &'a Cache,
    entry_path: PathBuf,
    stamp: String,
}

impl<'a> DecodedSet<'a> {
    /// `key` names the files and the way to read them, and `stamp` is a hash of their state.
    pub(crate) fn new(cache: &'a Cache, key: &str, stamp: String) -> Self {
        let name = blake3::hash(key.as_bytes()).to_hex();
        Self { cache, entry_path: cache.path().join(INDEX).join(name.as_str()), stamp }
    }

    pub(crate) fn samples(&self) -> Option<Data> {
        self.cache.open(&read_entry(&self.entry_path).filter(|entry| entry.stamp == self.stamp)?.id)
    }

    /// Caches a set if the disk has room, and returns that copy.
    pub(crate) fn save(&self, data: &Data, is_needed: impl Fn(&str) -> bool) -> Option<Data> {
        let manifest = data.manifest().filter(|manifest| {
            data.shape().train > 0
                && (self.cache.has(data.id())
                    || manifest.content_len() <= disk_room(self.cache.path()))
        })?;
        let copy = match self.cache.begin(data.id(), manifest.clone()).ok()? {
            Opened::Complete(copy) => *copy,
            Opened::Partial(mut partial) => {
                let pool = Pool::new(READERS);
                for missing in partial.missing().chunks(READERS) {
                    let pieces = pool.map(missing, |(_, number)| {
                        data.piece(*number, 0, manifest.piece_len(*number))
                    });
                    for ((_, number), piece) in missing.iter().zip(pieces) {
                        partial.put(*number, &piece?).ok()?;
                    }
                }
                partial.finish().ok()?
            }
        };
        self.record(data, is_needed);
        Some(copy)
    }

    /// The set that this one supersedes is removed, unless another entry names it or its id `is_needed`.
    fn record(&self, data: &Data, is_needed: impl Fn(&str) -> bool) -> Option<()> {
        let Self { cache, entry_path, stamp } = self;
        output_file::replace(&file_list(cache, data.id(), stamp)?, data.files().as_flattened())
            .ok()?;
        let entry = Entry { stamp: stamp.clone(), id: data.id().to_owned() };
        create_private_folder(entry_path.parent()?).ok()?;
        let superseded = read_entry(entry_path).filter(|earlier| earlier.stamp != *stamp);
        output_file::replace(entry_path, &serde_json::to_vec(&entry).ok()?).ok()?;
        let Some(Entry { id, stamp }) = superseded else { return Some(()) };
        // A list that stays only takes room.
        drop(OwnedFiles::at(&file_list(cache, &id, &stamp)?, owned_files::data_set).delete());
        let is_named = entries(cache)?.any(|(_, entry)| entry.id == id);
        if is_named || is_needed(&id) {
            return Some(());
        }
        OwnedFiles::find(&cache.folder(&id)?, owned_files::data_set).delete().ok()
    }
}

fn read_entry(path: &Path) -> Option<Entry> {
    serde_json::from_slice(&read_at_most(path, MAX_ENTRY_BYTES).ok()?).ok()
}

/// The entries of the index, each with its file.
fn entries(cache: &Cache) -> Option<impl Iterator<Item = (PathBuf, Entry)>> {
    let files = cache.path().join(INDEX).read_dir().ok()?.flatten();
    Some(files.filter_map(|file| Some((file.path(), read_entry(&file.path())?))))
}

/// The file that lists the hashes of a set's image files. Other files may decode to the same small images.
fn file_list(cache: &Cache, id: &str, stamp: &str) -> Option<PathBuf> {
    Some(cache.folder(id)?.join(format!("{FILE_LIST}{stamp}")))
}

/// Removes the cached sets that have one of these image files, or one of these ids.
pub(crate) fn forget_sets(env: &Env, images: &BTreeSet<FileHash>, ids: &[String]) {
    let Ok(cache) = Cache::of(env) else { return };
    for (path, Entry { id, stamp }) in entries(&cache).into_iter().flatten() {
        let Some(folder) = cache.folder(&id) else { continue };
        let list = file_list(&cache, &id, &stamp).and_then(|list| fs::read(list).ok());
        let list = list.unwrap_or_default();
        let (files, _): (&[FileHash], _) = list.as_chunks();
        if ids.contains(&id) || files.iter().any(|file| images.contains(file)) {
            // Two entries may name one set.
            drop(OwnedFiles::find(&folder, owned_files::data_set).delete());
            drop(OwnedFiles::at(&path, owned_files::records).delete());
        }
    }
}
