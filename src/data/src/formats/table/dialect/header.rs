//! Tells the header and the samples from titles, units, comments and totals.
//!
//! A cell counts as a name if it is text above numbers, or unique in a column whose values repeat.
//!
//! Rule: below the header, a row with all its cells is a sample, unless they contradict the kinds of their columns.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    account::{Reason, Selection},
    parsed::Expected,
    records::Records,
};
use crate::{
    formats::numeral::Numeral,
    label::vocabulary::{is_missing, is_total, is_unit, label_rank, loose_name, most_frequent},
};

/// Rows in which the header is looked for.
const MAX_PREAMBLE: usize = 200;

/// Rows at the end that may be totals or notes.
const MAX_FOOTER: usize = 10;

/// Cells from which the kinds of the columns are judged, besides those of the first rows.
const SAMPLE_CELLS: usize = 200_000;

/// The parts of a table, as rows of its records.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) header: Option<usize>,
    pub(super) samples: Selection,
    /// The usual number of cells of a sample.
    pub(super) width: usize,
}

/// Consecutive rows of a table.
pub(super) struct Part<'a> {
    pub(super) records: &'a Records,
    /// The table's first rows, which show its header and its columns.
    pub(super) start: &'a Records,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

/// The type of most cells of a column.
enum Kind<'a> {
    /// Numbers; the other cells are counted.
    Numbers(BTreeMap<&'a str, usize>),
    /// Texts that repeat, counted.
    Categories(BTreeMap<&'a str, usize>),
    Other,
}

/// The cells of a row, by what they suggest.
#[derive(Default)]
struct Votes {
    names: usize,
    categories: usize,
    numbers: usize,
}

/// What speaks for a row as the header, the strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct HeaderScore {
    has_no_categories: bool,
    has_no_units: bool,
    is_no_remark: bool,
    different_names: usize,
    /// A row of a rare class also looks like names, so these decide among equals.
    has_no_numbers: bool,
    names_a_label: bool,
    is_first_without_numbers: bool,
}

struct Table<'a> {
    records: &'a Records,
    kinds: Vec<Kind<'a>>,
    /// The usual number of cells that are not empty.
    filled: usize,
    /// A model's categories, which may not repeat in a short table.
    known: BTreeSet<&'a str>,
}

impl Layout {
    pub(super) fn of(records: &Records, width: usize, expected: &Expected) -> Self {
        Self::of_part(
            Part { records, start: records, is_first: true, is_last: true },
            width,
            expected,
        )
    }

    pub(super) fn of_part(
        Part { records, start, is_first, is_last }: Part<'_>,
        width: usize,
        expected: &Expected,
    ) -> Self {
        let names = &Vec::from_iter(expected.names.iter().map(String::as_str));
        let table = Table::of(start, width, expected);
        let first_rows = 0..start.count().min(MAX_PREAMBLE);
        let first_sample = first_rows.clone().find(|row| table.is_sample(*row));
        let preamble = 0..first_sample.unwrap_or(first_rows.end.min(1));
        let up_to_sample = 0..first_sample.map_or(first_rows.end, |row| row + 1);
        let header = table.row_with(names, up_to_sample).or_else(|| {
            let candidates = preamble.clone().filter(|row| table.may_be_header(*row));
            candidates.max_by_key(|row| table.header_score(*row))
        });
        let table = Table { records, ..table };
        let preamble = if is_first { preamble } else { 0..0 };
        let last_rows = records.count().saturating_sub(MAX_FOOTER).max(preamble.end + 1);
        let footer =
            (last_rows..records.count()).rev().take_while(|row| is_last && table.is_footer(*row));
        let end = footer.last().unwrap_or(records.count());

        // Any line may be a text, if that is all that a model reads.
        let are_texts = names.len() == 1
            && expected.texts.is_empty()
            && matches!(table.kinds[..], [Kind::Other]);
        let text_names =
            BTreeSet::from_iter(expected.text_names.iter().map(|name| loose_name(name)));
        let text_columns = Vec::from_iter((0..width).filter(|column| {
            header
                .is_some_and(|header| text_names.contains(&loose_name(start.cell(header, *column))))
        }));
        let reason = |row: usize| match header {
            Some(header) if is_first && row < header => Some(Reason::Title),
            Some(header) if is_first && row == header => Some(Reason::Header),
            Some(header)
                if width > 1
                    && records.cells(row).eq(start.cells(header))
                    && !table.is_numbered(row) =>
            {
                Some(Reason::Remark)
            }
            Some(_)
                if expected.is_question
                    && text_columns.iter().any(|column| !records.cell(row, *column).is_empty()) =>
            {
                None
            }
            Some(_) if row < preamble.end && table.has_units(row) => Some(Reason::Remark),
            None if row < preamble.end && table.is_sparse(row) => Some(Reason::Title),
            _ => (!are_texts && (row >= end || table.is_comment(row))).then_some(Reason::Remark),
        };
        Self { header, samples: Selection::from_records(records, reason), width }
    }
}

impl<'a> Table<'a> {
    fn of(records: &'a Records, width: usize, expected: &'a Expected) -> Self {
        let stride = (records.count() * width / SAMPLE_CELLS) | 1;
        let rows = (0..records.count()).filter(|row| *row < MAX_PREAMBLE || row % stride == 0);
        // A header is repeated where files were joined, and must not look like a row of categories.
        let rows: Vec<usize> =
            rows.filter(|&row| row == 0 || !records.cells(row).eq(records.cells(0))).collect();
        let full = rows.iter().filter(|row| records.width(**row) == width);
        let filled =
            most_frequent(full.map(|row| records.filled(*row))).map_or(1, |(cells, _)| cells);
        let rows: Vec<usize> =
            rows.into_iter().filter(|row| records.filled(*row) >= filled.min(2)).collect();
        Self {
            records,
            kinds: (0..width)
                .map(|column| Kind::of(rows.iter().map(|row| records.cell(*row, column))))
                .collect(),
            filled,
            known: expected.texts.iter().map(String::as_str).collect(),
        }
    }

    fn votes(&self, row: usize) -> Votes {
        let mut votes = Votes::default();
        for (cell, kind) in self.records.cells(row).zip(&self.kinds) {
            match kind {
                _ if cell.is_empty() => {}
                Kind::Numbers(_) if Numeral::is_number(cell) => votes.numbers += 1,
                _ if self.known.contains(cell) => votes.categories += 1,
                Kind::Categories(texts) if texts.get(cell) > Some(&1) => votes.categories += 1,
                _ if is_missing(cell) => {}
                Kind::Numbers(odd)
                    if odd.get(cell) > Some(&1) || !cell.contains(char::is_alphabetic) => {}
                Kind::Numbers(_) | Kind::Categories(_) => votes.names += 1,
                Kind::Other => {}
            }
        }
        votes
    }

    fn is_sample(&self, row: usize) -> bool {
        let Votes { names, categories, numbers } = self.votes(row);
        let has_values = names < categories || (names == categories && numbers > 0);
        has_values && !self.is_sparse(row) && !self.is_comment(row) && !self.is_numbered(row)
    }

    fn is_sparse(&self, row: usize) -> bool {
        self.records.filled(row) * 2 <= self.filled
    }

    /// Whether a row counts the columns, as pandas does where they have no names.
    fn is_numbered(&self, row: usize) -> bool {
        let numbers = self.records.cells(row).filter(|cell| Numeral::is_number(cell));
        let counts_from =
            |from: usize| numbers.clone().zip(from..).all(|(cell, n)| cell.parse() == Ok(n));
        let count = numbers.clone().count();
        count > 3 && count + 2 >= self.kinds.len() && (counts_from(0) || counts_from(1))
    }

    fn may_be_header(&self, row: usize) -> bool {
        let is_whole = self.records.width(row) == self.kinds.len();
        !self.is_sparse(row) && (is_whole || !self.is_comment(row))
    }

    /// Ranks the rows above the samples: the header has a different name for each column.
    fn header_score(&self, row: usize) -> HeaderScore {
        let names: BTreeSet<&str> = self.records.cells(row).take(self.kinds.len()).collect();
        let is_remark = self.records.cell(row, 0).starts_with("# ");
        HeaderScore {
            has_no_categories: self.votes(row).categories == 0,
            has_no_units: !self.has_units(row),
            is_no_remark: !is_remark,
            different_names: names.iter().filter(|name| !name.is_empty()).count(),
            has_no_numbers: self.votes(row).numbers == 0,
            names_a_label: names.iter().any(|name| label_rank(name) == Some(0)),
            is_first_without_numbers: row == 0
                && !self.kinds.iter().any(|kind| matches!(kind, Kind::Numbers(_))),
        }
    }

    /// The cells of a row, without those in columns where any text may stand.
    fn telling_cells(&self, row: usize) -> impl Iterator<Item = &str> {
        let cells = self.records.cells(row).enumerate();
        cells
            .filter(|(column, _)| !matches!(self.kinds.get(*column), Some(Kind::Other)))
            .map(|(_, cell)| cell)
    }

    fn has_units(&self, row: usize) -> bool {
        self.telling_cells(row).filter(|cell| is_unit(cell)).count() * 2 >= self.records.filled(row)
    }

    /// The first of `rows` that has most of these names.
    fn row_with(&self, names: &[&str], mut rows: impl Iterator<Item = usize>) -> Option<usize> {
        // Columns without a header are named by their numbers, which may also be values.
        let positions = 1..=self.kinds.len() + 1;
        if names.iter().all(|name| name.parse().is_ok_and(|n: usize| positions.contains(&n))) {
            let is_telling = names.len() > 2 && names[0] != "1";
            return rows.next().filter(|row| {
                is_telling && self.records.cells(*row).take(names.len()).eq(names.iter().copied())
            });
        }
        let names: BTreeSet<String> = names.iter().map(|name| loose_name(name)).collect();
        rows.find(|row| {
            let cells: BTreeSet<String> = self.records.cells(*row).map(loose_name).collect();
            !self.is_sparse(*row) && cells.intersection(&names).count() * 2 > names.len()
        })
    }

    fn is_comment(&self, row: usize) -> bool {
        let first = self.records.cell(row, 0);
        let Some(text) = ["#", "//", "%"].iter().find_map(|mark| first.strip_prefix(mark)) else {
            return false;
        };

        let fits = match self.kinds.first() {
            Some(Kind::Categories(texts)) => {
                texts.get(first) > Some(&1)
                    || self.known.contains(first)
                    || (self.votes(row).categories > 0 && !texts.contains_key(text.trim()))
            }
            Some(Kind::Other) => true,
            Some(Kind::Numbers(_)) | None => false,
        };

        if fits && self.records.width(row) == self.kinds.len() {
            return false;
        }
        // `#17` and `#ff0000` are values in a column of similar ones, and `#DIV/0!` is a value anywhere.
        let is_odd = text.starts_with(' ') || self.records.width(row) != self.kinds.len();
        self.is_sparse(row)
            || match self.kinds.first() {
                Some(Kind::Categories(texts)) if texts.get(first) > Some(&1) => {
                    first.starts_with("# ")
                }
                Some(Kind::Numbers(_)) => {
                    !Numeral::is_number(first) && (is_odd || Numeral::is_number(text))
                }
                // A text of several lines may begin with a heading.
                _ => is_odd && !text.contains('\n'),
            }
    }

    fn is_footer(&self, row: usize) -> bool {
        let Votes { names, categories, numbers } = self.votes(row);
        let is_note = self.filled > 1
            && self.records.filled(row) == 1
            && numbers == 0
            && (self.records.width(row) == 1 || self.records.cell(row, 0).contains([' ', ':']));
        if self.records.width(row) != self.kinds.len() {
            return categories == 0 && (is_note || self.records.cells(row).any(is_total));
        }
        let begins_as_total =
            self.records.cells(row).find(|cell| !cell.is_empty()).is_some_and(is_total);
        categories == 0
            && ((is_note && names > 0)
                || self.telling_cells(row).any(is_total)
                || (begins_as_total && self.has_new_number(row)))
    }

    /// Whether a row has a number that no row above has in that column, as a sum usually is.
    fn has_new_number(&self, row: usize) -> bool {
        self.records.cells(row).enumerate().any(|(column, cell)| {
            Numeral::is_number(cell)
                && (0..row).all(|above| self.records.cell(above, column) != cell)
        })
    }
}

impl<'a> Kind<'a> {
    fn of(cells: impl Iterator<Item = &'a str>) -> Self {
        let mut texts = BTreeMap::<&str, usize>::new();
        let mut numbers = 0;
        for cell in cells.filter(|cell| !cell.is_empty()) {
            if Numeral::is_number(cell) {
                numbers += 1
            } else {
                *texts.entry(cell).or_default() += 1
            }
        }

        let words: usize =
            texts.iter().filter(|(text, _)| !is_missing(text)).map(|(_, count)| count).sum();
        let unique = texts.values().filter(|count| **count == 1).count();
        if numbers > 0 && numbers >= words.min(texts.len() + 1) {
            Self::Numbers(texts)
        } else if unique * 10 <= words {
            Self::Categories(texts)
        } else {
            Self::Other
        }
    }
}
