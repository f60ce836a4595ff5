//! The features of every photo seen so far, by the photo's hash.
//!
//! They are appended as they are computed, so an interrupted command loses nothing. Readers keep an index of a large cache,
//! with the end of each key, so that a job reads only its own records.
//!
//! Rule: each record has a checksum. A damaged record, like any other cache error, only costs time.

use std::{
    collections::{BTreeMap, HashMap},
    fs::{File, TryLockError},
    io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use ffp2p_files::{LockedFile, claim_private_folder, open_private_file};

use super::{
    files::{CONTENT, FEATURE_INDEX, JOB, SHORT_HASH, data_folder, read_at_most},
    owned_files::{self, OwnedFiles},
};
use crate::{
    data::{BackboneId, FileHash},
    env::{Cancelled, Env},
    ff::{Pretrained, Rounding},
    spec::{feature_bytes, has_imported_encoder, pretrained_of},
};

/// Raise this when preprocessing or quantisation changes for all photos.
const VERSION: u32 = 1;
const HASH: usize = size_of::<FileHash>();
/// A larger file starts again empty.
const MAX_RECORDS: u64 = 8_000_000;

/// Another process that adds no record for 20 seconds may be suspended, and is no longer waited for.
const JOB_POLL: Duration = Duration::from_millis(250);
const MAX_IDLE_POLLS: u32 = 80;
/// Another process that takes 20 seconds to write a record is no longer waited for.
const WRITE_POLL: Duration = Duration::from_millis(5);
const MAX_WRITE_POLLS: u32 = 4000;
const MAX_PID_DIGITS: u64 = 10;

/// The number of features follows it, because an imported encoder's cannot be looked up by name.
const ENCODER_PREFIX: &str = "features-encoder-";

/// How the name of a backbone's folder begins.
fn folder_prefix(backbone: &BackboneId) -> String {
    if has_imported_encoder(backbone) {
        return format!("{ENCODER_PREFIX}{}-", feature_bytes(backbone));
    }
    let names: Vec<&str> =
        backbone.networks().map(|network| pretrained_of(&network).name).collect();
    let network =
        if names == [Pretrained::DEFAULT.name] { String::new() } else { names.join("-") + "-" };
    let stages = if backbone.side().is_some() { "stages-" } else { "" };
    format!("features-{network}{stages}")
}

/// The features in each record of the folder with this name.
#[cfg(feature = "net")]
fn features_in(folder: &str) -> Option<usize> {
    if let Some(rest) = folder.strip_prefix(ENCODER_PREFIX) {
        return rest.split_once('-')?.0.parse::<u16>().ok().map(usize::from);
    }
    let weights = || {
        Pretrained::ALL
            .iter()
            .map(|pretrained| crate::spec::weights_for(*pretrained, BackboneId::of(&[])))
    };
    let singles = || weights().map(|weights| weights.with_stages(BackboneId::MIN_SIDE));
    let pairs =
        singles().flat_map(|first| singles().map(move |second| first.clone().beside(second)));
    let kinds = weights().chain(singles()).chain(pairs);
    let matching = kinds.filter(|kind| folder.starts_with(&folder_prefix(kind)));
    matching.max_by_key(|kind| folder_prefix(kind).len()).as_ref().map(feature_bytes)
}

/// A record is the photo's hash, its features, and the hash of both.
fn record_len(features: usize) -> usize {
    HASH + features + HASH
}

/// What the index has of a record.
type Tag = [u8; TAG];
const TAG: usize = 8;
/// Fewer keys are quickly read from the records themselves.
const MIN_INDEXED_RECORDS: u64 = 1000;

/// The keys of one file may differ only at their end.
fn tag_of(key: &FileHash) -> Tag {
    key.last_chunk().copied().unwrap_or_default()
}

/// The open cache of one backbone. It is locked only while a record is written.
pub(crate) struct FeatureCache {
    file: File,
    path: PathBuf,
    record_len: usize,
    /// The number of the latest record of each key that was looked up.
    places: HashMap<Tag, u64>,
}

/// The right to compute the features of some photos. Another command with the same ones waits, and finds them cached.
pub(crate) struct Claim {
    path: PathBuf,
    _lock: Option<LockedFile>,
}

/// The id of the process that has a job. Windows does not let others read a locked file.
fn holder_of(job: &Path) -> Option<u32> {
    String::from_utf8(read_at_most(job, MAX_PID_DIGITS).ok()?).ok()?.parse().ok()
}

impl Drop for Claim {
    fn drop(&mut self) {
        drop(OwnedFiles::at(&self.path, owned_files::data_set).delete());
    }
}

impl FeatureCache {
    /// It lies among the data sets, so `ffp2p data` lists and removes it.
    pub(crate) fn of_own(env: &Env, backbone: &BackboneId) -> io::Result<Self> {
        Self::of_origin(env, backbone, "")
    }

    /// The cache of the features that other machines have computed.
    pub(crate) fn of_helpers(env: &Env, backbone: &BackboneId) -> io::Result<Self> {
        Self::of_origin(env, backbone, " by helpers")
    }

    /// One for each network. The first shares its cache with that network alone, if it sees the same pixels.
    pub(crate) fn of_networks(env: &Env, backbone: &BackboneId) -> io::Result<Vec<Self>> {
        Self::origins(backbone)
            .map(|(network, origin)| Self::of_origin(env, &network, &origin))
            .collect()
    }

    /// How many of these photos have the features of all networks. It creates no cache.
    pub(crate) fn count_cached<T>(
        env: &Env,
        backbone: &BackboneId,
        keys: &BTreeMap<FileHash, T>,
    ) -> usize {
        let counts = Self::origins(backbone).map(|(network, origin)| {
            Some(Self::if_present(env, &network, &origin)?.look_up(keys).len())
        });
        counts.min().flatten().unwrap_or(0)
    }

    fn origins(backbone: &BackboneId) -> impl Iterator<Item = (BackboneId, String)> {
        let frame = backbone.frame();
        let rescaled =
            format!(" from {} {} {}", frame.side(), frame.resized(), frame.is_squeezed());
        backbone.networks().enumerate().map(move |(at, network)| {
            let is_as_alone = at == 0 && network.frame() == frame;
            (
                network.with_jpeg(backbone.is_jpeg()),
                if is_as_alone { String::new() } else { rescaled.clone() },
            )
        })
    }

    /// The records of two networks together, if version 0.6.0 or an earlier one has left any.
    pub(crate) fn of_earlier_pair(env: &Env, backbone: &BackboneId) -> Option<Self> {
        backbone.networks().nth(1)?;
        Self::if_present(env, backbone, "")
    }

    fn if_present(env: &Env, backbone: &BackboneId, origin: &str) -> Option<Self> {
        let path = Self::folder(env, backbone, origin).ok()?.join(CONTENT);
        path.exists().then(|| Self::of_origin(env, backbone, origin).ok())?
    }

    fn of_origin(env: &Env, backbone: &BackboneId, origin: &str) -> io::Result<Self> {
        let folder = Self::folder(env, backbone, origin)?;
        claim_private_folder(&folder)?;
        Self::open(&folder.join(CONTENT), feature_bytes(backbone))
    }

    fn folder(env: &Env, backbone: &BackboneId, origin: &str) -> io::Result<PathBuf> {
        let kind = folder_prefix(backbone);
        let side = backbone.side().map_or_else(String::new, |side| format!(" {side}"));
        let fit = if backbone.frame().is_squeezed() { " squeezed" } else { "" };
        let jpeg = if backbone.is_jpeg() { " jpeg" } else { "" };
        let mut key = format!(
            "{VERSION} {} {}{side}{fit}{jpeg}{origin}",
            backbone.hash(),
            Rounding::measured()
        );
        for second in backbone.networks().skip(1) {
            key += &format!(" {} {}", second.hash(), second.frame().resized());
        }
        if kind.starts_with(ENCODER_PREFIX) {
            // This prefix names no network, and `resnet18` has the file of `resnet18-i8`.
            let named = backbone.networks().filter(|network| network.encoder().is_none());
            key.extend(named.map(|network| pretrained_of(&network).name));
        }
        let name = format!("{kind}{}", &blake3::hash(key.as_bytes()).to_hex()[..SHORT_HASH]);
        Ok(data_folder(env)?.join(name))
    }

    fn open(path: &Path, features: usize) -> io::Result<Self> {
        let mut cache = Self {
            file: open_private_file(path)?,
            path: path.to_owned(),
            record_len: record_len(features),
            places: HashMap::new(),
        };
        if cache.records() > MAX_RECORDS {
            cache.clear()?;
        }
        Ok(cache)
    }

    /// The number of whole records.
    pub(crate) fn records(&self) -> u64 {
        self.file.metadata().map_or(0, |file| file.len() / self.record_len as u64)
    }

    /// Waits while another process has the job with these keys, and `progress` changes. `None` if that process stalls.
    pub(crate) fn claim(
        &self,
        keys: &blake3::Hash,
        sleep: fn(Duration),
        mut progress: impl FnMut() -> Result<u64, Cancelled>,
    ) -> Result<Option<Claim>, Cancelled> {
        let path = self.path.with_file_name(format!("{JOB}{keys}"));
        let mut latest = 0;
        let mut idle = 0;
        while idle < MAX_IDLE_POLLS {
            let file = open_private_file(&path).map_err(TryLockError::Error);
            match file.and_then(LockedFile::try_lock) {
                Ok(mut lock) => {
                    // It only serves the warning below.
                    drop(lock.set_len(0).and_then(|()| write!(lock, "{}", std::process::id())));
                    return Ok(Some(Claim { path, _lock: Some(lock) }));
                }
                Err(TryLockError::Error(_)) => return Ok(Some(Claim { path, _lock: None })),
                Err(TryLockError::WouldBlock) => {}
            }
            let before = std::mem::replace(&mut latest, progress()?);
            idle = if latest == before { idle + 1 } else { 0 };
            sleep(JOB_POLL);
        }
        let holder =
            holder_of(&path).map_or("another process".into(), |id| format!("process {id}"));
        tracing::warn!("{holder} has stalled on the same features, so this one computes them");
        Ok(None)
    }

    fn lock(&self) -> io::Result<LockedFile> {
        for _ in 0..MAX_WRITE_POLLS {
            match LockedFile::try_lock(self.file.try_clone()?) {
                Err(TryLockError::WouldBlock) => std::thread::sleep(WRITE_POLL),
                locked => return Ok(locked?),
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// The bytes of a record's features.
    pub(crate) fn width(&self) -> usize {
        self.record_len - 2 * HASH
    }

    /// Prepares [`Self::get`] for these keys. Returns those that seem to have a record, in the order of the file.
    pub(crate) fn look_up<T>(&mut self, wanted: &BTreeMap<FileHash, T>) -> Vec<FileHash> {
        const NOWHERE: u64 = u64::MAX;
        let mut places: HashMap<_, _> = wanted.keys().map(|key| (tag_of(key), NOWHERE)).collect();
        let listed = self.each_tag(&mut |number, tag| {
            places.entry(tag).and_modify(|place| *place = number);
        });
        listed.unwrap_or_else(|error| tracing::debug!(%error, "cached features are not read"));
        places.retain(|_, place| *place != NOWHERE);
        places.shrink_to_fit();
        let found = wanted.keys().filter(|key| places.contains_key(&tag_of(key)));
        let mut found = Vec::from_iter(found.copied());
        found.sort_by_cached_key(|key| places[&tag_of(key)]);
        self.places = places;
        found
    }

    /// The features in the intact record of a key that was looked up.
    pub(crate) fn get(&self, key: &FileHash) -> Option<Vec<u8>> {
        let number = *self.places.get(&tag_of(key))?;
        let mut record = vec![0; self.record_len];
        read_at(&self.file, number * self.record_len as u64, &mut record).ok()?;
        let (body, checksum) = record.split_at(self.record_len - HASH);
        let features = body.strip_prefix(key)?;
        (blake3::hash(body) == *checksum).then(|| features.to_vec())
    }

    /// Visits the number and the tag of each record, and completes the index. All processes write the same bytes to
    /// the same places, so that needs no lock.
    fn each_tag(&self, each: &mut dyn FnMut(u64, Tag)) -> io::Result<()> {
        let tag_at = |file: &File, at| {
            let mut tag = Tag::default();
            read_at(file, at, &mut tag).map(|()| tag)
        };
        let stored =
            |number| tag_at(&self.file, number * self.record_len as u64 + (HASH - TAG) as u64);
        if self.records() < MIN_INDEXED_RECORDS {
            for at in 0..self.records() {
                each(at, stored(at)?);
            }
            return Ok(());
        }
        let mut index = open_private_file(&self.path.with_file_name(FEATURE_INDEX))?;
        let agrees = |number| stored(number).ok() == tag_at(&index, number * TAG as u64).ok();
        let mut indexed = index.metadata()?.len() / TAG as u64;
        // Earlier versions empty the records without the index.
        if indexed > 0 && !(agrees(0) && agrees(indexed - 1)) {
            indexed = 0;
            index.set_len(0)?;
        }
        index.rewind()?;
        let mut tags = BufReader::new(&index);
        for number in 0..indexed {
            let mut tag = Tag::default();
            tags.read_exact(&mut tag)?;
            each(number, tag);
        }
        index.seek(SeekFrom::Start(indexed * TAG as u64))?;
        let mut writer = Some(io::BufWriter::new(index));
        for number in indexed..self.records() {
            let tag = stored(number)?;
            each(number, tag);
            // On a full disk the records still serve.
            writer.take_if(|writer| writer.write_all(&tag).is_err());
        }
        Ok(())
    }

    pub(crate) fn clear(&mut self) -> io::Result<()> {
        self.file.set_len(0)?;
        clear_index(&self.path)
    }

    pub(crate) fn add(&mut self, photo: &FileHash, features: &[u8]) -> io::Result<()> {
        let mut record = [photo, features].concat();
        record.extend(*blake3::hash(&record).as_bytes());
        let mut file = self.lock()?;
        // This overwrites a record that a kill has cut short.
        file.seek(SeekFrom::Start(self.records() * self.record_len as u64))?;
        file.write_all(&record)
    }
}

fn read_at(mut file: &File, at: u64, bytes: &mut [u8]) -> io::Result<()> {
    file.seek(SeekFrom::Start(at))?;
    file.read_exact(bytes)
}

fn clear_index(records: &Path) -> io::Result<()> {
    let index = records.with_file_name(FEATURE_INDEX);
    if index.exists() { open_private_file(&index)?.set_len(0) } else { Ok(()) }
}

/// The bytes of a key that do not depend on unusual tones.
pub(crate) const KEY_START: usize = 16;

/// Overwrites the records whose keys start with these, for every backbone. Records never move, so this needs no lock.
#[cfg(feature = "net")]
pub(crate) fn erase(env: &Env, keys: &std::collections::BTreeSet<[u8; KEY_START]>) {
    let sets = data_folder(env).and_then(std::fs::read_dir).into_iter().flatten().flatten();
    for set in sets {
        if let Some(features) = features_in(&set.file_name().to_string_lossy()) {
            // The end of the file is an error too.
            drop(erase_in(&set.path().join(CONTENT), record_len(features), keys));
        }
    }
}

#[cfg(feature = "net")]
fn erase_in(
    path: &Path,
    len: usize,
    keys: &std::collections::BTreeSet<[u8; KEY_START]>,
) -> io::Result<()> {
    let mut file = File::options().write(true).open(path)?;
    let mut records = BufReader::new(File::open(path)?);
    let mut record = vec![0; len];
    for at in (0..MAX_RECORDS).map(|record| record * len as u64) {
        records.read_exact(&mut record)?;
        if record.first_chunk().is_some_and(|start| keys.contains(start)) {
            file.seek(SeekFrom::Start(at))?;
            file.write_all(&vec![0; len])?;
            // The other records are erased even if this fails.
            drop(clear_index(path));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FEATURES: usize = 512;

    #[test]
    fn another_job_is_awaited_only_while_it_advances() {
        let folder = tempfile::tempdir().unwrap();
        let cache = FeatureCache::open(&folder.path().join(CONTENT), FEATURES).unwrap();
        let keys = blake3::hash(b"photos");
        let other = cache.claim(&keys, drop, || Ok(0)).unwrap().unwrap();
        assert!(cfg!(windows) || holder_of(&other.path) == Some(std::process::id()));
        let mut polls = 0;
        let progress = || {
            polls += 1;
            Ok(polls.min(1000))
        };
        assert!(cache.claim(&keys, drop, progress).unwrap().is_none());
        assert_eq!(polls, 1000 + u64::from(MAX_IDLE_POLLS));
    }

    #[test]
    fn damaged_and_cut_records_are_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("content");
        let add = |number: u8| {
            FeatureCache::open(&path, FEATURES)
                .unwrap()
                .add(&[number; HASH], &[number; FEATURES])
                .unwrap();
        };
        for number in 1..=3 {
            add(number);
        }
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[100] ^= 1;
        std::fs::write(&path, &bytes[..3 * record_len(FEATURES) - 1]).unwrap();
        add(4);
        assert_eq!(found(&path), [(2, 2), (4, 4)]);

        let pad = || {
            let bytes = MIN_INDEXED_RECORDS * record_len(FEATURES) as u64;
            open_private_file(&path).unwrap().set_len(bytes).unwrap();
        };
        pad();
        assert_eq!(found(&path), [(2, 2), (4, 4)]);
        add(1);
        assert_eq!(found(&path), [(2, 2), (4, 4), (1, 1)]);
        assert_eq!(
            folder.path().join(FEATURE_INDEX).metadata().unwrap().len(),
            (MIN_INDEXED_RECORDS + 1) * TAG as u64
        );

        // An earlier version starts again, and leaves the index.
        std::fs::write(&path, []).unwrap();
        pad();
        for number in 5..=8 {
            add(number);
        }
        assert_eq!(found(&path), [(5, 5), (6, 6), (7, 7), (8, 8)]);
    }

    fn found(path: &Path) -> Vec<(u8, u8)> {
        let mut cache = FeatureCache::open(path, FEATURES).unwrap();
        let keys = cache.look_up(&(1..=9).map(|number| ([number; HASH], ())).collect());
        keys.iter().filter_map(|key| Some((key[0], cache.get(key)?[511]))).collect()
    }
}
