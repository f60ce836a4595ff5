//! Counts what a remark names only by its first occurrence.

use crate::summary::counted;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    count: usize,
    first_line: Option<usize>,
}

impl Tally {
    pub(crate) fn of(lines: impl IntoIterator<Item = usize>) -> Self {
        let mut all = Self::default();
        lines.into_iter().for_each(|line| _ = all.add(Self { count: 1, first_line: Some(line) }));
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
