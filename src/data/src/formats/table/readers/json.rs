//! JSON Lines, and a JSON array of objects: an object is a row, and its keys are columns.
//!
//! Numbers keep their spelling, so that a row has the hash that it has in CSV.

use std::{
    borrow::Cow,
    collections::{BTreeSet, HashMap},
    fmt,
    path::Path,
};

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;

use super::grid::Grid;
use crate::{
    cancelled::TryWatch,
    error::{DataError, start_of},
    formats::table::dialect::parsed::{
        ColumnType, Expected, MAX_ROWS, Parsed, REPORTED_ROWS, SPLIT, WHOLE, refused, refused_at,
        too_many_columns,
    },
    label::{
        targets::Task,
        vocabulary::{label_rank, may_name_label, may_name_label_or_text},
    },
    limits::MAX_PIXELS,
    summary::{counted, listed_names},
    text::shown,
};

const FLAT_ROWS: &str = "write one flat object for each row, as pandas does with to_json(FILE, \
                         orient=\"records\", lines=True), or save the table as CSV";

/// How far nested objects are searched for a label.
const SEARCHED_ROWS: usize = 20;
const SEARCHED_DEPTH: usize = 8;

/// Whether a text begins as JSON does. A header such as `[mm],[kg]` does not.
pub(super) fn is_json(text: &str) -> bool {
    let text = text.trim_start();
    match text.split_at_checked(1) {
        Some(("{", rest)) => rest.trim_start().starts_with(['"', '}']),
        Some(("[", rest)) => {
            rest.trim_start().starts_with(['{', '['])
                || serde_json::from_str::<&RawValue>(text.lines().next().unwrap_or_default())
                    .is_ok()
        }
        _ => false,
    }
}

pub(super) fn parse(
    file: &Path,
    text: &str,
    expected: &Expected,
    watch: &mut TryWatch<'_>,
) -> Result<Parsed, DataError> {
    let text = &*without_non_numbers(text);
    let mut table = Objects::new(file, text.len(), expected);
    if expected.is_list
        && text.trim_start().starts_with('{')
        && let Ok(Parts(pairs)) = serde_json::from_str(text)
        && pairs.iter().step_by(2).all(|key| key.get() != "\"file_name\"")
    {
        return table.of_pairs(&pairs);
    }

    let mut line = 1;
    let mut counted_to = 0;
    for value in serde_json::Deserializer::from_str(text).into_iter::<&RawValue>() {
        let value = value.map_err(|error| invalid(file, &error))?;
        let rows = if value.get().starts_with('[') {
            serde_json::from_str::<Parts<'_>>(value.get()).map_err(|error| invalid(file, &error))?.0
        } else {
            vec![value]
        };
        for row in rows.into_iter().map(RawValue::get) {
            // Raw values are slices of the text.
            let at = row.as_ptr().addr() - text.as_ptr().addr();
            line += memchr::memchr_iter(b'\n', &text.as_bytes()[counted_to..at]).count();
            counted_to = at;
            if !row.starts_with('{') {
                let reason = format!("this JSON value is not an object; {FLAT_ROWS}");
                return Err(refused_at(file, line, reason));
            }
            table.add(
                line,
                &serde_json::from_str::<Parts<'_>>(row).map_err(|error| invalid(file, &error))?.0,
            )?;
            if table.rows.is_multiple_of(REPORTED_ROWS) {
                watch(at / text.len().div_ceil(SPLIT), WHOLE)?;
            }
        }
    }
    table.finish()
}

fn invalid(file: &Path, error: &serde_json::Error) -> DataError {
    let error = start_of(&error.to_string());
    refused(file, format!("it is not valid JSON ({error}); mend it there, or fetch it again"))
}

/// The rows that have been read.
struct Objects<'a> {
    file: &'a Path,
    expected: &'a Expected,
    grid: Grid<'a>,
    rows: usize,
    /// The keys as they first came, and the number of each.
    keys: Vec<Cow<'a, str>>,
    numbers: HashMap<Cow<'a, str>, usize>,
    /// The numbers of the keys in the order of the columns.
    order: Vec<usize>,
    /// The keys that have a list or an object somewhere.
    nested: BTreeSet<usize>,
    /// The keys that have a list which stays a cell, as in `"labels": ["cat"]`.
    listed: BTreeSet<usize>,
    /// The keys that have another value than a string somewhere.
    unquoted: BTreeSet<usize>,
    /// The path of a key within an object, if that is named like a label or a text.
    hidden: Option<String>,
    /// A list that stays a cell is shorter than this.
    item_limit: usize,
}

impl<'a> Objects<'a> {
    fn new(file: &'a Path, length: usize, expected: &'a Expected) -> Self {
        Self {
            file,
            expected,
            grid: Grid::new(file, length),
            rows: 0,
            keys: Vec::new(),
            numbers: HashMap::new(),
            order: Vec::new(),
            nested: BTreeSet::new(),
            listed: BTreeSet::new(),
            unquoted: BTreeSet::new(),
            hidden: None,
            item_limit: if expected.is_list || expected.task == Task::Multilabel {
                usize::MAX
            } else {
                2
            },
        }
    }

    fn add(&mut self, line: usize, parts: &[&'a RawValue]) -> Result<(), DataError> {
        self.grid.begin_row(line)?;
        self.rows += 1;
        let mut before = None;
        for [key, value] in parts.as_chunks().0 {
            let column = self.column(unquoted(key.get()), before)?;
            before = Some(column);
            self.push(column, value)?;
        }
        Ok(())
    }

    fn push(&mut self, column: usize, value: &RawValue) -> Result<(), DataError> {
        if self.rows <= SEARCHED_ROWS && self.hidden.is_none() {
            self.hidden = hidden_key(value, 0).map(|path| format!("{}{path}", self.keys[column]));
        }
        match value.get().as_bytes() {
            [b'[', ..] if !self.nested.contains(&column) => self.push_list(column, value.get())?,
            [b'{' | b'[', ..] => drop(self.nested.insert(column)),
            b"null" => return Ok(()),
            br#""inf""# | br#""-inf""# => self.grid.push(column, &unquoted(value.get()), true)?,
            [b'"', ..] => return self.grid.push(column, &unquoted(value.get()), false),
            bare => self.grid.push(column, value.get(), !bare.ends_with(b"e"))?,
        }
        self.unquoted.insert(column);
        Ok(())
    }

    fn push_list(&mut self, column: usize, list: &str) -> Result<(), DataError> {
        const OPENINGS: [char; 2] = ['[', '{'];
        let keeps_types = !self.expected.is_untyped;
        let Parts(items) = serde_json::from_str(list).unwrap_or(Parts(Vec::new()));
        let items = Vec::from_iter(items.into_iter().map(RawValue::get));
        let is_deep = if keeps_types {
            items.iter().any(|item| item.starts_with(OPENINGS))
        } else {
            list[1..].contains(OPENINGS)
        };
        if is_deep || items.len() >= self.item_limit {
            self.nested.insert(column);
            return Ok(());
        }

        self.listed.insert(column);
        // With an unknown item, the labels are unknown.
        if keeps_types && items.contains(&"null") {
            return Ok(());
        }
        if self.expected.keeps_lists() || (keeps_types && items.len() > 1) {
            return self.grid.push(column, &format!("[{}]", items.join(",")), false);
        }
        if items.is_empty() {
            return Ok(());
        }
        let items = items
            .iter()
            .map(|item| if item.starts_with('"') { unquoted(item) } else { (*item).into() });
        self.grid.push(column, &Vec::from_iter(items).join("|"), false)
    }

    /// The table of one object that maps the names of files to their labels.
    fn of_pairs(mut self, pairs: &[&'a RawValue]) -> Result<Parsed, DataError> {
        let name_column = self.column("file".into(), None)?;
        let label_column = self.column("label".into(), Some(name_column))?;
        for [name, label] in pairs.as_chunks().0 {
            self.rows += 1;
            self.grid.begin_row(self.rows)?;
            self.push(name_column, name)?;
            self.push(label_column, label)?;
        }
        self.finish()
    }

    /// The number of a key. A new one goes behind the key `before` it, so that the last column stays the last
    /// when the first rows lack a value.
    fn column(&mut self, key: Cow<'a, str>, before: Option<usize>) -> Result<usize, DataError> {
        let usual = before.map_or(0, |column| column + 1);
        let new = self.keys.len();
        if self.keys.get(usual) == Some(&key) {
            return Ok(usual);
        }
        if let Some(known) = self.numbers.get(&key) {
            return Ok(*known);
        }
        if new == MAX_PIXELS {
            return Err(too_many_columns(self.file));
        }

        let previous = self.order.iter().rposition(|column| Some(*column) == before);
        self.order.insert(previous.map_or(0, |position| position + 1), new);
        self.keys.push(key.clone());
        self.numbers.insert(key, new);
        Ok(new)
    }

    fn finish(mut self) -> Result<Parsed, DataError> {
        let expected = self.expected;
        let keeps_types = !expected.is_untyped;
        let name = |column: &usize| self.keys[*column].trim().to_owned();
        // Only a label is taken out of its list: in other rows, an input may have more items.
        let last_flat = self.order.iter().rfind(|column| !self.nested.contains(column)).copied();
        let takes_last = expected.task == Task::Multilabel
            && expected.label.is_none()
            && expected.names.len() == expected.text_names.len()
            && self.order.iter().all(|column| label_rank(&name(column)) != Some(0));
        let is_label = |column: &usize| {
            expected.is_list
                || expected.needs(&name(column))
                || label_rank(&name(column)).is_some()
                || (takes_last && last_flat == Some(*column))
                || (self.order.last() == Some(column) && may_name_label(&name(column)))
        };
        let filled = self.grid.filled_columns();
        self.nested.extend(
            self.listed
                .iter()
                .filter(|column| !is_label(column) || filled.binary_search(column).is_err()),
        );
        let nested: Vec<String> = self.nested.iter().map(name).collect();
        self.order.retain(|column| !self.nested.contains(column));

        // Without its label, another column would be learnt by mistake.
        let header = Vec::from_iter(self.order.iter().map(name));
        let has_label = header.iter().any(|name| label_rank(name) == Some(0));
        let is_guessed = expected.names.len() == expected.text_names.len()
            && !expected.is_question
            && !has_label;
        let needed = nested.iter().find(|name| {
            expected.names.contains(name) || (is_guessed && label_rank(name) == Some(0))
        });
        let needed = if keeps_types { expected.missed(&header, &nested) } else { needed };
        let is_wrapped =
            self.order.is_empty() || (self.rows == 1 && !expected.is_question && !expected.is_list);
        if let Some(name) = needed.or(nested.first())
            && (needed.is_some() || is_wrapped)
        {
            let mut reason = format!("`{}` holds JSON lists or objects; {FLAT_ROWS}", shown(name));
            if needed.is_some() && !expected.is_question {
                if expected.task.is_classification() {
                    reason +=
                        "; if they are several labels, learn them as such (--task multilabel)";
                }
                reason += "; or learn another column (--target COLUMN)";
            }
            return Err(refused(self.file, reason));
        }

        if let Some(reason) = self.hidden.and_then(|path| expected.doubt_of_nested(&header, &path))
        {
            return Err(refused(self.file, reason));
        }
        if self.order.is_empty() {
            return Err(refused(self.file, format!("it is JSON without rows; {FLAT_ROWS}")));
        }
        let nulls = expected.nulls(&header, |at| self.listed.contains(&self.order[at]));
        let mut parsed = Parsed::of_rows(header, self.grid.records(&self.order, &nulls)?, b',');
        parsed.types = self.grid.numeric(&self.order);
        // Without any number, the writer may have quoted them all.
        if keeps_types && !parsed.types.is_empty() {
            for (at, column) in self.order.iter().enumerate() {
                if !self.unquoted.contains(column) && filled.binary_search(column).is_ok() {
                    parsed.types.insert(at, ColumnType::Text);
                }
            }
        }
        if !nested.is_empty() {
            let keys = counted(nested.len(), "key");
            let names = listed_names(&nested);
            parsed.remarks.push(format!("{keys} with JSON lists or objects left out: {names}"));
        }
        Ok(parsed)
    }
}

/// The path, such as `.result.label`, of a key within `value` that is named like a label or a text.
fn hidden_key(value: &RawValue, depth: usize) -> Option<String> {
    let text = value.get();
    if depth == SEARCHED_DEPTH || !text.starts_with(['{', '[']) {
        return None;
    }
    let Parts(parts) = serde_json::from_str(text).ok()?;
    if text.starts_with('[') {
        return hidden_key(parts.first()?, depth + 1);
    }
    parts.as_chunks().0.iter().find_map(|[key, value]| {
        let key = unquoted(key.get());
        let is_telling = may_name_label_or_text(&key);
        let rest = hidden_key(value, depth + 1).or(is_telling.then(String::new))?;
        Some(format!(".{key}{rest}"))
    })
}

/// The text of a JSON string. One with an escape that stands for no character stays as it is written.
fn unquoted(string: &str) -> Cow<'_, str> {
    let inner = string.get(1..string.len().saturating_sub(1)).unwrap_or_default();
    if inner.contains('\\') {
        serde_json::from_str::<String>(string).map_or(Cow::Borrowed(inner), Cow::Owned)
    } else {
        Cow::Borrowed(inner)
    }
}

/// Python writes `NaN` and `Infinity`, which JSON lacks. They become `null` and a string.
fn without_non_numbers(text: &str) -> Cow<'_, str> {
    if !text.contains("NaN") && !text.contains("Infinity") {
        return Cow::Borrowed(text);
    }
    let bytes = text.as_bytes();

    let mut valid = String::new();
    let mut at = 0;
    let mut copied = 0;
    let mut is_quoted = false;
    while let Some(byte) = bytes.get(at) {
        let mut words = ["NaN", "Infinity", "-Infinity"].into_iter();
        let word = words.find(|word| !is_quoted && bytes[at..].starts_with(word.as_bytes()));
        if let Some(word) = word {
            let spelt = match word {
                "Infinity" => "\"inf\"",
                "-Infinity" => "\"-inf\"",
                _ => "null",
            };
            valid.extend([&text[copied..at], spelt]);
            copied = at + word.len();
        }
        is_quoted ^= *byte == b'"';
        at += word.map_or(1 + usize::from(is_quoted && *byte == b'\\'), str::len);
    }
    Cow::Owned(valid + &text[copied..])
}

/// The items of an array, or the keys and values of an object in turn.
struct Parts<'a>(Vec<&'a RawValue>);

impl<'a> Deserialize<'a> for Parts<'a> {
    fn deserialize<D: Deserializer<'a>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(Self(Vec::new()))
    }
}

/// Each stops just beyond its bound, which the table then names.
impl<'a> Visitor<'a> for Parts<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array or an object")
    }

    fn visit_seq<A: SeqAccess<'a>>(mut self, mut items: A) -> Result<Self, A::Error> {
        while let Some(item) = items.next_element()? {
            self.0.extend((self.0.len() <= MAX_ROWS).then_some::<&RawValue>(item));
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = entries.next_entry::<&RawValue, &RawValue>()? {
            if self.0.len() <= 2 * MAX_ROWS {
                self.0.extend([key, value]);
            }
        }
        Ok(self)
    }
}
