//! Splits text into rows and cells.
//!
//! Rule: a record is read as RFC 4180 says, unless that leaves its quotes or its number of cells wrong. Only then is it
//! repaired, so that a stray quote does not swallow the rows up to the next one.

use std::{borrow::Cow, io, ops::Range};

use memchr::{memchr, memchr_iter, memchr2_iter, memchr3};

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
        let Ok(all) = Self::default().split(text, syntax, most, |_, _| Ok::<_, !>(()));
        all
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
    pub(super) fn split<E>(
        self,
        text: &str,
        syntax: Syntax,
        most: usize,
        mut watch: impl FnMut(usize, usize) -> Result<(), E>,
    ) -> Result<Self, E> {
        let mut all = self;
        let mut cursor = Cursor::new(text, syntax, 1);
        while !cursor.rest.is_empty() && !all.is_truncated {
            let line = cursor.line;
            all.read_row(&mut cursor);
            watch(line, cursor.rest.len())?;
            all.is_truncated |= all.rows.len() > most || all.empty.len() > MAX_SET_SAMPLES;
        }
        Ok(Self { quotes: cursor.quotes, ..all })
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

/// Two stray quotes can make one valid cell of many rows. From so many lines on, that gets a remark.
const SUSPECT_LINES: usize = 6;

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
    /// Whether quotes mostly follow the standard. Otherwise, a record that does may do so by chance.
    pub(super) is_standard: bool,
}

/// How a text uses quotes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Quotes {
    /// The line of the first one that was ignored.
    pub(super) stray: Option<usize>,
    /// The line of the first valid cell whose many lines look like rows.
    suspect: Option<usize>,
    /// Quotes that break the standard. Those within bare cells count only while the width is unknown.
    pub(super) faults: usize,
    pub(super) multiline_cells: usize,
    /// Whether the text has ended within one.
    pub(super) is_open: bool,
}

impl Quotes {
    /// With the findings in the text that follows.
    pub(super) fn and(self, later: Self) -> Self {
        Self { stray: self.stray.or(later.stray), suspect: self.suspect.or(later.suspect), ..later }
    }

    pub(super) fn remarks(self) -> impl Iterator<Item = String> {
        let stray = self.stray.map(|line| format!("ignored an unclosed quote in line {line}"));
        stray.into_iter().chain(self.suspect.map(|line| format!("the quote in line {line} makes one cell of lines that look like rows (remove it if they are)")))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Strict,
    Repair,
}

/// Reads the cells of a text one by one: strictly, or with repairs to its quotes.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a> {
    pub(super) rest: &'a str,
    pub(super) syntax: Syntax,
    pub(super) line: usize,
    pub(super) quotes: Quotes,
    /// The bytes of the line breaks at the end of the text.
    final_breaks: usize,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(text: &'a str, syntax: Syntax, line: usize) -> Self {
        let final_breaks = text.len() - text.trim_end_matches(['\n', '\r']).len();
        Self { rest: text, syntax, line, quotes: Quotes::default(), final_breaks }
    }

    /// Goes back to read a record again. Its faults still count.
    pub(super) fn rewind(&mut self, start: Self) {
        let Quotes { stray, suspect, .. } = start.quotes;
        *self = Self { quotes: Quotes { stray, suspect, ..self.quotes }, ..start };
    }

    /// Whether the next line is no record. Within a single column, it is how spreadsheets write an empty cell.
    fn is_at_blank_line(&self) -> bool {
        match self.syntax.width {
            1 => self.rest.len() <= self.final_breaks,
            _ => matches!(self.rest.trim_start_matches(' ').as_bytes(), [] | [b'\n' | b'\r', ..]),
        }
    }

    /// Appends the next cell, which is in this column.
    pub(super) fn cell(&mut self, text: &mut String, column: usize, mode: Mode) {
        let quote = char::from(self.syntax.quote);
        if !self.rest.as_bytes().first().is_some_and(u8::is_ascii_graphic) {
            self.rest = self.rest.trim_start_matches([' ', '\u{feff}']);
        }

        let mut quoted = Cow::Borrowed("");
        if self.rest.as_bytes().first() == Some(&self.syntax.quote) {
            let inner = &self.rest[1..];
            self.rest = inner;
            if let Some(end) = self.closing_quote(column, mode) {
                let cell = &inner[..end];
                quoted = Cow::Borrowed(cell);
                if memchr3(self.syntax.quote, b'\n', b'\r', cell.as_bytes()).is_some() {
                    let breaks = cell.matches(['\n', '\r']).count() - cell.matches("\r\n").count();
                    let Syntax { separator, width, .. } = self.syntax;
                    let mut lines = cell.lines().take(breaks).skip(1);
                    if breaks >= SUSPECT_LINES
                        && width > 1
                        && lines.all(|line| line.split(char::from(separator)).count() == width)
                    {
                        self.quotes.suspect.get_or_insert(self.line);
                    }
                    self.line += breaks;
                    self.quotes.multiline_cells += usize::from(breaks > 0 && mode == Mode::Strict);
                    quoted =
                        cell.replace(&String::from_iter([quote; 2]), &quote.to_string()).into();
                }
                self.rest = &inner[end + 1..];
            } else {
                self.quotes.stray.get_or_insert(self.line);
                self.quotes.faults += 1;
            }
        }

        // Cells are too short for a search with vectors to pay.
        let separator = self.syntax.separator;
        let end =
            self.rest.bytes().position(|byte| byte == separator || byte == b'\n' || byte == b'\r');
        let (bare, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        self.quotes.faults += usize::from(self.syntax.width == 0 && bare.contains(quote));
        match quoted.is_empty() {
            true => text.push_str(trimmed(bare)),
            false if bare.is_empty() => text.push_str(trimmed(&quoted)),
            false => text.push_str(trimmed(&(quoted + bare))),
        }
    }

    /// The offset of the quote that closes the cell, if there is a plausible one.
    fn closing_quote(&mut self, column: usize, mode: Mode) -> Option<usize> {
        let Syntax { separator, quote, width, .. } = self.syntax;
        let bytes = self.rest.as_bytes();
        let ends_cell = |at: usize| {
            let next = bytes[at + 1..].iter().find(|byte| **byte != b' ' || separator == b' ');
            next.is_none_or(|next| [separator, b'\n', b'\r'].contains(next))
        };

        let mut at = 0;
        loop {
            let next = memchr(quote, &bytes[at..]);
            self.quotes.is_open |= next.is_none();
            at += next?;
            if mode == Mode::Repair && bytes[..at].ends_with(b"\\") && !ends_cell(at) {
                at += 1;
            } else if bytes.get(at + 1) == Some(&quote) {
                at += 2;
            } else {
                break;
            }
        }

        if mode == Mode::Strict {
            return ends_cell(at).then_some(at);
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
        let swallows_rows =
            (width == 0 && count > 20) || (column + cells(first) == width && has_rows);
        (ends_cell(at) && (!swallows_rows || is_prose(&bytes[..at], separator))).then_some(at)
    }

    /// Consumes a separator (true) or the end of the line (false).
    fn has_next_cell(&mut self) -> bool {
        if self.rest.as_bytes().first().is_some_and(u8::is_ascii_graphic) {
            self.rest = &self.rest[1..];
            return true;
        }
        let rest = self.rest.trim_start_matches(' ');
        // Python doubles the carriage return on Windows, unless it is told not to.
        let next_line =
            ["\n", "\r\n", "\r\r\n", "\r"].iter().find_map(|end| rest.strip_prefix(end));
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
    if ends.is_none_or(|(first, last)| first.is_ascii_graphic() && last.is_ascii_graphic()) {
        cell
    } else {
        cell.trim_matches(is_padding)
    }
}

fn is_padding(letter: char) -> bool {
    letter.is_whitespace() || matches!(letter, '\0' | '\u{200b}')
}
