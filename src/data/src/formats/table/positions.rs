//! Tells which of a model's columns a table without a header has.

use super::dialect::parsed::{Expected, Parsed};
use crate::{column::Column, limits::MAX_PIXELS, summary::counted};

/// In so many rows, an empty last column comes from a separator at the end of each line.
const MANY_ROWS: usize = 10;

/// The numbers of columns that a table may have, the likeliest first.
pub(super) fn widths(table: &Parsed) -> impl Iterator<Item = usize> + Clone {
    let is_filled =
        |column| table.samples.iter().any(|row| !table.records.cell(*row, column).is_empty());
    let filled =
        (0..table.header.len()).rfind(|column| is_filled(*column)).map_or(0, |last| last + 1);
    let most = if table.samples.len() < MANY_ROWS { table.header.len() } else { filled };
    (filled..=most).rev().chain([table.header.len()])
}

/// The names that the model has for the table's columns, in their order. Empty if each keeps its number.
///
/// The table may have all columns of the training, all but the target, or only the inputs.
pub(super) fn names(
    table: &Parsed,
    expected: &Expected,
    inputs: &[Column],
) -> Result<Vec<String>, String> {
    if inputs.is_empty()
        || table.samples.is_empty()
        || table.header.iter().any(|name| !name.is_empty())
    {
        return Ok(Vec::new());
    }

    let only_inputs =
        Vec::from_iter(Column::by_source(inputs).map(|own| Column::source(own).to_owned()));
    let only_inputs = in_order(only_inputs);
    let Some((all, targets)) = &expected.layout else {
        let is_complete = widths(table).any(|width| width == only_inputs.len());
        return Ok(if is_complete { only_inputs } else { Vec::new() });
    };

    // The width comes from a model's file.
    let all = MAX_PIXELS.min(*all);
    let numbers = (1..=all).map(|number| number.to_string());
    let without_target = Vec::from_iter(numbers.clone().filter(|name| !targets.contains(name)));
    let layouts = [numbers.collect(), without_target, only_inputs];
    let found = widths(table).find_map(|width| layouts.iter().find(|names| names.len() == width));
    found.cloned().ok_or_else(|| refusal(table, all))
}

/// Inputs of free text come last in a model, wherever their columns stood.
fn in_order(mut names: Vec<String>) -> Vec<String> {
    if names.iter().all(|name| name.parse::<usize>().is_ok()) {
        names.sort_by_key(|name| name.parse::<usize>().ok());
    }
    names
}

fn refusal(table: &Parsed, all: usize) -> String {
    format!(
        "it has {} and no header, and the training table had {all}; give the same columns in the same order, with \
         or without the target",
        counted(table.header.len(), "column")
    )
}
