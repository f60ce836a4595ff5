//! What is learnt from a table: its classes, its numbers or its sets of labels.

use std::collections::{BTreeMap, BTreeSet};

use super::{dialect::account::Reason, sheet::Sheet};
use crate::{
    error::DataError,
    formats::numeral::Numeral,
    label::{
        Label, MAX_CLASSES,
        collector::{Collector, SampleTarget, TargetForm},
        columns::{first_odd_flag, is_withheld},
        doubts::are_placeholders,
        joined::{Joining, first_joined},
        names::{MANY_LABELS, quantity_refusal},
        targets::{Targets, Task},
        vocabulary::is_missing,
    },
    source::hints::Hints,
    split::Sample,
    text::{composed, shown, thousands},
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
    pub(super) fn in_test(&self, own: &Sheet, test: &Sheet, hints: &Hints) -> Option<Self> {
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
                TargetForm::Joined(Joining::detect(&cells, joining.separator, &known, hints))
            }
            TargetForm::Number | TargetForm::Flags(_) => self.form.clone(),
        };
        let found = Self { form, columns };
        (0..test.rows()).any(|row| found.read(test, row).is_ok()).then_some(found)
    }

    /// Fails at a cell in these rows that is filled in, but is no target like the others.
    pub(super) fn check(
        &self,
        sheet: &Sheet,
        rows: &[usize],
        hints: &Hints,
    ) -> Result<(), DataError> {
        for &column in &self.columns {
            let cells = rows.iter().map(|row| (*row, sheet.cell(*row, column)));
            let misfit = match self.form {
                TargetForm::Number => sheet.first_misfit(column, cells, hints),
                TargetForm::Flags(_) => first_odd_flag(cells, hints),
                TargetForm::Joined(_) => None,
            };
            if let Some((row, reason)) = misfit {
                return Err(sheet.error_at(Some(row), Some(column), reason));
            }
        }
        Ok(())
    }

    /// Whether the targets of these test rows only stand in for the true ones.
    pub(super) fn are_placeholders(
        &self,
        sheet: &Sheet,
        rows: impl Iterator<Item = usize>,
    ) -> bool {
        are_placeholders(rows.filter_map(|row| self.read(sheet, row).ok()))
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

/// Fails if most cells that are filled in are not numbers.
fn check_numbers(sheet: &Sheet, column: usize) -> Result<(), DataError> {
    let filled = (0..sheet.rows()).filter(|row| !sheet.text(*row, column).is_empty());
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

/// More labels that hardly repeat are names or ids of rows.
const MANY_NAMES: usize = 256;

const JOIN_ADVICE: &str =
    "; start the run on a machine that has all classes, and join it with only --run and --data";

/// The classes that are whole numbers, by their values; `None` where several have one.
type ByValue = BTreeMap<i128, Option<String>>;

fn by_value(classes: &[String]) -> ByValue {
    let mut all = ByValue::new();
    for (value, class) in classes.iter().filter_map(|class| Some((class.parse().ok()?, class))) {
        all.entry(value).and_modify(|only| *only = None).or_insert_with(|| Some(class.clone()));
    }
    all
}

/// Why a table gives no set.
#[derive(Debug)]
pub(super) enum Refusal {
    /// Its label column has a quantity, which regression can learn.
    Quantity {
        error: DataError,
        /// Whether it gives classes if the user insists.
        may_be_classes: bool,
    },
    Other(DataError),
}

impl Refusal {
    /// For a column that cannot have classes.
    pub(super) fn no_classes(error: DataError, are_numbers: bool) -> Self {
        if are_numbers {
            Self::Quantity { error, may_be_classes: false }
        } else {
            Self::Other(error)
        }
    }
}

impl From<DataError> for Refusal {
    fn from(error: DataError) -> Self {
        Self::Other(error)
    }
}

impl From<Refusal> for DataError {
    fn from((Refusal::Quantity { error, .. } | Refusal::Other(error)): Refusal) -> Self {
        error
    }
}

/// The classes in a table's label column.
/// They are sorted, numbers by value, so that the order of the rows does not matter. `1` and `1.0` are one class;
/// `007` and `7` are two, because leading zeros make a code.
#[derive(Debug)]
pub(super) struct Classes {
    pub(super) names: Vec<String>,
    by_value: ByValue,
    naming: Naming,
    labels: BTreeMap<String, Label>,
    /// The label of each text in the table that the classes come from.
    of_texts: BTreeMap<String, Label>,
}

/// How cells become the names of classes.
#[derive(Debug)]
struct Naming {
    are_numbers: bool,
    /// The classes of a model, if the table is read for one.
    known: ByValue,
}

impl Classes {
    /// Fails if the column has fewer than `least` classes, too many, or a continuous quantity. `rows` have all labels of
    /// so many `samples`.
    pub(super) fn of(
        sheet: &Sheet,
        column: usize,
        rows: &[usize],
        samples: usize,
        least: usize,
        hints: &Hints,
    ) -> Result<Self, Refusal> {
        let mut texts: BTreeMap<&str, Option<f64>> = BTreeMap::new();
        for &row in rows {
            texts
                .entry(sheet.cell(row, column))
                .or_insert_with(|| plain_number(sheet, row, column));
        }

        let error_at = |row, reason| Err(sheet.error_at(row, Some(column), reason).into());
        let quantity_at = |row, finding: &str| {
            let reason = format!(
                "{finding}, and classes are names or whole numbers; learn it as a number \
                 (--task regression), or choose another label column (--target COLUMN)"
            );
            Err(Refusal::no_classes(sheet.error_at(row, Some(column), reason), true))
        };
        let are_numbers = texts.iter().all(|(text, number)| number.is_some() || is_missing(text));

        // A few sizes such as `0.5 l` are names; hundreds of prices are not.
        let is_varied = texts.len() > MANY_LABELS && texts.len() * 2 > samples;
        let fraction = rows
            .iter()
            .find(|row| sheet.number(**row, column).is_some_and(|number| number.fract() != 0.0));
        if let Some(&row) = fraction
            && (are_numbers || is_varied)
            && !sheet.is_categorical(column)
        {
            let text = shown(sheet.cell(row, column));
            return quantity_at(Some(row), &format!("{text} is a fraction"));
        }

        let naming = Naming { are_numbers, known: by_value(&hints.classes) };
        let names = naming.sorted(&texts);
        let count = names.len();
        if count > MAX_CLASSES {
            let [found, most] = [count, MAX_CLASSES].map(|count| thousands(count as u64));
            let finding = format!("{found} different labels, at most {most}");
            if are_numbers {
                return quantity_at(None, &finding);
            }
            let advice = "merge rare classes, or choose another label column (--target COLUMN)";
            return error_at(None, format!("{finding}; {advice}{}", multilabel_advice(&names)));
        }

        if is_varied && are_numbers && least > 1 {
            return quantity_at(None, "most of its numbers are different");
        }
        if is_varied && count > MANY_NAMES && least > 1 && hints.refuses_quantities() {
            let reason = format!(
                "{} different labels, most of them in a single row; choose another label column \
                 (--target COLUMN); if they are classes, give --classes {count}{}",
                thousands(count as u64),
                multilabel_advice(&names)
            );
            return error_at(None, reason);
        }

        if count < least {
            return error_at(None, too_few_classes(&names, least, hints));
        }
        let labels: BTreeMap<_, _> =
            names.iter().map(|name| composed(name)).zip(0..=Label::MAX).collect();

        let mut of_texts = BTreeMap::new();
        for (text, number) in texts {
            if let Some(label) = labels.get(&composed(&naming.name(text, number))) {
                of_texts.insert(text.to_owned(), *label);
            }
        }
        Ok(Self { by_value: by_value(&names), names, naming, labels, of_texts })
    }

    /// Fails if the labels of these samples look like a quantity.
    pub(super) fn check_not_quantity(
        &self,
        sheet: &Sheet,
        column: usize,
        samples: &[Sample<'_>],
    ) -> Result<(), Refusal> {
        let mut counts = vec![0; self.names.len()];
        for sample in samples {
            counts[usize::from(sample.label)] += 1;
        }
        let labels = self.names.iter().cloned().zip(counts);
        let labels = labels.filter(|(name, _)| !is_missing(name)).collect();
        match quantity_refusal(&sheet.names()[column], &labels) {
            Some(reason) => Err(Refusal::Quantity {
                error: sheet.error_at(None, Some(column), reason),
                may_be_classes: true,
            }),
            None => Ok(()),
        }
    }

    /// The names, or none if the classes are just numbered from 0.
    pub(super) fn manifest_names(&self) -> &[String] {
        let is_numbered =
            self.names.iter().zip(0..).all(|(name, n): (_, u32)| *name == n.to_string());
        if is_numbered { &[] } else { &self.names }
    }

    pub(super) fn label(
        &self,
        sheet: &Sheet,
        row: usize,
        column: usize,
    ) -> Result<Label, DataError> {
        let text = sheet.cell(row, column);
        // Another table may have another decimal mark.
        let is_certain = !self.naming.are_numbers || !text.contains(['.', ',']);
        if is_certain && let Some(label) = self.of_texts.get(text) {
            return Ok(*label);
        }
        let name = self.naming.name(text, plain_number(sheet, row, column));
        let name = self.naming.among(&self.by_value, name);
        self.labels.get(&composed(&name)).copied().ok_or_else(|| {
            let reason = format!("the class `{}` is not in train.csv", shown(text));
            sheet.error_at(Some(row), Some(column), reason)
        })
    }
}

impl Naming {
    /// The different names of these texts, which come with their numbers.
    fn sorted(&self, texts: &BTreeMap<&str, Option<f64>>) -> Vec<String> {
        let mut names: Vec<(f64, String)> = texts
            .iter()
            .map(|(text, number)| (number.unwrap_or(f64::INFINITY), self.name(text, *number)))
            .collect();
        names.sort_by(|(_, name), (_, other)| name.cmp(other));
        if self.are_numbers {
            names.sort_by(|(number, _), (other, _)| number.total_cmp(other));
        }
        let mut seen = BTreeSet::new();
        names.into_iter().map(|(_, name)| name).filter(|name| seen.insert(composed(name))).collect()
    }

    /// Numbers are named by their value and their leading zeros.
    fn name(&self, text: &str, number: Option<f64>) -> String {
        let (Some(number), true) = (number, self.are_numbers) else { return text.to_owned() };
        let digits = Numeral::of(text).map_or("", |numeral| numeral.digits);
        let is_code = digits.starts_with('0');
        let width = digits.bytes().take_while(|byte| is_code && byte.is_ascii_digit()).count();
        let size = number.abs().to_string();
        let zeros = "0".repeat(width.saturating_sub(size.len()));
        // -0 is 0.
        let sign = if number < 0.0 { "-" } else { "" };
        self.among(&self.known, format!("{sign}{zeros}{size}"))
    }

    /// The name itself, or else the only one of `classes` that has its value. Spreadsheets drop leading zeros,
    /// and so did the models up to version 0.2.0.
    fn among(&self, classes: &ByValue, name: String) -> String {
        if self.are_numbers
            && let Ok(value) = name.parse()
            && let Some(Some(class)) = classes.get(&value)
        {
            return class.clone();
        }
        name
    }
}

fn too_few_classes(names: &[String], least: usize, hints: &Hints) -> String {
    let Some(only) = names.first() else {
        return "no row has a label; fill it in, or choose another column (--target COLUMN)"
            .to_owned();
    };
    let advice = if hints.is_federated { JOIN_ADVICE } else { "" };
    format!("{least} classes or more are needed, and it has {}{advice}", shown(only))
}

/// Ends the refusal of too many classes, if they look like several labels.
fn multilabel_advice(names: &[String]) -> &'static str {
    first_joined(names)
        .map_or("", |_| "; if a cell has several labels, learn them as such (--task multilabel)")
}

/// The number in a label without a unit: `3rd` and `5 stars` are names.
fn plain_number(sheet: &Sheet, row: usize, column: usize) -> Option<f64> {
    let cell = sheet.cell(row, column);
    let is_plain = Numeral::of(cell)?.unit.is_empty() && !cell.ends_with(['-', ')', '\'']);
    if is_plain { sheet.number(row, column) } else { None }
}
