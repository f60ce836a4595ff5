//! The values that the user has declared to be missing.

use super::dialect::{Records, parsed::Parsed};
use crate::{
    formats::numeral::{Mark, Numeral},
    source::declarations::missing_parts,
};

/// Replaces a missing value. It is unknown as an input, as a class, as a number and as a set of labels.
pub(super) const UNKNOWN: &str = "#N/A";

/// Numbers are compared by value, because programs write -200 as `-200.0` and `-200,0` too.
pub(super) fn value_of(cell: &str) -> Option<f64> {
    let numeral = Numeral::of(cell)?;
    numeral.value(Mark::Point).or_else(|| numeral.value(Mark::Comma))
}

/// The records of a table, with [`UNKNOWN`] for the values that these items of `--missing` name. `find` gives a column by name.
pub(super) fn replaced(
    Parsed { records, header, .. }: &Parsed,
    items: &[String],
    find: impl Fn(&str) -> Option<usize>,
) -> Records {
    let mut by_column = vec![Vec::new(); header.len()];
    for (name, value) in items.iter().map(|item| missing_parts(item)) {
        let own = name.map(&find);
        for (column, values) in by_column.iter_mut().enumerate() {
            if own.is_none_or(|own| own == Some(column)) {
                values.push((value, value_of(value)));
            }
        }
    }

    let mut known = Records::default();
    for row in 0..records.count() {
        let cells = records.cells(row).enumerate().map(|(column, cell)| {
            let is_missing = by_column.get(column).into_iter().flatten().any(|(text, number)| {
                cell == *text || (number.is_some() && *number == value_of(cell))
            });
            if is_missing { UNKNOWN } else { cell }
        });
        known.push_changed(records.line(row), cells);
    }
    known
}
