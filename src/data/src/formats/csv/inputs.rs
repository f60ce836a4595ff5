//! Classifies columns as numeric, categorical or unusable.

use std::collections::{BTreeMap, BTreeSet};

use super::{identifiers::is_row_id, sheet::Sheet};
use crate::{
    column::Column,
    error::DataError,
    limits::{self, MAX_PIXELS},
    summary::counted,
    text::{shown, thousands},
};

/// Categories of one column; each becomes an input.
const MAX_TEXTS: usize = 64;

/// Different numbers that may still be categories, as in 0, 1, 2, `3+`.
const FEW_NUMBERS: usize = 10;

/// A column is numeric if it has this many numbers per text cell.
const RARE_TEXTS: usize = 20;

const MAX_LISTED: usize = 5;

/// A column's inputs, or why it has none.
type ColumnInputs = Result<Vec<Column>, &'static str>;

const EMPTY: &str = "empty";
const CONSTANT: &str = "always the same";

/// Fits the inputs on `rows`. Also returns a remark on the columns that are left out.
pub(super) fn fit(
    sheet: &Sheet,
    label: usize,
    group: Option<usize>,
    rows: &[usize],
) -> Result<(Vec<Column>, Option<String>), DataError> {
    let (mut inputs, mut left) = (Vec::new(), BTreeMap::<&str, Vec<String>>::new());
    for column in (0..sheet.names().len()).filter(|&column| column != label) {
        let is_group = group == Some(column);
        match if is_group { Err("it names groups of rows") } else { of_column(sheet, column, rows) }
        {
            // A trailing separator does not start a column.
            Err(EMPTY) if sheet.header().is_none_or(|header| header[column].is_empty()) => {}
            Ok(found) => inputs.extend(found),
            Err(reason) => {
                left.entry(reason).or_default().push(shown(&sheet.names()[column]).into_owned());
            }
        }
    }
    let count = left.values().map(Vec::len).sum();
    let reasons = left.iter().map(|(reason, names)| {
        let more = names.len().saturating_sub(MAX_LISTED);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        format!("{}{more} ({reason})", names[..names.len().min(MAX_LISTED)].join(", "))
    });
    let reasons: Vec<_> = reasons.collect();
    let remark = format!("{} left out: {}", counted(count, "column"), reasons.join(", "));
    if inputs.is_empty() {
        let reason =
            format!("nothing to learn from ({remark}); add a column of numbers or categories");
        return Err(sheet.error_at(None, None, reason));
    }
    Ok((inputs, Some(remark).filter(|_| count > 0)))
}

fn of_column(sheet: &Sheet, column: usize, rows: &[usize]) -> ColumnInputs {
    let name = &sheet.names()[column];
    if sheet.cells(column).all(str::is_empty) {
        return Err(EMPTY);
    }
    if holds_numbers(sheet, column) {
        if is_row_id(sheet, column) {
            return Err("it only numbers the rows");
        }
        let numbers: Vec<f64> = rows.iter().filter_map(|&row| sheet.number(row, column)).collect();
        return Column::of(name, None, &numbers).map(|column| vec![column]).ok_or(CONSTANT);
    }
    let texts: BTreeSet<&str> = rows.iter().map(|&row| sheet.text(row, column)).collect();
    if texts.len() > MAX_TEXTS || texts.len() * 2 > rows.len() {
        return Err("too many different texts");
    }
    let input = |text: &&str| {
        let is_it = |&row: &usize| f64::from(u8::from(sheet.text(row, column) == *text));
        Column::of(name, Some(text), &rows.iter().map(is_it).collect::<Vec<_>>())
    };
    let inputs: Vec<Column> = texts.iter().filter_map(input).collect();
    if inputs.is_empty() { Err(CONSTANT) } else { Ok(inputs) }
}

/// Whether a column is one of numbers, perhaps with odd cells, judged by all its rows.
fn holds_numbers(sheet: &Sheet, column: usize) -> bool {
    let rows = (0..sheet.rows()).filter(|row| !sheet.text(*row, column).is_empty());
    let (numbers, odd): (Vec<_>, Vec<_>) =
        rows.partition(|row| sheet.number(*row, column).is_some());
    if odd.len() * RARE_TEXTS <= numbers.len() {
        return true;
    }
    // Limits of detection, such as `<0.1` and `<0.2`, count as one text.
    let text = |row: &usize| sheet.cell(*row, column).split(['<', '>', '≤', '≥']).next();
    let [numbers, odd] =
        [numbers, odd].map(|rows| rows.iter().map(text).collect::<BTreeSet<_>>().len());
    numbers > FEW_NUMBERS.min(sheet.rows() / 2) && numbers > 3 * odd
}

/// Checks that a split with this many rows and inputs is within the limits.
pub(super) fn check_size(sheet: &Sheet, inputs: usize, rows: usize) -> Result<(), DataError> {
    let refused = |reason| sheet.error_at(None, None, reason);
    if inputs > MAX_PIXELS {
        let (inputs, most) = (counted(inputs, "input"), thousands(MAX_PIXELS as u64));
        return Err(refused(format!("{inputs}, where the limit is {most}; use fewer columns")));
    }
    limits::check_split(rows, inputs, "rows", "use a part of the table")
        .map_err(|limit| refused(limit.to_string()))
}
