//! The numbers of a table by column. Each cell is parsed once, as long as the values fit their bound.

pub(super) mod notation;

use std::ops::Range;

use crate::{
    formats::table::dialect::parsed::{NUMBERS_READ, Parsed, SPLIT, WHOLE},
    limits::{memory, threads},
    source::reading::Watch,
};
use notation::{Evidence, Notation};

/// Values that are kept, which take 512 MiB. The columns beyond are parsed at each use.
const MAX_KEPT: usize = 1 << 26;

/// Columns that are read side by side: their cells share lines of the processor's cache.
const GROUP: usize = 5;

#[derive(Debug)]
pub(crate) struct Numbers {
    pub(crate) notation: Notation,
    /// A value for each row, NaN where there is none. Empty if they are not kept.
    values: Vec<f64>,
}

impl Numbers {
    /// `sizes` are the columns that a model reads as numbers, with the size of those in training.
    pub(crate) fn of(table: &Parsed, sizes: &[(usize, f64)], watch: &mut Watch<'_>) -> Vec<Self> {
        let rows = table.samples.len();
        let columns = table.header.len();
        let groups = columns.div_ceil(GROUP);
        let of_group = |at: usize| survey(table, at * GROUP..columns.min((at + 1) * GROUP));
        let mut report = |at| watch(SPLIT + (NUMBERS_READ - SPLIT) * (at + 1) / groups, WHOLE);
        let found = threads::map(groups, rows * columns, of_group, &mut report);
        let (mut notations, values): (Vec<Notation>, Vec<_>) = found.into_iter().flatten().unzip();
        for column in &table.numeric {
            notations[*column].use_point();
        }
        Notation::resolve(&mut notations, table.separator);
        for &(column, size) in sizes {
            let cells = table.samples.iter().map(|row| table.records.cell(*row, column));
            notations[column].fit(cells, size);
        }
        let mut all = Vec::new();
        for (column, (notation, mut values)) in notations.into_iter().zip(values).enumerate() {
            notation.complete(|row| table.records.cell(table.samples[row], column), &mut values);
            all.push(Self { notation, values });
        }
        all
    }

    /// The numbers of other rows of the same file.
    pub(crate) fn like(columns: &[Self], block: &Parsed) -> Vec<Self> {
        // Rows may be far shorter than the header.
        let kept = if block.samples.len() * columns.len() <= 2 * block.records.cell_count() {
            &block.samples[..]
        } else {
            &[]
        };
        let of_column = |column: usize| {
            let notation = columns[column].notation.clone();
            let value =
                |row: &usize| notation.read(block.records.cell(*row, column)).unwrap_or(f64::NAN);
            Self { values: kept.iter().map(value).collect(), notation }
        };
        threads::map(columns.len(), block.records.cell_count(), of_column, &mut |_| {})
    }

    /// The memory that reading so many takes.
    pub(crate) fn bytes(cells: usize) -> usize {
        size_of::<f64>() * cells.min(MAX_KEPT)
    }

    /// The number in a row, whose text `cell` gives.
    #[inline]
    pub(crate) fn at<'a>(&self, row: usize, cell: impl FnOnce() -> &'a str) -> Option<f64> {
        match self.values.get(row) {
            Some(value) => (!value.is_nan()).then_some(*value),
            None => self.notation.read(cell()),
        }
    }
}

/// The notation that each of these columns has on its own, and the first readings of its cells.
fn survey(table: &Parsed, columns: Range<usize>) -> Vec<(Notation, Vec<f64>)> {
    let rows = table.samples.len();
    let mut found = Vec::new();
    for column in columns.clone() {
        let is_kept = (column + 1) * rows <= MAX_KEPT;
        let values = if is_kept { memory::reserved(rows).ok() } else { None };
        found.push((Evidence::default(), values));
    }
    for &row in table.samples.iter() {
        for (column, (seen, values)) in columns.clone().zip(&mut found) {
            let value = seen.see(table.records.cell(row, column));
            if let Some(values) = values {
                values.push(value);
            }
        }
    }
    found
        .into_iter()
        .map(|(seen, values)| (Notation::of(seen), values.unwrap_or_default()))
        .collect()
}
