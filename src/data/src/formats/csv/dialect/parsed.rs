//! What every reader of tables is given and gives back, and the bounds that they share.

use std::{collections::BTreeSet, path::Path};

use super::records::{MAX_CELLS, Records};
use crate::{
    error::DataError,
    formats::csv::vocabulary::loose_name,
    limits::{MAX_PIXELS, MAX_SET_SAMPLES},
    source::hints::Rules,
    text::thousands,
};

/// The limits of a table in memory. A longer CSV file is read in blocks.
pub(crate) const MAX_TEXT: u64 = 1 << 30;
pub(crate) const MAX_ROWS: usize = 2_000_000;

/// Progress is told in hundredths: these are done when the text is split, the numbers are read, and the inputs are
/// fitted.
pub(crate) const WHOLE: usize = 100;
pub(crate) const SPLIT: usize = 25;
pub(crate) const NUMBERS_READ: usize = 50;
pub(crate) const FITTED: usize = 75;

/// Rows between reports of progress.
pub(crate) const REPORTED_ROWS: usize = 1 << 14;

/// What the user or a model expects of a table.
#[derive(Debug, Default)]
pub(crate) struct Expected<'a> {
    /// Names of columns.
    pub(crate) names: Vec<&'a str>,
    /// Categories and classes.
    pub(crate) texts: Vec<&'a str>,
    /// The label column in a model's training.
    pub(crate) label: Option<&'a str>,
    /// Whether a model knows its columns only by their numbers.
    pub(crate) are_numbered: bool,
    /// Whether its rows are to be answered.
    pub(crate) is_question: bool,
    /// The columns that are no inputs.
    pub(crate) ignored: &'a [String],
    /// Whether it lists files and their labels.
    pub(crate) is_list: bool,
    /// Whether columns of free text are looked for.
    pub(crate) finds_text: bool,
    pub(crate) rules: Rules,
}

impl Expected<'_> {
    pub(crate) fn needs(&self, column: &str) -> bool {
        let column = loose_name(column);
        self.names.iter().chain(&self.label).any(|name| loose_name(name) == column)
    }
}

#[derive(Debug)]
pub(crate) struct Parsed {
    pub(crate) records: Records,
    /// The records that are samples.
    pub(crate) samples: Vec<usize>,
    /// A cell for each column; all are empty where there is no header.
    pub(crate) header: Vec<String>,
    /// `None` for a single column.
    pub(crate) separator: Option<u8>,
    /// The column that the file declares to be the label.
    pub(crate) label: Option<usize>,
    /// The columns in which the format makes a point the decimal mark.
    pub(crate) numeric: BTreeSet<usize>,
    pub(crate) remarks: Vec<String>,
}

impl Parsed {
    /// A table whose records are all samples.
    pub(crate) fn of_rows(header: Vec<String>, records: Records, separator: u8) -> Self {
        Self {
            samples: (0..records.count()).collect(),
            records,
            separator: (header.len() > 1).then_some(separator),
            header,
            label: None,
            numeric: BTreeSet::new(),
            remarks: Vec::new(),
        }
    }
}

pub(crate) fn check_counts(file: &Path, rows: usize, cells: usize) -> Result<(), DataError> {
    for (count, most, noun) in [(rows, MAX_ROWS, "rows"), (cells, MAX_CELLS, "cells")] {
        if count > most {
            return Err(too_large_for_format(file, &format!("{} {noun}", thousands(most as u64))));
        }
    }
    Ok(())
}

pub(crate) fn too_much_text(file: &Path) -> DataError {
    too_large_for_format(file, &format!("{} GiB of text", MAX_TEXT >> 30))
}

pub(crate) fn too_many_columns(file: &Path) -> DataError {
    too_large(file, &format!("{} columns", thousands(MAX_PIXELS as u64)))
}

pub(crate) fn too_many_rows(file: &Path) -> DataError {
    too_large(file, &format!("{} rows", thousands(MAX_SET_SAMPLES as u64)))
}

fn too_large_for_format(file: &Path, most: &str) -> DataError {
    let advice = "save it as plain CSV, or use a part of it";
    refused(file, format!("it has more than {most}, the limit of a table in this form; {advice}"))
}

fn too_large(file: &Path, most: &str) -> DataError {
    let reason = format!("it has more than {most}, the limit of a table; use a part of it");
    refused(file, reason)
}

pub(crate) fn refused(file: &Path, reason: impl Into<String>) -> DataError {
    DataError::Table { file: file.to_owned(), place: String::new(), reason: reason.into() }
}

pub(crate) fn refused_at(file: &Path, line: usize, reason: impl Into<String>) -> DataError {
    let place = format!(", line {line}");
    DataError::Table { file: file.to_owned(), place, reason: reason.into() }
}
