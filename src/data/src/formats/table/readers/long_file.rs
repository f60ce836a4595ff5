//! A table of CSV or Parquet files that is too long for memory. A sample of its rows stands for it, and all of them come in blocks.
//!
//! Rule: only the file decides whether it is long, never the machine, because that has an effect on the set's id.

use std::{
    io::{self, BufRead},
    path::Path,
};

use super::{
    json::is_json,
    named_lines::is_fasttext,
    orange,
    parquet_rows::{self, Rows},
    table_file::{Joiner, Table, TableFile},
};
use crate::{
    cancelled::TryWatch,
    contents::names::is_arff,
    error::{DataError, unreadable},
    file_type,
    formats::{
        parquet::{ParquetFile, refusal},
        table::dialect::{
            MAX_CELLS, Records,
            account::{LeftOut, Selection},
            blocks::Blocks,
            parsed::{Expected, MAX_ROWS, MAX_TEXT, Parsed, SPLIT, WHOLE, refused, too_many_rows},
        },
    },
    limits::{MAX_SET_SAMPLES, memory},
    source::hints::Hints,
    split::division::seen::position_of,
};

/// A table of so many rows takes about 350 MB in memory.
const LOADED_ROWS: usize = 500_000;

/// The size of the sample, at most about.
const SAMPLE_ROWS: usize = 150_000;
const SAMPLE_CELLS: usize = 2_000_000;
const SAMPLE_BYTES: u64 = 16 << 20;

/// Rows are sampled in runs, which show counters and groups. The first run is always among them.
const RUN: usize = 16;

/// The rows of a Parquet file from which its length as text is estimated.
const MEASURED_ROWS: usize = 1000;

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

    pub(crate) fn for_training(hints: &Hints) -> Self {
        if hints.splits_stably() {
            Self { rows: LOADED_ROWS, ..Self::TRAINING }
        } else {
            Self::TRAINING
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Length {
    bytes: u64,
    lines: usize,
    /// The lines before the first odd number of quotes, after which lines may belong to one cell.
    certain_rows: usize,
}

impl Length {
    /// `None` if the file cannot be streamed.
    fn from_file(file: &TableFile, expected: &Expected) -> Result<Option<Self>, DataError> {
        if let Some(parquet) = file.parquet(expected)? {
            return Ok(Some(Self::from_parquet(&parquet)));
        }
        Ok(file.max_unpacked().and_then(|most| {
            file.stream(Self::of).ok()?.ok().filter(|length| length.bytes <= most)
        }))
    }

    /// About that of the equal CSV file.
    fn from_parquet(parquet: &ParquetFile) -> Self {
        let rows = parquet.rows();
        let mut bytes = 0_u64;
        // The pass over all rows names any damage.
        drop(parquet.each_row(&mut |_| true, &mut |row, cells| {
            bytes += cells.iter().map(|cell| cell.len() as u64 + 1).sum::<u64>();
            row + 1 < MEASURED_ROWS
        }));
        let lines = rows.saturating_add(1);
        Self {
            bytes: bytes.saturating_mul(rows as u64) / rows.clamp(1, MEASURED_ROWS) as u64,
            lines,
            certain_rows: lines,
        }
    }

    fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            lines: self.lines.saturating_add(other.lines),
            certain_rows: self.certain_rows.saturating_add(other.certain_rows),
        }
    }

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
    table: Table,
    expected: Expected,
    block_bytes: usize,
    rows: usize,
    left_out: LeftOut,
}

/// Says for each row in turn whether it is in a sample of one run in `stride`.
fn sampler(stride: u64) -> impl FnMut() -> bool {
    let mut rows = 0_usize;
    let mut is_taken = true;
    move || {
        if rows > 0 && rows.is_multiple_of(RUN) {
            is_taken = position_of(&(rows as u64).to_le_bytes()).is_multiple_of(stride);
        }
        rows += 1;
        is_taken
    }
}

impl LongFile {
    /// The table and its sample; `None` if it is for the readers in memory, which also name its faults.
    pub(crate) fn survey(
        table: &Table,
        expected: &Expected,
        threshold: Threshold,
        watch: &mut TryWatch<'_>,
    ) -> Result<Option<(Self, Parsed)>, DataError> {
        let lengths: Option<Vec<_>> = table
            .shards()
            .iter()
            .map(|file| Length::from_file(file, expected))
            .collect::<Result<_, _>>()?;
        let length = lengths.into_iter().flatten().fold(Length::default(), Length::plus);
        if length.lines <= threshold.rows && length.bytes <= threshold.bytes.min(MAX_CELLS as u64) {
            return Ok(None);
        }

        let path = table.path();
        let max_rows = if expected.is_question { usize::MAX } else { MAX_SET_SAMPLES };
        if length.certain_rows.saturating_sub(table.shards().len()) > max_rows {
            return Err(too_many_rows(path));
        }

        memory::require(WORKING_BYTES).map_err(unreadable(path))?;
        let long = Self {
            table: table.clone(),
            expected: expected.clone(),
            block_bytes: threshold.block_bytes,
            rows: 0,
            left_out: LeftOut::default(),
        };
        let Some(columns) = long.columns()? else { return Ok(None) };
        let is_long = |rows: usize| {
            rows > threshold.rows
                || length.bytes > threshold.bytes
                || rows.saturating_mul(columns) > MAX_CELLS
        };
        if !is_long(length.lines) {
            return Ok(None);
        }

        let wanted = SAMPLE_ROWS.min(SAMPLE_CELLS / columns.max(1));
        let mut by_bytes = length.bytes.div_ceil(SAMPLE_BYTES);
        if threshold.rows == LOADED_ROWS {
            // Then the format of a table seldom changes its sample.
            by_bytes = by_bytes.next_power_of_two();
        }

        let stride = by_bytes.max(length.lines.div_ceil(wanted) as u64);
        let mut sample = Records::default();
        let mut left_out = LeftOut::default();
        let mut rows = 0_usize;
        let mut all_records = 0;
        let mut empty_records = 0;
        let mut is_taken = sampler(stride);
        let mut last = None;
        long.read(&mut sampler(stride), &mut |block| {
            let Parsed { records, samples, .. } = &block;
            for &row in samples.iter() {
                if is_taken()
                    && (sample.text_length() + sample.cell_count()) as u64 <= 2 * SAMPLE_BYTES
                {
                    sample.push_row(records.line(row), records.cells(row));
                }
                rows += 1;
            }
            all_records += records.count();
            empty_records += records.empty().len();
            left_out.add(samples);
            last = Some(block);
            watch(SPLIT.min(rows / length.lines.div_ceil(SPLIT).max(1)), WHOLE)?;
            if rows > max_rows { Err(too_many_rows(path)) } else { Ok(()) }
        })?;

        if !is_long(all_records.max(rows + 1).max(empty_records)) {
            return Ok(None);
        }
        let Some(last) = last else { return Ok(None) };
        let samples = Selection::from_records(&sample, |_| None);
        Ok(Some((Self { rows, left_out, ..long }, Parsed { records: sample, samples, ..last })))
    }

    /// `None` if it is neither Parquet nor CSV.
    fn columns(&self) -> Result<Option<usize>, DataError> {
        let file = self.table.first();
        if let Some(parquet) = file.parquet(&self.expected)? {
            return Ok(Some(parquet.names().len()));
        }
        file.stream(|input| self.csv_columns(file.path(), input))
            .map_err(unreadable(file.path()))?
    }

    fn csv_columns(
        &self,
        path: &Path,
        input: &mut dyn BufRead,
    ) -> Result<Option<usize>, DataError> {
        let blocks = Blocks::new(path, input, &self.expected, self.block_bytes)?;
        let (text, records, separator) = blocks.start();
        let is_csv = file_type::is_text(text.trim_start().as_bytes())
            && !is_json(text)
            && !is_arff(text)
            && !is_fasttext(text)
            && orange::Header::of(records, separator).is_none();
        Ok(is_csv.then(|| blocks.columns()))
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn left_out(&self) -> LeftOut {
        self.left_out.clone()
    }

    /// Fails before it would pass on more rows than [`LongFile::rows`].
    pub(crate) fn each_block<E: From<DataError>>(
        &self,
        mut each: impl FnMut(Parsed) -> Result<(), E>,
    ) -> Result<(), E> {
        let changed =
            || refused(self.table.path(), "it changed while it was read; run the command again");
        let mut left = self.rows;
        self.read(&mut || true, &mut |block| {
            left = left.checked_sub(block.samples.len()).ok_or_else(changed)?;
            each(block)
        })?;
        if left == 0 { Ok(()) } else { Err(changed().into()) }
    }

    /// Rows that are not wanted may come without their cells.
    fn read<E: From<DataError>>(
        &self,
        is_wanted: &mut (dyn FnMut() -> bool + Send),
        each: &mut dyn FnMut(Parsed) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut rows =
            if self.expected.is_question { Rows::Filled } else { Rows::Chosen(is_wanted) };
        let mut joiner: Option<Joiner> = None;
        for file in self.table.shards() {
            let path = file.path();
            if let Some(joiner) = &mut joiner {
                joiner.begin_shard();
            }
            let mut each = |block: Parsed| {
                each(joiner.get_or_insert_with(|| Joiner::new(&block)).adapt(block, path)?)
            };
            if let Some(parquet) = file.parquet(&self.expected)? {
                parquet.check(&self.expected).map_err(refusal(path))?;
                parquet_rows::each_block(path, &parquet, &mut rows, self.block_bytes, &mut each)?;
                continue;
            }
            let read = file.stream(|input| {
                let mut blocks = Blocks::new(path, input, &self.expected, self.block_bytes)?;
                while let Some(block) = blocks.next_block()? {
                    each(block)?;
                }
                Ok::<_, E>(())
            });
            read.map_err(unreadable(path))??;
        }
        Ok(())
    }
}
