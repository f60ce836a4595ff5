//! The column of a list that says which images are for testing.
//!
//! Rule: an image whose cell names no split is never trained on.

use std::ops::Range;

use super::{table::Table, words::Split};
use crate::text::{has_word, shown, words};

/// Words in the name of such a column, and those that other columns may have too.
const NAMES: &str = "split subset usage partition phase";
const VAGUE_NAMES: &str = "set dataset data";

/// Of this many cells, one may name no split.
const ONE_IN: usize = 10;

pub(super) struct SplitColumn<'a> {
    table: &'a Table,
    pub(super) index: usize,
    /// The split of a column such as `is_valid`.
    flagged: Option<Split>,
}

impl<'a> SplitColumn<'a> {
    pub(super) fn find(table: &'a Table, header: &[String], rows: Range<usize>) -> Option<Self> {
        header.iter().enumerate().find_map(|(index, name)| {
            let words = words(name);
            let has = |list| words.iter().any(|word| has_word(list, word));
            let flagged = match &words[..] {
                [is, word] if is == "is" => Split::of(word),
                _ => None,
            };
            let least = match flagged.is_some() || has(NAMES) {
                true => 1,
                false => has(VAGUE_NAMES).then_some(rows.len().div_ceil(2).max(1))?,
            };
            let column = Self { table, index, flagged };
            let named = rows.clone().filter(|row| column.split(*row).is_some()).count();
            (named >= least).then_some(column)
        })
    }

    pub(super) fn split(&self, row: usize) -> Option<Split> {
        let cell = self.table.cell(row, self.index);
        let Some(flagged) = self.flagged else {
            let is_held_out = matches!(words(cell).concat().as_str(), "holdout" | "heldout");
            return Split::of(cell).or(is_held_out.then_some(Split::Test));
        };
        Some(match (bit(cell)?, flagged) {
            (true, split) => split,
            (false, Split::Train) => Split::Test,
            (false, Split::Validation | Split::Test) => Split::Train,
        })
    }

    /// Fails if many of the `labelled` rows name no split. The text completes the sentence "FILE ...".
    pub(super) fn check(&self, name: &str, labelled: &[usize]) -> Result<(), String> {
        let odd: Vec<_> = labelled.iter().filter(|row| self.split(**row).is_none()).collect();
        match odd.first().filter(|_| odd.len() * ONE_IN > labelled.len()) {
            None => Ok(()),
            Some(row) => Err(format!(
                "has {} cells such as `{:.40}` in `{}`, which name no split; write {} in each, or remove the column",
                odd.len(),
                shown(self.table.cell(**row, self.index)),
                shown(name),
                if self.flagged.is_some() { "0 or 1" } else { "train or test" },
            )),
        }
    }
}

pub(super) fn bit(cell: &str) -> Option<bool> {
    match cell {
        "1" | "1.0" | "true" | "True" | "TRUE" => Some(true),
        "0" | "0.0" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}
