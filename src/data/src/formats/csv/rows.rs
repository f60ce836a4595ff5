//! The rows of a table that have a label.
//!
//! Rule: in the label column only an empty cell or an error such as `#N/A` is missing: `None` and `NA` are classes.

use std::collections::BTreeMap;

use super::{
    classes::Classes, dialect::tally::Tally, sheet::Sheet, vocabulary::is_spreadsheet_error,
};
use crate::{
    error::DataError,
    limits::threads,
    source::hints::Hints,
    split::{division::similar_texts::Sketch, order::Sample},
    summary::counted,
};

/// If more than one row in this many is too long, cells contain the separator and the table is refused.
const LONG_ROWS: usize = 10;

/// Rows that a thread hashes at a time.
pub(super) const BATCH: usize = 1 << 11;

type Hash = [u8; blake3::OUT_LEN];

pub(super) struct LabelledRows {
    pub(super) sheet: Sheet,
    pub(super) column: usize,
    /// The rows that are used.
    pub(super) rows: Vec<usize>,
    /// The same by their hashes. Splits are sorted by those, which is fast if they lie in that order.
    hashes: Vec<(Hash, usize)>,
    pub(super) remarks: Vec<String>,
}

/// The rows without a label, and those with too many cells.
#[derive(Default)]
pub(super) struct LeftOut {
    long: Tally,
    bare: Tally,
}

impl LeftOut {
    /// Counts those of a sheet, and returns the others.
    pub(super) fn usable_rows(
        &mut self,
        sheet: &Sheet,
        column: usize,
        hints: &Hints,
    ) -> Result<Vec<usize>, DataError> {
        let label =
            |row| if hints.is_legacy() { sheet.text(row, column) } else { sheet.cell(row, column) };
        let (long, rows): (Vec<usize>, Vec<usize>) =
            (0..sheet.rows()).partition(|row| sheet.surplus(*row).next().is_some());
        if long.len() > 1 && long.len() * LONG_ROWS > sheet.rows() {
            let cells = sheet.width(long[0]);
            let columns = sheet.names().len();
            let reason = format!(
                "{cells} cells for {columns} columns, as in {}; put quotes around cells that contain the separator",
                counted(long.len() - 1, "other row")
            );
            return Err(sheet.error_at(Some(long[0]), None, reason));
        }
        let is_missing =
            |label: &str| label.is_empty() || hints.is_since_v04() && is_spreadsheet_error(label);
        let (bare, rows): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|row| is_missing(label(*row)));

        self.long.add(Tally::of(long.iter().map(|row| sheet.line(*row))));
        self.bare.add(Tally::of(bare.iter().map(|row| sheet.line(*row))));
        Ok(rows)
    }

    /// With those of the sheet.
    pub(super) fn remarks(&self, sheet: &Sheet) -> Vec<String> {
        let long = self.long.in_words("row", "with too many cells left out");
        let bare = self.bare.in_words("row", "without a label left out");
        sheet.remarks().into_iter().chain(long).chain(bare).collect()
    }
}

impl LabelledRows {
    pub(super) fn of(sheet: Sheet, column: usize, hints: &Hints) -> Result<Self, DataError> {
        let mut left_out = LeftOut::default();
        let rows = left_out.usable_rows(&sheet, column, hints)?;
        let remarks = left_out.remarks(&sheet);
        let hashes = hashes(&sheet, &rows);
        Ok(Self { sheet, column, rows, hashes, remarks })
    }

    /// The rows in an order that does not depend on that of the file.
    pub(super) fn by_hash(&self) -> impl Iterator<Item = usize> {
        self.hashes.iter().map(|(_, row)| *row)
    }

    /// The rows by class and hash. Fails if a label is not among the classes.
    pub(super) fn samples(&self, classes: &Classes) -> Result<Vec<Sample<'_>>, DataError> {
        let mut labels = vec![0; self.sheet.rows()];
        for &row in &self.rows {
            labels[row] = classes.label(&self.sheet, row, self.column)?;
        }
        let samples =
            self.hashes.iter().map(|(key, row)| Sample { label: labels[*row], key, row: *row });
        let mut samples: Vec<_> = samples.collect();
        samples.sort_by_key(|sample| sample.label);
        Ok(samples)
    }

    /// For each row of the sheet, one that stands for all with the same text in `column`; without one, for its copies.
    pub(super) fn groups(&self, column: Option<usize>) -> Vec<usize> {
        let mut groups: Vec<usize> = (0..self.sheet.rows()).collect();
        if let Some(column) = column {
            let mut first = BTreeMap::new();
            for (row, group) in groups.iter_mut().enumerate() {
                let text = Some(self.sheet.text(row, column)).filter(|text| !text.is_empty());
                *group = text.map_or(row, |text| *first.entry(text).or_insert(row));
            }
        } else {
            for copies in self.hashes.chunk_by(|(one, _), (other, _)| one == other) {
                let (_, first) = copies[0];
                copies.iter().for_each(|(_, row)| groups[*row] = first);
            }
        }
        groups
    }
}

/// For each row of a sheet, that of its texts in these columns. There are none without columns.
pub(super) fn sketches(sheet: &Sheet, texts: &[String]) -> Vec<Option<Sketch>> {
    let columns = Vec::from_iter(texts.iter().filter_map(|name| sheet.find(name)));
    let rows = if texts.is_empty() { 0 } else { sheet.rows() };
    (0..rows)
        .map(|row| Sketch::from_row(columns.iter().map(|column| sheet.text(row, *column))))
        .collect()
}

/// The rows, sorted by the hash of their cells.
fn hashes(sheet: &Sheet, rows: &[usize]) -> Vec<(Hash, usize)> {
    let batches: Vec<_> = rows.chunks(BATCH).collect();
    let columns = sheet.names().len();
    let of_batch = |batch: usize| -> Vec<(Hash, usize)> {
        let mut bytes = Vec::new();
        let hash = |&row: &usize| {
            bytes.clear();
            for column in 0..columns {
                bytes.extend_from_slice(sheet.cell(row, column).as_bytes());
                bytes.push(b'\n');
            }
            (*blake3::hash(&bytes).as_bytes(), row)
        };
        batches[batch].iter().map(hash).collect()
    };
    let mut all = threads::map(batches.len(), rows.len() * columns, of_batch, &mut |_| {}).concat();
    let start = |(hash, _): &(Hash, usize)| hash.first_chunk().copied().map(u64::from_be_bytes);
    all.sort_unstable_by(|a, b| start(a).cmp(&start(b)).then_with(|| a.cmp(b)));
    all
}
