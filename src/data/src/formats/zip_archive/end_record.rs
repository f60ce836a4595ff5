//! The records at the end of a zip archive, which locate its directory (APPNOTE 4.3.14 to 4.3.16).

use std::io::{self, Read, Seek};

use super::{HEADER, number, patched::Patched};

const END: &[u8] = b"PK\x05\x06";
const END_LENGTH: usize = 22;
const LOCATOR: &[u8] = b"PK\x06\x07";
const LOCATOR_LENGTH: usize = 20;
const END64: &[u8] = b"PK\x06\x06";
const END64_LENGTH: usize = 56;

/// The end record is followed by a comment of at most this many bytes.
const MAX_COMMENT: usize = 1 << 16;

#[derive(Debug)]
pub(super) struct EndRecord {
    /// The entries that the archive claims to have.
    pub(super) count: u64,
    /// The true position of the directory, which ends where the end records begin.
    pub(super) start: u64,
    pub(super) size: u64,
    /// The distance from the stated position to the true one.
    pub(super) shift: u64,
}

impl EndRecord {
    /// The last record that follows a directory.
    pub(super) fn find(input: &mut Patched<impl Read + Seek>) -> io::Result<Option<Self>> {
        let from = input.length().saturating_sub((END_LENGTH + MAX_COMMENT) as u64);
        let tail = input.bytes_at(from, (input.length() - from) as usize)?.unwrap_or_default();
        for at in memchr::memmem::rfind_iter(&tail, END) {
            if let Some(record) = tail.get(at..at + END_LENGTH)
                && let Some(found) = Self::of(input, record, from + at as u64)?
                && input.bytes_at(found.start, HEADER.len())?.is_some_and(|bytes| bytes == HEADER)
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn of(
        input: &mut Patched<impl Read + Seek>,
        record: &[u8],
        mut end: u64,
    ) -> io::Result<Option<Self>> {
        let mut count = number(record, 10, 2);
        let mut size = number(record, 12, 4);
        let mut offset = number(record, 16, 4);
        if let Some(start) = end.checked_sub((END64_LENGTH + LOCATOR_LENGTH) as u64)
            && let Some(long) = input.bytes_at(start, END64_LENGTH + LOCATOR.len())?
            && long.starts_with(END64)
            && long.ends_with(LOCATOR)
        {
            // The crate takes the long count only if a short field says so.
            if count == u64::from(u16::MAX) || size.max(offset) == u64::from(u32::MAX) {
                count = number(&long, 32, 8);
            }
            size = number(&long, 40, 8);
            offset = number(&long, 48, 8);
            end = start;
        }
        let start = end.checked_sub(size);
        Ok(start
            .and_then(|start| Some(Self { count, start, size, shift: start.checked_sub(offset)? })))
    }

    /// How often offsets have wrapped around at 4 GiB before the directory.
    pub(super) fn wraps(&self) -> u64 {
        self.shift >> 32
    }
}

/// Ends a `directory` of `count` entries, which will lie at `start`, with the records of ZIP64.
pub(super) fn append_zip64(directory: &mut Vec<u8>, start: u64, count: u64) {
    let size = directory.len() as u64;
    let version = 45;
    // Each record's signature, and the value and the length of its fields. Disks are numbered from 0.
    let long = [
        (44, 8),
        (version, 2),
        (version, 2),
        (0, 8),
        (count, 8),
        (count, 8),
        (size, 8),
        (start, 8),
    ];
    let records = [
        (END64, &long[..]),
        (LOCATOR, &[(0, 4), (start + size, 8), (1, 4)]),
        (END, &[(0, 4), (u64::MAX, 4), (u64::MAX, 8), (0, 2)]),
    ];
    for (signature, fields) in records {
        directory.extend(signature);
        for (value, length) in fields {
            directory.extend(&value.to_le_bytes()[..*length]);
        }
    }
}

/// The bytes that [`append_zip64`] adds.
pub(super) const ZIP64_LENGTH: usize = END64_LENGTH + LOCATOR_LENGTH + END_LENGTH;
