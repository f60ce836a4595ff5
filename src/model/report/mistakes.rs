//! Mistakes by the names of their files, as CSV or JSON.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use serde::Serialize;

use crate::{
    data::{FileHash, Source, Spreadsheet, images_below},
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

    /// The path of a file. Of several copies, it is the one below most of these folders.
    pub(crate) fn find(&self, file: &FileHash, folders: &[&str]) -> Option<&str> {
        let missing = |path: &&String| {
            let is_above = |folder: &str| Path::new(path).iter().any(|part| part == folder);
            folders.iter().filter(|folder| !is_above(folder)).count()
        };
        self.0.get(file)?.iter().min_by_key(missing).map(String::as_str)
    }
}

/// A sample whose answer is not its label.
#[derive(Debug, Serialize)]
pub(crate) struct NamedMistake {
    /// Of its image or its table; empty for arrays.
    pub(crate) path: String,
    pub(crate) label: String,
    pub(crate) answer: String,
    pub(crate) confidence: f32,
    /// `test` or `train`.
    pub(crate) split: &'static str,
    /// Its place among the test samples, from 0.
    pub(crate) sample: Option<u32>,
    /// The file of a table's row. Scripts rely on its `path` being empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) table: Option<String>,
    /// The line of a table's row, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) line: Option<usize>,
    /// The free text of a table's row, by column.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) texts: BTreeMap<String, String>,
}

pub(crate) fn csv(mistakes: &[NamedMistake], has_lines: bool, text_columns: &[String]) -> Vec<u8> {
    let mut table = Spreadsheet::new(b',');
    table.row(
        ["path", "label", "answer", "confidence", "split", "sample"]
            .into_iter()
            .chain(["table", "line"].into_iter().filter(|_| has_lines))
            .map(Cow::from)
            .chain(text_columns.iter().map(|name| Spreadsheet::text(name))),
    );
    for NamedMistake { path, label, answer, confidence, split, sample, table: file, line, texts } in
        mistakes
    {
        let [label, _] = Spreadsheet::answer(label, 0.0);
        let [answer, confidence] = Spreadsheet::answer(answer, *confidence);
        let sample = sample.map(|sample| sample.to_string()).unwrap_or_default();
        let cells = [
            Spreadsheet::text(path).into_owned(),
            label,
            answer,
            confidence,
            (*split).to_owned(),
            sample,
        ];
        let file = file.as_ref().map(|file| Spreadsheet::text(file).into_owned());
        let texts = text_columns
            .iter()
            .filter_map(|name| texts.get(name))
            .map(|text| Spreadsheet::text(text).into_owned());
        table.row(
            cells.into_iter().chain(file).chain(line.map(|line| line.to_string())).chain(texts),
        );
    }
    table.finish()
}

pub(crate) fn json(mistakes: &[NamedMistake]) -> Vec<u8> {
    format!("{:#}\n", serde_json::json!(mistakes)).into_bytes()
}
