//! The index of local data sets that are cached because they are slow to decode.
//!
//! An entry is keyed by the source and the read options, and is valid while the files' paths, sizes
//! and modification times are unchanged. Any error is a cache miss.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read as _,
    path::{Path, PathBuf},
};

use ffp2p_files::{create_private_folder, output_file};
use serde::{Deserialize, Serialize};

use super::{
    files::{FILE_LIST, INDEX, read_at_most},
    owned_files::{OwnedFiles, layouts},
    sets::{Cache, Opened},
};
use crate::data::{Conventions, Data, FileHash, Remark};

const MAX_ENTRY_BYTES: u64 = 1 << 20;

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// The state of the files, as [`crate::data::Source::stamp`] names it.
    stamp: String,
    /// The id of the set.
    id: String,
    /// The remarks on its files in words. Versions up to 0.4.0 have only these.
    remarks: Vec<String>,
    #[serde(default)]
    findings: Option<Vec<Remark>>,
    #[serde(default)]
    conventions: Conventions,
    /// The usual shorter side of its files; version 0.2.0 did not record it.
    #[serde(default)]
    side: Option<usize>,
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

    fn valid_entry(&self) -> Option<Entry> {
        read_entry(&self.entry_path).filter(|entry| entry.stamp == self.stamp)
    }

    /// The samples alone.
    pub(crate) fn samples(&self) -> Option<Data> {
        self.cache.open(&self.valid_entry()?.id)
    }

    /// The samples, with all that the reading found out about their files.
    pub(crate) fn load(&self) -> Option<Data> {
        let Entry { stamp, id, remarks, findings, conventions, side } = self.valid_entry()?;
        let remarks =
            findings.unwrap_or_else(|| remarks.into_iter().map(Remark::from_stored).collect());
        let data = self.cache.open(&id)?;
        let count = data.train_labels().len() + data.test_labels().len();
        let mut files = vec![FileHash::default(); count];
        let mut groups = vec![[0; 4]; count];
        let mut list = File::open(file_list(self.cache, &id, &stamp)?).ok()?;
        list.read_exact(files.as_flattened_mut()).ok()?;
        list.read_exact(groups.as_flattened_mut()).ok()?;
        let data = data.with_remarks(remarks).with_conventions(conventions).with_files(files, side);
        let data = data.with_groups(groups.into_iter().map(u32::from_le_bytes).collect());
        Some(data).filter(|data| side.is_some() || !data.was_resized())
    }

    /// Caches a set. The one that it supersedes is removed, unless another entry names it or its id `is_needed`.
    pub(crate) fn save(&self, data: &Data, is_needed: impl Fn(&str) -> bool) -> Option<()> {
        let Self { cache, entry_path, stamp } = self;
        let manifest = data.manifest().filter(|_| data.shape().train > 0)?;
        if let Opened::Partial(mut partial) = cache.begin(data.id(), manifest.clone()).ok()? {
            for (_, number) in partial.missing() {
                let piece = data.piece(number, 0, partial.piece_len(number))?;
                partial.put(number, &piece).ok()?;
            }
            partial.finish().ok()?;
        }
        let groups = data.groups().iter().flat_map(|group| group.to_le_bytes());
        let list: Vec<u8> = data.files().as_flattened().iter().copied().chain(groups).collect();
        output_file::replace(&file_list(cache, data.id(), stamp)?, &list).ok()?;
        let entry = Entry {
            stamp: stamp.clone(),
            id: data.id().to_owned(),
            remarks: data.remarks().iter().map(Remark::to_string).collect(),
            findings: Some(data.remarks().to_vec()),
            conventions: data.conventions().clone(),
            side: Some(data.usual_side()),
        };
        create_private_folder(entry_path.parent()?).ok()?;
        let superseded = read_entry(entry_path).filter(|earlier| earlier.stamp != *stamp);
        output_file::replace(entry_path, &serde_json::to_vec(&entry).ok()?).ok()?;
        let Some(Entry { id, stamp, .. }) = superseded else { return Some(()) };
        // A list that stays only takes room.
        drop(OwnedFiles::at(&file_list(cache, &id, &stamp)?, layouts::data_set).delete());
        let is_named = entries(cache)?.any(|(_, entry)| entry.id == id);
        if is_named || is_needed(&id) {
            return Some(());
        }
        OwnedFiles::find(&cache.folder(&id)?, layouts::data_set).delete().ok()
    }
}

fn read_entry(path: &Path) -> Option<Entry> {
    serde_json::from_slice(&read_at_most(path, MAX_ENTRY_BYTES)?).ok()
}

/// The entries of the index, each with its file.
fn entries(cache: &Cache) -> Option<impl Iterator<Item = (PathBuf, Entry)>> {
    let files = cache.path().join(INDEX).read_dir().ok()?.flatten();
    Some(files.filter_map(|file| Some((file.path(), read_entry(&file.path())?))))
}

/// The file that lists the hashes of a set's image files, and then their groups. Other files may decode to the same small images.
fn file_list(cache: &Cache, id: &str, stamp: &str) -> Option<PathBuf> {
    Some(cache.folder(id)?.join(format!("{FILE_LIST}{stamp}")))
}

/// Removes the cached sets that have one of these image files, or one of these ids.
pub(crate) fn forget_sets(images: &BTreeSet<FileHash>, ids: &[String]) {
    let Ok(cache) = Cache::of_user() else { return };
    for (path, Entry { id, stamp, .. }) in entries(&cache).into_iter().flatten() {
        let Some(folder) = cache.folder(&id) else { continue };
        let list = file_list(&cache, &id, &stamp).and_then(|list| fs::read(list).ok());
        let list = list.unwrap_or_default();
        let (files, _): (&[FileHash], _) = list.as_chunks();
        if ids.contains(&id) || files.iter().any(|file| images.contains(file)) {
            // Two entries may name one set.
            drop(OwnedFiles::find(&folder, layouts::data_set).delete());
            drop(OwnedFiles::at(&path, layouts::records).delete());
        }
    }
}
