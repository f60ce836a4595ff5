//! Opens a zip archive with all of its entries.
//!
//! macOS has written archives of more than 65,535 entries or 4 GiB without ZIP64, so that their counts and offsets
//! wrap around. The `zip` crate trusts those numbers, so it is shown a corrected directory.
//!
//! Rule: an archive is read whole or refused.

pub(super) mod code_page;
mod directory;
mod patched;

use std::{
    fs::File,
    io::{self, Read, Seek},
};

use zip::ZipArchive;

use crate::limits::{self, MAX_SAMPLES};
use directory::EndRecord;
use patched::Patched;

/// Files and folders.
const MAX_ENTRIES: usize = 2 * MAX_SAMPLES;

/// The signature of an entry in the directory.
const HEADER: &[u8] = b"PK\x01\x02";

pub(crate) type Archive<R = File> = ZipArchive<Patched<R>>;

pub(crate) fn open<R: Read + Seek>(file: R) -> io::Result<Archive<R>> {
    let mut input = Patched::new(file)?;
    if let Some(end) = EndRecord::find(&mut input)? {
        if end.count > MAX_ENTRIES as u64 {
            return Err(limits::too_many_entries(MAX_ENTRIES));
        }
        let found = directory::walk(&mut input, end.start, |_, _| Ok(()))?;
        let is_short = found.count > end.count || (found.count == end.count && end.wraps() > 0);
        if is_short && found.end == end.start + end.size {
            let mut tail = directory::corrected(&mut input, &end, found.count)?;
            directory::append_zip64(&mut tail, end.start, found.count);
            input.replace_from(end.start, tail);
        }
    }
    let mut twin = input.clone();
    let archive = ZipArchive::new(input)?;
    // The end record may be too odd to correct. No header may follow the last one that the crate has read.
    let entries = (0..archive.len()).filter_map(|at| archive.by_index_data(at).ok());
    if let Some(last) = entries.map(|entry| entry.central_header_start()).max()
        && directory::walk(&mut twin, last, |_, _| Ok(()))?.count > 1
    {
        return Err(io::Error::other("it has more entries than its end record counts"));
    }
    Ok(archive)
}

/// The little-endian number of `length` bytes at `at`, which the caller has checked to be in range.
fn number(bytes: &[u8], at: usize, length: usize) -> u64 {
    bytes[at..at + length].iter().rfold(0, |all, byte| all << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests;
