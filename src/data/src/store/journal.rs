//! Records by key, which outlive a killed process.
//!
//! The index has a line for each record: a CRC-32 and the key in hexadecimal digits, then its place and its
//! description as JSON. A damaged line or record counts as missing.

use std::{
    collections::HashMap,
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _},
    path::Path,
    sync::Arc,
};

use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};

use super::records::{IN_MEMORY, Place, SampleStore};
use crate::limits::{MAX_IMAGES, memory};

const CHECKSUM_DIGITS: usize = 8;
const KEY_DIGITS: usize = 32;
const MAX_LINE: u64 = 4096;

/// Later lines are not read, which only costs time.
const MAX_LINES: usize = 8 * MAX_IMAGES;

pub(crate) type Key = u128;

pub(crate) fn key_of(parts: &[&[u8]]) -> Key {
    let hash = blake3::hash(&parts.join(&0));
    Key::from_le_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default())
}

pub(crate) struct Entry<T> {
    pub(crate) description: T,
    pub(crate) place: Place,
    pub(crate) bytes: Vec<u8>,
}

/// A sample store with an index.
#[derive(Debug)]
pub struct Journal {
    records: Arc<SampleStore>,
    index: SampleStore,
    lines: Mutex<HashMap<Key, Place>>,
}

fn hexadecimal(digits: &[u8]) -> Option<u128> {
    u128::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
}

fn parse(line: &[u8]) -> Option<(Key, &[u8])> {
    let (checksum, rest) = line.trim_ascii().split_at_checked(CHECKSUM_DIGITS)?;
    let (key, json) = rest.split_at_checked(KEY_DIGITS)?;
    (hexadecimal(checksum)? == crc32fast::hash(rest).into()).then_some((hexadecimal(key)?, json))
}

impl Journal {
    /// A journal that leaves no files behind.
    pub fn temporary(folder: &Path) -> Self {
        Self {
            records: SampleStore::temporary(folder).into(),
            index: SampleStore::temporary(folder),
            lines: Mutex::default(),
        }
    }

    /// Both files lie in `folder`, and are in append mode. Fails if the index cannot be read.
    pub fn open(index: File, records: File, folder: &Path) -> io::Result<Self> {
        memory::require(index.metadata()?.len() / 2)?;
        let mut lines = HashMap::new();
        let mut reader = BufReader::new(&index);
        let mut line = Vec::new();
        let mut offset = 0;
        for _ in 0..MAX_LINES {
            line.clear();
            if reader.by_ref().take(MAX_LINE).read_until(b'\n', &mut line)? == 0 {
                break;
            }
            lines.extend(parse(&line).map(|(key, _)| (key, Place::of(offset, &line))));
            offset += line.len() as u64;
        }

        Ok(Self {
            records: SampleStore::from_file(records, folder).into(),
            index: SampleStore::from_file(index, folder),
            lines: lines.into(),
        })
    }

    pub(crate) fn records(&self) -> &Arc<SampleStore> {
        &self.records
    }

    /// The number of keys.
    pub fn count(&self) -> usize {
        self.lines.lock().len()
    }

    fn describe<T: DeserializeOwned>(&self, line: Place) -> Option<(Place, T)> {
        let line = self.index.read(line).ok()?;
        let (_, json) = parse(&line)?;
        serde_json::from_slice(json).ok()
    }

    pub(crate) fn any<T: DeserializeOwned>(&self, holds: impl Fn(T) -> bool) -> bool {
        let lines = self.lines.lock();
        lines
            .values()
            .filter_map(|line| self.describe(*line))
            .any(|(_, description)| holds(description))
    }

    pub(crate) fn get<T: DeserializeOwned>(&self, key: Key) -> Option<Entry<T>> {
        let line = *self.lines.lock().get(&key)?;
        let (place, description) = self.describe(line)?;
        Some(Entry { description, place, bytes: self.records.read(place).ok()? })
    }

    /// The intact record of a key, if it was written with a number as its description.
    pub fn read(&self, key: Key) -> Option<(u64, Vec<u8>)> {
        self.get(key).map(|entry| (entry.description, entry.bytes))
    }

    /// Adds or replaces such a record. Returns whether it is on the disk, and fails if the memory does not take it either.
    pub fn write(&self, key: Key, description: u64, bytes: &[u8]) -> io::Result<bool> {
        let record = self.put(key, &description, bytes)?;
        let line = self.lines.lock().get(&key).copied();
        Ok(line.into_iter().chain([record]).all(|place| place.offset() < IN_MEMORY))
    }

    /// Makes all records count as missing for this value. The files stay as they are.
    pub fn forget_keys(&self) {
        self.lines.lock().clear();
    }

    pub(crate) fn put(
        &self,
        key: Key,
        description: &impl Serialize,
        bytes: &[u8],
    ) -> io::Result<Place> {
        let place = self.records.append(bytes)?;
        let rest = format!("{key:032x}{}", serde_json::to_string(&(place, description))?);
        // The line break comes first, and so ends a line that a kill has cut short.
        let line = format!("\n{:08x}{rest}", crc32fast::hash(rest.as_bytes()));
        let line = self.index.append(line.as_bytes())?;
        self.lines.lock().insert(key, line);
        Ok(place)
    }
}
