//! Tells which of a model's columns a table without a header has.

use super::dialect::parsed::{Expected, Parsed};
use crate::{column::Column, limits::MAX_PIXELS, summary::counted};

/// The number of a table's columns, without empty ones at the end. Those may come from a separator that ends each line.
pub(super) fn filled_width(table: &Parsed) -> usize {
    let is_filled =
        |column| table.samples.iter().any(|row| !table.records.cell(*row, column).is_empty());
    (0..table.header.len()).rfind(|column| is_filled(*column)).map_or(0, |last| last + 1)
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

    let widths = filled_width(table)..=table.header.len();
    let mut only_inputs =
        Vec::from_iter(Column::by_source(inputs).map(|own| Column::source(own).to_owned()));
    let Some((all, targets)) = &expected.layout else {
        return Ok(if widths.contains(&only_inputs.len()) { only_inputs } else { Vec::new() });
    };

    // The width comes from a model's file.
    let all = MAX_PIXELS.min(*all);
    let numbers = (1..=all).map(|number| number.to_string());
    let without_target = Vec::from_iter(numbers.clone().filter(|name| !targets.contains(name)));
    // Inputs of free text come last in a model, wherever their columns stood.
    only_inputs.sort_by_key(|name| name.parse::<usize>().ok());

    let mut layouts = vec![numbers.collect(), without_target, only_inputs];
    layouts.retain(|names| widths.contains(&names.len()));
    let widest = layouts.first().ok_or_else(|| refusal(table, all))?;
    if layouts.iter().any(|other| other[..*widths.start()] != widest[..*widths.start()]) {
        return Err("it has no header, and its last column is empty, so it is not clear whether it has the target; \
                    write NA there, or remove the separator at the end of each line".to_owned());
    }
    Ok(layouts.swap_remove(0))
}

fn refusal(table: &Parsed, all: usize) -> String {
    format!(
        "it has {} and no header, and the training table had {all}; give the same columns in the same order, with \
         or without the target",
        counted(table.header.len(), "column")
    )
}
