//! What becomes of each record of a table.
//!
//! Rule: rows are chosen only through a [`Selection`], which cannot lose one without a [`Reason`].

use std::{collections::BTreeMap, ops::Deref};

use super::records::Records;
use crate::summary::counted;

/// Why a record is not a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    Header,
    Title,
    Empty,
    Remark,
    Unreadable,
    TooLong,
    Unlabelled,
    NoNumber,
    NoFlags,
    NoSplit,
    Validation,
}

impl Reason {
    /// Completes "a row ...".
    pub(crate) fn in_words(self) -> &'static str {
        match self {
            Self::Header => "of names",
            Self::Title => "above the table",
            Self::Empty => "without any value",
            Self::Remark => "of units, comments, totals or repeated names",
            Self::Unreadable => "whose file cannot be read as text",
            Self::TooLong => "with too many cells",
            Self::Unlabelled => "without a label",
            Self::NoNumber => "without a number to learn",
            Self::NoFlags => "without 0 or 1 for each label",
            Self::NoSplit => "without a split",
            Self::Validation => "for validation",
        }
    }

    /// Whether such a record lies below the header, and so keeps its place among the answers.
    pub(crate) fn is_in_body(self) -> bool {
        !matches!(self, Self::Header | Self::Title)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Omission {
    /// Empty records have no rows of their own, so for them it is the next one.
    pub(crate) row: usize,
    pub(crate) line: usize,
    pub(crate) reason: Reason,
}

/// The rows that are used. It also knows why each of the others is not.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    used: Vec<usize>,
    omitted: Vec<Omission>,
}

impl Selection {
    /// Uses each row for which there is no `reason`. `lines` has one for each row.
    pub(crate) fn new(
        lines: impl Iterator<Item = usize>,
        reason: impl Fn(usize) -> Option<Reason>,
    ) -> Self {
        let mut all = Self::default();
        for (row, line) in lines.enumerate() {
            match reason(row) {
                Some(reason) => all.omitted.push(Omission { row, line, reason }),
                None => all.used.push(row),
            }
        }
        all
    }

    /// Uses each record for which there is no `reason`, and also accounts for the empty ones.
    pub(crate) fn from_records(
        records: &Records,
        reason: impl Fn(usize) -> Option<Reason>,
    ) -> Self {
        let mut all = Self::new((0..records.count()).map(|row| records.line(row)), reason);
        let last_above = all
            .omitted
            .iter()
            .rfind(|omission| !omission.reason.is_in_body())
            .map(|omission| omission.row);
        let empty = records.empty().iter().map(|empty| Omission {
            row: empty.next_row,
            line: empty.line,
            reason: if Some(empty.next_row) <= last_above { Reason::Title } else { Reason::Empty },
        });
        all.omitted.splice(..0, empty);
        all.omitted.sort_by_key(|omission| omission.row);
        all
    }

    /// Adds the selection of records that follow so many `rows` and `lines`.
    pub(crate) fn append(&mut self, other: &Self, rows: usize, lines: usize) {
        self.used.extend(other.used.iter().map(|row| rows + row));
        self.omitted.extend(other.omitted.iter().map(|omission| Omission {
            row: rows + omission.row,
            line: lines + omission.line,
            ..*omission
        }));
    }

    /// In the order of the file.
    pub(crate) fn omitted(&self) -> &[Omission] {
        &self.omitted
    }
}

impl Deref for Selection {
    type Target = [usize];

    fn deref(&self) -> &[usize] {
        &self.used
    }
}

/// The records that selections have left out, counted by reason.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeftOut(BTreeMap<Reason, Tally>);

impl From<&Selection> for LeftOut {
    fn from(selection: &Selection) -> Self {
        let mut all = Self::default();
        all.add(selection);
        all
    }
}

impl LeftOut {
    pub(crate) fn add(&mut self, selection: &Selection) {
        for omission in
            selection.omitted.iter().filter(|omission| omission.reason != Reason::Header)
        {
            self.0.entry(omission.reason).or_default().add(Tally::of([omission.line]));
        }
    }

    pub(crate) fn count_in_body(&self) -> usize {
        self.0.iter().filter(|(reason, _)| reason.is_in_body()).map(|(_, tally)| tally.count).sum()
    }

    pub(crate) fn remarks(self) -> impl Iterator<Item = String> {
        self.0.into_iter().filter_map(|(reason, tally)| {
            tally.in_words("row", &format!("{} left out", reason.in_words()))
        })
    }
}

/// Counts what a remark names only by its first occurrence.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    count: usize,
    first_line: Option<usize>,
}

impl Tally {
    pub(crate) fn of(lines: impl IntoIterator<Item = usize>) -> Self {
        let mut all = Self::default();
        for line in lines {
            all.add(Self { count: 1, first_line: Some(line) });
        }
        all
    }

    /// Returns whether `other` has the first occurrence.
    pub(crate) fn add(&mut self, other: Self) -> bool {
        let before = self.first_line;
        self.count += other.count;
        self.first_line = before.into_iter().chain(other.first_line).min();
        self.first_line != before
    }

    /// As in "3 rows left out, the first in line 7".
    pub(crate) fn in_words(self, noun: &str, what: &str) -> Option<String> {
        Some(format!(
            "{} {what}, the first in line {}",
            counted(self.count, noun),
            self.first_line?
        ))
    }
}
