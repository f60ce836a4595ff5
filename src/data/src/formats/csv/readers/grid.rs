//! The cells of a table whose columns are known only at its end. Empty cells take no memory.

use std::{collections::BTreeSet, path::Path};

use crate::{
    error::DataError,
    formats::csv::dialect::{
        Records,
        parsed::{MAX_TEXT, check_counts, refused, too_many_columns, too_much_text},
    },
    limits::{self, MAX_PIXELS},
};

/// Bytes that the place of a cell takes in [`Records`].
const CELL_BYTES: u64 = 4;

/// Fails if a file of `length` bytes stands for more rows, cells or text than it may.
///
/// Formats that leave cells out or share their texts can describe a huge table in a few bytes.
pub(super) fn check_size(
    file: &Path,
    length: usize,
    [rows, cells, text]: [usize; 3],
) -> Result<(), DataError> {
    check_counts(file, rows, cells)?;
    if text as u64 > MAX_TEXT {
        return Err(too_much_text(file));
    }
    if text as u64 + cells as u64 * CELL_BYTES > limits::max_unpacked(length as u64) {
        let reason = "it stands for a table hundreds of times its size, of empty or repeated cells; \
                      remove stray cells, or save the table as CSV";
        return Err(refused(file, reason));
    }
    Ok(())
}

pub(super) struct Grid<'a> {
    file: &'a Path,
    /// The bytes of the file.
    length: usize,
    text: String,
    /// The column of each cell, and the end of its text.
    cells: Vec<(u32, u32)>,
    /// The line of each row, and its first cell.
    rows: Vec<(usize, usize)>,
    /// For each column, whether it has a cell, and whether one is stored as a number.
    columns: Vec<(bool, bool)>,
}

impl<'a> Grid<'a> {
    pub(super) fn new(file: &'a Path, length: usize) -> Self {
        let (cells, rows, columns) = Default::default();
        Self { file, length, text: String::new(), cells, rows, columns }
    }

    pub(super) fn begin_row(&mut self, line: usize) -> Result<(), DataError> {
        self.rows.push((line, self.cells.len()));
        check_counts(self.file, self.rows.len(), 0)
    }

    /// The line of the row that is being filled.
    pub(super) fn line(&self) -> Option<usize> {
        self.rows.last().map(|(line, _)| *line)
    }

    pub(super) fn push(
        &mut self,
        column: usize,
        text: &str,
        is_number: bool,
    ) -> Result<(), DataError> {
        if column >= MAX_PIXELS {
            return Err(too_many_columns(self.file));
        }
        check_size(
            self.file,
            self.length,
            [0, self.cells.len() + 1, self.text.len() + text.len()],
        )?;
        self.text.push_str(text);
        // Both are within the bounds that were just checked.
        self.cells.push((column as u32, self.text.len() as u32));
        self.columns.resize(self.columns.len().max(column + 1), (false, false));
        self.columns[column] = (true, self.columns[column].1 || is_number);
        Ok(())
    }

    pub(super) fn cell_count(&self) -> usize {
        self.cells.len()
    }

    fn text(&self, cell: usize) -> &str {
        let start = cell.checked_sub(1).map_or(0, |before| self.cells[before].1);
        &self.text[start as usize..self.cells[cell].1 as usize]
    }

    /// Whether one of the first cells has this text.
    pub(super) fn begins_with(&self, text: &str) -> bool {
        (0..self.cells.len().min(MAX_PIXELS)).any(|cell| self.text(cell).trim() == text)
    }

    pub(super) fn filled_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|column| self.columns[*column].0).collect()
    }

    /// The positions in `columns` of those that have a cell stored as a number.
    pub(super) fn numeric(&self, columns: &[usize]) -> BTreeSet<usize> {
        let is_numeric = |at: &usize| self.columns.get(columns[*at]).is_some_and(|it| it.1);
        (0..columns.len()).filter(is_numeric).collect()
    }

    /// The rows, with these columns in this order.
    pub(super) fn records(&self, columns: &[usize]) -> Result<Records, DataError> {
        let cells = self.rows.len().saturating_mul(columns.len());
        check_size(self.file, self.length, [self.rows.len(), cells, self.text.len()])?;
        let (mut records, mut row) = (Records::default(), vec![""; MAX_PIXELS]);
        let ends = self.rows.iter().skip(1).map(|(_, first)| *first).chain([self.cells.len()]);
        for (&(line, first), end) in self.rows.iter().zip(ends) {
            (first..end).for_each(|cell| row[self.cells[cell].0 as usize] = self.text(cell));
            records.push_row(line, columns.iter().map(|column| std::mem::take(&mut row[*column])));
        }
        Ok(records)
    }
}
