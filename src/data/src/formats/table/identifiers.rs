//! Columns that identify rows, or groups of rows such as the measurements of one patient.
//!
//! Neither is an input: in a sorted table they give the class away, and they say nothing about new rows.

use std::collections::BTreeSet;

use super::{rows::LabelledRows, sheet::Sheet};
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

/// Distinct integers are ids if random measurements would collide this often.
const EXPECTED_PAIRS: f64 = 7.0;

/// Whether a column of numbers counts or identifies the rows.
pub(super) fn is_row_id(sheet: &Sheet, column: usize) -> bool {
    let numbers = (0..sheet.rows()).filter_map(|row| sheet.number(row, column));
    // The first rows rule most columns out.
    let first: BTreeSet<u64> = numbers.clone().take(2 * MIN_NUMBERED).map(f64::to_bits).collect();
    if first.len() < MIN_NUMBERED || numbers.clone().any(|number| number.fract() != 0.0) {
        return false;
    }

    let mut numbers: Vec<f64> = numbers.collect();
    let count = numbers.len() as f64;
    let is_sorted = numbers.is_sorted() || numbers.iter().rev().is_sorted();
    let is_even = numbers.array_windows().all(|[a, b, c]| b - a == c - b);
    let counts_up =
        numbers.array_windows().filter(|[a, b]| b - a == 1.0).count() as f64 >= 0.9 * count;
    numbers.sort_unstable_by(f64::total_cmp);
    numbers.dedup();
    let least = numbers[0];
    let most = numbers[numbers.len() - 1];
    let distinct = numbers.len() as f64 / count;
    let name = sheet.header().map(|header| header[column].as_str());

    // The index of concatenated tables restarts in each part.
    let is_named = name
        .is_some_and(|name| (is_id(name) && (column == 0 || !name.is_empty())) || is_subject(name));
    if is_named && (distinct >= 0.9 || counts_up) {
        return true;
    }

    // Seconds or milliseconds since 1970.
    let is_time = [1.0, 1e3].iter().any(|unit| least >= 9e8 * unit && most <= 2.2e9 * unit);
    let is_dense = count * count / (2.0 * (most - least)) > EXPECTED_PAIRS;
    let is_index = column == 0 && is_sorted && (is_dense || is_even || name.is_none());
    (is_time && distinct >= 0.9) || (distinct == 1.0 && (most - least < 2.0 * count || is_index))
}

/// Whether the numbers of a column stand for rows or things, and measure nothing.
pub(super) fn is_identifier(sheet: &Sheet, column: usize) -> bool {
    is_row_id(sheet, column) || (is_id(&sheet.names()[column]) && sheet.has_whole_numbers(column))
}

/// What keeps rows together.
pub(super) struct Grouping {
    /// The column that names the group of each row. It is no input.
    pub(super) column: Option<usize>,
    /// Whether the groups are held out whole.
    pub(super) is_used: bool,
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
        let others = (0..sheet.names().len())
            .filter(|at| *at != label && !table.unused.contains_key(at) && !inputs.contains(at));
        let candidates: Vec<_> =
            others.filter_map(|column| Some((groups(sheet, column, label)?, column))).collect();
        let found = candidates.iter().filter(|(count, _)| *count >= MIN_GROUPS).min();
        let column = match &hints.group_by {
            None | Some(GroupBy::None) => found.map(|(_, column)| *column),
            Some(named) => Some(sheet.column(&named.to_string())?),
        };
        // Subjects that are followed over time would have no latest rows to test on.
        let is_in_time = hints.declared.time_column.is_some() && hints.group_by.is_none();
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
        Ok(Self { column, is_used, remark })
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
