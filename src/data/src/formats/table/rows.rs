//! The rows of a table that have a label.
//!
//! Rule: in the label column only an empty cell, an error such as `#N/A` or a mark such as -1 is missing:
//! `None` and `NA` are classes.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use super::{
    dialect::account::{LeftOut, Reason, Selection},
    sheet::Sheet,
    subject::Subject,
    targets::{Classes, TargetColumns},
};
use crate::{
    error::DataError,
    label::{
        names::unlabelled_marks,
        splits::{Split, SplitColumn},
        vocabulary::{is_missing, is_spreadsheet_error},
    },
    limits::threads,
    source::hints::Hints,
    split::{Sample, division::similar_texts::Sketch},
    summary::counted,
};

/// If more than one row in this many is too long, cells contain the separator and the table is refused.
const LONG_ROWS: usize = 10;

/// Rows that a thread hashes at a time.
pub(super) const BATCH: usize = 1 << 11;

type Hash = [u8; blake3::OUT_LEN];

/// The bytes of a hash that come from the inputs, unless the target is a class.
const INPUT_BYTES: usize = 24;

/// Columns that are no inputs, each with the reason.
pub(super) type Unused = BTreeMap<usize, &'static str>;

pub(super) struct LabelledRows {
    pub(super) sheet: Sheet,
    pub(super) column: usize,
    /// The rows that are used.
    pub(super) rows: Selection,
    pub(super) filter: RowFilter,
    /// The columns that only go with the label.
    pub(super) unused: Unused,
    /// The used rows, sorted by their hashes. Splits are sorted by those, which is fast if they lie in that order.
    hashes: Vec<(Hash, usize)>,
    pub(super) remarks: Vec<String>,
}

/// Which rows of a table are used, and which of them are tested on.
#[derive(Clone)]
pub(super) struct RowFilter {
    /// Cells that stand for no label.
    pub(super) marks: Vec<&'static str>,
    /// A column of splits, and the one of them that is tested on, if any has labels.
    pub(super) split: Option<(SplitColumn, Option<Split>)>,
    /// `None` if the table has classes.
    pub(super) targets: Option<TargetColumns>,
}

impl RowFilter {
    /// For a table without a column of splits, whose training rows have these `labels`.
    pub(super) fn new(
        labels: &BTreeSet<&str>,
        targets: Option<&TargetColumns>,
        hints: &Hints,
    ) -> Self {
        let marks = if targets.is_some() { Vec::new() } else { unlabelled_marks(labels, hints) };
        Self { marks, split: None, targets: targets.cloned() }
    }

    pub(super) fn has_tests(&self) -> bool {
        matches!(self.split, Some((_, Some(_))))
    }

    pub(super) fn is_test(&self, sheet: &Sheet, row: usize) -> bool {
        self.split.is_some_and(|(column, test)| {
            test.is_some() && column.split(sheet.cell(row, column.index)) == test
        })
    }

    pub(super) fn select(
        &self,
        sheet: &Sheet,
        column: usize,
        hints: &Hints,
    ) -> Result<Selection, DataError> {
        let is_long = |row: &usize| sheet.surplus(*row).next().is_some();
        let long = Vec::from_iter((0..sheet.rows()).filter(is_long));
        if long.len() > 1 && long.len() * LONG_ROWS > sheet.rows() {
            let cells = sheet.width(long[0]);
            let columns = sheet.names().len();
            let reason = format!(
                "{cells} cells for {columns} columns, as in {}; put quotes around cells that contain the separator",
                counted(long.len() - 1, "other row")
            );
            return Err(sheet.error_at(Some(long[0]), None, reason));
        }

        let selection = sheet.select(|row| {
            let label = sheet.cell(row, column);
            if is_long(&row) {
                return Some(Reason::TooLong);
            }
            if let Some(targets) = &self.targets {
                if let Err(reason) = targets.read(sheet, row) {
                    return Some(reason);
                }
            } else if label.is_empty() || self.marks.contains(&label) || is_spreadsheet_error(label)
            {
                return Some(Reason::Unlabelled);
            }
            let (splits, test) = self.split?;
            match splits.split(sheet.cell(row, splits.index)) {
                None => Some(Reason::NoSplit),
                Some(split) if split == Split::Train || Some(split) == test => None,
                Some(Split::Validation) => Some(Reason::Validation),
                Some(_) => Some(Reason::Unlabelled),
            }
        });

        if let Some(targets) = &self.targets {
            let unread = selection
                .omitted()
                .iter()
                .filter(|row| matches!(row.reason, Reason::NoNumber | Reason::NoFlags));
            let mut rows = Vec::from_iter(unread.map(|omission| omission.row));
            rows.extend(selection.iter());
            targets.check(sheet, &rows, hints)?;
        }
        Ok(selection)
    }
}

impl LabelledRows {
    pub(super) fn new(
        sheet: Sheet,
        column: usize,
        filter: RowFilter,
        unused: Unused,
        hints: &Hints,
    ) -> Result<Self, DataError> {
        let rows = filter.select(&sheet, column, hints)?;
        let remarks = sheet.remarks().into_iter().chain(LeftOut::from(&rows).remarks()).collect();
        let hashes = hashes(&sheet, &rows, filter.targets.as_ref(), |other| {
            hints.splits_stably() && other != column
        });
        Ok(Self { sheet, column, rows, filter, unused, hashes, remarks })
    }

    /// Orders the rows by their cells as they are written. Returns whether that changes anything.
    pub(super) fn order_by_spelling(&mut self) -> bool {
        let by_value =
            std::mem::replace(&mut self.hashes, hashes(&self.sheet, &self.rows, None, |_| false));
        by_value != self.hashes
    }

    /// Whether a column has the class, the number or any of the labels.
    pub(super) fn is_target(&self, column: usize) -> bool {
        column == self.column
            || self.filter.targets.as_ref().is_some_and(|targets| targets.columns.contains(&column))
    }

    pub(super) fn is_test(&self, row: usize) -> bool {
        self.filter.is_test(&self.sheet, row)
    }

    /// The rows in an order that does not depend on that of the file.
    pub(super) fn by_hash(&self) -> impl Iterator<Item = usize> + Clone {
        self.hashes.iter().map(|(_, row)| *row)
    }

    /// The rows by class and hash. Fails if a label is not among the classes. Without those, all labels are 0.
    pub(super) fn samples(&self, classes: Option<&Classes>) -> Result<Vec<Sample<'_>>, DataError> {
        let mut labels = vec![0; self.sheet.rows()];
        if let Some(classes) = classes {
            for &row in self.rows.iter() {
                labels[row] = classes.label(&self.sheet, row, self.column)?;
            }
        }
        let samples =
            self.hashes.iter().map(|(key, row)| Sample { label: labels[*row], key, row: *row });
        let mut samples: Vec<_> = samples.collect();
        samples.sort_by_key(|sample| sample.label);
        Ok(samples)
    }

    /// For each row of the sheet, one that stands for all of the same `subject`; without one, for its copies.
    pub(super) fn groups(&self, subject: Option<Subject>) -> Vec<usize> {
        let mut groups: Vec<usize> = (0..self.sheet.rows()).collect();
        if let Some(subject) = subject {
            let mut first = BTreeMap::new();
            for (row, group) in groups.iter_mut().enumerate() {
                let text = subject.of(&self.sheet, row);
                if !text.is_empty() {
                    *group = *first.entry(text).or_insert(row);
                }
            }
        } else {
            for copies in self.hashes.chunk_by(|(one, _), (other, _)| one == other) {
                let (_, first) = copies[0];
                for (_, row) in copies {
                    groups[*row] = first;
                }
            }
        }
        groups
    }
}

/// For each row of a sheet, the sketch of its texts in these columns. There are none without columns.
pub(super) fn sketches(sheet: &Sheet, texts: &[String]) -> Vec<Option<Sketch>> {
    let columns = Vec::from_iter(texts.iter().filter_map(|name| sheet.find(name)));
    let rows = if texts.is_empty() { 0 } else { sheet.rows() };
    (0..rows)
        .map(|row| Sketch::from_row(columns.iter().map(|column| sheet.text(row, *column))))
        .collect()
}

/// The rows, sorted by the hash of their cells. `targets` count by their values, and only among equal inputs.
fn hashes(
    sheet: &Sheet,
    rows: &[usize],
    targets: Option<&TargetColumns>,
    is_by_value: impl Fn(usize) -> bool + Sync,
) -> Vec<(Hash, usize)> {
    let batches: Vec<_> = rows.chunks(BATCH).collect();
    let mut columns = Vec::from_iter(0..sheet.names().len());
    if let Some(targets) = targets {
        columns.retain(|column| !targets.columns.contains(column));
    }

    let of_batch = |batch: usize| -> Vec<(Hash, usize)> {
        let mut bytes = Vec::new();
        let mut hashes = Vec::with_capacity(batches[batch].len());
        for &row in batches[batch] {
            bytes.clear();
            for &column in &columns {
                let cell = sheet.cell(row, column);
                let cell = if is_by_value(column) { plain(cell) } else { cell.into() };
                bytes.extend_from_slice(cell.as_bytes());
                bytes.push(b'\n');
            }
            let mut hash = *blake3::hash(&bytes).as_bytes();
            if let Some(Ok(target)) = targets.map(|targets| targets.read(sheet, row)) {
                let of_target = blake3::hash(target.to_cell().as_bytes());
                hash[INPUT_BYTES..].copy_from_slice(&of_target.as_bytes()[INPUT_BYTES..]);
            }
            hashes.push((hash, row));
        }
        hashes
    };

    let mut all = threads::map(batches.len(), rows.len() * columns.len(), of_batch).concat();
    let start = |(hash, _): &(Hash, usize)| hash.first_chunk().copied().map(u64::from_be_bytes);
    all.sort_unstable_by(|a, b| start(a).cmp(&start(b)).then_with(|| a.cmp(b)));
    all
}

/// One spelling for what programs write in several, so that a table's format does not change the order of its rows.
fn plain(cell: &str) -> Cow<'_, str> {
    let has_more_spellings = (cell.ends_with('0') && cell.contains('.'))
        || cell.contains(['e', 'E'])
        || cell.starts_with(['.', '+']);
    match cell {
        "True" | "TRUE" => "true".into(),
        "False" | "FALSE" => "false".into(),
        _ if is_missing(cell) => "".into(),
        _ if has_more_spellings => {
            cell.parse::<f64>().map_or(cell.into(), |number| number.to_string().into())
        }
        _ => cell.into(),
    }
}
