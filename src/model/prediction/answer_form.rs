//! A model's outputs for one sample as words, as JSON, and as the cells of a table.

use ndarray::ArrayView1;
use serde_json::{Value, json};

use super::{Prediction, bulk::likeliest};
use crate::{
    data::{CellType, DataError, PredictionInput, RowNote, Spreadsheet, listed_names, rounded},
    ff::{Estimate, LabelSet, Target},
    spec::Spec,
    text::shown,
};

pub(super) const LABEL_SEPARATOR: &str = ";";

#[derive(Clone)]
pub(crate) struct AnswerForm {
    names: Vec<String>,
    target: Target,
    /// The likeliest classes or labels that are shown, if the user has named their number.
    top: Option<usize>,
    /// Whether the columns end with [`NOTE_COLUMN`].
    has_notes: bool,
}

/// The column that says why an answer is a guess. A table has it only if it has such an answer.
const NOTE_COLUMN: &str = "note";

/// A model's outputs for one sample.
#[derive(Clone, Copy)]
pub(crate) struct Outputs<'a> {
    pub(crate) row: ArrayView1<'a, f32>,
    /// The note on a row of a table.
    pub(crate) note: Option<&'a RowNote>,
}

impl Outputs<'_> {
    pub(crate) fn is_guess(self) -> bool {
        self.note.is_some_and(RowNote::is_guess)
    }

    /// Why the answer is a guess, if it is one.
    pub(crate) fn reason(self) -> Option<String> {
        self.note.filter(|note| note.is_guess())?.in_words()
    }

    /// The number of a model with this target. A guess has no interval, because none was measured on such rows.
    pub(super) fn estimate(self, target: &Target) -> Option<Estimate> {
        let mut estimate = target.as_number()?.estimate(self.row[0]);
        if self.is_guess() {
            estimate.interval = None;
        }
        Some(estimate)
    }
}

impl<'a> From<&'a Prediction> for Outputs<'a> {
    fn from(prediction: &'a Prediction) -> Self {
        Self { row: (&prediction.probabilities).into(), note: None }
    }
}

/// The labels of an answer, the likeliest first.
pub(super) fn present(labels: &LabelSet, row: ArrayView1<'_, f32>) -> Vec<usize> {
    likeliest(row, row.iter().filter(|probability| labels.is_present(**probability)).count())
}

/// What a model predicts, as in `classes cat, dog` or `predicts price`.
pub(crate) fn outputs_in_words(target: &Target, names: &[String]) -> String {
    let lead = if target.is_class() { "classes" } else { "predicts" };
    format!("{lead} {}", listed_names(names))
}

pub(super) fn estimate_in_words(Estimate { value, interval, .. }: Estimate) -> String {
    let Some([low, high]) = interval else { return rounded(value) };
    // A year or a latitude needs more digits than a price.
    let is_narrow = high - low < value.abs() / 100.0 && high - low < 10.0;
    let in_words = |number: f64| if is_narrow { number.to_string() } else { rounded(number) };
    format!("{} (90 %: {} to {})", in_words(value), in_words(low), in_words(high))
}

impl AnswerForm {
    pub(crate) fn new(spec: &Spec, top: Option<usize>) -> Self {
        Self {
            names: spec.form.names(spec.network.classes),
            target: spec.target().clone(),
            top,
            has_notes: false,
        }
    }

    /// The form for the columns that are added to this table.
    pub(crate) fn for_table(&self, table: &PredictionInput<'_>) -> Result<Self, DataError> {
        Ok(Self { has_notes: table.has_guesses()?, ..self.clone() })
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    pub(crate) fn target(&self) -> &Target {
        &self.target
    }

    /// The class or the labels of the answer; none for a number.
    pub(crate) fn answer(&self, row: ArrayView1<'_, f32>) -> Vec<usize> {
        match &self.target {
            Target::Labels(labels) => present(labels, row),
            Target::Number(_) => Vec::new(),
            Target::Class | _ => likeliest(row, 1),
        }
    }

    /// The probability of the answer, if that is a single class.
    pub(crate) fn confidence(&self, row: ArrayView1<'_, f32>) -> Option<f32> {
        self.target.is_class().then(|| row[likeliest(row, 1)[0]])
    }

    /// The answer, or else the likeliest classes or labels that the user has asked for.
    fn listed(&self, row: ArrayView1<'_, f32>) -> Vec<usize> {
        self.top.map_or_else(|| self.answer(row), |top| likeliest(row, top))
    }

    /// The names of these labels in one cell.
    pub(crate) fn joined(&self, labels: &[usize]) -> String {
        Vec::from_iter(labels.iter().map(|label| self.names[*label].as_str())).join(LABEL_SEPARATOR)
    }

    pub(crate) fn in_words(&self, outputs: Outputs<'_>) -> String {
        let mark = if outputs.is_guess() { " (a guess)" } else { "" };
        self.answer_in_words(outputs) + mark
    }

    fn answer_in_words(&self, outputs @ Outputs { row, .. }: Outputs<'_>) -> String {
        if let Some(estimate) = outputs.estimate(&self.target) {
            return estimate_in_words(estimate);
        }
        let named =
            |label: usize| format!("{} {:.1} %", shown(&self.names[label]), 100.0 * row[label]);
        let listed = Vec::from_iter(self.listed(row).into_iter().map(named));
        if listed.is_empty() { "no label".to_owned() } else { listed.join(", ") }
    }

    /// An object.
    pub(crate) fn to_json(&self, outputs: Outputs<'_>) -> Value {
        let mut answer = self.answer_in_json(outputs);
        if outputs.is_guess() {
            answer["guess"] = true.into();
        }
        answer
    }

    fn answer_in_json(&self, outputs @ Outputs { row, .. }: Outputs<'_>) -> Value {
        if let Some(Estimate { value, interval, .. }) = outputs.estimate(&self.target) {
            let [low, high] = [0, 1].map(|side| interval.map(|bounds| bounds[side]));
            return json!({ "value": value, "low": low, "high": high });
        }
        let named = |labels: Vec<usize>| {
            Vec::from_iter(
                labels
                    .into_iter()
                    .map(|label| json!({ "label": self.names[label], "probability": row[label] })),
            )
        };
        let mut answer = if self.target.is_class() {
            named(self.answer(row)).swap_remove(0)
        } else {
            let all = Value::from_iter(self.names.iter().cloned().zip(row.iter().copied()));
            json!({ "labels": named(self.answer(row)), "probabilities": all })
        };
        if self.top.is_some_and(|top| top > 1 || !self.target.is_class()) {
            answer["top"] = named(self.listed(row)).into();
        }
        answer
    }

    /// The names of the columns that [`AnswerForm::cells`] fills.
    pub(crate) fn columns(&self) -> Vec<String> {
        self.typed_columns().iter().map(|(name, _)| Spreadsheet::text(name).into_owned()).collect()
    }

    /// The columns that [`AnswerForm::exact_cells`] fills.
    pub(crate) fn typed_columns(&self) -> Vec<(String, CellType)> {
        let mut columns = self.answer_columns();
        columns.extend(self.has_notes.then(|| (NOTE_COLUMN.to_owned(), CellType::Text)));
        columns
    }

    fn answer_columns(&self) -> Vec<(String, CellType)> {
        let (first, others) = match &self.target {
            Target::Labels(_) => (
                CellType::Text,
                Vec::from_iter(self.names.iter().map(|name| Spreadsheet::probability_name(name))),
            ),
            Target::Number(_) => {
                (CellType::Number, Spreadsheet::BOUND_NAMES.map(str::to_owned).into())
            }
            Target::Class | _ => {
                let are_whole = self.names.iter().all(|it| CellType::of(it) == CellType::Integer);
                let class = if are_whole { CellType::Integer } else { CellType::Text };
                let names = Spreadsheet::answer_names(self.top.unwrap_or(1).min(self.names.len()));
                return names.zip([class, CellType::Number].into_iter().cycle()).collect();
            }
        };
        let others = others.into_iter().map(|name| (name, CellType::Number));
        Spreadsheet::answer_names(1).zip([first]).chain(others).collect()
    }

    /// The cells for a file that no spreadsheet opens: nothing is rounded or escaped.
    pub(crate) fn exact_cells(&self, outputs @ Outputs { row, .. }: Outputs<'_>) -> Vec<String> {
        let mut cells = match &self.target {
            Target::Number(_) => self.answer_cells(outputs, false),
            Target::Labels(_) => {
                let labels = self.joined(&self.answer(row));
                [labels].into_iter().chain(row.iter().map(f32::to_string)).collect()
            }
            Target::Class | _ => {
                let pair = |label: usize| [self.names[label].clone(), row[label].to_string()];
                self.listed(row).into_iter().flat_map(pair).collect()
            }
        };
        cells.extend(self.has_notes.then(|| outputs.reason().unwrap_or_default()));
        cells
    }

    /// The length of [`AnswerForm::outputs`].
    pub(crate) fn output_count(&self) -> usize {
        if self.target.as_number().is_some() { 3 } else { self.names.len() }
    }

    /// All probabilities, or a number and the ends of its interval, which are NaN if there is none.
    pub(crate) fn outputs(&self, outputs @ Outputs { row, .. }: Outputs<'_>) -> Vec<f64> {
        let Some(Estimate { value, interval, .. }) = outputs.estimate(&self.target) else {
            return row.iter().copied().map(f64::from).collect();
        };
        let [low, high] = interval.unwrap_or([f64::NAN; 2]);
        vec![value, low, high]
    }

    pub(crate) fn cells(&self, outputs: Outputs<'_>, has_decimal_commas: bool) -> Vec<String> {
        let mut cells = self.answer_cells(outputs, has_decimal_commas);
        if self.has_notes {
            cells.push(Spreadsheet::text(&outputs.reason().unwrap_or_default()).into_owned());
        }
        cells
    }

    fn answer_cells(
        &self,
        outputs @ Outputs { row, .. }: Outputs<'_>,
        has_decimal_commas: bool,
    ) -> Vec<String> {
        let number = |text: String| if has_decimal_commas { text.replace('.', ",") } else { text };
        if let Some(Estimate { value, interval, .. }) = outputs.estimate(&self.target) {
            let [low, high] = [0, 1].map(|side| interval.map(|bounds| bounds[side]));
            return [Some(value), low, high]
                .map(|value| value.map(|value| number(value.to_string())).unwrap_or_default())
                .into();
        }
        if self.target.is_class() {
            let cells = self.listed(row).into_iter().flat_map(|label| {
                let [name, probability] = Spreadsheet::answer(&self.names[label], row[label]);
                [name, number(probability)]
            });
            return cells.collect();
        }
        let labels = Spreadsheet::text(&self.joined(&self.answer(row))).into_owned();
        // All digits, so that the file gives the same average precision.
        [labels]
            .into_iter()
            .chain(row.iter().map(|probability| number(probability.to_string())))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_has_four_digits_and_all_whole_ones() {
        let numbers = [0.0, 2.5, -0.012_345_6, 31.456, -231_456.7, 1e-7, 3e20].map(rounded);
        assert_eq!(numbers, ["0", "2.5", "-0.01235", "31.46", "-231,457", "1e-7", "3e20"]);
    }
}
