//! The dialect of a CSV file: encoding, separator, quotes and header, each detected once for the whole file.

pub(super) mod account;
pub(super) mod blocks;
pub(super) mod encoding;
mod header;
pub(super) mod parsed;
mod records;
mod separator;

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use crate::{
    cancelled::TryWatch,
    error::{DataError, unreadable},
    file_type::{self, Form},
    limits::memory,
};
use header::Layout;
use parsed::{
    ColumnTypes, Expected, MAX_ROWS, Parsed, REPORTED_ROWS, SPLIT, WHOLE, check_counts,
    too_many_columns,
};
use records::least_rows;
pub(super) use records::{MAX_CELLS, Records};
use records::{NO_SEPARATOR, Syntax};

/// The memory of a row without its cells.
const RECORD_BYTES: usize = 64;

const SAVE_AS_CSV: &str = "save the table as CSV (UTF-8) and write csv:FILE";

/// The text of a file, and a remark if its encoding was guessed.
pub(super) fn decode<'a>(
    file: &Path,
    bytes: &'a [u8],
    expected: &Expected,
) -> Result<(Cow<'a, str>, Option<String>), DataError> {
    if let Some(form) = file_type::binary_table(bytes) {
        return Err(DataError::Form { path: file.to_owned(), form });
    }
    if std::str::from_utf8(bytes).is_err() {
        memory::require(3 * bytes.len() as u64).map_err(unreadable(file))?;
    }
    let (text, guessed) = encoding::decode(bytes, &expected.words());
    check_text(file, bytes, &text)?;
    Ok((text, guessed.map(encoding::guess_remark)))
}

/// The rows and cells of a text, and how they are written.
pub(super) fn split(
    file: &Path,
    text: &str,
    expected: &Expected,
    watch: &mut TryWatch<'_>,
) -> Result<(Records, Syntax), DataError> {
    // DOS ends a file with Ctrl-Z.
    let (syntax, text) = separator::detect(text.trim_end_matches('\u{1a}'), expected);
    let rows = least_rows(text, syntax, MAX_ROWS);
    check_counts(file, rows, rows * syntax.width)?;
    let lines = memchr::memchr_iter(b'\n', text.as_bytes()).count().clamp(rows, MAX_ROWS);
    // Vectors double while they grow.
    let cells = (2 * lines - rows).saturating_mul(syntax.width).min(2 * text.len());
    memory::require((text.len() + size_of::<u32>() * cells + RECORD_BYTES * lines) as u64)
        .map_err(unreadable(file))?;
    let records = Records::reserved(text.len(), rows * syntax.width).map_err(unreadable(file))?;
    let records = records.split(text, syntax, MAX_ROWS, |line, left| {
        if line.is_multiple_of(REPORTED_ROWS) {
            watch((text.len() - left) / text.len().div_ceil(SPLIT), WHOLE)
        } else {
            Ok(())
        }
    })?;
    check_counts(
        file,
        records.count().max(records.empty().len()),
        records.cell_count().max(records.count() * syntax.width),
    )?;
    if records.is_truncated() {
        return Err(too_many_columns(file));
    }
    Ok((records, syntax))
}

/// Finds the header and the samples among records that usually have `width` cells.
pub(super) fn arrange(
    records: Records,
    width: usize,
    separator: u8,
    expected: &Expected,
) -> Parsed {
    let layout = Layout::of(&records, width, expected);
    let remarks = Vec::from_iter(records.quotes().remarks());
    Parsed {
        header: header(&records, &layout),
        records,
        samples: layout.samples,
        separator: (separator != NO_SEPARATOR).then_some(separator),
        label: None,
        types: ColumnTypes::new(),
        zones: BTreeMap::new(),
        remarks,
    }
}

/// Refuses binary files, web pages and placeholders.
fn check_text(file: &Path, bytes: &[u8], text: &str) -> Result<(), DataError> {
    let form = match file_type::of(bytes) {
        Some(form) if form == file_type::LFS => form,
        _ if file_type::is_text(text.trim_start().as_bytes()) => return Ok(()),
        Some(form) if form.way == file_type::UNPACK || form.is == file_type::TAR => {
            Form { way: "unpack it and name the table, or pack that with gzip or zip", ..form }
        }
        form => Form { is: form.map_or(file_type::UNKNOWN, |form| form.is), way: SAVE_AS_CSV },
    };
    Err(DataError::Form { path: file.to_owned(), form })
}

/// The header's cells, one for each column.
fn header(records: &Records, layout: &Layout) -> Vec<String> {
    let cells = layout.header.into_iter().flat_map(|row| records.cells(row));
    let mut cells: Vec<String> = cells.map(str::to_owned).collect();
    let column = |at: usize| layout.samples.iter().map(move |row| records.cell(*row, at));
    // R writes no name above the names of the rows.
    if cells.len() + 1 == layout.width
        && column(cells.len()).any(|cell| !cell.is_empty())
        && column(0).collect::<BTreeSet<_>>().len() == layout.samples.len()
    {
        cells.insert(0, String::new());
    }
    let named = cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1);
    let most = MAX_CELLS / layout.samples.len().max(1);
    cells.resize(layout.width.max(named.min(most)), String::new());
    cells
}
