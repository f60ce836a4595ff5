//! Splits text into rows and cells.
//!
//! CSV libraries let a stray quote swallow all rows up to the next quote. Here a cell spans lines only if it
//! is closed properly and those lines do not look like rows.

use std::{borrow::Cow, io, ops::Range};

use memchr::{memchr, memchr_iter, memchr2_iter, memchr3};

use crate::limits::{MAX_PIXELS, memory};

/// The offsets of this many cells take 1 GiB.
pub(crate) const MAX_CELLS: usize = 1 << 28;

/// The separator of a table with one column.
pub(super) const NO_SEPARATOR: u8 = b'\n';

/// How cells are written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Syntax {
    /// An ASCII character; a space stands for any number of them.
    pub(crate) separator: u8,
    pub(super) quote: u8,
    /// The usual number of cells in a row; 0 while it is unknown.
    pub(crate) width: usize,
}

/// The rows of a file that are not blank, each with any number of cells.
#[derive(Debug, Default)]
pub(crate) struct Records {
    /// The cells one after the other, and the end of each.
    text: String,
    ends: Vec<u32>,
    rows: Vec<Row>,
    stray_quote: Option<usize>,
    is_truncated: bool,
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

    /// As [`Records::of`], in reserved memory. `watch` gets the line and the bytes that are left.
    pub(super) fn split(
        self,
        text: &str,
        syntax: Syntax,
        most: usize,
        mut watch: impl FnMut(usize, usize),
    ) -> Self {
        let mut all = self;
        let mut cursor = Cursor { rest: text, syntax, line: 1, stray_quote: None };
        while !cursor.rest.is_empty() && !all.is_truncated {
            let line = cursor.line;
            all.read_row(&mut cursor);
            watch(line, cursor.rest.len());
            all.is_truncated |= all.rows.len() > most;
        }
        Self { stray_quote: cursor.stray_quote, ..all }
    }

    /// The rows that begin in the first `length` bytes of `text`, and the bytes that they take. `line` moves on.
    pub(super) fn of_start(
        text: &str,
        length: usize,
        syntax: Syntax,
        line: &mut usize,
    ) -> (Self, usize) {
        let mut all = Self::default();
        let mut cursor = Cursor { rest: text, syntax, line: *line, stray_quote: None };
        while text.len() - cursor.rest.len() < length.min(text.len()) && !all.is_truncated {
            all.read_row(&mut cursor);
        }
        *line = cursor.line;
        (Self { stray_quote: cursor.stray_quote, ..all }, text.len() - cursor.rest.len())
    }

    fn read_row(&mut self, cursor: &mut Cursor<'_>) {
        let line = cursor.line;
        let first = self.ends.len();
        let length = self.text.len();
        loop {
            cursor.cell(&mut self.text, self.ends.len() - first);
            self.ends.push(u32::try_from(self.text.len()).unwrap_or(u32::MAX));
            self.is_truncated = self.ends.len() - first > MAX_PIXELS || self.ends.len() > MAX_CELLS;
            if !cursor.has_next_cell() || self.is_truncated {
                break;
            }
        }
        self.end_row(line, first, length);
    }

    /// Appends a row of another format. The caller bounds the text and the cells.
    pub(crate) fn push_row<'a>(&mut self, line: usize, cells: impl Iterator<Item = &'a str>) {
        let first = self.ends.len();
        let length = self.text.len();
        for cell in cells {
            self.text.push_str(trimmed(cell));
            self.ends.push(u32::try_from(self.text.len()).unwrap_or(u32::MAX));
        }
        self.end_row(line, first, length);
    }

    /// Keeps the row that began at this cell and this length of the text, unless it is blank.
    fn end_row(&mut self, line: usize, first: usize, length: usize) {
        if self.text.len() == length {
            self.ends.truncate(first);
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

    pub(super) fn stray_quote(&self) -> Option<usize> {
        self.stray_quote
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

struct Cursor<'a> {
    rest: &'a str,
    syntax: Syntax,
    line: usize,
    stray_quote: Option<usize>,
}

impl Cursor<'_> {
    /// Appends the next cell, which is in this column.
    fn cell(&mut self, text: &mut String, column: usize) {
        let quote = char::from(self.syntax.quote);
        if !self.rest.as_bytes().first().is_some_and(u8::is_ascii_graphic) {
            self.rest = self.rest.trim_start_matches([' ', '\u{feff}']);
        }
        let mut quoted = Cow::Borrowed("");
        if self.rest.as_bytes().first() == Some(&self.syntax.quote) {
            let inner = &self.rest[1..];
            self.rest = inner;
            if let Some(end) = self.closing_quote(column) {
                let cell = &inner[..end];
                quoted = Cow::Borrowed(cell);
                if memchr3(self.syntax.quote, b'\n', b'\r', cell.as_bytes()).is_some() {
                    self.line += cell.matches(['\n', '\r']).count() - cell.matches("\r\n").count();
                    quoted =
                        cell.replace(&String::from_iter([quote; 2]), &quote.to_string()).into();
                }
                self.rest = &inner[end + 1..];
            } else {
                self.stray_quote.get_or_insert(self.line);
            }
        }
        // Cells are too short for a search with vectors to pay.
        let separator = self.syntax.separator;
        let end =
            self.rest.bytes().position(|byte| byte == separator || byte == b'\n' || byte == b'\r');
        let (bare, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        match quoted.is_empty() {
            true => text.push_str(trimmed(bare)),
            false if bare.is_empty() => text.push_str(trimmed(&quoted)),
            false => text.push_str(trimmed(&(quoted + bare))),
        }
    }

    /// The offset of the quote that closes the cell, if there is a plausible one.
    fn closing_quote(&self, column: usize) -> Option<usize> {
        let Syntax { separator, quote, width } = self.syntax;
        let bytes = self.rest.as_bytes();
        let ends_cell = |at: usize| {
            let next = bytes[at + 1..].iter().find(|byte| **byte != b' ' || separator == b' ');
            next.is_none_or(|next| [separator, b'\n', b'\r'].contains(next))
        };
        let mut at = 0;
        loop {
            at += memchr(quote, &bytes[at..])?;
            if bytes[..at].ends_with(b"\\") && !ends_cell(at) {
                at += 1;
            } else if bytes.get(at + 1) == Some(&quote) {
                at += 2;
            } else {
                break;
            }
        }
        let Some((first, others)) = self.rest[..at].split_once(['\n', '\r']) else {
            return Some(at);
        };
        let cells = |line: &str| 1 + line.matches(char::from(separator)).count();
        let mut lines = others.split(['\n', '\r']).filter(|line| !line.is_empty());
        let last = lines.next_back().map_or(0, cells);
        let count = lines.clone().count();
        let rows = lines.filter(|line| cells(line) == width).count();
        let has_rows = if count == 0 { last == column + 1 && width > 2 } else { rows * 2 > count };
        let swallows_rows = width == 0 && count > 20 || column + cells(first) == width && has_rows;
        (ends_cell(at) && (!swallows_rows || is_prose(&bytes[..at], separator))).then_some(at)
    }

    /// Consumes a separator (true) or the end of the line (false).
    fn has_next_cell(&mut self) -> bool {
        if self.rest.as_bytes().first().is_some_and(u8::is_ascii_graphic) {
            self.rest = &self.rest[1..];
            return true;
        }
        let rest = self.rest.trim_start_matches(' ');
        let next_line = rest.strip_prefix("\r\n").or_else(|| rest.strip_prefix(['\n', '\r']));
        if next_line.is_some() || rest.is_empty() {
            self.rest = next_line.unwrap_or_default();
            self.line += 1;
            return false;
        }
        self.rest = &self.rest[1..];
        true
    }
}

/// Whether lines have spaces between words, and use the separator as punctuation, as those of a letter do.
fn is_prose(lines: &[u8], separator: u8) -> bool {
    let after_separators = lines.windows(2).filter(|pair| pair[0] == separator);
    let spaced = after_separators.clone().filter(|pair| pair[1].is_ascii_whitespace()).count();
    let has_words =
        lines.windows(2).any(|pair| pair[1] == b' ' && ![separator, b' '].contains(&pair[0]));
    has_words && spaced * 2 >= after_separators.count()
}

#[inline]
fn trimmed(cell: &str) -> &str {
    let ends = cell.as_bytes().first().zip(cell.as_bytes().last());
    match ends.is_none_or(|(first, last)| first.is_ascii_graphic() && last.is_ascii_graphic()) {
        true => cell,
        false => cell.trim_matches(is_padding),
    }
}

fn is_padding(letter: char) -> bool {
    letter.is_whitespace() || matches!(letter, '\0' | '\u{200b}')
}
