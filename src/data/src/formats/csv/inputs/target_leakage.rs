//! Target leakage: finds columns that repeat the label. New rows usually lack them, so the accuracy would mislead.

use std::collections::BTreeMap;

use crate::{column::Column, formats::csv::sheet::Sheet, split::order::Sample, text::shown};

/// Rows that are examined: at least, and at most.
const MIN_ROWS: usize = 30;
const MAX_ROWS: usize = 5000;

/// One row in this many of those outside the largest class may disagree.
const TOLERANCE: usize = 50;

const MAX_NAMED: usize = 3;

/// A remark on the columns that give the label of nearly every row by themselves.
pub(in crate::formats::csv) fn remark(
    sheet: &Sheet,
    inputs: &[Column],
    train: &[Sample<'_>],
) -> Option<String> {
    let rows = &train[..train.len().min(MAX_ROWS)];
    let leaks = |column: &&[Column]| {
        let Some(at) = sheet.find(Column::source(column)).filter(|_| rows.len() >= MIN_ROWS) else {
            return false;
        };
        let is_date = column[0].name != Column::source(column);
        let cell = |row: usize| match (&column[0].text, sheet.text(row, at)) {
            (Some(_), text) => Cell::Text(text),
            (None, "") => Cell::Text(""),
            (None, _) if is_date => Cell::Number(0.0),
            (None, _) => sheet.number(row, at).map_or(Cell::Text(""), Cell::Number),
        };
        gives_label(rows.iter().map(|sample| (cell(sample.row), sample.label)).collect())
    };
    let found = Column::by_source(inputs).filter(leaks).take(MAX_NAMED);
    let names: Vec<_> = found.map(|column| shown(Column::source(column))).collect();
    let listed = names.join("` and `");
    let flags = names.join(",");
    let flags = if flags.contains(' ') { format!("\"{flags}\"") } else { flags };
    let (gives, it) = if names.len() == 1 { ("gives", "it") } else { ("each give", "them") };
    (!names.is_empty()).then(|| {
        format!("`{listed}` {gives} the label away (if new rows will not have {it}, add --ignore {flags})")
    })
}

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Cell<'a> {
    Text(&'a str),
    Number(f64),
}

/// Whether a few texts, or a few ranges of numbers, each have one label.
fn gives_label(mut cells: Vec<(Cell<'_>, u8)>) -> bool {
    let most_frequent = |rows: &[(Cell<'_>, u8)]| {
        let mut counts = BTreeMap::<u8, usize>::new();
        rows.iter().for_each(|(_, label)| *counts.entry(*label).or_default() += 1);
        let most =
            counts.iter().max_by_key(|(_, count)| **count).map(|(label, count)| (*label, *count));
        (most.unwrap_or_default(), counts.len())
    };
    let ((_, largest), classes) = most_frequent(&cells);
    cells.sort_by(|a, b| a.0.partial_cmp(&b.0).unwrap_or(std::cmp::Ordering::Equal));
    let mut wrong = 0;
    let mut ranges = 0;
    let mut last = None;
    for equal in cells.chunk_by(|a, b| a.0 == b.0) {
        let ((label, count), _) = most_frequent(equal);
        let own = matches!(equal[0].0, Cell::Number(_)).then_some(label);
        ranges += usize::from(own.is_none() || own != last);
        (wrong, last) = (wrong + equal.len() - count, own);
    }
    let others = cells.len() - largest;
    others >= MIN_ROWS / 3 && ranges <= 2 * classes && wrong * TOLERANCE <= others
}
