//! Columns that identify rows, or groups of rows such as the measurements of one patient.
//!
//! Neither is an input: in a sorted table they give the class away, and they say nothing about new rows.

use std::collections::BTreeSet;

use super::{rows::LabelledRows, sheet::Sheet, subject::Subject};
use crate::{
    error::DataError,
    label::{
        columns::settled_groups,
        vocabulary::{is_id, is_subject},
    },
    source::{choices::GroupBy, hints::Hints, remark::Remark},
    text::shown,
};

/// Rows needed to recognise a column of row numbers.
const MIN_NUMBERED: usize = 20;

/// A column with fewer distinct values holds categories, not groups.
const MIN_GROUPS: usize = 8;

/// From this many on, they may still be groups.
const FEW_GROUPS: usize = 4;

/// The value of `--group-by` for blocks of consecutive rows.
pub(super) const NEIGHBOURS: &str = "neighbours";

/// Whether a column of numbers counts or identifies the rows.
pub(super) fn is_row_id(sheet: &Sheet, column: usize) -> bool {
    (is_named_id(sheet, column) || counts_rows(sheet, column)) && !sheet.is_numeric(column)
}

/// Whether only its numbers make a column an id, so that it may as well be a measurement.
pub(super) fn is_nameless_counter(sheet: &Sheet, column: usize) -> bool {
    counts_rows(sheet, column) && !is_named_id(sheet, column) && !sheet.is_numeric(column)
}

/// Whether a column has the name of an id, and whole numbers that hardly repeat.
pub(super) fn is_named_id(sheet: &Sheet, column: usize) -> bool {
    let Some(name) = sheet.header().map(|header| &header[column]) else { return false };
    let is_named = (is_id(name) && (column == 0 || !name.is_empty())) || is_subject(name);
    if !is_named || !sheet.has_whole_numbers(column) {
        return false;
    }

    let numbers = Vec::from_iter((0..sheet.rows()).filter_map(|row| sheet.number(row, column)));
    let distinct = BTreeSet::from_iter(numbers.iter().map(|number| number.to_bits())).len();
    // The index of concatenated tables restarts in each part.
    let steps = numbers.array_windows().filter(|[a, b]| b - a == 1.0).count();
    distinct >= MIN_NUMBERED && distinct.max(steps) * 10 >= numbers.len() * 9
}

/// Whether a column counts by one from 0 or 1, in any order of the rows.
fn counts_rows(sheet: &Sheet, column: usize) -> bool {
    let mut seen = BTreeSet::new();
    sheet.rows() >= MIN_NUMBERED
        && (0..sheet.rows()).all(|row| {
            sheet.number(row, column).is_some_and(|number| {
                let is_count =
                    number.fract() == 0.0 && (0.0..=sheet.all_rows() as f64).contains(&number);
                is_count && seen.insert(number as usize)
            })
        })
}

/// Whether the numbers of a column stand for rows or things, and measure nothing.
pub(super) fn is_identifier(sheet: &Sheet, column: usize) -> bool {
    is_row_id(sheet, column) || (is_id(&sheet.names()[column]) && sheet.has_whole_numbers(column))
}

/// What keeps rows together.
pub(super) struct Grouping {
    /// The column that names the group of each row, unless it is an input too.
    pub(super) column: Option<usize>,
    /// The groups that are held out whole.
    pub(super) subject: Option<Subject>,
    /// What is kept together, or what perhaps should be.
    pub(super) remark: Option<Remark>,
}

impl Grouping {
    /// The column of `--group-by`, or else of those that name groups, the one with the largest.
    pub(super) fn of(table: &LabelledRows, hints: &Hints) -> Result<Self, DataError> {
        let sheet = &table.sheet;
        let label = table.column;
        let inputs =
            Vec::from_iter(hints.declared.categorical.iter().filter_map(|name| sheet.find(name)));
        let others = (0..sheet.names().len()).filter(|at| {
            *at != label
                && !table.unused.contains_key(at)
                && !inputs.contains(at)
                && !sheet.is_named_numeric(*at)
        });
        let candidates: Vec<_> =
            others.filter_map(|column| Some((groups(sheet, column, label)?, column))).collect();
        let found = candidates.iter().filter(|(count, _)| *count >= MIN_GROUPS).min();
        let column = match &hints.group_by {
            None | Some(GroupBy::None) => found.map(|(_, column)| *column),
            Some(GroupBy::Column(name)) if name == NEIGHBOURS && sheet.find(name).is_none() => {
                let remark =
                    Remark::Other("the test rows are blocks of consecutive rows".to_owned());
                return Ok(Self {
                    column: None,
                    subject: Some(Subject::blocks_of(sheet)),
                    remark: Some(remark),
                });
            }
            Some(named) => Some(sheet.column(&named.to_string())?),
        };
        // Subjects that are followed over time would have no latest rows to test on.
        let is_in_time = hints.declared.clock().is_some() && hints.group_by.is_none();
        let is_used = column.is_some() && hints.group_by != Some(GroupBy::None) && !is_in_time;
        let likely = candidates.iter().find(|(_, column)| is_subject(&sheet.names()[*column]));
        let remark = match (column, likely) {
            (Some(column), _) if is_used => Some(Remark::Other(format!(
                "rows with the same `{}` are held out as a group",
                shown(&sheet.names()[column])
            ))),
            (None, Some((_, column))) if hints.group_by.is_none() && !is_in_time => {
                let name = shown(&sheet.names()[*column]);
                let plain = format!(
                    "if rows with the same `{name}` are of one patient or subject, the {} is too high",
                    hints.score_name()
                );
                Some(Remark::Leak {
                    text: format!("{plain} (--group-by {name} keeps them together)"),
                    plain,
                })
            }
            _ => None,
        };
        let subject = column.filter(|_| is_used).map(Subject::Column);
        let is_named = hints.group_by.as_ref().is_some_and(|named| *named != GroupBy::None);
        Ok(Self {
            column: column.filter(|column| is_named || !sheet.is_numeric(*column)),
            subject,
            remark,
        })
    }
}

fn has_digit(cell: &str) -> bool {
    cell.contains(|letter: char| letter.is_ascii_digit())
}

/// The number of groups that a column names, if it does.
fn groups(sheet: &Sheet, column: usize, label: usize) -> Option<usize> {
    let name = &sheet.names()[column];
    let are_codes =
        sheet.cells(column).all(|cell| cell.starts_with(char::is_alphabetic) && has_digit(cell));
    if !is_id(name) && !is_subject(name) && !are_codes {
        return None;
    }

    let (count, settles_label) = settled_groups(sheet.cells(column).zip(sheet.cells(label)));
    if !(FEW_GROUPS..sheet.rows()).contains(&count) {
        return None;
    }

    // `store_id` is an ordinary category unless it determines the label, and `subject` may be a school
    // subject.
    let is_numbered = sheet.cells(column).any(has_digit);
    let changes =
        sheet.cells(column).zip(sheet.cells(column).skip(1)).filter(|(a, b)| a != b).count();
    let names_groups = if is_subject(name) || name.eq_ignore_ascii_case("id") {
        settles_label || is_numbered
    } else {
        settles_label && (is_id(name) || changes < count)
    };
    names_groups.then_some(count)
}
