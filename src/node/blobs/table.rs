//! Where blobs are: the table of their locations, and the spill file.
//!
//! Rule: the lock is never held during a disk write.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read, Result, Seek, SeekFrom, Write},
    path::Path,
};

use bytes::Bytes;
use ffp2p_proto::Hash;
use parking_lot::{Condvar, Mutex};

/// Bytes in memory before spilling starts: enough for blobs that are consumed within seconds.
pub(super) const MEMORY_BUDGET: u64 = 96 << 20;

/// A node holds about this many steps' worth of checkpoints and changes. Spilling those of a large network costs time.
const HELD_STEPS: u64 = 5;
const MAX_BUDGET: u64 = 192 << 20;

/// With memory to spare, a node keeps this many steps' worth in memory.
const ALL_STEPS: u64 = 8;

/// The budget has room for this much of a branch's batches, and grows for the rest, up to [`MAX_BATCHES`].
const USUAL_BATCHES: u64 = MEMORY_BUDGET / 2;
const MAX_BATCHES: u64 = 256 << 20;

/// Blobs of this size are likely checkpoints. They spill before activation batches, which are needed soon.
pub(super) const LARGE: usize = 2 << 20;

#[derive(Debug)]
pub(super) enum Location {
    Memory(Rank, Bytes),
    File(Extent),
    /// Unreadable, with its size. Its extent is not reused.
    Lost(u64),
}

/// The eviction order: large blobs first, then the oldest public ones, then the newest private ones. Those are a branch's
/// batches, which are read from the oldest on. It follows from the order of the fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    is_small: bool,
    place: u64,
}

/// A blob on its way from memory to the spill file.
pub(super) struct Eviction {
    rank: Rank,
    hash: Hash,
    pub(super) bytes: Bytes,
    extent: Extent,
}

#[derive(Debug)]
pub(super) struct Blob {
    pub(super) location: Location,
    /// Whether peers may fetch it.
    pub(super) is_public: bool,
}

#[derive(Debug, Default)]
pub(super) struct Blobs {
    pub(super) all: BTreeMap<Hash, Blob>,
    /// Blobs in memory, in eviction order.
    pub(super) order: BTreeMap<Rank, Hash>,
    /// Insertions so far.
    pub(super) count: u64,
    /// Bytes in memory.
    pub(super) bytes: u64,
    pub(super) free_list: FreeList,
    pub(super) closed: bool,
    /// What the run needs in memory, if that is more than [`MEMORY_BUDGET`].
    budget: u64,
}

impl Blobs {
    pub(super) fn make_room_for(&mut self, checkpoints: u64, batches: u64, spare: u64) {
        let usual = checkpoints.saturating_mul(HELD_STEPS).clamp(MEMORY_BUDGET, MAX_BUDGET);
        let least = usual + batches.min(MAX_BATCHES).saturating_sub(USUAL_BATCHES);
        let all = checkpoints.saturating_mul(ALL_STEPS).saturating_add(batches);
        self.budget = all.min(spare).max(least);
    }

    pub(super) fn fits(&self) -> bool {
        self.bytes <= self.budget.max(MEMORY_BUDGET)
    }

    pub(super) fn insert(&mut self, hash: Hash, bytes: Bytes, mut is_public: bool) {
        if let Some(blob) = self.all.get_mut(&hash) {
            blob.is_public |= is_public;
            if matches!(blob.location, Location::Memory(..)) {
                return;
            }
            // Replace the spilled copy, which may be unreadable.
            is_public = blob.is_public;
            self.remove(&hash);
        }

        self.count += 1;
        self.bytes += bytes.len() as u64;
        let place = if is_public { self.count } else { u64::MAX - self.count };
        let rank = Rank { is_small: bytes.len() < LARGE, place };
        self.order.insert(rank, hash);
        self.all.insert(hash, Blob { location: Location::Memory(rank, bytes), is_public });
    }

    pub(super) fn remove(&mut self, hash: &Hash) {
        match self.all.remove(hash).map(|blob| blob.location) {
            Some(Location::Memory(rank, bytes)) => {
                self.order.remove(&rank);
                self.bytes -= bytes.len() as u64;
            }
            Some(Location::File(extent)) => self.free_list.release(extent),
            Some(Location::Lost(_)) | None => {}
        }
    }

    /// Marks a blob as lost, if it is still at `extent`.
    pub(super) fn lose(&mut self, hash: &Hash, extent: Extent) {
        if let Some(blob) = self.all.get_mut(hash)
            && matches!(blob.location, Location::File(at) if at == extent)
        {
            blob.location = Location::Lost(extent.size());
        }
    }

    /// If memory is over budget, picks the next blob to evict and allocates its extent.
    pub(super) fn next_to_spill(&mut self) -> Option<Eviction> {
        if self.fits() {
            return None;
        }
        let (&rank, &hash) = self.order.first_key_value()?;
        let Location::Memory(_, bytes) = &self.all.get(&hash)?.location else { return None };
        let bytes = bytes.clone();
        let extent = self.free_list.allocate(bytes.len() as u64);
        Some(Eviction { rank, hash, bytes, extent })
    }

    /// Completes a spill, or frees the extent if the blob was removed meanwhile.
    pub(super) fn mark_spilled(&mut self, eviction: Eviction) {
        let Eviction { rank, hash, extent, .. } = eviction;
        match self.all.get_mut(&hash).map(|blob| &mut blob.location) {
            Some(location @ Location::Memory(..)) if self.order.remove(&rank).is_some() => {
                *location = Location::File(extent);
                self.bytes -= extent.size();
            }
            _ => self.free_list.release(extent),
        }
    }
}

/// State shared with the spill thread.
#[derive(Debug, Default)]
pub(super) struct Shared {
    pub(super) blobs: Mutex<Blobs>,
    /// Signalled by an insert beyond the budget, and on close.
    pub(super) wakeup: Condvar,
}

impl Shared {
    /// The spill thread's loop, which runs until the store is closed.
    pub(super) fn spill(&self, spill: &Spill) {
        let mut blobs = self.blobs.lock();
        let mut is_logged = false;
        loop {
            self.wakeup.wait_while(&mut blobs, |blobs| blobs.fits() && !blobs.closed);
            if blobs.closed {
                return;
            }

            let Some(mut eviction) = blobs.next_to_spill() else { return };
            drop(blobs);
            let written = spill.write(&mut eviction.extent, &eviction.bytes);
            blobs = self.blobs.lock();
            if let Err(error) = written {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(%error, "the spill file cannot grow");
                }
                blobs.free_list.release(eviction.extent);
                // The disk may have space later: retry on the next insert.
                if !blobs.closed {
                    self.wakeup.wait(&mut blobs);
                }
                continue;
            }
            blobs.mark_spilled(eviction);
        }
    }
}

/// Bytes written to the spill file at once.
const PIECE: usize = 1 << 20;

/// A range of the spill file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Extent {
    at: u64,
    size: u64,
    /// The CRC-32 of the whole blob, once it is written.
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

/// The file for blobs over the memory budget. It is unlinked, so it disappears however the process ends. All blobs share it,
/// because one file per blob could exhaust the file descriptors.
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
