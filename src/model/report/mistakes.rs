//! Mistakes, and the largest errors of labels or a number, by the names of their files, as CSV or JSON.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    data::{Column, Data, FileHash, Source, Spreadsheet, images_below},
    model::{AnswerForm, Measured},
    text::shown_path,
};

/// The paths of a set's photos. A data set knows them only by their hashes.
#[derive(Debug, Default)]
pub(crate) struct PhotoPaths(BTreeMap<FileHash, Vec<String>>);

impl PhotoPaths {
    /// Reads every image of the source. It is empty for a source without image files.
    pub(crate) fn of(source: &Source) -> Self {
        let mut all = Self::default();
        if let Source::Folder { path } = source {
            // A file that has become unreadable only stays without a name.
            drop(images_below(path, &mut |name, bytes| {
                if let Ok(bytes) = bytes {
                    all.0
                        .entry(*blake3::hash(bytes).as_bytes())
                        .or_default()
                        .push(shown_path(&name));
                }
            }));
        }
        all
    }

    /// Whether the source has no other photos than these.
    pub(crate) fn are_all_among(&self, files: &BTreeSet<&FileHash>) -> bool {
        self.0.keys().all(|file| files.contains(file))
    }

    /// The path of a test sample; empty if it has none.
    pub(crate) fn of_test_sample(&self, data: &Data, sample: usize, folders: &[&str]) -> String {
        let file = data.files().get(data.train_split().count() + sample);
        file.and_then(|file| self.find(file, folders)).unwrap_or_default().to_owned()
    }

    /// The path of a file. Of several copies, it is the one below most of these folders.
    pub(crate) fn find(&self, file: &FileHash, folders: &[&str]) -> Option<&str> {
        let best = self.0.get(file)?.iter().min_by_key(|path| {
            folders
                .iter()
                .filter(|folder| !Path::new(path).iter().any(|part| part == **folder))
                .count()
        });
        best.map(String::as_str)
    }
}

/// Where a sample stands in its table. It is empty for other samples.
#[derive(Debug, Default, Serialize)]
pub(crate) struct TableRow {
    /// The file. Scripts rely on the `path` of a row being empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    table: Option<String>,
    /// The line in that file, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    line: Option<usize>,
    /// The free text, by column.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    texts: BTreeMap<String, String>,
}

impl TableRow {
    pub(crate) fn of_test_sample(data: &Data, sample: usize) -> Self {
        let (table, line) = data.test_row(sample).unzip();
        Self { table: table.map(shown_path), line, texts: data.test_texts(sample) }
    }
}

/// An entry of the list that `eval --worst` writes.
pub(crate) trait Listed: Serialize {
    const COLUMNS: &[&str];

    fn cells(&self) -> Vec<String>;
    fn row(&self) -> &TableRow;
}

/// A sample whose answer is not its class.
#[derive(Debug, Serialize)]
pub(crate) struct NamedMistake {
    /// The path of its image; empty for arrays and tables.
    pub(crate) path: String,
    pub(crate) label: String,
    pub(crate) answer: String,
    pub(crate) confidence: f32,
    /// `test` or `train`.
    pub(crate) split: &'static str,
    /// Its place among the test samples, from 0.
    pub(crate) sample: Option<u32>,
    #[serde(flatten)]
    pub(crate) row: TableRow,
}

impl Listed for NamedMistake {
    const COLUMNS: &[&str] = &["path", "label", "answer", "confidence", "split", "sample"];

    fn cells(&self) -> Vec<String> {
        let [label, _] = Spreadsheet::answer(&self.label, 0.0);
        let [answer, confidence] = Spreadsheet::answer(&self.answer, self.confidence);
        let sample = self.sample.map(|sample| sample.to_string()).unwrap_or_default();
        vec![text_cell(&self.path), label, answer, confidence, self.split.to_owned(), sample]
    }

    fn row(&self) -> &TableRow {
        &self.row
    }
}

pub(super) fn text_cell(text: &str) -> String {
    Spreadsheet::text(text).into_owned()
}

/// The list as CSV. Its entries are samples of `data`.
pub(crate) fn csv<T: Listed>(entries: &[T], data: &Data) -> Vec<u8> {
    let text_columns = Column::text_names(data.table());
    let places: &[&str] = if data.test_row(0).is_some() { &["table", "line"] } else { &[] };
    let names = T::COLUMNS.iter().chain(places).copied().map(Cow::from);
    let mut sheet = Spreadsheet::new(b',');
    sheet.row(names.chain(text_columns.iter().map(|name| Spreadsheet::text(name))));
    for entry in entries {
        let TableRow { table, line, texts } = entry.row();
        let mut cells = entry.cells();
        cells.extend(table.as_deref().map(text_cell));
        cells.extend(line.map(|line| line.to_string()));
        cells.extend(text_columns.iter().filter_map(|name| Some(text_cell(texts.get(name)?))));
        sheet.row(cells);
    }
    sheet.finish()
}

pub(crate) fn json(entries: &[impl Listed]) -> Vec<u8> {
    format!("{:#}\n", json!(entries)).into_bytes()
}

/// Nearly every number is a little wrong, so the list would be as long as the test split.
const MAX_LISTED: usize = 10_000;

/// A sample with a large error. The fields are those of a [`NamedMistake`], where that has them.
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

pub(crate) fn largest_errors(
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
