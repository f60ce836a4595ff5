//! The largest errors of a model of labels or of a number, by the names of their files.

use serde::Serialize;
use serde_json::{Value, json};

use super::mistakes::{Listed, PhotoPaths, TableRow, text_cell};
use crate::{
    data::Data,
    model::{AnswerForm, Measured},
};

/// Nearly every number is a little wrong, so the list would be as long as the test split.
const MAX_LISTED: usize = 10_000;

/// A sample with a large error. The fields are those of a [`NamedMistake`](super::mistakes::NamedMistake), where that has them.
#[derive(Debug, Serialize)]
pub(crate) struct NamedError {
    path: String,
    /// A number, or the names of labels in one text.
    label: Value,
    answer: Value,
    error: f64,
    sample: usize,
    #[serde(flatten)]
    row: TableRow,
}

impl Listed for NamedError {
    const COLUMNS: &[&str] = &["path", "label", "answer", "error", "sample"];

    fn cells(&self) -> Vec<String> {
        let [label, answer] = [&self.label, &self.answer]
            .map(|value| value.as_str().map_or_else(|| value.to_string(), text_cell));
        vec![text_cell(&self.path), label, answer, self.error.to_string(), self.sample.to_string()]
    }

    fn row(&self) -> &TableRow {
        &self.row
    }
}

pub(crate) fn largest(
    measured: &Measured,
    form: &AnswerForm,
    data: &Data,
    paths: &PhotoPaths,
) -> Vec<NamedError> {
    let mut named = Vec::new();
    for (sample, error) in measured.largest_errors().into_iter().take(MAX_LISTED) {
        let values = measured.values.row(sample);
        let outputs = measured.outputs.row(sample);
        let (label, answer) = match form.target().as_number() {
            Some(scale) => (json!(values[0]), json!(scale.estimate(outputs[0]).value)),
            None => {
                let present =
                    Vec::from_iter((0..values.len()).filter(|label| values[*label] > 0.5));
                (json!(form.joined(&present)), json!(form.joined(&form.answer(outputs))))
            }
        };

        named.push(NamedError {
            path: paths.of_test_sample(data, sample, &["test"]),
            label,
            answer,
            // Without the noise of a subtraction.
            error: format!("{error:.6e}").parse().unwrap_or(error),
            sample,
            row: TableRow::of_test_sample(data, sample),
        });
    }
    named
}
