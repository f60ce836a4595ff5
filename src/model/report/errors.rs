//! The largest errors of a model of labels or of a number, by the names of their files, as CSV or JSON.

use std::{borrow::Cow, collections::BTreeMap};

use serde::Serialize;
use serde_json::{Value, json};

use super::mistakes::PhotoPaths;
use crate::{
    data::{Data, Spreadsheet},
    model::{AnswerForm, Measured},
    text::shown_path,
};

/// Nearly every number is a little wrong, so the list would be as long as the test split.
const MAX_LISTED: usize = 10_000;

/// The fields are those of a [`NamedMistake`](super::mistakes::NamedMistake), where that has them.
#[derive(Debug, Serialize)]
pub(crate) struct NamedError {
    path: String,
    /// A number, or the names of labels in one text.
    label: Value,
    answer: Value,
    error: f64,
    sample: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    table: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    texts: BTreeMap<String, String>,
}

pub(crate) fn largest(
    measured: &Measured,
    form: &AnswerForm,
    data: &Data,
    paths: &PhotoPaths,
) -> Vec<NamedError> {
    let named = |(sample, error): (usize, f64)| {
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
        let file = data.files().get(data.train_split().count() + sample);
        let (table, line) = data.test_row(sample).unzip();
        NamedError {
            path: file.and_then(|file| paths.find(file, &["test"])).unwrap_or_default().to_owned(),
            label,
            answer,
            // Without the noise of a subtraction.
            error: format!("{error:.6e}").parse().unwrap_or(error),
            sample,
            table: table.map(shown_path),
            line,
            texts: data.test_texts(sample),
        }
    };
    measured.largest_errors().into_iter().take(MAX_LISTED).map(named).collect()
}

pub(crate) fn csv(errors: &[NamedError], text_columns: &[String]) -> Vec<u8> {
    let mut table = Spreadsheet::new(b',');
    let names = ["path", "label", "answer", "error", "sample", "table", "line"].map(Cow::from);
    table.row(names.into_iter().chain(text_columns.iter().map(|name| Spreadsheet::text(name))));
    let text = |text: &str| Spreadsheet::text(text).into_owned();
    let cell = |value: &Value| value.as_str().map_or_else(|| value.to_string(), text);
    for NamedError { path, label, answer, error, sample, table: file, line, texts } in errors {
        let cells = [
            text(path),
            cell(label),
            cell(answer),
            error.to_string(),
            sample.to_string(),
            file.as_deref().map(text).unwrap_or_default(),
            line.map(|line| line.to_string()).unwrap_or_default(),
        ];
        table.row(
            cells
                .into_iter()
                .chain(text_columns.iter().filter_map(|name| Some(text(texts.get(name)?)))),
        );
    }
    table.finish()
}
