//! A CSV text of any length, a block of rows at a time. Its start decides the dialect.

use std::{
    collections::BTreeMap,
    io::{self, BufRead, Read as _},
    path::Path,
};

use super::{
    encoding::{PartDecoder, guess_remark},
    header::{Layout, Part},
    parsed::{ColumnTypes, Expected, Parsed, refused_at, too_many_columns},
    records::{NO_SEPARATOR, Quotes, Records, Syntax},
    separator,
};
use crate::error::{DataError, unreadable};

/// The text after a block, into which its last row may reach: at first, and at most.
const USUAL_ROW_BYTES: usize = 2 << 20;
const MAX_ROW_BYTES: usize = 64 << 20;

/// The rows that show the header and the kinds of the columns.
const START_ROWS: usize = 1000;

/// Decoded text that has not been split yet.
struct Text<'a> {
    input: &'a mut dyn BufRead,
    known: Vec<&'a str>,
    decoder: PartDecoder,
    unread: String,
    has_ended: bool,
}

impl Text<'_> {
    fn fill(&mut self, length: usize) -> io::Result<()> {
        while !self.has_ended && self.unread.len() < length {
            let mut bytes = Vec::new();
            self.has_ended = (&mut self.input)
                .take((length - self.unread.len()) as u64)
                .read_to_end(&mut bytes)?
                == 0;
            for byte in (&mut self.input).bytes().take(MAX_ROW_BYTES) {
                bytes.push(byte?);
                if matches!(bytes.last(), Some(b'\n' | b'\r')) {
                    break;
                }
            }
            self.decoder.append(&bytes, &self.known, &mut self.unread);
        }
        Ok(())
    }
}

pub(crate) struct Blocks<'a> {
    file: &'a Path,
    expected: &'a Expected,
    block_bytes: usize,
    text: Text<'a>,
    syntax: Syntax,
    start: Records,
    header: Vec<String>,
    line: usize,

    quotes: Quotes,
}

impl<'a> Blocks<'a> {
    pub(crate) fn new(
        file: &'a Path,
        input: &'a mut dyn BufRead,
        expected: &'a Expected,
        block_bytes: usize,
    ) -> Result<Self, DataError> {
        let known = expected.words();
        let mut text = Text {
            input,
            known,
            decoder: PartDecoder::default(),
            unread: String::new(),
            has_ended: false,
        };
        text.fill(block_bytes + USUAL_ROW_BYTES).map_err(unreadable(file))?;
        let (syntax, rest) = separator::detect(&text.unread, expected);
        let read =
            if syntax.is_standard && !text.has_ended { Records::from_prefix } else { Records::of };
        let start = read(rest, syntax, START_ROWS);
        text.unread.drain(..text.unread.len() - rest.len());
        let header = super::header(&start, &Layout::of(&start, syntax.width, expected));
        Ok(Self {
            file,
            expected,
            block_bytes,
            text,
            syntax,
            start,
            header,
            line: 1,

            quotes: Quotes::default(),
        })
    }

    /// The start of the file as text and as rows, and its separator, before any block is taken.
    pub(crate) fn start(&self) -> (&str, &Records, u8) {
        (&self.text.unread, &self.start, self.syntax.separator)
    }

    pub(crate) fn columns(&self) -> usize {
        self.header.len()
    }

    /// Its remarks are on all blocks so far.
    pub(crate) fn next_block(&mut self) -> Result<Option<Parsed>, DataError> {
        self.next_within(USUAL_ROW_BYTES)
    }

    fn next_within(&mut self, row_bytes: usize) -> Result<Option<Parsed>, DataError> {
        self.text.fill(self.block_bytes + row_bytes).map_err(unreadable(self.file))?;
        let Text { unread, has_ended, .. } = &mut self.text;
        // DOS ends a file with Ctrl-Z.
        unread.truncate(unread.trim_end_matches('\u{1a}').len());
        if unread.is_empty() && *has_ended {
            return Ok(None);
        }

        let is_first = self.line == 1;
        // A footer has to lie in one block.
        let is_last = *has_ended && unread.len() < 2 * self.block_bytes;
        let length = if is_last { unread.len() } else { self.block_bytes };
        let mut line = self.line;
        let (records, taken) = Records::of_start(unread, length, self.syntax, &mut line);
        let is_cut = !*has_ended && (taken == unread.len() || records.quotes().is_open);
        if is_cut && row_bytes < MAX_ROW_BYTES {
            return self.next_within(2 * row_bytes);
        }

        self.line = line;
        if records.is_truncated() {
            return Err(too_many_columns(self.file));
        }

        unread.drain(..taken);
        if unread.is_empty() && !*has_ended {
            let reason =
                format!("a row has more than {} MiB; shorten its cells", MAX_ROW_BYTES >> 20);
            return Err(refused_at(self.file, self.line - 1, reason));
        }

        let part = Part { records: &records, start: &self.start, is_first, is_last };
        let layout = Layout::of_part(part, self.syntax.width, self.expected);
        self.quotes = self.quotes.and(records.quotes());
        let encoding = self.text.decoder.guess().map(guess_remark);
        Ok(Some(Parsed {
            records,
            samples: layout.samples,
            header: self.header.clone(),
            separator: (self.syntax.separator != NO_SEPARATOR).then_some(self.syntax.separator),
            label: None,
            types: ColumnTypes::new(),
            zones: BTreeMap::new(),
            remarks: encoding.into_iter().chain(self.quotes.remarks()).collect(),
        }))
    }
}
