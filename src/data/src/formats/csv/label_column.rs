//! Chooses the label column.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    inputs::free_text::mean_words,
    sheet::Sheet,
    vocabulary::{is_missing, label_rank, loose_name, most_frequent},
};
use crate::{
    column::Column, error::DataError, label::names::quantity_refusal, source::hints::Hints,
    text::shown,
};

/// A wider table may hold images.
const MIN_PIXELS: usize = 64;

/// Fewer different numbers in a column without a name may well be codes.
const MANY_NUMBERS: usize = 256;

/// A column, and why it is the label.
type Choice = (usize, &'static str);

/// The label column, and a remark with the reason. `inputs` are a model's, if the table is read for one.
pub(super) fn choose(
    sheet: &Sheet,
    named: Option<&str>,
    inputs: &[Column],
    hints: &Hints,
) -> Result<(usize, String), DataError> {
    let remark = |column: usize| format!("label: `{}`", shown(&sheet.names()[column]));
    if let Some(name) = named {
        let position = name
            .parse::<usize>()
            .ok()
            .filter(|position| (1..=sheet.names().len()).contains(position));
        let column = sheet
            .column(name)
            .or_else(|error| position.map(|position| position - 1).ok_or(error))?;
        return Ok((column, remark(column)));
    }
    let taken: BTreeSet<usize> =
        Column::by_source(inputs).filter_map(|column| sheet.find(Column::source(column))).collect();
    let is_free = |column: &usize| {
        !taken.contains(column) && sheet.cells(*column).any(|cell| !cell.is_empty())
    };
    let free: Vec<usize> = (0..sheet.names().len()).filter(is_free).collect();
    let declared = sheet.declared_label().filter(|column| free.contains(column));
    let declared = declared.map(|column| (column, "as the header says"));
    let choice = of_model(sheet, &free, hints).or(declared).or_else(|| by_name(sheet, &free));
    let (column, reason) = choice.or_else(|| by_position(sheet, &free)).ok_or_else(|| {
        let reason = match sheet.rows() {
            0 => "it has no rows",
            _ => "it has no label column; `ffp2p predict` answers rows without labels",
        };
        sheet.error_at(None, None, reason.to_owned())
    })?;
    Ok((column, format!("{}, {reason} (csv:FILE:COLUMN chooses another)", remark(column))))
}

/// The column with the name of a model's label, or with its classes.
fn of_model(sheet: &Sheet, free: &[usize], hints: &Hints) -> Option<Choice> {
    let classes: BTreeSet<&str> = hints.classes.iter().map(String::as_str).collect();
    let has_classes = |column: &usize| {
        let known = sheet.cells(*column).filter(|cell| classes.contains(cell));
        !hints.classes.is_empty() && known.count() * 2 > sheet.rows()
    };
    let named = hints.label.as_deref().and_then(|name| sheet.find(name));
    Some((named.or_else(|| free.iter().copied().rfind(has_classes))?, "as in training"))
}

fn by_name(sheet: &Sheet, free: &[usize]) -> Option<Choice> {
    // Next to `x`, numbers in `y` are coordinates, unless nothing else could be the label.
    let is_coordinate = |column: usize| {
        loose_name(&sheet.names()[column]) == "y"
            && sheet.find("x").is_some()
            && (0..sheet.rows()).any(|row| sheet.number(row, column).is_some())
            && free.last().is_some_and(|last| holds_classes(sheet, *last))
    };
    let ranked = free.iter().rev().filter_map(|&column| {
        let name = &sheet.names()[column];
        let rank = label_rank(name).filter(|_| !is_coordinate(column))?;
        // A continuous `target` is chosen and then refused, so that no other column is learnt by mistake.
        (rank == 0 || holds_classes(sheet, column)).then_some((rank, column))
    });
    let (_, column) = ranked.min_by_key(|(rank, _)| *rank)?;
    Some((column, if free.last() == Some(&column) { "the last column" } else { "by its name" }))
}

/// The last column; without a header, the first if only that can be a label. Free text is none.
fn by_position(sheet: &Sheet, free: &[usize]) -> Option<Choice> {
    let &first = free.first()?;
    let &last = free.last()?;
    // In a table of images the last column is a corner, which is nearly always blank.
    let is_corner = |column| {
        free.len() > MIN_PIXELS
            && most_frequent(sheet.cells(column))
                .is_some_and(|(_, count)| count * 10 > sheet.rows() * 9)
    };
    let may_be_label = |column| {
        holds_classes(sheet, column) && !is_corner(column) && !is_measurement(sheet, column)
    };
    if !may_be_label(last)
        && mean_words(&sheet.names()[last], sheet.cells(last)).is_some()
        && let [only] =
            Vec::from_iter(free.iter().copied().filter(|column| may_be_label(*column)))[..]
        && sheet.header().is_some()
    {
        return Some((only, "the only column of classes"));
    }
    let is_first = sheet.header().is_none() && !may_be_label(last) && may_be_label(first);
    Some(if is_first { (first, "the first column") } else { (last, "the last column") })
}

/// Whether a column has texts or whole numbers that repeat.
fn holds_classes(sheet: &Sheet, column: usize) -> bool {
    let texts: BTreeSet<&str> = sheet.cells(column).filter(|cell| !cell.is_empty()).collect();
    // Asking for a number parses the whole table, which may yet be refused for its size.
    let is_plain = |text: &&str| {
        text.bytes().all(|byte| byte.is_ascii_digit()) || !text.contains(char::is_numeric)
    };
    let is_whole = |row| sheet.number(row, column).is_none_or(|number| number.fract() == 0.0);
    (2..=sheet.rows() / 2).contains(&texts.len())
        && (texts.iter().all(is_plain) || (0..sheet.rows()).all(is_whole))
}

/// Whether a column has hundreds of different numbers that do not just number classes.
fn is_measurement(sheet: &Sheet, column: usize) -> bool {
    let mut counts = BTreeMap::<&str, usize>::new();
    sheet
        .cells(column)
        .filter(|cell| !is_missing(cell))
        .for_each(|cell| *counts.entry(cell).or_default() += 1);
    counts.len() > MANY_NUMBERS
        && quantity_refusal(
            "",
            &counts.into_iter().map(|(cell, count)| (cell.to_owned(), count)).collect(),
        )
        .is_some()
}
