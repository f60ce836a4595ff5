//! The dialect of a CSV file: encoding, separator, quotes and header, each detected once for the whole file.

mod encoding;
mod header;
mod records;
mod separator;

use std::{collections::BTreeSet, path::Path};

use crate::{
    error::{DataError, unreadable},
    file_type::{self, Form},
    formats::input::read_file,
    limits::{MAX_PIXELS, MAX_SAMPLES},
    summary::counted,
    text::thousands,
};
use header::Layout;
pub(super) use records::Records;
use records::{MAX_CELLS, NO_SEPARATOR, least_rows};

const MAX_TEXT: u64 = 1 << 30;

const MAX_ROWS: usize = 2 * MAX_SAMPLES;

/// Bytes that tell whether a file is text.
const START: usize = 1 << 16;

/// Text has at most one control character in this many bytes; compressed data has one in 32.
const RARE_CONTROLS: usize = 200;

const SAVE_AS_CSV: &str = "save the table as CSV (UTF-8) and write csv:FILE";

/// Words that the user or a model expects in a table.
#[derive(Debug, Default)]
pub(super) struct Expected<'a> {
    /// Names of columns.
    pub(super) names: Vec<&'a str>,
    /// Categories and classes.
    pub(super) texts: Vec<&'a str>,
}

#[derive(Debug)]
pub(super) struct Parsed {
    pub(super) records: Records,
    /// The records that are samples.
    pub(super) samples: Vec<usize>,
    /// A cell for each column; all are empty where there is no header.
    pub(super) header: Vec<String>,
    /// `None` for a single column.
    pub(super) separator: Option<u8>,
    pub(super) remarks: Vec<String>,
}

pub(super) fn parse(file: &Path, expected: &Expected<'_>) -> Result<Parsed, DataError> {
    let bytes = content(file)?;
    let (text, guessed) =
        encoding::decode(&bytes, &[&expected.names[..], &expected.texts].concat());
    check_text(file, &bytes, &text)?;
    // DOS ends a file with Ctrl-Z.
    let (syntax, text) = separator::detect(text.trim_end_matches('\u{1a}'), &expected.names);
    let rows = least_rows(text, syntax, MAX_ROWS);
    check_counts(file, rows, rows * syntax.width)?;
    let records = Records::reserved(text.len(), rows * syntax.width).map_err(unreadable(file))?;
    let records = records.split(text, syntax, MAX_ROWS);
    check_counts(file, records.count(), records.cell_count().max(records.count() * syntax.width))?;
    if records.is_truncated() {
        return Err(too_large(file, &format!("{} columns", thousands(MAX_PIXELS as u64))));
    }
    let layout = Layout::of(&records, syntax.width, &expected.names, &expected.texts);
    let encoding = guessed
        .map(|name| format!("read as {name} (if names look wrong, save the table as UTF-8)"));
    let quote =
        records.stray_quote().map(|line| format!("ignored an unclosed quote in line {line}"));
    let skipped = layout.skipped.first().map(|first| {
        let (rows, line) = (counted(layout.skipped.len(), "row"), records.line(*first));
        format!("skipped {rows} of titles, units, comments or totals, the first in line {line}")
    });
    Ok(Parsed {
        header: header(&records, &layout),
        records,
        samples: layout.samples,
        separator: Some(syntax.separator).filter(|it| *it != NO_SEPARATOR),
        remarks: [encoding, quote, skipped].into_iter().flatten().collect(),
    })
}

fn content(file: &Path) -> Result<Vec<u8>, DataError> {
    if !file.exists() {
        return Err(DataError::Absent { path: file.to_owned() });
    }
    read_file(file, MAX_TEXT)?
        .ok_or_else(|| too_large(file, &format!("{} GiB of text", MAX_TEXT >> 30)))
}

fn check_counts(file: &Path, rows: usize, cells: usize) -> Result<(), DataError> {
    for (count, most, noun) in [(rows, MAX_ROWS, "rows"), (cells, MAX_CELLS, "cells")] {
        if count > most {
            return Err(too_large(file, &format!("{} {noun}", thousands(most as u64))));
        }
    }
    Ok(())
}

fn too_large(file: &Path, most: &str) -> DataError {
    let reason = format!("it has more than {most}, the limit of a table; use a part of it");
    DataError::Table { file: file.to_owned(), place: String::new(), reason }
}

/// Refuses binary files, web pages and placeholders.
fn check_text(file: &Path, bytes: &[u8], text: &str) -> Result<(), DataError> {
    let start = text.trim_start();
    let is_markup = start.strip_prefix('<').is_some_and(|tag| {
        tag.starts_with(|first: char| first.is_ascii_alphabetic() || "!?".contains(first))
    });
    let controls = start.bytes().take(START).filter(|byte| *byte < 8).count();
    let is_binary = controls * RARE_CONTROLS > start.len().min(START);
    let form = match file_type::of(bytes) {
        Some(form) if form == file_type::LFS => form,
        _ if !is_binary && !is_markup && !start.is_empty() => return Ok(()),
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
