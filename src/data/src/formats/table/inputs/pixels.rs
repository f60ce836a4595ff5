//! Tables whose rows are images, such as MNIST as CSV.
//!
//! Rule: in the simple encoding each pixel is an input, also a constant one, so that `--layers 784,...` fits.

use super::super::{rows::Unused, sheet::Sheet};
use crate::column::Column;

/// Fewer columns are a square by chance too often.
const MIN_PIXELS: usize = 100;

const WHITE: f64 = 255.0;

/// An input for each pixel; `None` unless the columns are a grey or colour square of values from 0 to 255, or to 1.
pub(super) fn inputs(
    sheet: &Sheet,
    label: usize,
    unused: &Unused,
    rows: &[usize],
) -> Option<Vec<Column>> {
    let mut columns = Vec::from_iter(0..sheet.names().len());
    columns.retain(|column| *column != label && !unused.contains_key(column));
    let count = columns.len();
    let is_square = [1, 3].iter().any(|planes| (count / planes).isqrt().pow(2) * planes == count);
    if count < MIN_PIXELS || !is_square {
        return None;
    }

    let mut inputs = Vec::new();
    for column in columns {
        let levels: Vec<f64> =
            rows.iter().map(|&row| sheet.number(row, column)).collect::<Option<_>>()?;
        let is_level = |level: &f64| {
            (0.0..=1.0).contains(level) || ((0.0..=WHITE).contains(level) && level.fract() == 0.0)
        };
        if sheet.is_categorical(column) || !levels.iter().all(is_level) {
            return None;
        }
        inputs.push(Column::of_range(&sheet.names()[column], &levels, WHITE)?);
    }
    Some(inputs)
}
