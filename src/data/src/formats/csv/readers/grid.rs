//! The cells of a table whose columns are known only at its end. Empty cells take no memory.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeInclusive},
    path::Path,
};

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

/// Cells that a spreadsheet shows as one. Only the first has the value.
#[derive(Debug)]
pub(super) struct Merge {
    pub(super) lines: RangeInclusive<usize>,
    pub(super) columns: RangeInclusive<usize>,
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
        let is_numeric = |at: &usize| self.columns.get(columns[*at]).is_some_and(|column| column.1);
        (0..columns.len()).filter(is_numeric).collect()
    }

    /// The cells of each row, with its line.
    fn lines(&self) -> impl Iterator<Item = (usize, Range<usize>)> {
        let ends = self.rows.iter().skip(1).map(|(_, first)| *first).chain([self.cells.len()]);
        self.rows.iter().zip(ends).map(|(&(line, first), end)| (line, first..end))
    }

    /// The same table with the value of each merge in all of its cells. A title that is alone in its row stays one cell.
    pub(super) fn unmerged(&self, mut merges: Vec<Merge>) -> Result<Self, DataError> {
        check_size(self.file, self.length, [0, self.rows.len() * self.columns.len(), 0])?;
        merges.sort_by_key(|merge| Reverse(*merge.lines.start()));
        let mut filled = Self::new(self.file, self.length);
        // The merges that reach this line, each with its value.
        let mut open: Vec<(Merge, &str)> = Vec::new();
        for (line, cells) in self.lines() {
            let own = cells.map(|cell| (self.cells[cell].0 as usize, self.text(cell)));
            let mut row: BTreeMap<usize, &str> = own.collect();
            let is_title = row.len() == 1;
            while let Some(merge) = merges.pop_if(|merge| *merge.lines.start() <= line) {
                let value = row.get(merge.columns.start()).filter(|_| *merge.lines.start() == line);
                open.extend(value.map(|value| (merge, *value)));
            }
            open.retain(|(merge, _)| merge.lines.contains(&line));
            // Merges do not overlap, so a row has no more merged cells than columns.
            let spans = open.iter().filter(|(merge, _)| !is_title || *merge.lines.start() < line);
            let merged =
                spans.flat_map(|(merge, value)| merge.columns.clone().map(|at| (at, *value)));
            for (column, value) in merged.take(self.columns.len()) {
                if self.columns.get(column).is_some_and(|(has_cell, _)| *has_cell) {
                    row.entry(column).or_insert(value);
                }
            }
            open.truncate(self.columns.len());
            filled.begin_row(line)?;
            for (column, text) in row {
                filled.push(column, text, self.columns[column].1)?;
            }
        }
        Ok(filled)
    }

    /// The rows, with these columns in this order.
    pub(super) fn records(&self, columns: &[usize]) -> Result<Records, DataError> {
        let cells = self.rows.len().saturating_mul(columns.len());
        check_size(self.file, self.length, [self.rows.len(), cells, self.text.len()])?;
        let mut records = Records::default();
        let mut row = vec![""; MAX_PIXELS];
        for (line, cells) in self.lines() {
            cells.for_each(|cell| row[self.cells[cell].0 as usize] = self.text(cell));
            records.push_row(line, columns.iter().map(|column| std::mem::take(&mut row[*column])));
        }
        Ok(records)
    }
}
