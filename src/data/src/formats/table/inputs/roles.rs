//! Says what has become of each column of a table, and what the inputs of an initial model cannot express.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    column::{Column, ColumnRole},
    error::DataError,
    formats::table::{
        encoder::Encoder,
        rows::{LabelledRows, Unused},
        sheet::Sheet,
    },
    source::{hints::Hints, remark::Remark},
    split::Sample,
    summary::{counted, listed, listed_names},
};

pub(in crate::formats::table) fn left_out(sheet: &Sheet, unused: &Unused) -> Option<String> {
    let mut by_reason = BTreeMap::<&str, Vec<String>>::new();
    for (column, reason) in unused {
        by_reason.entry(reason).or_default().push(sheet.names()[*column].clone());
    }
    let parts = Vec::from_iter(
        by_reason.iter().map(|(reason, names)| format!("{} ({reason})", listed_names(names))),
    );
    (!parts.is_empty() && !sheet.has_documents())
        .then(|| format!("{} left out: {}", counted(unused.len(), "column"), parts.join(", ")))
}

pub(in crate::formats::table) fn of_columns(
    table: &LabelledRows,
    inputs: &[Column],
    unused: &Unused,
) -> Vec<ColumnRole> {
    let sheet = &table.sheet;
    if sheet.has_documents() {
        return Vec::new();
    }

    let by_column = BTreeMap::from_iter(
        Column::by_source(inputs).map(|own| (sheet.find(Column::source(own)), own)),
    );
    let mut roles = Vec::new();
    for (column, name) in sheet.names().iter().enumerate() {
        let role = match by_column.get(&Some(column)) {
            _ if table.is_target(column) => "the label".to_owned(),
            Some(own) if own[0].is_free_text() => "free text".to_owned(),
            Some(own) if own[0].word().is_some() => format!("words ({})", Column::count_words(own)),
            Some(own) if own[0].text.is_some() => format!("categories ({})", own.len()),
            Some(own) if Column::grouped(own).next().and_then(Column::date_part).is_some() => {
                "dates".to_owned()
            }
            Some(_) => "numbers".to_owned(),
            None => {
                format!(
                    "left out: {}",
                    unused.get(&column).unwrap_or(&"the model does not read it")
                )
            }
        };
        roles.push(ColumnRole { name: name.clone(), role });
    }
    roles
}

/// Fails if a model's `inputs` contradict the target, or what the user has declared.
pub(in crate::formats::table) fn check_inherited(
    table: &LabelledRows,
    inputs: &[Column],
    hints: &Hints,
) -> Result<(), DataError> {
    let sheet = &table.sheet;
    for own in Column::by_source(inputs) {
        let Some(column) = sheet.find(Column::source(own)) else { continue };
        let is_declared =
            hints.declared.categorical.iter().any(|name| sheet.find(name) == Some(column));
        let reason = if table.is_target(column) {
            "the model reads it as an input, so it cannot be the target; choose another --target, or train a new model without --init"
        } else if is_declared && own[0].text.is_none() {
            "the model does not read it as categories; leave it out of --categorical, or train a new model without --init"
        } else {
            continue;
        };
        return Err(sheet.error_at(None, Some(column), reason.to_owned()));
    }
    Ok(())
}

/// A remark on the categories, ranges and columns of the training rows that `inputs` lack.
pub(in crate::formats::table) fn ignored_by_model(
    LabelledRows { sheet, column: label, unused, .. }: &LabelledRows,
    group: Option<usize>,
    train: &[Sample<'_>],
    inputs: &[Column],
    hints: &Hints,
) -> Result<Option<Remark>, DataError> {
    let mut rows: Vec<usize> = train.iter().map(|sample| sample.row).collect();
    rows.sort_unstable();

    let used: BTreeSet<usize> =
        Column::by_source(inputs).filter_map(|own| sheet.find(Column::source(own))).collect();
    let sample = super::Sample::of(&rows);
    let mut new = Vec::new();
    for (column, name) in sheet.names().iter().enumerate() {
        if !used.contains(&column)
            && !unused.contains_key(&column)
            && ![Some(*label), group].contains(&Some(column))
            && hints.ignored.iter().all(|name| sheet.find(name) != Some(column))
            && super::profiles(sheet, column, &sample, hints).is_ok()
        {
            new.push(name.clone());
        }
    }
    let mut all =
        Vec::from_iter((!new.is_empty()).then(|| format!("new columns ({})", listed_names(&new))));
    all.extend(Encoder::new(sheet, inputs, hints)?.lost_values(&rows));
    Ok((!all.is_empty()).then(|| {
        Remark::Other(format!(
            "--init keeps the model's inputs, so it ignores {}: to learn these, train without --init",
            listed(all.into_iter())
        ))
    }))
}
