//! A list of labels as rows of cells.

use std::path::Path;

use crate::{error::DataError, formats::table::Sheet, label::targets::Task};

/// Cells of a list, counting those that short rows lack. Each is looked at several times.
const MAX_CELLS: usize = 1 << 25;

/// A table whose header counts as its first row: only the images can tell whether that names one of them.
pub(super) struct Table {
    sheet: Sheet,
    first_sample: usize,
}

impl Table {
    /// An error completes the sentence "FILE ...".
    pub(super) fn read(bytes: &[u8], task: Task) -> Result<Self, String> {
        let sheet = Sheet::of_list(Path::new(""), bytes, task).map_err(|error: DataError| {
            format!("cannot be read ({})", error.to_string().trim_start_matches([':', ',', ' ']))
        })?;
        let table = Self { first_sample: usize::from(sheet.header().is_some()), sheet };
        if table.rows() * table.columns() > MAX_CELLS {
            return Err("is too large for a list of labels".to_owned());
        }
        Ok(table)
    }

    pub(super) fn rows(&self) -> usize {
        self.first_sample + self.sheet.rows()
    }

    pub(super) fn columns(&self) -> usize {
        self.sheet.names().len()
    }

    pub(super) fn cell(&self, row: usize, column: usize) -> &str {
        match row.checked_sub(self.first_sample) {
            Some(sample) if sample < self.sheet.rows() => self.sheet.cell(sample, column),
            Some(_) => "",
            None => self.sheet.header().map_or("", |header| &header[column]),
        }
    }

    /// The number in a cell of this column.
    pub(super) fn number(&self, column: usize, cell: &str) -> Option<f64> {
        self.sheet.number_like(column, cell)
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        self.sheet.layout_remarks()
    }
}
