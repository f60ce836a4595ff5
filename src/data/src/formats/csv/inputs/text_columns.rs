//! Chooses the columns of a table that are read as free text.

use std::collections::BTreeSet;

use super::free_text::mean_words;
use crate::{
    column::{
        Column,
        texts::{MAX_NAME_BYTES, MAX_TEXT_COLUMNS},
    },
    error::DataError,
    formats::csv::rows::LabelledRows,
    source::hints::{Hints, TextColumns},
};

/// The names of the columns that are read as free text: those of a model's `inputs`, or else as the hints say.
pub(in crate::formats::csv) fn choose(
    table: &LabelledRows,
    group: Option<usize>,
    inputs: &[Column],
    hints: &Hints,
) -> Result<Vec<String>, DataError> {
    if !inputs.is_empty() {
        return Ok(Column::text_names(inputs));
    }
    let sheet = &table.sheet;
    let is_free = |column: &usize| {
        ![Some(table.column), group].contains(&Some(*column))
            && hints.ignored.iter().all(|name| sheet.find(name) != Some(*column))
    };
    let columns: BTreeSet<usize> = match &hints.text {
        TextColumns::None => BTreeSet::new(),
        TextColumns::Named(names) => {
            names.iter().map(|name| sheet.column(name)).collect::<Result<_, _>>()?
        }
        TextColumns::Detected => {
            let with_words = |column: usize| {
                let name =
                    Some(&sheet.names()[column]).filter(|name| name.len() <= MAX_NAME_BYTES)?;
                Some((
                    mean_words(name, table.by_hash().map(|row| sheet.text(row, column)))?,
                    column,
                ))
            };
            let mut found =
                Vec::from_iter((0..sheet.names().len()).filter(is_free).filter_map(with_words));
            found.sort_by(|(one, _), (other, _)| other.total_cmp(one));
            found.into_iter().map(|(_, column)| column).take(MAX_TEXT_COLUMNS).collect()
        }
    };
    if columns.len() > MAX_TEXT_COLUMNS {
        let reason = format!(
            "--text takes at most {MAX_TEXT_COLUMNS} columns; name fewer, or join them into one"
        );
        return Err(sheet.error_at(None, None, reason));
    }
    let name_of = |column: usize| {
        let name = &sheet.names()[column];
        let reason = if !is_free(&column) {
            "it is the label, names groups or is ignored; leave it out of --text"
        } else if name.len() > MAX_NAME_BYTES {
            "its name is too long for --text; shorten it"
        } else {
            return Ok(name.clone());
        };
        Err(sheet.error_at(None, Some(column), reason.to_owned()))
    };
    columns.into_iter().map(name_of).collect()
}
