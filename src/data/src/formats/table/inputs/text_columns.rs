//! Chooses the columns of a table that are read as free text.

use std::collections::BTreeSet;

use super::{
    MAX_TEXT_BYTES,
    free_text::{Wording, recurs},
};
use crate::{
    column::{Column, MAX_NAME_BYTES, MAX_TEXT_COLUMNS},
    error::DataError,
    formats::table::rows::LabelledRows,
    label::{columns::agreement, vocabulary::announces_text},
    source::{
        choices::GroupBy,
        hints::{Hints, TextColumns},
        remark::Remark,
    },
    text::shown,
};

/// Phrases that predict the label so well are text, even if they look like names.
const TELLING: f64 = 0.7;

/// The names of the columns that are read as free text: those of a model's `inputs`, or else as the hints say.
pub(in crate::formats::table) fn choose(
    table: &LabelledRows,
    group: Option<usize>,
    inputs: &[Column],
    hints: &Hints,
    remarks: &mut Vec<Remark>,
) -> Result<Vec<String>, DataError> {
    if !inputs.is_empty() {
        return Ok(Column::names_read_as_text(inputs));
    }
    let sheet = &table.sheet;
    let is_free = |column: &usize| {
        ![Some(table.column), group].contains(&Some(*column))
            && !table.unused.contains_key(column)
            && hints.ignored.iter().all(|name| sheet.find(name) != Some(*column))
    };
    let columns: BTreeSet<usize> = match &hints.text {
        TextColumns::None => BTreeSet::new(),
        TextColumns::Named(names) => {
            names.iter().map(|name| sheet.column(name)).collect::<Result<_, _>>()?
        }
        TextColumns::Detected | TextColumns::Required => {
            let mut found = Vec::new();
            for column in (0..sheet.names().len()).filter(is_free) {
                if let Some(words) = detect(table, column, hints, remarks) {
                    found.push((words, column));
                }
            }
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

    let mut names = Vec::new();
    for column in columns {
        let name = &sheet.names()[column];
        let reason = if !is_free(&column) {
            "it is the label, names groups or is ignored; leave it out of --text"
        } else if name.len() > MAX_NAME_BYTES {
            "its name is too long for --text; shorten it"
        } else {
            names.push(name.clone());
            continue;
        };
        return Err(sheet.error_at(None, Some(column), reason.to_owned()));
    }
    Ok(names)
}

/// The mean number of words in a column, if it is free text.
fn detect(
    table: &LabelledRows,
    column: usize,
    hints: &Hints,
    remarks: &mut Vec<Remark>,
) -> Option<f64> {
    let sheet = &table.sheet;
    let name = &sheet.names()[column];
    if name.len() > MAX_NAME_BYTES || sheet.is_categorical(column) {
        return None;
    }
    if sheet.has_documents() {
        return announces_text(name).then_some(0.0);
    }

    let mut cells = table.by_hash().map(|row| sheet.text(row, column));
    let wording = Wording::new(cells.clone())?;
    // A question of a survey may end in any word.
    if !wording.is_text(if name.ends_with('?') { "answer" } else { name }) {
        let labels = table.by_hash().map(|row| sheet.cell(row, table.column));
        return (wording.is_varied && agreement(cells.zip(labels)) >= TELLING)
            .then_some(wording.mean);
    }

    let are_categories = hints.text == TextColumns::Detected
        && !announces_text(name)
        && has_fixed_sentences(table, column)
        && cells.all(|cell| cell.len() <= MAX_TEXT_BYTES);
    if are_categories {
        remarks.push(Remark::Other(format!(
            "the sentences in `{}` recur, so they are categories (--text COLUMN reads them as text)",
            shown(name)
        )));
        return None;
    }
    Some(wording.mean)
}

/// Without other columns, equal sentences are equal rows, which no reading can test on after it has trained on them.
fn has_fixed_sentences(LabelledRows { sheet, .. }: &LabelledRows, column: usize) -> bool {
    sheet.names().len() > 2 && !sheet.has_documents() && recurs(sheet.cells(column))
}

/// The columns among `texts` whose near copies stay on one side. Fixed sentences that were held out would never be learnt.
pub(in crate::formats::table) fn compared(
    table: &LabelledRows,
    texts: &[String],
    hints: &Hints,
) -> Vec<String> {
    if hints.group_by == Some(GroupBy::None) {
        return Vec::new();
    }
    let mut compared = texts.to_vec();
    compared.retain(|name| {
        !table.sheet.find(name).is_some_and(|column| has_fixed_sentences(table, column))
    });
    compared
}
