//! A CSV file that is too long for memory. A sample of its rows stands for it, and all of them come in blocks.
//!
//! Rule: only the file decides whether it is long, never the machine, because that has an effect on the set's id.

use std::io::{self, BufRead};

use super::{json::is_json, orange, table_file::TableFile};
use crate::{
    contents::names::is_arff,
    error::{DataError, unreadable},
    file_type,
    formats::csv::dialect::{
        MAX_CELLS, Records,
        blocks::Blocks,
        parsed::{Expected, MAX_ROWS, MAX_TEXT, Parsed, SPLIT, WHOLE, refused, too_many_rows},
    },
    limits::{MAX_SET_SAMPLES, memory},
    source::reading::Watch,
    split::division::identity::position_of,
};

/// The size of the sample, at most about.
const SAMPLE_ROWS: usize = 150_000;
const SAMPLE_CELLS: usize = 2_000_000;
const SAMPLE_BYTES: u64 = 16 << 20;

/// Rows are sampled in runs, which show counters and groups. The first run is always among them.
const RUN: usize = 16;

/// The memory of the sample and of a block.
const WORKING_BYTES: u64 = 128 << 20;

/// From which size on a table is long.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Threshold {
    pub(crate) rows: usize,
    pub(crate) bytes: u64,
    pub(crate) block_bytes: usize,
}

impl Threshold {
    pub(crate) const TRAINING: Self =
        Self { rows: MAX_ROWS, bytes: MAX_TEXT, block_bytes: 2 << 20 };
    pub(crate) const PREDICTION: Self =
        Self { rows: SAMPLE_ROWS, bytes: SAMPLE_BYTES, ..Self::TRAINING };
}

#[derive(Clone, Copy, Default)]
struct Length {
    bytes: u64,
    lines: usize,
    /// The lines before the first odd number of quotes, after which lines may belong to one cell.
    certain_rows: usize,
}

impl Length {
    fn of(input: &mut dyn BufRead) -> io::Result<Self> {
        let mut length = Self::default();
        let mut line_start = 0;
        let mut is_quoted = false;
        let mut is_certain = true;
        while let bytes @ [_, ..] = input.fill_buf()? {
            for at in memchr::memchr3_iter(b'\n', b'\r', b'"', bytes) {
                if bytes[at] == b'"' {
                    is_quoted = !is_quoted;
                    continue;
                }
                let offset = length.bytes + at as u64;
                // In UTF-16, a zero lies between the two bytes of a line break.
                let is_filled = offset > line_start + 1;
                is_certain &= !is_quoted;
                length.lines += usize::from(offset > line_start);
                length.certain_rows += usize::from(is_filled && is_certain);
                line_start = offset + 1;
            }
            let count = bytes.len();
            length.bytes += count as u64;
            input.consume(count);
        }
        length.lines += usize::from(length.bytes > line_start);
        Ok(length)
    }
}

#[derive(Debug)]
pub(crate) struct LongFile {
    file: TableFile,
    names: Vec<String>,
    texts: Vec<String>,
    block_bytes: usize,
    rows: usize,
}

fn is_csv(blocks: &Blocks<'_>) -> bool {
    let (text, records, separator) = blocks.start();
    file_type::is_text(text.trim_start().as_bytes())
        && !is_json(text)
        && !is_arff(text)
        && orange::Header::of(records, separator).is_none()
}

impl LongFile {
    /// The file and its sample; `None` if it is for the readers in memory, which also name its faults.
    pub(crate) fn survey(
        file: &TableFile,
        expected: &Expected<'_>,
        threshold: Threshold,
        watch: &mut Watch<'_>,
    ) -> Result<Option<(Self, Parsed)>, DataError> {
        let length = file.max_unpacked().and_then(|most| {
            file.stream(Length::of).ok()?.ok().filter(|length| length.bytes <= most)
        });
        let may_be_long = |length: &Length| {
            length.lines > threshold.rows || length.bytes > threshold.bytes.min(MAX_CELLS as u64)
        };
        let Some(length) = length.filter(may_be_long) else { return Ok(None) };
        let path = file.path();
        let max_rows = if expected.is_question { usize::MAX } else { MAX_SET_SAMPLES };
        if length.certain_rows.saturating_sub(1) > max_rows {
            return Err(too_many_rows(path));
        }
        memory::require(WORKING_BYTES).map_err(unreadable(path))?;
        let survey = |input: &mut dyn BufRead| {
            let mut blocks = Blocks::new(path, input, expected, threshold.block_bytes)?;
            let columns = blocks.columns();
            let is_long = |rows: usize| {
                rows > threshold.rows
                    || length.bytes > threshold.bytes
                    || rows.saturating_mul(columns) > MAX_CELLS
            };
            if !is_long(length.lines) || !is_csv(&blocks) {
                return Ok(None);
            }
            let wanted = SAMPLE_ROWS.min(SAMPLE_CELLS / columns.max(1));
            let stride =
                (length.lines.div_ceil(wanted) as u64).max(length.bytes.div_ceil(SAMPLE_BYTES));
            let mut sample = Records::default();
            let mut rows = 0_usize;
            let mut all_records = 0;
            let mut is_taken = true;
            while let Some(Parsed { records, samples, .. }) = blocks.next_block()? {
                for row in samples {
                    if is_taken
                        && (sample.text_length() + sample.cell_count()) as u64 <= 2 * SAMPLE_BYTES
                    {
                        sample.push_row(records.line(row), records.cells(row));
                    }
                    rows += 1;
                    if rows.is_multiple_of(RUN) {
                        is_taken = position_of(&(rows as u64).to_le_bytes()).is_multiple_of(stride);
                    }
                }
                if rows > max_rows {
                    return Err(too_many_rows(path));
                }
                all_records += records.count();
                watch(SPLIT.min(rows / length.lines.div_ceil(SPLIT).max(1)), WHOLE);
            }
            let [names, texts] = [&expected.names, &expected.texts]
                .map(|words| words.iter().copied().map(str::to_owned).collect());
            let long =
                Self { file: file.clone(), names, texts, block_bytes: threshold.block_bytes, rows };
            let samples = (0..sample.count()).collect();
            Ok(is_long(all_records).then(|| (long, blocks.table_of(sample, samples))))
        };
        file.stream(survey).map_err(unreadable(path))?
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// Fails before it would pass on more rows than [`LongFile::rows`].
    pub(crate) fn each_block<E: From<DataError>>(
        &self,
        mut each: impl FnMut(Parsed) -> Result<(), E>,
    ) -> Result<(), E> {
        let path = self.file.path();
        let [names, texts] =
            [&self.names, &self.texts].map(|words| words.iter().map(String::as_str).collect());
        let expected = Expected { names, texts, ..Expected::default() };
        let changed = || refused(path, "it changed while it was read; run the command again");
        let read = |input: &mut dyn BufRead| {
            let mut blocks = Blocks::new(path, input, &expected, self.block_bytes)?;
            let mut left = self.rows;
            while let Some(block) = blocks.next_block()? {
                left = left.checked_sub(block.samples.len()).ok_or_else(changed)?;
                each(block)?;
            }
            if left == 0 { Ok(()) } else { Err(changed().into()) }
        };
        self.file.stream(read).map_err(unreadable(path))?
    }
}
