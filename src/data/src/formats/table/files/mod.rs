//! Reads the table to learn from and the one to test on, and finds their label column.

mod choice;
pub(super) mod documents;
pub(super) mod questions;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use super::{
    dialect::parsed::Expected,
    label_column::{Candidates, LabelChoice},
    readers::{long_file::Threshold, table_file::Table},
    rows::{LabelledRows, RowFilter, Unused},
    sheet::Sheet,
    targets::TargetColumns,
};
use crate::{
    cancelled::TryWatch,
    error::DataError,
    label::{
        collector::TargetForm,
        columns::OneHot,
        doubts::placeholder_warning,
        names::unlabelled_marks,
        splits::{Split, SplitColumn},
        vocabulary::is_missing,
    },
    source::{
        hints::Hints,
        reading::Reading,
        remark::{Remark, others},
    },
    summary::listed_names,
    text::{folded, has_word, shown, shown_path},
};
use choice::Contents;
use documents::Documents;

/// What stands in all rows of a test split whose labels are withheld.
const PLACEHOLDERS: &str = "- unknown unlabeled unlabelled hidden";

/// The memory that hashing and splitting take for a row.
const ROW_BYTES: usize = 280;

/// The table to learn from, and the one to test on if there is one.
pub(super) struct Tables {
    pub(super) first: LabelledRows,
    pub(super) test: Option<LabelledRows>,
    /// Whether the first table is only tested on.
    pub(super) is_test: bool,
    /// How the user's files write the targets, unless those are classes.
    pub(super) form: Option<TargetForm>,
    /// How the label column was chosen.
    pub(super) label_remarks: Vec<Remark>,
    pub(super) remarks: Vec<Remark>,
}

impl Tables {
    fn new(
        first: LabelledRows,
        test: Option<LabelledRows>,
        reading: &Reading,
        remarks: Vec<Remark>,
    ) -> Self {
        let form = first.filter.targets.as_ref().map(|targets| targets.form.clone());
        let (first, test, is_test) = match test {
            Some(test) if reading.test_only => (test, None, true),
            test => (first, test, false),
        };
        Self { first, test, is_test, form, label_remarks: Vec::new(), remarks }
    }

    fn of_documents(
        documents: Documents,
        reading: &Reading,
        hints: &Hints,
    ) -> Result<Self, DataError> {
        let Documents { train, test, form, remarks } = documents;
        let train = documents::rows(train, form.as_ref(), hints)?;
        let test = test.map(|sheet| documents::rows(sheet, form.as_ref(), hints)).transpose()?;
        let tables = Self::new(train, test, reading, remarks);
        Ok(Self { form, ..tables })
    }

    pub(super) fn has_own_split(&self) -> bool {
        self.test.is_some() || self.is_test || self.first.filter.has_tests()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &LabelledRows> {
        [&self.first].into_iter().chain(&self.test)
    }
}

/// `watch` hears of the first table, up to `NUMBERS_READ` hundredths.
pub(super) fn tables(
    path: &Path,
    named: Option<&str>,
    reading: &Reading,
    hints: &Hints,
    threshold: Threshold,
    watch: &mut TryWatch<'_>,
) -> Result<Tables, DataError> {
    let contents = Contents::list(path, hints)?;
    if let Some(documents) = documents::labelled(&contents, named, reading.test_only, hints)? {
        return Tables::of_documents(documents, reading, hints);
    }

    let expected = Expected::new(named, &reading.table, hints);
    let choice = contents.choose(reading.test_only)?;
    let sheet = open(&choice.first, &expected, reading, threshold, watch)?;
    if sheet.names().len() < 2 {
        return Err(only_one_column(&sheet));
    }

    if reading.table.is_empty() {
        sheet.check_declared()?;
    }

    let mut tests = Vec::new();
    let mut remarks = Vec::from_iter(others(choice.remark));
    for table in &choice.tests {
        match open(table, &expected, reading, threshold, &mut |_, _| Ok(())) {
            Err(error) if choice.are_doubtful => {
                remarks.push(Remark::Other(format!("not tested on {error}")))
            }
            other => tests.push(other?),
        }
    }

    let (sheet, target) = with_target(sheet, &mut tests, named, reading, hints)?;
    let label_remarks = others([target.remark.clone()]).collect();
    let targets = target.targets.as_ref();
    let labels =
        if has_names(targets) { sheet.as_cells().values(target.column) } else { BTreeSet::new() };

    let mut filter = RowFilter::new(&labels, targets, hints);
    let mut test = None;
    for other in tests {
        match test_columns(&other, &sheet, &target, &labels, reading, hints) {
            Ok((column, targets)) => {
                let filter = RowFilter { targets, ..filter.clone() };
                test = Some(LabelledRows::new(other, column, filter, Unused::new(), hints)?);
                break;
            }
            Err(remark) => remarks.push(remark),
        }
    }
    if let Some(splits) = target.split
        && test.is_none()
        && !choice.is_test
    {
        filter = with_splits(&sheet, target.column, targets, splits, hints, &mut remarks)
            .unwrap_or(filter);
        if filter.has_tests() {
            remarks.push(Remark::Other(format!(
                "`{}` gives the test rows (--ignore it to hold out a --test-share instead)",
                shown(&sheet.names()[splits.index])
            )));
        }
    }
    remarks.extend(mark_warning(&filter.marks, &labels));
    let used = Vec::from_iter(test.iter().map(|test| test.sheet.file()).chain([sheet.file()]));
    remarks.extend(check_shards(&contents, &used, hints)?);
    if test.is_none() || !reading.test_only {
        sheet.read_numbers(watch)?;
    }
    let first = LabelledRows::new(sheet, target.column, filter, target.unused, hints)?;
    let tables = Tables::new(first, test, reading, remarks);
    Ok(Tables { is_test: tables.is_test || choice.is_test, label_remarks, ..tables })
}

/// Remarks on the files. Fails if a folder to learn from lacks shards, as after an interrupted download.
fn check_shards(
    contents: &Contents<'_>,
    used: &[&Path],
    hints: &Hints,
) -> Result<Vec<Remark>, DataError> {
    let account = contents.account(used);
    match account.last() {
        Some(Remark::Doubt(gap)) if contents.path.is_dir() && !hints.tests_model() => {
            Err(DataError::refused(contents.path, gap.clone()))
        }
        Some(_) | None => Ok(account),
    }
}

/// The label column and the targets of a test table, or why it is not tested on. `labels` are those of `train`.
fn test_columns(
    test: &Sheet,
    train: &Sheet,
    target: &LabelChoice,
    labels: &BTreeSet<&str>,
    reading: &Reading,
    hints: &Hints,
) -> Result<(usize, Option<TargetColumns>), Remark> {
    let file = shown_path(test.file());
    let targets = target.targets.as_ref();
    let own = targets.and_then(|targets| targets.in_test(train, test, hints));
    if !reading.test_only
        && own.as_ref().is_some_and(|own| own.are_placeholders(test, 0..test.rows()))
    {
        return Err(placeholder_warning(&file));
    }

    if let Some(column) = test.find(&train.names()[target.column])
        && own.is_some() == targets.is_some()
        && !(has_names(targets) && are_withheld(&test.as_cells().values(column), labels, hints))
    {
        return Ok((column, own));
    }
    Err(Remark::Other(format!("{file} has no labels (`ffp2p predict` answers it)")))
}

fn only_one_column(sheet: &Sheet) -> DataError {
    let mut ways = sheet.layout_remarks();
    if sheet.separator().is_some() {
        ways.push("write each input in a column of its own".to_owned());
    } else {
        ways = vec!["separate the cells with commas, semicolons or tabs".to_owned()];
    }
    sheet.error_at(None, None, format!("it has only one column; {}", ways.join("; ")))
}

fn open(
    table: &Table,
    expected: &Expected,
    reading: &Reading,
    threshold: Threshold,
    watch: &mut TryWatch<'_>,
) -> Result<Sheet, DataError> {
    let sheet = Sheet::read(table, expected, &reading.table, threshold, watch)?;
    sheet.require_memory(ROW_BYTES)?;
    Ok(sheet)
}

/// Whether the label column has names, for which a word such as `unknown` may stand in.
fn has_names(targets: Option<&TargetColumns>) -> bool {
    targets.is_none_or(|targets| matches!(targets.form, TargetForm::Joined(_)))
}

/// Finds the label. If it has a column for each class, all tables get one column instead.
fn with_target(
    sheet: Sheet,
    tests: &mut Vec<Sheet>,
    named: Option<&str>,
    reading: &Reading,
    hints: &Hints,
) -> Result<(Sheet, LabelChoice), DataError> {
    let lacking = match tests.first() {
        Some(test) if sheet.header().is_some() && test.header().is_some() => lacking(&sheet, test),
        _ => Vec::new(),
    };
    // The test table of a competition has every column but the label.
    let only = match lacking[..] {
        [only] if hints.label_columns.is_empty() => Some(sheet.names()[only].as_str()),
        _ => None,
    };
    let candidates = Candidates::new(&sheet, named.or(only), &reading.table, hints)?;
    let Some(one_hot) = candidates.one_hot() else {
        let target = candidates.choose_among(&lacking)?;
        return Ok((sheet, target));
    };

    let classes = one_hot.classes();
    for mut test in std::mem::take(tests) {
        let columns: Option<Vec<usize>> = classes.iter().map(|class| test.find(class)).collect();
        if let Some(columns) = columns {
            let one_hot = OneHot::new(test.names(), &columns);
            test = test.with_one_hot(one_hot);
        }
        tests.push(test);
    }

    let sheet = sheet.with_one_hot(one_hot);
    let target = Candidates::new(&sheet, Some(OneHot::NAME), &reading.table, hints)?.choose()?;
    let remark = format!(
        "label: the column that has a 1 among {} (--target chooses another)",
        listed_names(&classes)
    );
    Ok((sheet, LabelChoice { remark, ..target }))
}

/// The columns that a test table lacks, unless it has nothing to do with the training table.
fn lacking(train: &Sheet, test: &Sheet) -> Vec<usize> {
    let all = 0..train.names().len();
    let lacking =
        Vec::from_iter(all.clone().filter(|column| test.find(&train.names()[*column]).is_none()));
    if lacking.len() < all.len() { lacking } else { Vec::new() }
}

fn mark_warning(marks: &[&str], labels: &BTreeSet<&str>) -> Option<Remark> {
    let mark = marks.iter().find(|mark| labels.contains(*mark))?;
    Some(Remark::Doubt(format!(
        "{mark} is taken for a missing label (if it is a class, give --classes {})",
        labels.len()
    )))
}

/// Whether the labels of a test split only stand in for the true ones.
fn are_withheld(labels: &BTreeSet<&str>, trained: &BTreeSet<&str>, hints: &Hints) -> bool {
    let marks = unlabelled_marks(trained, hints);
    labels.iter().all(|label| {
        *label == "?"
            || marks.contains(label)
            || (!trained.contains(label) && is_placeholder(label))
    })
}

fn is_placeholder(label: &str) -> bool {
    is_missing(label) || has_word(PLACEHOLDERS, &folded(label))
}

/// Tests on the last split that has labels; `None` if no row is for training.
fn with_splits(
    sheet: &Sheet,
    label: usize,
    targets: Option<&TargetColumns>,
    splits: SplitColumn,
    hints: &Hints,
    remarks: &mut Vec<Remark>,
) -> Option<RowFilter> {
    let mut labels = BTreeMap::<Option<Split>, BTreeSet<&str>>::new();
    for row in 0..sheet.rows() {
        if sheet.cell(row, label).is_empty()
            || targets.is_some_and(|targets| targets.read(sheet, row).is_err())
        {
            continue;
        }
        let split = splits.split(sheet.cell(row, splits.index));
        labels.entry(split).or_default().insert(sheet.cell(row, label));
    }

    let trained = labels.remove(&Some(Split::Train))?;
    labels.retain(|split, _| {
        let rows =
            (0..sheet.rows()).filter(|row| splits.split(sheet.cell(*row, splits.index)) == *split);
        let is_withheld =
            split.is_some() && targets.is_some_and(|targets| targets.are_placeholders(sheet, rows));
        remarks.extend(is_withheld.then(|| placeholder_warning("a test or validation split")));
        !is_withheld
    });
    let test = labels
        .iter()
        .rfind(|(_, own)| !has_names(targets) || !are_withheld(own, &trained, hints))
        .and_then(|(split, _)| *split);
    Some(RowFilter { split: Some((splits, test)), ..RowFilter::new(&trained, targets, hints) })
}

/// The table to learn from, whatever its labels.
pub(super) fn main_sheet(path: &Path) -> Result<Sheet, DataError> {
    let hints = &Hints::default();
    let contents = Contents::list(path, hints)?;
    match documents::labelled(&contents, None, false, hints)? {
        Some(documents) => Ok(documents.train),
        None => Sheet::read(
            &contents.choose(true)?.first,
            &Expected::default(),
            &[],
            Threshold::TRAINING,
            &mut |_, _| Ok(()),
        ),
    }
}
