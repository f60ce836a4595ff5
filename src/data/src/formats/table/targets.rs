//! The numbers or the sets of labels in a table.

use std::collections::BTreeSet;

use super::{classes::Classes, dialect::account::Reason, sheet::Sheet};
use crate::{
    error::DataError,
    label::{
        collector::{Collector, SampleTarget, TargetForm},
        columns::is_withheld,
        joined::Joining,
        targets::{Targets, Task},
    },
    source::hints::Hints,
    text::shown,
};

/// The columns with a target that is not a class.
#[derive(Clone)]
pub(super) struct TargetColumns {
    pub(super) form: TargetForm,
    /// One, or one for each of the form's flags.
    pub(super) columns: Vec<usize>,
}

impl TargetColumns {
    /// For the label column of a table; `None` if it has classes.
    pub(super) fn of(
        sheet: &Sheet,
        column: usize,
        hints: &Hints,
    ) -> Result<Option<Self>, DataError> {
        let cells = sheet.as_cells();
        let form = match hints.named_task() {
            None | Some(Task::Classification) => return Ok(None),
            Some(Task::Multilabel) if cells.is_single_label(column, hints) => {
                return Ok(Some(Self::flags(sheet, vec![column])));
            }
            Some(Task::Multilabel) => TargetForm::joined(&cells.values(column), hints),
            Some(Task::Regression) => {
                check_numbers(sheet, column)?;
                TargetForm::Number
            }
        };
        Ok(Some(Self { form, columns: vec![column] }))
    }

    pub(super) fn flags(sheet: &Sheet, mut columns: Vec<usize>) -> Self {
        columns.sort_by_key(|column| &sheet.names()[*column]);
        columns.dedup();
        let names = columns.iter().map(|column| sheet.names()[*column].clone()).collect();
        Self { form: TargetForm::Flags(names), columns }
    }

    /// Finds these columns in a test table; `None` if it lacks one, or has no target in them.
    pub(super) fn in_test(&self, own: &Sheet, test: &Sheet) -> Option<Self> {
        let columns = self.columns.iter().map(|column| test.find(&own.names()[*column]));
        let columns: Vec<usize> = columns.collect::<Option<_>>()?;
        let form = match &self.form {
            TargetForm::Joined(joining) => {
                let trained = own.as_cells().values(self.columns[0]);
                let labels =
                    BTreeSet::from_iter(trained.iter().flat_map(|cell| joining.labels(cell)));
                let known = labels.iter().map(String::as_str).collect();
                let mut cells = test.as_cells().values(columns[0]);
                cells.retain(|cell| !is_withheld(cell));
                TargetForm::Joined(Joining::detect(&cells, joining.separator, &known))
            }
            TargetForm::Number | TargetForm::Flags(_) => self.form.clone(),
        };
        let found = Self { form, columns };
        (0..test.rows()).any(|row| found.read(test, row).is_ok()).then_some(found)
    }

    /// The target of a row, or why the row is left out.
    pub(super) fn read(&self, sheet: &Sheet, row: usize) -> Result<SampleTarget, Reason> {
        let first = self.columns[0];
        match &self.form {
            TargetForm::Number => {
                sheet.number(row, first).map(SampleTarget::Number).ok_or(Reason::NoNumber)
            }
            TargetForm::Joined(_) if is_withheld(sheet.cell(row, first)) => Err(Reason::Unlabelled),
            TargetForm::Joined(joining) => {
                Ok(SampleTarget::Labels(joining.labels(sheet.cell(row, first))))
            }
            TargetForm::Flags(names) => {
                let cells = self.columns.iter().map(|column| sheet.cell(row, *column));
                SampleTarget::of_flags(names.iter().zip(cells)).ok_or(Reason::NoFlags)
            }
        }
    }

    /// Adds the targets of these rows, all of which have one.
    pub(super) fn collect(
        &self,
        sheet: &Sheet,
        rows: &[usize],
        collector: &mut Collector,
    ) -> Result<(), DataError> {
        for &row in rows {
            let target =
                self.read(sheet, row).map_err(|reason| format!("a row {}", reason.in_words()));
            target
                .and_then(|target| collector.push(target))
                .map_err(|reason| sheet.error_at(None, self.only(), reason))?;
        }
        Ok(())
    }

    /// The column, unless there are several.
    pub(super) fn only(&self) -> Option<usize> {
        if let [only] = self.columns[..] { Some(only) } else { None }
    }
}

/// Fails if most cells that are filled in are not numbers, or if only some are in thousands or millions.
fn check_numbers(sheet: &Sheet, column: usize) -> Result<(), DataError> {
    let filled = (0..sheet.rows()).filter(|row| !sheet.text(*row, column).is_empty());
    let (shortened, plain): (Vec<_>, Vec<_>) = filled
        .clone()
        .filter(|row| sheet.number(*row, column).is_some())
        .partition(|row| sheet.cell(*row, column).ends_with(['k', 'K', 'M']));
    let is_mixed = plain.iter().any(|row| sheet.number(*row, column) != Some(0.0));
    if is_mixed && let Some(row) = shortened.first() {
        let cell = shown(sheet.cell(*row, column));
        let reason =
            format!("only some numbers are written like `{cell:.40}`; write all in one unit");
        return Err(sheet.error_at(Some(*row), Some(column), reason));
    }
    let mut others = filled.clone().filter(|row| sheet.number(*row, column).is_none());
    let are_most = others.clone().count() * 2 > filled.count();
    let (Some(row), true) = (others.next(), are_most) else { return Ok(()) };
    let reason = format!(
        "regression needs numbers, but most cells are like `{:.40}`; choose a column of numbers (--target COLUMN)",
        shown(sheet.cell(row, column))
    );
    Err(sheet.error_at(None, Some(column), reason))
}

/// What is learnt from the rows of a set.
pub(super) enum Learnt {
    Classes(Classes),
    /// With a target for each row that is used, in the order of the files.
    Targets {
        names: Vec<String>,
        targets: Targets,
    },
}

impl Learnt {
    pub(super) fn classes(&self) -> Option<&Classes> {
        if let Self::Classes(classes) = self { Some(classes) } else { None }
    }

    /// The names of the classes, of the labels or of the number.
    pub(super) fn names(&self) -> &[String] {
        match self {
            Self::Classes(classes) => &classes.names,
            Self::Targets { names, .. } => names,
        }
    }

    pub(super) fn manifest_names(&self) -> &[String] {
        self.classes().map_or(self.names(), Classes::manifest_names)
    }

    /// The targets at these positions among the rows that are used; `None` for classes.
    pub(super) fn select(&self, positions: impl Iterator<Item = usize>) -> Option<Targets> {
        if let Self::Targets { targets, .. } = self {
            Some(targets.select(positions))
        } else {
            None
        }
    }
}
