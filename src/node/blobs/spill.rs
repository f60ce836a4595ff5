//! The spill file, for blobs over the memory budget.
//!
//! It is unlinked, so it disappears however the process ends. All blobs share it, because one file
//! per blob could exhaust the file descriptors.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read, Result, Seek, SeekFrom, Write},
    path::Path,
};

use bytes::Bytes;
use parking_lot::Mutex;

/// Bytes written at once.
const PIECE: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    at: u64,
    size: u64,
    /// That of the whole blob, once it is written.
    checksum: u32,
}

/// Free extents by size. A run has few distinct blob sizes, so extents are never split.
#[derive(Debug, Default)]
pub(super) struct FreeList {
    free: BTreeMap<u64, Vec<u64>>,
    end: u64,
}

impl Extent {
    pub(super) fn size(self) -> u64 {
        self.size
    }

    /// Whether these are the bytes that were written here.
    pub(super) fn matches(self, bytes: &[u8]) -> bool {
        crc32fast::hash(bytes) == self.checksum
    }

    /// A subrange; `None` if it is out of bounds.
    pub(super) fn part(self, offset: u64, size: u64) -> Option<Self> {
        let fits = offset.checked_add(size).is_some_and(|end| end <= self.size);
        fits.then(|| Self { at: self.at + offset, size, ..self })
    }
}

impl FreeList {
    pub(super) fn allocate(&mut self, size: u64) -> Extent {
        if let Some(at) = self.free.get_mut(&size).and_then(Vec::pop) {
            return Extent { at, size, checksum: 0 };
        }
        let at = self.end;
        self.end += size;
        Extent { at, size, checksum: 0 }
    }

    pub(super) fn release(&mut self, extent: Extent) {
        self.free.entry(extent.size).or_default().push(extent.at);
    }
}

#[derive(Debug)]
pub(super) struct Spill(Mutex<File>);

impl Spill {
    /// A file in `folder`, or in the system's folder for temporary files.
    pub(super) fn create(folder: Option<&Path>) -> Result<Self> {
        let file = folder.map_or_else(tempfile::tempfile, tempfile::tempfile_in)?;
        Ok(Self(Mutex::new(file)))
    }

    /// Writes in pieces, so that readers do not wait for the whole blob, and records its checksum.
    pub(super) fn write(&self, extent: &mut Extent, bytes: &[u8]) -> Result<()> {
        extent.checksum = crc32fast::hash(bytes);
        let mut at = extent.at;
        for piece in bytes.chunks(PIECE) {
            let mut file = self.0.lock();
            file.seek(SeekFrom::Start(at))?;
            file.write_all(piece)?;
            at += piece.len() as u64;
        }
        Ok(())
    }

    pub(super) fn read(&self, extent: Extent) -> Result<Bytes> {
        let mut bytes = vec![0; extent.size as usize];
        let mut file = self.0.lock();
        file.seek(SeekFrom::Start(extent.at))?;
        file.read_exact(&mut bytes)?;
        Ok(bytes.into())
    }

    /// Simulates a disk failure.
    #[cfg(test)]
    pub(super) fn corrupt(&self) {
        self.0.lock().set_len(0).unwrap();
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::Hash;

    use super::*;

    #[test]
    fn extents_are_reused_and_never_overlap() {
        let mut free_list = FreeList::default();
        let spill = Spill::create(None).unwrap();
        let blob = |number: u8| vec![number; if number.is_multiple_of(3) { 1_000 } else { 10 }];
        let mut held: Vec<(Extent, Hash)> = Vec::new();
        for number in 0..200 {
            let bytes = blob(number);
            let mut extent = free_list.allocate(bytes.len() as u64);
            spill.write(&mut extent, &bytes).unwrap();
            assert!(extent.matches(&bytes) && !extent.matches(&blob(number + 3)));
            held.push((extent, Hash::of(&bytes)));
            if held.len() > 6 {
                let (extent, hash) = held.remove(usize::from(number) % 5);
                assert_eq!(Hash::of(&spill.read(extent).unwrap()), hash);
                free_list.release(extent);
            }
        }
        for (extent, hash) in held {
            assert_eq!(Hash::of(&spill.read(extent).unwrap()), hash);
            let part = spill.read(extent.part(2, 8).unwrap()).unwrap();
            assert_eq!(part, spill.read(extent).unwrap().slice(2..10));
            assert_eq!(extent.part(3, extent.size - 2), None);
        }
        assert!(free_list.end < 10_000, "{free_list:?}");
    }
}
