//! Target leakage: finds columns that repeat the label. New rows usually lack them, so the accuracy would mislead.

use std::collections::BTreeMap;

use crate::{
    column::Column,
    formats::table::{rows::LabelledRows, sheet::Sheet},
    label::{Label, targets::Task},
    source::{hints::Hints, remark::Remark},
    split::Sample,
    text::shown,
};

/// Rows that are examined: at least, and at most.
const MIN_ROWS: usize = 30;
const MAX_ROWS: usize = 5000;

/// One row in this many of those outside the largest class may disagree.
const TOLERANCE: usize = 50;

/// Texts with so many rows each do not agree with the label by chance.
const ROWS_PER_TEXT: usize = 5;

/// A column whose correlation with a number is as strong as this repeats it.
const LEAKING_CORRELATION: f64 = 0.999;

const MAX_NAMED: usize = 3;

/// A remark on the columns that give the label of nearly every row by themselves.
pub(in crate::formats::table) fn remark(
    LabelledRows { sheet, column: label, .. }: &LabelledRows,
    inputs: &[Column],
    train: &[Sample<'_>],
    hints: &Hints,
) -> Option<Remark> {
    let rows = &train[..train.len().min(MAX_ROWS)];
    if rows.len() < MIN_ROWS {
        return None;
    }

    let found = Column::by_source(inputs)
        .filter(|column| leaks(sheet, column, *label, rows, hints))
        .take(MAX_NAMED);
    let names: Vec<_> = found.map(|column| shown(Column::source(column))).collect();
    let listed = names.join("` and `");
    let flags = names.join(",");
    let flags = if flags.contains(' ') { format!("\"{flags}\"") } else { flags };
    let (gives, pronoun) = if names.len() == 1 { ("gives", "it") } else { ("each give", "them") };
    let finding = format!("`{listed}` {gives} the label away");
    let advice = "If new rows will not have that, take it out of the table";
    let anew = if hints.has_inherited_inputs { ", and leave out --init" } else { "" };
    (!names.is_empty()).then(|| Remark::Leak {
        text: format!(
            "{finding} (if new rows will not have {pronoun}, add --ignore {flags}{anew})"
        ),
        plain: format!("{finding}, so the {} may be too high. {advice}", hints.score_name()),
    })
}

/// Whether the column behind these inputs gives the target of nearly all `rows`.
fn leaks(
    sheet: &Sheet,
    column: &[Column],
    label: usize,
    rows: &[Sample<'_>],
    hints: &Hints,
) -> bool {
    let Some(at) = sheet.find(Column::source(column)) else { return false };
    if hints.named_task() == Some(Task::Regression) {
        let pairs = Vec::from_iter(rows.iter().filter_map(|sample| {
            Some([sheet.number(sample.row, at)?, sheet.number(sample.row, label)?])
        }));
        return pairs.len() * 2 > rows.len() && correlation(&pairs).abs() >= LEAKING_CORRELATION;
    }

    let is_date = column[0].name != Column::source(column);
    let mut cells = Vec::new();
    for &Sample { row, label, .. } in rows {
        let cell = match (&column[0].text, sheet.text(row, at)) {
            (Some(_), text) => Cell::Text(text),
            (None, "") => Cell::Text(""),
            (None, _) if is_date => Cell::Number(0.0),
            (None, _) => sheet.number(row, at).map_or(Cell::Text(""), Cell::Number),
        };
        cells.push(Labelled { cell, label });
    }
    gives_label(cells)
}

/// Pearson's; NaN if either side is constant.
fn correlation(pairs: &[[f64; 2]]) -> f64 {
    let means =
        [0, 1].map(|side| pairs.iter().map(|pair| pair[side]).sum::<f64>() / pairs.len() as f64);
    let moment = |one: usize, other: usize| -> f64 {
        pairs.iter().map(|pair| (pair[one] - means[one]) * (pair[other] - means[other])).sum()
    };
    moment(0, 1) / (moment(0, 0).sqrt() * moment(1, 1).sqrt())
}

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Cell<'a> {
    Text(&'a str),
    Number(f64),
}

struct Labelled<'a> {
    cell: Cell<'a>,
    label: Label,
}

/// The most frequent label of some rows.
struct Majority {
    label: Label,
    rows: usize,
    /// The number of different labels.
    classes: usize,
}

impl Majority {
    fn of(rows: &[Labelled<'_>]) -> Self {
        let mut counts = BTreeMap::<Label, usize>::new();
        for row in rows {
            *counts.entry(row.label).or_default() += 1;
        }
        let classes = counts.len();
        let (label, rows) = counts.into_iter().max_by_key(|(_, count)| *count).unwrap_or_default();
        Self { label, rows, classes }
    }
}

/// Whether texts that recur, or a few ranges of numbers, each have one label.
fn gives_label(mut rows: Vec<Labelled<'_>>) -> bool {
    let overall = Majority::of(&rows);
    rows.sort_by(|a, b| a.cell.partial_cmp(&b.cell).unwrap_or(std::cmp::Ordering::Equal));
    let mut wrong = 0;
    let mut ranges = 0;
    let mut label_of_range = None;
    for equal in rows.chunk_by(|a, b| a.cell == b.cell) {
        let majority = Majority::of(equal);
        // Only numbers continue a range.
        let label = matches!(equal[0].cell, Cell::Number(_)).then_some(majority.label);
        ranges += usize::from(label.is_none() || label != label_of_range);
        wrong += equal.len() - majority.rows;
        label_of_range = label;
    }

    let others = rows.len() - overall.rows;
    let recurring = rows
        .chunk_by(|a, b| a.cell == b.cell)
        .filter(|equal| matches!(equal[0].cell, Cell::Text(_)) && equal.len() >= ROWS_PER_TEXT);
    let rare = rows.len() - recurring.map(<[_]>::len).sum::<usize>();
    others >= MIN_ROWS / 3
        && (ranges <= 2 * overall.classes || rare * 2 <= others)
        && wrong * TOLERANCE <= others
}
