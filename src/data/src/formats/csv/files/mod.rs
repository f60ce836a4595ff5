//! Reads the table to learn from and the one to test on, and finds their label column.

pub(super) mod choice;
pub(super) mod documents;

use std::path::Path;

use super::{
    label_column,
    readers::{long_file::Threshold, table_file::TableFile},
    rows::LabelledRows,
    sheet::Sheet,
};
use crate::{
    error::DataError,
    source::{
        hints::{Hints, Rules},
        reading::{Reading, Watch},
    },
    text::shown_path,
};

/// The memory that hashing and splitting take for a row.
const ROW_BYTES: usize = 280;

/// The table to learn from, and the one to test on if there is one.
pub(super) struct Tables {
    pub(super) first: LabelledRows,
    pub(super) test: Option<LabelledRows>,
    /// Whether the first table is only tested on.
    pub(super) is_test: bool,
    pub(super) remarks: Vec<String>,
}

impl Tables {
    pub(super) fn all(&self) -> impl Iterator<Item = &LabelledRows> {
        [&self.first].into_iter().chain(&self.test)
    }
}

/// `watch` hears of the first table, up to `NUMBERS_READ` hundredths.
pub(super) fn tables(
    path: &Path,
    named: Option<&str>,
    reading: &Reading,
    hints: &Hints,
    threshold: Threshold,
    watch: &mut Watch<'_>,
) -> Result<Tables, DataError> {
    let open = |file: &TableFile, watch: &mut Watch<'_>| {
        let sheet = Sheet::read(file, named, &reading.table, hints, threshold, watch)?;
        sheet.require_memory(ROW_BYTES).map(|()| sheet)
    };
    let choice = choice::choose(path, reading.test_only)?;
    let sheet = open(&choice.first, watch)?;
    let is_test = choice.is_test;
    if sheet.names().len() < 2 {
        let reason = "it has only one column; separate the cells with commas, semicolons or tabs";
        return Err(sheet.error_at(None, None, reason.to_owned()));
    }
    let mut others = Vec::new();
    let mut remarks = Vec::from_iter(choice.remark);
    // Earlier versions did not look at other formats.
    for file in choice.tests.iter().filter(|_| hints.rules >= Rules::V03 || !choice.are_doubtful) {
        match open(file, &mut |_, _| {}) {
            Err(error) if choice.are_doubtful => remarks.push(format!("not tested on {error}")),
            other => others.push((file.path(), other?)),
        }
    }
    // The test table of a competition has every column but the label.
    let lacking = others.first().filter(|_| sheet.header().is_some()).and_then(|(_, other)| {
        let mut lacking = sheet.names().iter().filter(|name| other.find(name).is_none());
        lacking.next().filter(|_| lacking.next().is_none()).map(String::as_str)
    });
    let (column, remark) = label_column::choose(&sheet, named.or(lacking), &reading.table, hints)?;
    remarks.insert(0, remark);
    let mut test = None;
    for (file, other) in others {
        let has_labels =
            |column: &usize| other.cells(*column).any(|cell| !["", "?"].contains(&cell));
        if let Some(column) = other.find(&sheet.names()[column]).filter(has_labels) {
            test = Some((other, column));
            break;
        }
        remarks.push(format!("{} has no labels (`ffp2p predict` answers it)", shown_path(file)));
    }
    if test.is_none() || !reading.test_only {
        sheet.read_numbers(watch);
    }
    let test = test.map(|(other, column)| LabelledRows::of(other, column, hints)).transpose()?;
    Ok(match test {
        Some(first) if reading.test_only => Tables { first, test: None, is_test: true, remarks },
        _ => Tables { first: LabelledRows::of(sheet, column, hints)?, test, is_test, remarks },
    })
}
