//! Bounded reads, and the mismatches that readers of binary formats report.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use crate::{
    error::{DataError, unreadable},
    limits::memory,
};

/// A difference between a file and its format.
#[derive(Debug)]
pub(super) struct Mismatch {
    /// The byte offset in the unpacked file, for formats that report one.
    pub(super) at: u64,
    pub(super) expected: String,
    pub(super) found: String,
    /// If the file is sound but too large, the limit that it exceeds; the other fields are empty then.
    pub(super) limit: Option<io::Error>,
}

impl Mismatch {
    pub(super) fn new(expected: impl Into<String>, found: impl ToString) -> Self {
        Self::at(0, expected, found)
    }

    pub(super) fn at(at: u64, expected: impl Into<String>, found: impl ToString) -> Self {
        Self { at, expected: expected.into(), found: found.to_string(), limit: None }
    }

    pub(super) fn beyond(limit: io::Error) -> Self {
        Self { limit: Some(limit), ..Self::new("", "") }
    }

    pub(super) fn in_file(self, file: &Path) -> DataError {
        let Self { at, expected, found, limit } = self;
        match limit {
            Some(limit) => unreadable(file)(limit),
            None => DataError::Malformed { file: file.to_owned(), at, expected, found },
        }
    }
}

/// A file and its length.
pub(super) fn open_file(path: &Path) -> Result<(File, u64), DataError> {
    let file = File::open(path).map_err(unreadable(path))?;
    let length = file.metadata().map_err(unreadable(path))?.len();
    Ok((file, length))
}

/// The content of a file; `None` if it has more than `limit` bytes.
pub(super) fn read_file(file: &Path, limit: u64) -> Result<Option<Vec<u8>>, DataError> {
    let input = File::open(file).map_err(unreadable(file))?;
    let length = input.metadata().map_or(0, |metadata| metadata.len());
    if length > limit {
        return Ok(None);
    }
    read_all(input, file, length, limit)
}

/// As [`read_file`], for an `input` that is expected to have this `length`.
pub(super) fn read_all(
    input: impl Read,
    file: &Path,
    length: u64,
    limit: u64,
) -> Result<Option<Vec<u8>>, DataError> {
    let mut bytes = memory::reserved(length as usize).map_err(unreadable(file))?;
    // A pipe has no length, and a file may grow.
    input.take(limit + 1).read_to_end(&mut bytes).map_err(unreadable(file))?;
    Ok((bytes.len() as u64 <= limit).then_some(bytes))
}

/// The next `count` bytes, which start at offset `at`. The caller bounds `count`.
pub(super) fn read_exactly(
    input: &mut impl Read,
    at: u64,
    count: u64,
    noun: &str,
) -> Result<Vec<u8>, Mismatch> {
    let mut bytes = memory::reserved(count as usize).map_err(Mismatch::beyond)?;
    let found = match input.take(count).read_to_end(&mut bytes) {
        Ok(length) if length as u64 == count => return Ok(bytes),
        Ok(length) => length.to_string(),
        Err(error) => format!("{} and then \"{error}\"", bytes.len()),
    };
    Err(Mismatch::at(at, format!("{count} bytes of {noun}"), found))
}
