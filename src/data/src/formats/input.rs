//! Bounded reads, and the mismatches that readers of binary formats report.

use std::{fs::File, io::Read, path::Path};

use crate::error::{DataError, unreadable};

/// A difference between a file and its format.
#[derive(Debug)]
pub(super) struct Mismatch {
    /// The byte offset in the unpacked file, for formats that report one.
    pub(super) at: u64,
    pub(super) expected: String,
    pub(super) found: String,
}

impl Mismatch {
    pub(super) fn new(expected: impl Into<String>, found: impl ToString) -> Self {
        Self::at(0, expected, found)
    }

    pub(super) fn at(at: u64, expected: impl Into<String>, found: impl ToString) -> Self {
        Self { at, expected: expected.into(), found: found.to_string() }
    }

    pub(super) fn in_file(self, file: &Path) -> DataError {
        let Self { at, expected, found } = self;
        DataError::Malformed { file: file.to_owned(), at, expected, found }
    }
}

/// The content of a file; `None` if it has more than `limit` bytes.
pub(super) fn read_file(file: &Path, limit: u64) -> Result<Option<Vec<u8>>, DataError> {
    let input = File::open(file).map_err(unreadable(file))?;
    let length = input.metadata().map_or(0, |it| it.len());
    let mut bytes = Vec::with_capacity(length.min(limit + 1) as usize);
    input.take(limit + 1).read_to_end(&mut bytes).map_err(unreadable(file))?;
    Ok((bytes.len() as u64 <= limit).then_some(bytes))
}

/// The next `count` bytes, which start at offset `at`. Memory grows only with the bytes that arrive.
pub(super) fn read_exactly(
    input: &mut impl Read,
    at: u64,
    count: u64,
    noun: &str,
) -> Result<Vec<u8>, Mismatch> {
    let mut bytes = Vec::new();
    let found = match input.take(count).read_to_end(&mut bytes) {
        Ok(length) if length as u64 == count => return Ok(bytes),
        Ok(length) => length.to_string(),
        Err(error) => format!("{} and then \"{error}\"", bytes.len()),
    };
    Err(Mismatch::at(at, format!("{count} bytes of {noun}"), found))
}
