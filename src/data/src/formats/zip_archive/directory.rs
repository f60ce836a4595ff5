//! Walks the central directory of a zip archive by its headers, and corrects wrapped offsets (APPNOTE 4.3.12).

use std::io::{self, Read, Seek};

use super::{
    HEADER, MAX_ENTRIES,
    end_record::{EndRecord, ZIP64_LENGTH},
    number,
    patched::Patched,
};
use crate::limits::{self, memory};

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
pub(super) struct Walked {
    pub(super) count: u64,
    pub(super) end: u64,
}

/// Visits the headers that follow each other from `start` on.
pub(super) fn walk<R: Read + Seek>(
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
pub(super) fn corrected(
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
