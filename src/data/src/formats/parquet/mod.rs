//! Parquet files, read as rows of text cells and as embedded photos.
//!
//! Two Skylake cores read, split and encode a million rows in 3.8 s from CSV. Parquet takes 0.90 of that time with
//! Snappy and 0.93 with zstd, within 230 MB (`tests/lab/sizes.py`, medians of five runs).

mod arrow_schema;
mod columns;
mod cursor;
mod declared;
mod footer;
mod pages;
mod source;
mod spelling;
#[cfg(test)]
mod tests;
mod thrift;
pub(crate) mod writer;

use std::{collections::BTreeMap, fs::File, io, path::Path, sync::Arc};

use self::{
    columns::{Cells, Columns},
    footer::{ENCRYPTED_MAGIC, Group, MAGIC},
    source::{Pass, Source, at_most, ensure, invalid},
};
use crate::{
    error::DataError,
    file_type,
    formats::table::{ColumnType, Expected},
    limits,
    summary::{counted, listed_names},
    text::shown,
};

/// Values that are decoded at a time, over all columns, and of one column.
const BATCH_CELLS: usize = 1 << 16;
const MAX_BATCH_ROWS: usize = 1024;

/// Cells and their bytes, as multiples of what a file may unpack to. Dictionaries and runs
/// store a repeated value in no space at all.
const MAX_CELLS_RATIO: u64 = 2;
const MAX_CONTENT_RATIO: u64 = 16;

/// Bytes after the magic that tell Parquet from text.
const TELLING_BYTES: usize = 12;

/// Whether a file that begins so is Parquet. Unlike text, that goes on with a control character.
pub(crate) fn is_parquet(start: &[u8]) -> bool {
    let rest = start.strip_prefix(MAGIC).or_else(|| start.strip_prefix(ENCRYPTED_MAGIC));
    rest.is_some_and(|rest| {
        rest.iter()
            .take(TELLING_BYTES)
            .any(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace())
    })
}

pub(crate) fn is_parquet_file(path: &Path) -> bool {
    file_type::first_bytes(path).is_some_and(|start| is_parquet(&start))
}

/// The errors of this module already say what to do.
pub(crate) fn refusal(file: &Path) -> impl Fn(io::Error) -> DataError {
    |error| DataError::refused(file, error.to_string())
}

#[derive(Debug)]
pub(crate) struct ParquetFile {
    source: Arc<Source>,
    groups: Vec<Group>,
    rows: usize,
    columns: Columns,
}

impl ParquetFile {
    /// Reads the footer, and the first values of binary and timestamp columns.
    pub(crate) fn open(path: &Path, expected: &Expected) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        Self::new(Source::File(file.into(), length), path, expected)
    }

    pub(crate) fn from_bytes(path: &Path, bytes: Vec<u8>, expected: &Expected) -> io::Result<Self> {
        Self::new(Source::Memory(bytes.into()), path, expected)
    }

    fn new(source: Source, path: &Path, expected: &Expected) -> io::Result<Self> {
        let source = Arc::new(source);
        let mut footer = footer::read(&source)?;
        let columns = columns::choose(&mut footer, Pass::new(&source), path, expected)?;
        let rows = footer.groups.iter().map(|group| group.rows).sum();
        let file = Self { source, groups: footer.groups, rows, columns };
        let cells = rows.saturating_mul(file.names().len());
        file.check_expansion(cells, MAX_CELLS_RATIO, "cells")?;
        Ok(file)
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// The columns that become cells.
    pub(crate) fn names(&self) -> &[String] {
        &self.columns.names
    }

    /// The columns whose type is declared.
    pub(crate) fn types(&self) -> impl Iterator<Item = (usize, ColumnType)> {
        self.columns.types.iter().copied()
    }

    /// The names of the time zones that columns have, by those of the columns.
    pub(crate) fn zones(&self) -> &BTreeMap<String, String> {
        &self.columns.zones
    }

    /// Names the columns that have no form as text, and those whose zone is not used.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let names = &self.columns.unread;
        let unread = (!names.is_empty()).then(|| {
            format!(
                "{} of an index, or of nested or binary values, left out: {}",
                counted(names.len(), "column"),
                listed_names(names)
            )
        });
        unread.into_iter().chain(self.columns.remarks.clone()).collect()
    }

    /// Names the column of the photos, if there are several.
    pub(crate) fn photo_remark(&self) -> Option<String> {
        let read = shown(&self.names()[self.photo_column()?]);
        let others = &self.columns.other_photos;
        (!others.is_empty()).then(|| {
            format!(
                "the photos are read from the column `{read}`, not from {}",
                listed_names(others)
            )
        })
    }

    /// Fails if a column is needed that has no form as text.
    pub(crate) fn check(&self, expected: &Expected) -> io::Result<()> {
        match expected.missed(self.names(), &self.columns.unread) {
            Some(name) if !expected.is_untyped => Err(invalid(&format!(
                "`{}` holds vectors, or nested or binary values; write one value in each cell, or a flat list \
                 for --task multilabel; or learn another column (--target COLUMN)",
                shown(name)
            ))),
            _ => {
                let nested = self.columns.nested.as_ref();
                let doubt = nested.and_then(|path| expected.doubt_of_nested(self.names(), path));
                doubt.map_or(Ok(()), |reason| Err(invalid(&reason)))
            }
        }
    }

    /// The column of embedded photos: `image`, or else the first. Its cells are their paths, or empty.
    pub(crate) fn photo_column(&self) -> Option<usize> {
        self.columns.photos.as_ref().map(|(column, _)| *column)
    }

    /// Gives the index and cells of each wanted row, until `each` returns false.
    pub(crate) fn each_row(
        &self,
        is_wanted: &mut dyn FnMut(usize) -> bool,
        each: &mut dyn FnMut(usize, &[&str]) -> bool,
    ) -> io::Result<()> {
        let pass = Pass::new(&self.source);
        let batch = (BATCH_CELLS / self.names().len().max(1)).clamp(1, MAX_BATCH_ROWS);
        let mut rows = 0..;
        let mut total = 0;
        let mut spare = Vec::new();
        for group in &self.groups {
            let mut cursors: Vec<_> = self
                .columns
                .cells
                .iter()
                .map(|cells| match cells {
                    Cells::Stored(leaf) => cursor::open(&pass, group, leaf, batch),
                    Cells::Constant(cell) => Box::new(cell.clone()),
                })
                .collect();
            for row in rows.by_ref().take(group.rows) {
                if !is_wanted(row) {
                    cursors.iter_mut().try_for_each(|cursor| cursor.bytes().map(drop))?;
                    continue;
                }
                let mut cells: Vec<&str> = spare;
                let mut bytes = 0;
                for cursor in &mut cursors {
                    let cell = cursor.text()?;
                    bytes += cell.len();
                    cursor::check_row(bytes)?;
                    cells.push(cell);
                }
                total += bytes;
                self.check_expansion(total, MAX_CONTENT_RATIO, "or more bytes of text")?;
                if !each(row, &cells) {
                    return Ok(());
                }
                // This ends the borrow of the cursors, and keeps the allocation.
                cells.clear();
                spare = cells.into_iter().map(|_| "").collect();
            }
        }
        Ok(())
    }

    /// Gives the photo of each of the ascending `rows`, with its position among them, until `each`
    /// returns false.
    pub(crate) fn each_photo(
        &self,
        rows: &[usize],
        each: &mut dyn FnMut(usize, Option<&[u8]>) -> bool,
    ) -> io::Result<()> {
        let Some((_, leaf)) = &self.columns.photos else { return ensure(rows.is_empty()) };
        let pass = Pass::new(&self.source);
        let mut wanted = rows.iter().copied().enumerate().peekable();
        let mut end = 0;
        let mut total = 0;
        for group in &self.groups {
            let mut cursor = None;
            let mut row = end;
            end += group.rows;
            while wanted.peek().is_some_and(|(_, next)| (row..end).contains(next)) {
                let photo =
                    cursor.get_or_insert_with(|| cursor::open(&pass, group, leaf, 1)).bytes()?;
                while let Some((position, _)) = wanted.next_if(|&(_, next)| next == row) {
                    total += photo.map_or(0, <[u8]>::len);
                    self.check_expansion(total, MAX_CONTENT_RATIO, "or more bytes of photos")?;
                    if !each(position, photo) {
                        return Ok(());
                    }
                }
                row += 1;
            }
        }
        ensure(wanted.next().is_none())
    }

    fn check_expansion(&self, count: usize, ratio: u64, noun: &str) -> io::Result<()> {
        let most = limits::max_unpacked(self.source.length()).saturating_mul(ratio);
        let way = "the limit grows with the file, so write it without dictionaries and compression";
        at_most(count, most.try_into().unwrap_or(usize::MAX), noun, way)
    }
}
