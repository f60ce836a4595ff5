//! Parses a list of labels into rows of cells: CSV, plain lines, JSON Lines or JSON.

use std::{borrow::Cow, collections::BTreeMap};

use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use csv::{ReaderBuilder, StringRecord, Trim};
use encoding_rs::Encoding;
use serde_json::Value;

use crate::limits::MAX_SAMPLES;

const MAX_ROWS: usize = 2 * MAX_SAMPLES;
const MAX_COLUMNS: usize = 1024;
/// Cells, counting those that short rows lack.
const MAX_CELLS: usize = 1 << 25;
/// Bytes of one JSON value, which takes many times as much once it is parsed.
const MAX_JSON: usize = 16 << 20;
/// Bytes from which an encoding is guessed.
const MAX_GUESSED: usize = 1 << 20;

const TOO_LARGE: &str = "is too large for a list of labels";

/// Rows of cells. The first may be a header.
#[derive(Default)]
pub(super) struct Table {
    pub(super) rows: Vec<StringRecord>,
    pub(super) columns: usize,
}

impl Table {
    /// An error completes the sentence "FILE ...".
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, &'static str> {
        let text = decoded(bytes);
        let text = text.trim_start_matches(['\r', '\n']);
        if text.trim_start().starts_with(['{', '[']) {
            Self::of_json(text)
        } else {
            Self::of_csv(text)
        }
    }

    fn push(&mut self, row: StringRecord) -> Result<(), &'static str> {
        self.columns = self.columns.max(row.len());
        self.rows.push(row);
        let rows = self.rows.len();
        let fits =
            rows <= MAX_ROWS && self.columns <= MAX_COLUMNS && rows * self.columns <= MAX_CELLS;
        if fits { Ok(()) } else { Err(TOO_LARGE) }
    }

    fn of_csv(text: &str) -> Result<Self, &'static str> {
        // Excel may name the separator in a line of its own.
        let text =
            text.strip_prefix("sep=").and_then(|it| it.split_once('\n')).map_or(text, |it| it.1);
        let (first, mut table) = (text.lines().next().unwrap_or_default(), Self::default());
        let count = |sign: &u8| first.bytes().filter(|it| it == sign).count();
        let Some(separator) = b"|,;\t".iter().copied().filter(|it| count(it) > 0).max_by_key(count)
        else {
            for line in text.lines().map(str::trim).filter(|it| !it.is_empty()) {
                let (name, label) = line.split_once(' ').unwrap_or((line, ""));
                table.push(vec![name, label.trim()].into())?;
            }
            return Ok(table);
        };
        let mut reader = ReaderBuilder::new();
        reader.delimiter(separator).has_headers(false).flexible(true).trim(Trim::All);
        for row in reader.from_reader(text.as_bytes()).records() {
            // A copy of the cells, as a record keeps the room of the longest row before it.
            table.push(row.map_err(|_| "is no valid CSV")?.iter().collect())?;
        }
        Ok(table)
    }

    /// Objects, one a line or in an array; or one object that maps names to labels.
    fn of_json(text: &str) -> Result<Self, &'static str> {
        let first = text.lines().next().unwrap_or_default();
        let are_lines = text.trim_end().len() > first.len() && json(first).is_ok();
        let mut table = Self { rows: vec![StringRecord::new()], columns: 0 };
        let mut columns = BTreeMap::new();
        let mut add = |value: Value| {
            let Value::Object(object) = value else { return Ok(()) };
            let mut cells = Vec::new();
            for (key, value) in object {
                let next = columns.len();
                let at = *columns.entry(key).or_insert(next);
                cells.resize(cells.len().max(at + 1), String::new());
                cells[at] = cell(&value);
            }
            table.push(cells.into())
        };
        if are_lines {
            text.lines().filter(|it| !it.trim().is_empty()).try_for_each(|it| add(json(it)?))?;
        } else {
            match json(text)? {
                Value::Array(objects) => objects.into_iter().try_for_each(add)?,
                one if one.get("file_name").is_some() => add(one)?,
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
                Value::Object(pairs) => {
                    pairs.into_iter().try_for_each(|(file, it)| {
                        add(serde_json::json!({"file": file, "label": it}))
                    })?;
                }
            }
        }
        let mut names: Vec<_> = columns.into_iter().collect();
        names.sort_by_key(|it| it.1);
        table.rows[0] = names.iter().map(|it| &it.0).collect();
        Ok(table)
    }
}

fn json(text: &str) -> Result<Value, &'static str> {
    if text.len() > MAX_JSON {
        return Err(TOO_LARGE);
    }
    serde_json::from_str(text).map_err(|_| "is no valid JSON")
}

/// Objects, such as the boxes around things, are no labels.
fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.trim().to_owned(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::Array(items) => {
            items.iter().map(cell).filter(|it| !it.is_empty()).collect::<Vec<_>>().join("|")
        }
        Value::Null | Value::Object(_) => String::new(),
    }
}

fn decoded(bytes: &[u8]) -> Cow<'_, str> {
    let encoding = match Encoding::for_bom(bytes) {
        Some((marked, _)) => marked,
        None if std::str::from_utf8(bytes).is_ok() => encoding_rs::UTF_8,
        None => {
            let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
            detector.feed(&bytes[..bytes.len().min(MAX_GUESSED)], false);
            detector.guess(None, Utf8Detection::Deny)
        }
    };
    encoding.decode(bytes).0
}
