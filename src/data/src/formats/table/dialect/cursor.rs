//! Reads the cells of a text one by one: strictly, or with repairs to its quotes.

use std::borrow::Cow;

use memchr::{memchr, memchr3};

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
    pub(super) suspect: Option<usize>,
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
    pub(super) fn is_at_blank_line(&self) -> bool {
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
                    let is_row = |line: &str| {
                        line.split(char::from(self.syntax.separator)).count() == self.syntax.width
                    };
                    if breaks >= SUSPECT_LINES
                        && self.syntax.width > 1
                        && cell.lines().take(breaks).skip(1).all(is_row)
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
    pub(super) fn has_next_cell(&mut self) -> bool {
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
pub(super) fn trimmed(cell: &str) -> &str {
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
