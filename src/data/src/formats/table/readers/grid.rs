//! The cells of a table whose columns are known only at its end. Empty cells take no memory.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
    path::Path,
};

use crate::{
    error::DataError,
    formats::table::dialect::{
        Records,
        parsed::{
            ColumnType, ColumnTypes, MAX_TEXT, check_counts, refused, too_many_columns,
            too_much_text,
        },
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
    size @ Size { rows, cells, text }: Size,
) -> Result<(), DataError> {
    check_counts(file, rows, cells)?;
    if text as u64 > MAX_TEXT {
        return Err(too_much_text(file));
    }
    if size.bytes() > limits::max_unpacked(length as u64) {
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
    cells: Vec<Cell>,
    rows: Vec<Row>,
    columns: Vec<ColumnUse>,
}

struct Cell {
    column: u32,
    /// The end of its text.
    end: u32,
}

struct Row {
    line: usize,
    first_cell: usize,
}

#[derive(Clone, Copy, Default)]
struct ColumnUse {
    has_cell: bool,
    /// Whether a cell is stored as a number.
    has_number: bool,
}

/// What a table takes in memory.
#[derive(Clone, Copy)]
pub(super) struct Size {
    pub(super) rows: usize,
    pub(super) cells: usize,
    /// In bytes.
    pub(super) text: usize,
}

impl Size {
    pub(super) fn bytes(self) -> u64 {
        self.text as u64 + self.cells as u64 * CELL_BYTES
    }
}

impl<'a> Grid<'a> {
    pub(super) fn new(file: &'a Path, length: usize) -> Self {
        Self {
            file,
            length,
            text: String::new(),
            cells: Vec::new(),
            rows: Vec::new(),
            columns: Vec::new(),
        }
    }

    pub(super) fn begin_row(&mut self, line: usize) -> Result<(), DataError> {
        self.rows.push(Row { line, first_cell: self.cells.len() });
        check_counts(self.file, self.rows.len(), 0)
    }

    /// The line of the row that is being filled.
    pub(super) fn line(&self) -> Option<usize> {
        self.rows.last().map(|row| row.line)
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
        let size =
            Size { rows: 0, cells: self.cells.len() + 1, text: self.text.len() + text.len() };
        check_size(self.file, self.length, size)?;
        self.text.push_str(text);
        // Both are within the bounds that were just checked.
        self.cells.push(Cell { column: column as u32, end: self.text.len() as u32 });
        self.columns.resize(self.columns.len().max(column + 1), ColumnUse::default());
        self.columns[column].has_cell = true;
        self.columns[column].has_number |= is_number;
        Ok(())
    }

    pub(super) fn cell_count(&self) -> usize {
        self.cells.len()
    }

    fn text(&self, cell: usize) -> &str {
        let start = cell.checked_sub(1).map_or(0, |before| self.cells[before].end);
        &self.text[start as usize..self.cells[cell].end as usize]
    }

    /// Whether one of the first cells has this text.
    pub(super) fn begins_with(&self, text: &str) -> bool {
        (0..self.cells.len().min(MAX_PIXELS)).any(|cell| self.text(cell).trim() == text)
    }

    pub(super) fn filled_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|column| self.columns[*column].has_cell).collect()
    }

    /// The positions in `columns` of those that have a cell stored as a number.
    pub(super) fn numeric(&self, columns: &[usize]) -> ColumnTypes {
        (0..columns.len())
            .filter(|at| self.columns.get(columns[*at]).is_some_and(|column| column.has_number))
            .map(|at| (at, ColumnType::Number))
            .collect()
    }

    /// The cells of each row, with its line.
    fn lines(&self) -> impl Iterator<Item = (usize, Range<usize>)> {
        let ends = self.rows.iter().skip(1).map(|row| row.first_cell).chain([self.cells.len()]);
        self.rows.iter().zip(ends).map(|(row, end)| (row.line, row.first_cell..end))
    }

    /// Copies the value of each merge into all of its cells. A title that is alone in its row stays one cell.
    pub(super) fn unmerged(&self, mut merges: Vec<Merge>) -> Result<Self, DataError> {
        let size = Size { rows: 0, cells: self.rows.len() * self.columns.len(), text: 0 };
        check_size(self.file, self.length, size)?;
        merges.sort_by_key(|merge| Reverse(*merge.lines.start()));
        let mut filled = Self::new(self.file, self.length);
        // The merges that reach this line, each with its value.
        let mut open: Vec<(Merge, &str)> = Vec::new();
        for (line, cells) in self.lines() {
            let own = cells.map(|cell| (self.cells[cell].column as usize, self.text(cell)));
            let mut row: BTreeMap<usize, &str> = own.collect();
            let is_title = row.len() == 1;
            while let Some(merge) = merges.pop_if(|merge| *merge.lines.start() <= line) {
                if *merge.lines.start() == line
                    && let Some(value) = row.get(merge.columns.start())
                {
                    open.push((merge, *value));
                }
            }
            open.retain(|(merge, _)| merge.lines.contains(&line));
            // Merges do not overlap, so a row has no more merged cells than columns.
            let spans = open.iter().filter(|(merge, _)| !is_title || *merge.lines.start() < line);
            let merged =
                spans.flat_map(|(merge, value)| merge.columns.clone().map(|at| (at, *value)));
            for (column, value) in merged.take(self.columns.len()) {
                if self.columns.get(column).is_some_and(|column| column.has_cell) {
                    row.entry(column).or_insert(value);
                }
            }
            open.truncate(self.columns.len());
            filled.begin_row(line)?;
            for (column, text) in row {
                filled.push(column, text, self.columns[column].has_number)?;
            }
        }
        Ok(filled)
    }

    /// The rows, with these columns in this order. `nulls` stand for the absent cells of the first columns.
    pub(super) fn records(&self, columns: &[usize], nulls: &[&str]) -> Result<Records, DataError> {
        let cells = self.rows.len().saturating_mul(columns.len());
        let size = Size { rows: self.rows.len(), cells, text: self.text.len() };
        check_size(self.file, self.length, size)?;
        let mut records = Records::default();
        let mut row = vec![""; MAX_PIXELS];
        for (line, cells) in self.lines() {
            for (column, null) in columns.iter().zip(nulls) {
                row[*column] = null;
            }
            for cell in cells {
                row[self.cells[cell].column as usize] = self.text(cell);
            }
            records.push_row(line, columns.iter().map(|column| std::mem::take(&mut row[*column])));
        }
        Ok(records)
    }
}
