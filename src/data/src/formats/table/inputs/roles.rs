//! Says what has become of each column of a table.

use std::collections::BTreeMap;

use crate::{
    column::{Column, ColumnRole},
    formats::table::{
        rows::{LabelledRows, Unused},
        sheet::Sheet,
    },
    summary::{counted, listed_names},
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
