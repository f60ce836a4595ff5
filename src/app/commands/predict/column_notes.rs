//! Gathers the notes on a table's rows into one for each column.

use std::collections::BTreeMap;

use crate::{
    data::{RowNote, counted},
    text::shown,
};

/// For each column, and for whole rows, the first note and the number of further ones.
#[derive(Default)]
pub(super) struct ColumnNotes(BTreeMap<Option<String>, (String, usize)>);

impl ColumnNotes {
    /// `place` names the row.
    pub(super) fn add(&mut self, note: &RowNote, place: impl Fn() -> String) {
        for (column, flaw) in note.flaws() {
            self.0
                .entry(column.map(str::to_owned))
                .and_modify(|(_, further)| *further += 1)
                .or_insert_with(|| (format!("{}: {flaw}", place()), 0));
        }
    }

    pub(super) fn in_words(self) -> impl Iterator<Item = String> {
        self.0.into_iter().map(|(column, (first, further))| {
            let rows = counted(further, "more row");
            match column {
                _ if further == 0 => first,
                Some(column) => format!("{first}; `{}` is doubtful in {rows}", shown(&column)),
                None => format!("{first}; the number of cells is wrong in {rows}"),
            }
        })
    }
}
