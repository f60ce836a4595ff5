//! Opens a zip archive with all of its entries.
//!
//! macOS has written archives of more than 65,535 entries or 4 GiB without ZIP64, so that their counts and offsets
//! wrap around. The `zip` crate trusts those numbers, so it is shown a corrected directory.
//!
//! Rule: an archive is read whole or refused.

pub(super) mod code_page;
mod patched;

use std::{
    fs::File,
    io::{self, Read, Seek},
};

use zip::ZipArchive;

use crate::limits::{self, MAX_SAMPLES, memory};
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
        let found = walk(&mut input, end.start, |_, _| Ok(()))?;
        let is_short = found.count > end.count || (found.count == end.count && end.wraps() > 0);
        if is_short && found.end == end.start + end.size {
            let mut tail = corrected(&mut input, &end, found.count)?;
            append_zip64(&mut tail, end.start, found.count);
            input.replace_from(end.start, tail);
        }
    }

    let mut twin = input.clone();
    let archive = ZipArchive::new(input)?;
    // The end record may be too odd to correct. No header may follow the last one that the crate has read.
    let entries = (0..archive.len()).filter_map(|at| archive.by_index_data(at).ok());
    if let Some(last) = entries.map(|entry| entry.central_header_start()).max()
        && walk(&mut twin, last, |_, _| Ok(()))?.count > 1
    {
        return Err(io::Error::other("it has more entries than its end record counts"));
    }
    Ok(archive)
}

/// The little-endian number of `length` bytes at `at`, which the caller has checked to be in range.
fn number(bytes: &[u8], at: usize, length: usize) -> u64 {
    bytes[at..at + length].iter().rfold(0, |all, byte| all << 8 | u64::from(*byte))
}

const HEADER_LENGTH: usize = 46;
const LOCAL_HEADER: &[u8] = b"PK\x03\x04";
const LOCAL_HEADER_LENGTH: usize = 30;

/// The positions of a header's fields.
const SIZES: [usize; 2] = [20, 24];
const NAME_LENGTH: usize = 28;
const EXTRA_LENGTH: usize = 30;
const COMMENT_LENGTH: usize = 32;
const OFFSET: usize = 42;

/// The value of a field whose number is in the extra field of ZIP64.
const ELSEWHERE: u64 = u32::MAX as u64;

/// The id and the length of that extra field, for an offset alone.
const ZIP64_EXTRA: [u8; 4] = [1, 0, 8, 0];
const ZIP64_EXTRA_LENGTH: usize = 12;

/// A run of headers.
struct Walked {
    count: u64,
    end: u64,
}

/// Visits the headers that follow each other from `start` on (APPNOTE 4.3.12).
fn walk<R: Read + Seek>(
    input: &mut Patched<R>,
    start: u64,
    mut visit: impl FnMut(&mut Patched<R>, Vec<u8>) -> io::Result<()>,
) -> io::Result<Walked> {
    let mut walked = Walked { count: 0, end: start };
    while let Some(fixed) =
        input.bytes_at(walked.end, HEADER_LENGTH)?.filter(|bytes| bytes.starts_with(HEADER))
    {
        let rest =
            [NAME_LENGTH, EXTRA_LENGTH, COMMENT_LENGTH].map(|at| number(&fixed, at, 2) as usize);
        let length = HEADER_LENGTH + rest.iter().sum::<usize>();
        let Some(header) = input.bytes_at(walked.end, length)? else { break };
        if walked.count == MAX_ENTRIES as u64 {
            return Err(limits::too_many_entries(MAX_ENTRIES));
        }
        visit(input, header)?;
        walked = Walked { count: walked.count + 1, end: walked.end + length as u64 };
    }
    Ok(walked)
}

/// The directory's `count` headers, with offsets from the start of the file.
fn corrected(
    input: &mut Patched<impl Read + Seek>,
    end: &EndRecord,
    count: u64,
) -> io::Result<Vec<u8>> {
    let mut all =
        memory::reserved(end.size as usize + count as usize * ZIP64_EXTRA_LENGTH + ZIP64_LENGTH)?;
    let mut wraps = 0;
    walk(input, end.start, |input, mut header| {
        let stated = number(&header, OFFSET, 4);
        let has_zip64 =
            stated == ELSEWHERE || SIZES.iter().any(|at| number(&header, *at, 4) == ELSEWHERE);
        if !has_zip64 {
            // The rest of the shift is whatever precedes the archive.
            let offset = stated + end.shift % (1 << 32);
            if end.wraps() > 0 {
                wraps = find_wraps(input, &header, offset, wraps, end.wraps())?;
            }
            set_offset(&mut header, offset + (wraps << 32))?;
        }
        all.extend(header);
        Ok(())
    })?;
    Ok(all)
}

fn name(header: &[u8]) -> &[u8] {
    &header[HEADER_LENGTH..][..number(header, NAME_LENGTH, 2) as usize]
}

/// How many times 4 GiB after `offset` the entry's local header is. Entries are usually in order, so the search
/// begins with the answer for the `previous` one.
fn find_wraps(
    input: &mut Patched<impl Read + Seek>,
    header: &[u8],
    offset: u64,
    previous: u64,
    most: u64,
) -> io::Result<u64> {
    let name = name(header);
    for wraps in (previous..=most).chain(0..previous) {
        let local = input.bytes_at(offset + (wraps << 32), LOCAL_HEADER_LENGTH + name.len())?;
        if local.is_some_and(|local| local.starts_with(LOCAL_HEADER) && local.ends_with(name)) {
            return Ok(wraps);
        }
    }
    Err(io::Error::other(
        "it has more than 4 GiB without ZIP64, and a file is not where it should be",
    ))
}

fn set_offset(header: &mut Vec<u8>, offset: u64) -> io::Result<()> {
    header[OFFSET..][..4].copy_from_slice(&offset.min(ELSEWHERE).to_le_bytes()[..4]);
    if offset >= ELSEWHERE {
        let length = number(header, EXTRA_LENGTH, 2) as usize + ZIP64_EXTRA_LENGTH;
        let length = u16::try_from(length).map_err(|_| io::Error::other("a record is too long"))?;
        header[EXTRA_LENGTH..][..2].copy_from_slice(&length.to_le_bytes());
        let extra = HEADER_LENGTH + name(header).len();
        header.splice(extra..extra, ZIP64_EXTRA.into_iter().chain(offset.to_le_bytes()));
    }
    Ok(())
}

const END: &[u8] = b"PK\x05\x06";
const END_LENGTH: usize = 22;
const LOCATOR: &[u8] = b"PK\x06\x07";
const LOCATOR_LENGTH: usize = 20;
const END64: &[u8] = b"PK\x06\x06";
const END64_LENGTH: usize = 56;

/// The end record is followed by a comment of at most this many bytes.
const MAX_COMMENT: usize = 1 << 16;

/// The records at the end of a zip archive, which locate its directory (APPNOTE 4.3.14 to 4.3.16).
#[derive(Debug)]
struct EndRecord {
    /// The entries that the archive claims to have.
    count: u64,
    /// The true position of the directory, which ends where the end records begin.
    start: u64,
    size: u64,
    /// The distance from the stated position to the true one.
    shift: u64,
}

impl EndRecord {
    /// The last record that follows a directory.
    fn find(input: &mut Patched<impl Read + Seek>) -> io::Result<Option<Self>> {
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
    fn wraps(&self) -> u64 {
        self.shift >> 32
    }
}

/// Ends a `directory` of `count` entries, which will lie at `start`, with the records of ZIP64.
fn append_zip64(directory: &mut Vec<u8>, start: u64, count: u64) {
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
const ZIP64_LENGTH: usize = END64_LENGTH + LOCATOR_LENGTH + END_LENGTH;

#[cfg(test)]
mod tests;
