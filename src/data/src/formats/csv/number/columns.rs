//! The numbers of a table by column. Each cell is parsed once, as long as the values fit their bound.

use super::notation::Notation;
use crate::{
    formats::csv::dialect::parsed::{NUMBERS_READ, Parsed, SPLIT, WHOLE},
    limits::{memory, threads},
    source::reading::Watch,
};

/// Values that are kept, which take 512 MiB. The columns beyond are parsed at each use.
const MAX_KEPT: usize = 1 << 26;

#[derive(Debug)]
pub(crate) struct Numbers {
    pub(crate) notation: Notation,
    /// A value for each row, NaN where there is none. Empty if they are not kept.
    values: Vec<f64>,
}

impl Numbers {
    /// `sizes` are the columns that a model reads as numbers, with the size of those in training.
    pub(crate) fn of(table: &Parsed, sizes: &[(usize, f64)], watch: &mut Watch<'_>) -> Vec<Self> {
        let (rows, columns) = (table.samples.len(), table.header.len());
        let cells = |column| table.samples.iter().map(move |row| table.records.cell(*row, column));
        let survey = |column: usize| {
            let room = ((column + 1) * rows <= MAX_KEPT).then(|| memory::reserved(rows).ok());
            let mut values = room.flatten();
            let notation = Notation::of(cells(column), values.as_mut());
            (notation, values.unwrap_or_default())
        };
        let mut report =
            |column| watch(SPLIT + (NUMBERS_READ - SPLIT) * (column + 1) / columns, WHOLE);
        let (mut notations, values): (Vec<_>, Vec<_>) =
            threads::map(columns, rows * columns, survey, &mut report).into_iter().unzip();
        table.numeric.iter().for_each(|column| notations[*column].use_point());
        Notation::resolve(&mut notations, table.separator);
        for &(column, size) in sizes {
            notations[column].fit(cells(column), size);
        }
        let settle = |(column, (notation, mut values)): (usize, (Notation, Vec<f64>))| {
            notation.complete(cells(column), &mut values);
            Self { notation, values }
        };
        notations.into_iter().zip(values).enumerate().map(settle).collect()
    }

    /// The number in a row, whose text `cell` gives.
    #[inline]
    pub(crate) fn at<'a>(&self, row: usize, cell: impl FnOnce() -> &'a str) -> Option<f64> {
        match self.values.get(row) {
            Some(value) => Some(*value).filter(|it| !it.is_nan()),
            None => self.notation.read(cell()),
        }
    }
}
