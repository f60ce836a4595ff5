//! Records of bytes that are appended to a file, and found again by their places.
//!
//! The file is not mapped into memory: mapping needs `unsafe`, and a shortened file would kill the process.
//!
//! Rule: every read is checked, and no record moves. So processes share a file without a lock.

use std::{
    fs::File,
    io::{self, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
    sync::OnceLock,
};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};

use crate::{
    limits::{exceeded, in_units, memory},
    text::shown_path,
};

/// Small jobs need no temporary file.
const SMALL_STORE: u64 = 16 << 20;

/// Stays free on the disk, for checkpoints and for other programs.
const DISK_SLACK: u64 = 128 << 20;

/// The offsets from here on are in memory.
pub(super) const IN_MEMORY: u64 = 1 << 62;

const MAX_RECORD: u32 = 64 << 20;

/// The cache's size in bytes: a quarter of the free memory up to 1 GiB, or the megabytes of `FFP2P_SAMPLE_CACHE`.
pub fn cache_size() -> u64 {
    let asked = std::env::var("FFP2P_SAMPLE_CACHE").ok().and_then(|text| text.parse::<u64>().ok());
    let most = asked.map_or(1 << 30, |megabytes| megabytes.saturating_mul(1_000_000));
    memory::room().map_or(most, |room| most.min(room / 4))
}

/// The bytes that samples may still take on the disk of this folder.
pub fn disk_room(folder: &Path) -> u64 {
    let free = folder.ancestors().find_map(|folder| fs4::available_space(folder).ok());
    free.map_or(u64::MAX, |free| free.saturating_sub(DISK_SLACK))
}

/// Where a record lies, and its CRC-32. The default is an empty record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    offset: u64,
    len: u32,
    checksum: u32,
}

impl Place {
    pub(crate) fn of(offset: u64, record: &[u8]) -> Self {
        Self { offset, len: record.len() as u32, checksum: crc32fast::hash(record) }
    }

    pub(super) fn offset(self) -> u64 {
        self.offset
    }

    /// The record, if it lies intact in `window`, which was read at `start`.
    pub(super) fn within(self, window: &[u8], start: u64) -> Option<&[u8]> {
        let record = window
            .get(usize::try_from(self.offset.checked_sub(start)?).ok()?..)?
            .get(..self.len())?;
        (Self::of(self.offset, record) == self).then_some(record)
    }

    pub(super) fn len(self) -> usize {
        self.len as usize
    }
}

/// An append-only file. What the disk does not take stays in memory, as far as that goes.
pub struct SampleStore {
    folder: PathBuf,
    /// A temporary one is created when it is needed.
    file: OnceLock<Option<File>>,
    memory: RwLock<Vec<u8>>,
    /// The bytes that stay in memory. Its lock also guards the file's position.
    kept_in_memory: Mutex<u64>,
}

// Programs rely on `Data` being unwind safe. It is, because a record that was cut short has no place.
impl std::panic::RefUnwindSafe for SampleStore {}

impl std::fmt::Debug for SampleStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SampleStore({:?})", self.folder)
    }
}

impl SampleStore {
    /// A store in `folder` that ends with this value.
    pub fn temporary(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            file: OnceLock::new(),
            memory: RwLock::default(),
            kept_in_memory: Mutex::new(SMALL_STORE.min(cache_size() / 4)),
        }
    }

    /// An empty temporary store on the same disk.
    pub(super) fn beside(&self) -> Self {
        Self::temporary(&self.folder)
    }

    /// The records of a file in `folder`. If processes share it, it must be in append mode.
    pub fn from_file(file: File, folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            file: Some(file).into(),
            memory: RwLock::default(),
            kept_in_memory: Mutex::new(0),
        }
    }

    /// The content of a file that no disk could take.
    pub fn from_bytes(bytes: Vec<u8>) -> Self {
        Self {
            folder: PathBuf::new(),
            file: None.into(),
            memory: bytes.into(),
            kept_in_memory: Mutex::new(u64::MAX),
        }
    }

    /// The offset of the content that it was opened with.
    pub(crate) fn start(&self) -> u64 {
        if matches!(self.file.get(), Some(Some(_))) { 0 } else { IN_MEMORY }
    }

    /// Checks that so many further bytes fit the disk, or else the cache.
    pub(crate) fn make_room(&self, bytes: u64) -> io::Result<()> {
        let room = disk_room(&self.folder);
        if bytes <= room {
            return Ok(());
        }
        if bytes <= cache_size() {
            *self.kept_in_memory.lock() = u64::MAX;
            return Ok(());
        }
        Err(self.no_room(&format!(
            "the samples take {}, and {} are free",
            in_units(bytes),
            in_units(room)
        )))
    }

    fn no_room(&self, reason: &str) -> io::Error {
        let advice = "free some (`ffp2p data rm`), or name another disk in XDG_CACHE_HOME";
        let folder = shown_path(&self.folder);
        exceeded(format!("there is not enough disk space in {folder}: {reason}; {advice}"))
    }

    /// Fails if neither the disk nor the memory takes the record.
    pub fn append(&self, record: &[u8]) -> io::Result<Place> {
        Ok(Place::of(self.write(record)?, record))
    }

    /// Appends bytes, and returns their offset.
    pub(super) fn write(&self, bytes: &[u8]) -> io::Result<u64> {
        let mut kept_in_memory = self.kept_in_memory.lock();
        if (self.memory.read().len() + bytes.len()) as u64 <= *kept_in_memory {
            return self.write_to_memory(bytes);
        }
        let error = match self.write_to_file(bytes) {
            Ok(offset) => return Ok(offset),
            Err(error) => error,
        };
        *kept_in_memory = cache_size();
        if self.memory.read().len() as u64 >= *kept_in_memory {
            return Err(self.no_room(&error.to_string()));
        }
        self.write_to_memory(bytes)
    }

    fn write_to_file(&self, bytes: &[u8]) -> io::Result<u64> {
        let file = self.file.get_or_init(|| {
            tempfile::tempfile_in(&self.folder).or_else(|_| tempfile::tempfile()).ok()
        });
        let mut file = file.as_ref().ok_or(io::ErrorKind::PermissionDenied)?;
        file.seek(SeekFrom::End(0))?;
        file.write_all(bytes)?;
        // Another process may have appended since the seek.
        Ok(file.stream_position()?.saturating_sub(bytes.len() as u64))
    }

    fn write_to_memory(&self, bytes: &[u8]) -> io::Result<u64> {
        let mut all = self.memory.write();
        let offset = all.len();
        if offset + bytes.len() > all.capacity() {
            memory::require((offset + bytes.len()) as u64)?;
        }
        all.try_reserve(bytes.len())?;
        all.extend_from_slice(bytes);
        Ok(IN_MEMORY + offset as u64)
    }

    /// Fails if the record is gone, or has changed.
    pub fn read(&self, place: Place) -> io::Result<Vec<u8>> {
        let mut record = memory::zeroed(place.len.min(MAX_RECORD) as usize)?;
        self.read_into(place, &mut record).map(|()| record)
    }

    pub(super) fn read_into(&self, place: Place, record: &mut [u8]) -> io::Result<()> {
        self.read_unchecked(place.offset, record)?;
        if Place::of(place.offset, record) == place {
            Ok(())
        } else {
            Err(io::Error::other("their file has changed"))
        }
    }

    pub(crate) fn read_unchecked(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        if let Some(start) = offset.checked_sub(IN_MEMORY) {
            let all = self.memory.read();
            return io::Read::read_exact(&mut all.get(start as usize..).unwrap_or_default(), bytes);
        }
        let Some(Some(file)) = self.file.get() else { return Err(io::ErrorKind::NotFound.into()) };
        self.read_from_file(file, offset, bytes)
    }

    #[cfg(unix)]
    fn read_from_file(&self, file: &File, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(file, bytes, offset)
    }

    #[cfg(not(unix))]
    fn read_from_file(&self, mut file: &File, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let _position = self.kept_in_memory.lock();
        file.seek(SeekFrom::Start(offset))?;
        io::Read::read_exact(&mut file, bytes)
    }
}
