//! The names of splits: of folders and files, and in a column of a table or a list.
//!
//! Rule: a sample whose cell names no split is never trained on.

use super::columns::{Cells, bit};
use crate::{
    split::{TEST_NAMES, TRAIN_NAMES},
    text::{has_word, shown, words},
};

/// The words of folders that hold images of any class.
const CONTAINERS: &str = "images image imgs img photos pictures pics data dataset set files jpg jpeg png all \
                          part batch masks annotations thumbnails extra \
                          sample samples unlabeled unlabelled unsorted pred predict";

/// The split that a name stands for. Where an image has several, the last one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Split {
    Train,
    Validation,
    Test,
}

impl Split {
    pub(crate) fn of(name: &str) -> Option<Self> {
        let words = words(name);
        let splits = words.iter().filter_map(|word| match without_container(word) {
            word if word == "trainval" || TRAIN_NAMES.contains(&word) => Some(Self::Train),
            word if word == "evaluation" || TEST_NAMES.contains(&word) => {
                Some(if word.starts_with("test") { Self::Test } else { Self::Validation })
            }
            _ => None,
        });
        splits.min()
    }
}

/// `train` of `traindata` or `testimages`.
fn without_container(word: &str) -> &str {
    let mut starts = TRAIN_NAMES.into_iter().chain(TEST_NAMES);
    starts
        .find(|start| word.strip_prefix(start).is_some_and(|rest| has_word(CONTAINERS, rest)))
        .unwrap_or(word)
}

/// Whether a folder's name says nothing about the class of its images.
pub(crate) fn is_container(name: &str) -> bool {
    let words = words(name);
    Split::of(name).is_some()
        || (!words.is_empty() && words.iter().all(|word| has_word(CONTAINERS, word)))
}

/// Words in the name of a column of splits, and those that other columns may have too.
const NAMES: &str = "split subset usage partition phase";
const VAGUE_NAMES: &str = "set dataset data";

/// Among inputs, `phase` and `usage` may be anything.
const SURE_NAMES: &str = "split subset partition";

/// Of this many cells, one may name no split.
const ONE_IN: usize = 10;

/// Longer cells are texts, which may mention a test.
const MAX_NAME_BYTES: usize = 24;

#[derive(Clone, Copy)]
pub(crate) struct SplitColumn {
    pub(crate) index: usize,
    /// The split of a column such as `is_valid`.
    flagged: Option<Split>,
}

impl SplitColumn {
    /// The column of a list that is named as one of splits.
    pub(crate) fn by_name(table: &Cells<'_>) -> Option<Self> {
        (0..table.header().len()).map(|index| Self::new(table, index)).find(|column| {
            let mut named = table.column(column.index).filter_map(|cell| column.split(cell));
            if column.flagged.is_some() || column.is_named(table, NAMES) {
                return named.next().is_some();
            }
            column.is_named(table, VAGUE_NAMES) && named.count() >= table.rows().div_ceil(2).max(1)
        })
    }

    /// This column, if nearly all its cells name splits. Unless it is called a split, most are for training.
    pub(crate) fn by_cells(table: &Cells<'_>, index: usize) -> Option<Self> {
        let column = Self::new(table, index);
        let split =
            |cell: &str| if cell.len() <= MAX_NAME_BYTES { column.split(cell) } else { None };
        let is_named = column.is_named(table, SURE_NAMES);
        let mut odd = table
            .some_rows()
            .map(|row| table.cell(row, index))
            .filter(|cell| split(cell).is_none() && !(is_named && cell.is_empty()));
        if odd.nth(table.some_rows().count() / ONE_IN).is_some() {
            return None;
        }
        let splits =
            Vec::from_iter(table.some_rows().filter_map(|row| split(table.cell(row, index))));
        let trained = splits.iter().filter(|split| **split == Split::Train).count();
        (is_named || (trained * 2 >= splits.len() && trained < splits.len())).then_some(column)
    }

    fn new(table: &Cells<'_>, index: usize) -> Self {
        let flagged = match &words(&table.header()[index])[..] {
            [is, word] if is == "is" => Split::of(word),
            _ => None,
        };
        Self { index, flagged }
    }

    fn is_named(self, table: &Cells<'_>, names: &str) -> bool {
        words(&table.header()[self.index]).iter().any(|word| has_word(names, word))
    }

    /// The split for which it has a 1, if it has 0 and 1.
    pub(crate) fn flagged(self) -> Option<Split> {
        self.flagged
    }

    pub(crate) fn split(self, cell: &str) -> Option<Split> {
        // Nearly all cells of a long table are one of these.
        match cell {
            "train" => return Some(Split::Train),
            "test" => return Some(Split::Test),
            _ => {}
        }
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
    pub(crate) fn check(self, table: &Cells<'_>, labelled: &[usize]) -> Result<(), String> {
        let odd: Vec<_> = labelled
            .iter()
            .filter(|row| self.split(table.cell(**row, self.index)).is_none())
            .collect();
        if odd.len() * ONE_IN <= labelled.len() {
            return Ok(());
        }
        Err(format!(
            "has {} cells such as `{:.40}` in `{}`, which name no split; write {} in each, or remove the column",
            odd.len(),
            shown(table.cell(*odd[0], self.index)),
            shown(&table.header()[self.index]),
            if self.flagged.is_some() { "0 or 1" } else { "train or test" }
        ))
    }
}
