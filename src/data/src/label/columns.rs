//! What the cells of columns say about labels, in a table and in a list of files alike.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::vocabulary::{is_missing, is_spreadsheet_error};
use crate::{
    source::hints::Hints,
    text::{NameIndex, position, shown, words},
};

/// The rows from which a column is judged where that is costly.
const SOME_ROWS: usize = 1000;

/// The rows of a table or of a list.
pub(crate) struct Cells<'a> {
    header: &'a [String],
    rows: usize,
    cell: Box<dyn Fn(usize, usize) -> &'a str + 'a>,
}

impl<'a> Cells<'a> {
    /// `cell` takes a row and a column.
    pub(crate) fn new(
        header: &'a [String],
        rows: usize,
        cell: impl Fn(usize, usize) -> &'a str + 'a,
    ) -> Self {
        Self { header, rows, cell: Box::new(cell) }
    }

    pub(crate) fn header(&self) -> &'a [String] {
        self.header
    }

    pub(crate) fn rows(&self) -> usize {
        self.rows
    }

    /// Rows from all over the table. Their distances vary, so that they follow no period of its rows.
    pub(crate) fn some_rows(&self) -> impl Iterator<Item = usize> {
        let step = self.rows.div_ceil(SOME_ROWS).max(1);
        (0..self.rows / step).map(move |at| at * step + at % step)
    }

    pub(crate) fn cell(&self, row: usize, column: usize) -> &'a str {
        (self.cell)(row, column)
    }

    pub(crate) fn column(&self, column: usize) -> impl Iterator<Item = &'a str> {
        (0..self.rows).map(move |row| self.cell(row, column))
    }

    /// Its different cells that are not empty.
    pub(crate) fn values(&self, column: usize) -> BTreeSet<&'a str> {
        let mut values = BTreeSet::new();
        values.extend(self.column(column).filter(|cell| !cell.is_empty()));
        values
    }

    /// The column with this number, from 1.
    pub(crate) fn numbered(&self, number: &str) -> Option<usize> {
        number.parse::<usize>().ok()?.checked_sub(1).filter(|column| *column < self.header.len())
    }

    /// Whether most of its cells are among these classes.
    pub(crate) fn has_classes(&self, column: usize, classes: &NameIndex) -> bool {
        let known = self.some_rows().filter_map(|row| classes.position(self.cell(row, column)));
        known.count() * 2 > self.some_rows().count()
    }

    /// Whether it has a name, and only 0 and 1.
    pub(crate) fn is_flag(&self, column: usize) -> bool {
        !self.header[column].is_empty()
            && self.column(column).all(|cell| cell.is_empty() || bit(cell).is_some())
    }

    /// Whether it may be one label of a multilabel set: it has a name, and says yes or no wherever it says anything.
    pub(crate) fn is_label_flag(&self, column: usize) -> bool {
        !self.header[column].is_empty()
            && self.column(column).all(|cell| flag(cell).is_some() || is_unknown_flag(cell))
            && self.column(column).any(|cell| flag(cell).is_some())
    }

    /// Whether the only label column is the flag of a single label. A model may instead have labels that are called 0 and 1.
    pub(crate) fn is_single_label(&self, column: usize, hints: &Hints) -> bool {
        self.is_label_flag(column)
            && (hints.classes.is_empty()
                || position(&hints.classes, &self.header[column]).is_some())
    }

    /// Whether two columns sort the rows in the same way.
    pub(crate) fn are_alike(&self, one: usize, other: usize) -> bool {
        let mut forward = HashMap::new();
        let mut backward = HashMap::new();
        self.column(one).zip(self.column(other)).all(|(left, right)| {
            *forward.entry(left).or_insert(right) == right
                && *backward.entry(right).or_insert(left) == left
        })
    }
}

/// The number of groups, and whether nine in ten of them have a single label. A row is its group and its label.
pub(crate) fn settled_groups<'a, 'b>(
    rows: impl Iterator<Item = (&'a str, &'b str)>,
) -> (usize, bool) {
    let mut labels = HashMap::new();
    for (group, label) in rows {
        labels.entry(group).or_insert(Some(label)).take_if(|known| *known != label);
    }
    (labels.len(), labels.values().flatten().count() * 10 >= labels.len() * 9)
}

/// A column of 0 and 1 for each class, which is named after it.
#[derive(Debug)]
pub(crate) struct OneHot(BTreeMap<usize, String>);

impl OneHot {
    /// The name under which a model knows such labels.
    pub(crate) const NAME: &str = "label";

    pub(crate) fn new(header: &[String], columns: &[usize]) -> Self {
        Self(columns.iter().map(|column| (*column, header[*column].clone())).collect())
    }

    pub(crate) fn classes(&self) -> Vec<String> {
        self.0.values().cloned().collect()
    }

    pub(crate) fn contains(&self, column: usize) -> bool {
        self.0.contains_key(&column)
    }

    /// The classes that have a 1 in a row.
    pub(crate) fn labels<'a>(&self, cell: impl Fn(usize) -> &'a str) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter(move |(column, _)| bit(cell(**column)) == Some(true))
            .map(|(_, class)| class.as_str())
    }

    /// The number of rows with so many labels.
    pub(crate) fn rows_with(&self, table: &Cells<'_>, labels: usize) -> usize {
        (0..table.rows())
            .filter(|row| self.labels(|column| table.cell(*row, column)).count() == labels)
            .count()
    }
}

pub(crate) fn bit(cell: &str) -> Option<bool> {
    match cell {
        "1" | "1.0" | "true" | "True" | "TRUE" => Some(true),
        "0" | "0.0" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}

/// As [`bit`], and also `yes` and `no`.
pub(crate) fn flag(cell: &str) -> Option<bool> {
    if cell.eq_ignore_ascii_case("yes") {
        Some(true)
    } else if cell.eq_ignore_ascii_case("no") {
        Some(false)
    } else {
        bit(cell)
    }
}

/// The first of a label's flags that says neither yes, no nor "unknown", and why that is refused. Each cell has its row.
pub(crate) fn first_odd_flag<'a>(
    mut cells: impl Iterator<Item = (usize, &'a str)> + Clone,
    hints: &Hints,
) -> Option<(usize, String)> {
    if hints.tests_model() {
        return None;
    }
    if let Some((row, cell)) =
        cells.clone().find(|(_, cell)| flag(cell).is_none() && !is_unknown_flag(cell))
    {
        let cell = shown(cell);
        return Some((
            row,
            format!(
                "`{cell:.40}` is not 0 or 1, as each of several targets has to be; to learn a number, name one column, or \
             leave out the rows that have it (--missing '{cell:.40}')"
            ),
        ));
    }

    if cells.clone().any(|(_, cell)| flag(cell) == Some(false)) {
        return None;
    }
    let (row, _) = cells.find(|(_, cell)| flag(cell).is_none())?;
    Some((
        row,
        "no cell says no, because an empty cell or -1 is unknown; write 0 or 1 in every row"
            .to_owned(),
    ))
}

fn is_unknown_flag(cell: &str) -> bool {
    is_missing(cell) || is_withheld(cell) || cell == "-1.0"
}

/// Whether a cell says that its labels are unknown. An empty one says that there are none.
pub(crate) fn is_withheld(cell: &str) -> bool {
    matches!(cell, "?" | "-1" | "NA" | "N/A" | "NaN" | "nan" | "null" | "NULL")
        || is_spreadsheet_error(cell)
}

/// Rows that are examined, and characters of each.
const MAX_ROWS: usize = 1000;
const MAX_LETTERS: usize = 400;

/// Standard errors by which the right answers have to exceed chance.
const SIGNIFICANCE: f64 = 3.5;

type Counts<'a> = BTreeMap<&'a str, f64>;

/// Measures whether texts predict a column, without an encoder: each word votes with what it meant in the other rows.
///
/// The result is Cohen's kappa of the leave-one-out answers: 1 if all are right, and 0 unless they clearly beat chance.
/// A row is a text and its label.
pub(crate) fn agreement<'a>(rows: impl Iterator<Item = (&'a str, &'a str)>) -> f64 {
    let words_of =
        |text: &str| BTreeSet::from_iter(words(&String::from_iter(text.chars().take(MAX_LETTERS))));
    let labelled = rows.filter(|(_, label)| !label.is_empty()).take(MAX_ROWS);
    // A copy of a text would give its label away.
    let rows = BTreeMap::from_iter(labelled.map(|(text, label)| (words_of(text), label)));
    let count = rows.len() as f64;

    let mut priors = Counts::new();
    let mut by_word = BTreeMap::<&String, Counts<'_>>::new();
    for (words, label) in &rows {
        *priors.entry(label).or_default() += 1.0 / count;
        for word in words {
            *by_word.entry(word).or_default().entry(label).or_default() += 1.0;
        }
    }

    let mut right = 0.0;
    let mut by_chance = 0.0;
    for (words, label) in &rows {
        let mut votes = Counts::new();
        for counts in words.iter().map(|word| &by_word[word]) {
            let total: f64 = counts.values().sum();
            for (class, rows) in counts {
                let excess = (rows - f64::from(class == label)) / total - priors[class];
                if excess > 0.0 {
                    *votes.entry(class).or_default() += excess * excess;
                }
            }
        }
        if let Some((answer, _)) =
            votes.into_iter().max_by(|(_, one), (_, other)| one.total_cmp(other))
        {
            right += f64::from(answer == *label);
            by_chance += priors[answer];
        }
    }

    let error = (by_chance * (1.0 - by_chance / count)).max(1.0).sqrt();
    if right - by_chance > SIGNIFICANCE * error {
        (right - by_chance) / (count - by_chance)
    } else {
        0.0
    }
}
