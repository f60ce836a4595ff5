//! Gathers the numbers or the sets of labels of a set, from tables and from lists of files alike.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    columns::{flag, is_withheld},
    doubts::{Spike, odd_label, unlabelled_run},
    joined::Joining,
    names::MAX_LABEL,
    targets::{MAX_LABELS, MAX_TARGET_BYTES, Targets, Task},
    vocabulary::{is_missing, loose_name},
};
use crate::{
    conventions::Details,
    limits::memory,
    source::{declarations::missing_parts, hints::Hints, reading::Reading, remark::Remark},
    text::{composed, shown, thousands},
};

const OTHER_COLUMN: &str = "choose another label column (--target COLUMN)";

const SINGLE_LABELS: &str = "no sample has several labels (if it has a row for each, join those in one cell; \
    --label-separator says what stands between labels, and --task classification learns one for each sample)";

/// The squares of numbers up to this size, and of their reciprocals, can be summed.
const MAX_MAGNITUDE: f64 = 1e90;

/// How the files write a target that is not a class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TargetForm {
    Number,
    /// All labels in one cell.
    Joined(Joining),
    /// A column of 0 and 1 for each label. These are their names, sorted.
    Flags(Vec<String>),
}

impl TargetForm {
    /// For a column with these different cells.
    pub(crate) fn joined(cells: &BTreeSet<&str>, hints: &Hints) -> Self {
        let known = hints.classes.iter().map(String::as_str).collect();
        let cells = cells.iter().copied().filter(|cell| !is_withheld(cell)).collect();
        Self::Joined(Joining::detect(&cells, hints.label_separator, &known, hints))
    }

    pub(crate) fn task(&self) -> Task {
        if *self == Self::Number { Task::Regression } else { Task::Multilabel }
    }

    /// Records what is needed to read further files alike.
    pub(crate) fn record(&self, details: &mut Details) {
        match self {
            Self::Number => {}
            Self::Joined(joining) => details.label_separator = joining.separator,
            Self::Flags(names) => details.label_columns.clone_from(names),
        }
    }
}

/// What is learnt of one sample.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum SampleTarget {
    Number(f64),
    Labels(BTreeSet<String>),
}

impl SampleTarget {
    /// From the name and the cell of each column of flags; `None` unless all are 0 or 1.
    pub(crate) fn of_flags<'a>(flags: impl Iterator<Item = (&'a String, &'a str)>) -> Option<Self> {
        let mut labels = BTreeSet::new();
        for (name, cell) in flags {
            labels.extend(flag(cell)?.then(|| composed(name)));
        }
        Some(Self::Labels(labels))
    }

    /// Its one spelling, which is never empty: a plain number, or a JSON list.
    pub(crate) fn to_cell(&self) -> String {
        match self {
            Self::Number(number) => number.to_string(),
            Self::Labels(labels) => serde_json::to_string(labels).unwrap_or_default(),
        }
    }

    /// The inverse of [`SampleTarget::to_cell`].
    pub(crate) fn from_cell(cell: &str) -> Self {
        match cell.parse() {
            Ok(number) => Self::Number(number),
            Err(_) => Self::Labels(serde_json::from_str(cell).unwrap_or_default()),
        }
    }
}

/// The targets of the samples so far. An error is the reason for refusing their column.
pub(crate) struct Collector {
    task: Task,
    numbers: Vec<f64>,
    /// The labels, numbered as they first came.
    names: BTreeMap<String, u16>,
    /// The labels of all samples, and where each sample's end.
    labels: Vec<u16>,
    ends: Vec<usize>,
}

impl Collector {
    pub(crate) fn new(form: &TargetForm) -> Result<Self, String> {
        let mut all = Self {
            task: form.task(),
            numbers: Vec::new(),
            names: BTreeMap::new(),
            labels: Vec::new(),
            ends: Vec::new(),
        };
        if let TargetForm::Flags(names) = form {
            for name in names {
                all.number_of(composed(name))?;
            }
        }
        Ok(all)
    }

    fn number_of(&mut self, label: String) -> Result<u16, String> {
        if label.len() > MAX_LABEL {
            return Err(format!("`{:.40}` is too long for a label; {OTHER_COLUMN}", shown(&label)));
        }
        let next = self.names.len() as u16;
        let number = *self.names.entry(label).or_insert(next);
        if self.names.len() > MAX_LABELS {
            let most = thousands(MAX_LABELS as u64);
            return Err(format!(
                "more than {most} different labels; remove rare ones, say what separates them (--label-separator), or {OTHER_COLUMN}"
            ));
        }
        Ok(number)
    }

    pub(crate) fn push(&mut self, target: SampleTarget) -> Result<(), String> {
        match target {
            SampleTarget::Number(number) => self.numbers.push(number),
            SampleTarget::Labels(labels) => {
                for label in labels {
                    let number = self.number_of(label)?;
                    if self.labels.len() == self.labels.capacity() {
                        require(2 * size_of_val(&self.labels[..]) as u64)?;
                    }
                    self.labels.push(number);
                }
                self.ends.push(self.labels.len());
            }
        }
        Ok(())
    }

    /// Warnings about the targets of `column`, which has this form. Fails if a code or a run of blanks may mean "missing".
    pub(crate) fn doubts(
        &self,
        form: &TargetForm,
        column: &str,
        reading: &Reading,
        hints: &Hints,
    ) -> Result<Vec<Remark>, String> {
        let mut doubts = Vec::new();
        let is_declared =
            hints.declared.numeric.iter().any(|name| loose_name(name) == loose_name(column));
        if let Some(spike) = Spike::among(self.numbers.clone()).filter(|_| !is_declared) {
            if spike.is_likely_code && !hints.tests_model() {
                return Err(spike.refusal(column));
            }
            doubts.push(spike.warning(column));
        }
        if !reading.test_only {
            let starts = [&0].into_iter().chain(&self.ends);
            let sizes = Vec::from_iter(starts.zip(&self.ends).map(|(start, end)| end - start));
            if !declares_blanks(hints, column)
                && let Some(run) = unlabelled_run(&sizes, column)
            {
                // A list or a 0 says that there is no label. An empty cell may be one that nobody has filled in.
                let is_open = matches!(form, TargetForm::Joined(joining) if joining.is_guessed);
                if is_open && !hints.tests_model() {
                    return Err(run);
                }
                doubts.push(run);
            }
            if let TargetForm::Joined(joining) = form {
                let are_single = self.names.len() > 1 && sizes.iter().all(|size| *size <= 1);
                let odd = odd_label(self.names.keys(), joining.is_guessed);
                doubts.extend(odd.or_else(|| are_single.then(|| SINGLE_LABELS.to_owned())));
            }
        }
        Ok(doubts.into_iter().map(Remark::Doubt).collect())
    }

    /// The names of the labels, or that of the `column` of numbers, and the targets in the order of their arrival.
    pub(crate) fn finish(
        self,
        column: &str,
        test_only: bool,
    ) -> Result<(Vec<String>, Targets), String> {
        let samples = self.numbers.len().max(self.ends.len());
        let bytes = samples as u64 * self.task.width(self.names.len()) as u64;
        if bytes > MAX_TARGET_BYTES {
            let most = MAX_TARGET_BYTES >> 30;
            return Err(format!(
                "the targets take more than {most} GiB; use fewer samples or labels"
            ));
        }

        // The splits get a copy.
        require(2 * bytes)?;
        if self.task == Task::Regression {
            self.check_numbers(test_only)?;
            return Ok((vec![column.to_owned()], Targets::of_numbers(self.numbers)));
        }
        if self.labels.is_empty() {
            return Err(format!("no sample has a label; fill some in, or {OTHER_COLUMN}"));
        }

        let fractions = self
            .names
            .keys()
            .filter(|name| name.parse().is_ok_and(|number: f64| number.fract() > 0.0));
        let are_single = self.ends.array_windows().all(|[start, end]| end - start <= 1);
        if !test_only && are_single && fractions.count() * 2 > self.names.len() {
            return Err(format!(
                "the labels are fractions; learn them as a number (--task regression), or {OTHER_COLUMN}"
            ));
        }

        let sorted = self.sorted_names();
        let mut places = vec![0; sorted.len()];
        for (place, name) in sorted.iter().enumerate() {
            places[usize::from(self.names[name])] = place;
        }

        let starts = [&0].into_iter().chain(&self.ends);
        let sets = starts.zip(&self.ends).map(|(start, end)| {
            self.labels[*start..*end].iter().map(|label| places[usize::from(*label)])
        });
        let targets = Targets::of_sets(sorted.len(), sets);
        Ok((sorted, targets))
    }

    fn check_numbers(&self, test_only: bool) -> Result<(), String> {
        let Some(first) = self.numbers.first() else {
            return Err(format!("no sample has a number; fill some in, or {OTHER_COLUMN}"));
        };
        if !test_only && self.numbers.iter().all(|number| number == first) {
            return Err(format!(
                "the number is always {first}, so there is nothing to learn; {OTHER_COLUMN}"
            ));
        }
        let huge = self.numbers.iter().filter(|number| number.abs() > MAX_MAGNITUDE).count();
        let are_huge = huge * 2 > self.numbers.len();
        let are_tiny = self.numbers.iter().all(|number| number.abs() < 1.0 / MAX_MAGNITUDE);
        if !test_only && (are_huge || are_tiny) {
            return Err("the numbers are too large or too small to learn; use another unit, or their logarithm".to_owned());
        }
        Ok(())
    }

    /// As classes are: by value if all are numbers.
    fn sorted_names(&self) -> Vec<String> {
        let value = |name: &String| name.parse::<f64>().ok();
        let mut names = Vec::from_iter(self.names.keys().cloned());
        if names.iter().all(|name| value(name).is_some_and(f64::is_finite)) {
            names.sort_by(|one, other| {
                value(one).unwrap_or(0.0).total_cmp(&value(other).unwrap_or(0.0))
            });
        }
        names
    }
}

fn require(bytes: u64) -> Result<(), String> {
    memory::require(bytes).map_err(|error| error.to_string())
}

/// Whether `--missing` says which cells of `column` are unknown, and so what its empty ones mean.
fn declares_blanks(hints: &Hints, column: &str) -> bool {
    hints.declared.missing.iter().any(|item| match missing_parts(item) {
        (Some(name), _) => loose_name(name) == loose_name(column),
        (None, value) => is_missing(value),
    })
}
