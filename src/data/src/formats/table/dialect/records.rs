//! Splits text into rows and cells.
//!
//! Rule: a record is read as RFC 4180 says, unless that leaves its quotes or its number of cells wrong. Only then is it
//! repaired, so that a stray quote does not swallow the rows up to the next one.

use std::{io, ops::Range};

use memchr::{memchr_iter, memchr2_iter};

use super::cursor::{Cursor, Mode, Quotes, Syntax, trimmed};
use crate::limits::{MAX_PIXELS, MAX_SET_SAMPLES, memory};

/// The offsets of this many cells take 1 GiB.
pub(crate) const MAX_CELLS: usize = 1 << 28;

/// The rows of a file that are not blank, each with any number of cells.
#[derive(Debug, Default)]
pub(crate) struct Records {
    /// The cells one after the other, and the end of each.
    text: String,
    ends: Vec<u32>,
    rows: Vec<Row>,
    empty: Vec<EmptyRecord>,
    quotes: Quotes,
    is_truncated: bool,
}

/// A record whose cells are all empty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EmptyRecord {
    pub(crate) next_row: usize,
    pub(crate) line: usize,
}

#[derive(Debug)]
struct Row {
    line: usize,
    /// Positions in [`Records::ends`].
    cells: Range<usize>,
}

/// A lower bound of the rows of `text`, counted without memory and to just above `most`.
pub(super) fn least_rows(text: &str, syntax: Syntax, most: usize) -> usize {
    let bytes = text.as_bytes();
    let mut start = 0;
    let ends = memchr2_iter(b'\n', b'\r', bytes).chain([bytes.len()]);
    let lines = ends.map(|end| &bytes[std::mem::replace(&mut start, end + 1)..end]);
    // After an open quote, lines may belong to one cell.
    let lines = lines.take_while(|line| memchr_iter(syntax.quote, line).count().is_multiple_of(2));
    lines.filter(|line| line.iter().any(u8::is_ascii_alphanumeric)).take(most + 1).count()
}

impl Records {
    /// No rows yet, and room for so many bytes and cells.
    pub(super) fn reserved(bytes: usize, cells: usize) -> io::Result<Self> {
        // An empty vector is valid UTF-8.
        let text = String::from_utf8(memory::reserved(bytes)?).unwrap_or_default();
        Ok(Self { text, ends: memory::reserved(cells)?, ..Self::default() })
    }

    /// Splits `text`, up to `most` rows.
    pub(super) fn of(text: &str, syntax: Syntax, most: usize) -> Self {
        Self::default().split(text, syntax, most, |_, _| {})
    }

    /// As [`Records::of`] for the start of a longer text, without the row that is cut.
    pub(super) fn from_prefix(text: &str, syntax: Syntax, most: usize) -> Self {
        let mut all = Self::default();
        let mut cursor = Cursor::new(text, syntax, 1);
        while all.count() <= most && !all.is_truncated {
            let whole = all.count();
            all.read_row(&mut cursor);
            if cursor.rest.is_empty() || cursor.quotes.is_open {
                all.rows.truncate(whole.max(1));
                break;
            }
            all.quotes = cursor.quotes;
        }
        all
    }

    /// As [`Records::of`], in reserved memory. `watch` gets the line and the bytes that are left.
    pub(super) fn split(
        self,
        text: &str,
        syntax: Syntax,
        most: usize,
        mut watch: impl FnMut(usize, usize),
    ) -> Self {
        let mut all = self;
        let mut cursor = Cursor::new(text, syntax, 1);
        while !cursor.rest.is_empty() && !all.is_truncated {
            let line = cursor.line;
            all.read_row(&mut cursor);
            watch(line, cursor.rest.len());
            all.is_truncated |= all.rows.len() > most || all.empty.len() > MAX_SET_SAMPLES;
        }
        Self { quotes: cursor.quotes, ..all }
    }

    /// The rows that begin in the first `length` bytes of `text`, and the bytes that they take. `line` moves on.
    pub(super) fn of_start(
        text: &str,
        length: usize,
        syntax: Syntax,
        line: &mut usize,
    ) -> (Self, usize) {
        let mut all = Self::default();
        let mut cursor = Cursor::new(text, syntax, *line);
        while text.len() - cursor.rest.len() < length.min(text.len()) && !all.is_truncated {
            all.read_row(&mut cursor);
        }
        *line = cursor.line;
        (Self { quotes: cursor.quotes, ..all }, text.len() - cursor.rest.len())
    }

    fn read_row(&mut self, cursor: &mut Cursor<'_>) {
        let start = *cursor;
        let first = self.ends.len();
        let length = self.text.len();
        if !start.syntax.is_standard || !self.read_cells(cursor, Mode::Strict) {
            self.ends.truncate(first);
            self.text.truncate(length);
            cursor.rewind(start);
            self.read_cells(cursor, Mode::Repair);
        }
        if self.text.len() == length && start.is_at_blank_line() {
            self.ends.truncate(first);
        } else {
            self.end_row(start.line, first, length);
        }
    }

    /// Returns false as soon as a strict reading fails.
    fn read_cells(&mut self, cursor: &mut Cursor<'_>, mode: Mode) -> bool {
        let first = self.ends.len();
        let before = cursor.quotes;
        let width = cursor.syntax.width;
        loop {
            cursor.cell(&mut self.text, self.ends.len() - first, mode);
            self.ends.push(u32::try_from(self.text.len()).unwrap_or(u32::MAX));
            let cells = self.ends.len() - first;
            self.is_truncated = cells > MAX_PIXELS || self.ends.len() > MAX_CELLS;
            let has_ended = !cursor.has_next_cell() || self.is_truncated;
            let is_uneven = width > 0 && (cells > width || (has_ended && cells < width));
            let spans_lines = cursor.quotes.multiline_cells > before.multiline_cells;
            if mode == Mode::Strict
                && (cursor.quotes.faults > before.faults || (is_uneven && spans_lines))
            {
                return false;
            }
            if has_ended {
                return true;
            }
        }
    }

    /// Appends a row of another format. The caller bounds the text and the cells.
    pub(crate) fn push_row<'a>(&mut self, line: usize, cells: impl Iterator<Item = &'a str>) {
        let length = self.text.len();
        let first = self.push_cells(cells).start;
        self.end_row(line, first, length);
    }

    /// Appends a changed row of other records. It stays a row even if it has become empty.
    pub(crate) fn push_changed<'a>(&mut self, line: usize, cells: impl Iterator<Item = &'a str>) {
        let cells = self.push_cells(cells);
        self.rows.push(Row { line, cells });
    }

    fn push_cells<'a>(&mut self, cells: impl Iterator<Item = &'a str>) -> Range<usize> {
        let first = self.ends.len();
        for cell in cells {
            self.text.push_str(trimmed(cell));
            self.ends.push(u32::try_from(self.text.len()).unwrap_or(u32::MAX));
        }
        first..self.ends.len()
    }

    /// Keeps the row that began at this cell and this length of the text.
    fn end_row(&mut self, line: usize, first: usize, length: usize) {
        if self.text.len() == length {
            self.ends.truncate(first);
            self.empty.push(EmptyRecord { next_row: self.rows.len(), line });
        } else {
            self.rows.push(Row { line, cells: first..self.ends.len() });
        }
    }

    pub(crate) fn text_length(&self) -> usize {
        self.text.len()
    }

    pub(crate) fn count(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn cell_count(&self) -> usize {
        self.ends.len()
    }

    /// Whether a bound was reached before the end of the text.
    pub(super) fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    pub(super) fn quotes(&self) -> Quotes {
        self.quotes
    }

    pub(crate) fn empty(&self) -> &[EmptyRecord] {
        &self.empty
    }

    /// The line in which a row begins, from 1.
    pub(crate) fn line(&self, row: usize) -> usize {
        self.rows[row].line
    }

    /// The number of cells of a row.
    pub(crate) fn width(&self, row: usize) -> usize {
        self.rows[row].cells.len()
    }

    /// A cell without the spaces around it; empty beyond the end of its row.
    #[inline]
    pub(crate) fn cell(&self, row: usize, column: usize) -> &str {
        let Some(at) = self.rows[row].cells.clone().nth(column) else { return "" };
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before]);
        self.text.get(start as usize..self.ends[at] as usize).unwrap_or_default()
    }

    pub(crate) fn cells(&self, row: usize) -> impl Iterator<Item = &str> + Clone {
        (0..self.width(row)).map(move |column| self.cell(row, column))
    }

    /// The number of cells of a row that are not empty.
    pub(crate) fn filled(&self, row: usize) -> usize {
        self.cells(row).filter(|cell| !cell.is_empty()).count()
    }
}
