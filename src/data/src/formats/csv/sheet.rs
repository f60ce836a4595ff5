//! A table's samples by row and column, as texts and as numbers.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::OnceLock,
};

use super::{
    dialect::{
        Records,
        parsed::{Expected, Parsed},
    },
    files::{choice::choose, documents},
    number::columns::Numbers,
    readers::{
        self,
        long_file::{LongFile, Threshold},
        table_file::{Content, TableFile},
    },
    vocabulary::{is_missing, loose_name},
};
use crate::{
    column::Column,
    error::{DataError, unreadable},
    limits::memory,
    source::{
        hints::{Hints, TextColumns},
        reading::Watch,
    },
    summary::listed_names,
    text::{shown, shown_path},
};

#[derive(Debug)]
pub(crate) struct Sheet {
    file: PathBuf,
    parsed: Parsed,
    /// Column names. An empty or duplicate name is replaced by the column's number.
    names: Vec<String>,
    by_name: BTreeMap<String, usize>,
    /// By name without case and punctuation; `None` where that fits several.
    by_loose_name: BTreeMap<String, Option<usize>>,
    /// The columns that a model reads as numbers, and the size of those in training.
    sizes: Vec<(usize, f64)>,
    /// Read on first use, so that a table past a limit is refused before its cells are parsed.
    numbers: OnceLock<Vec<Numbers>>,
    /// If set, the rows here are only a sample of this file.
    long: Option<LongFile>,
}

impl Sheet {
    /// Reads a file, or the main table of a folder or an archive. A known `label`, `inputs` and `classes` resolve
    /// ambiguities. With `inputs` its rows are to be answered, so a table to test on comes first.
    pub(super) fn open(
        file: &Path,
        label: Option<&str>,
        inputs: &[Column],
        classes: &[String],
    ) -> Result<Self, DataError> {
        let choice = choose(file, true)?;
        let is_question = !inputs.is_empty();
        // A text may be longer than a block.
        let is_streamed = is_question && Column::texts(inputs).next().is_none();
        let test = choice.tests.first().filter(|_| is_question);
        let expected = Expected { is_question, ..expected(label, inputs, classes) };
        let mut sheet = Self::of(
            test.unwrap_or(&choice.first),
            &expected,
            inputs,
            if is_streamed { Threshold::PREDICTION } else { Threshold::TRAINING },
            &mut |_, _| {},
        )?;
        sheet.parsed.remarks.extend(test.map(|table| format!("read {}", shown_path(table.path()))));
        Ok(sheet)
    }

    /// The .txt files at `path`, if there are any, in a column of this name.
    pub(super) fn from_documents(path: &Path, column: &str) -> Result<Option<Self>, DataError> {
        let Some(table) = documents::unlabelled(path, column)? else { return Ok(None) };
        let mut sheet =
            Self::of(&table, &Expected::default(), &[], Threshold::TRAINING, &mut |_, _| {})?;
        if sheet.rows() == 1 && sheet.cell(0, 1).contains('\n') {
            sheet.parsed.remarks.push(format!(
                "read as one text (for one on each line, begin with the line `{}`)",
                shown(column)
            ));
        }
        Ok(Some(sheet))
    }

    /// Reads a table of a set.
    pub(super) fn read(
        table: &TableFile,
        label: Option<&str>,
        inputs: &[Column],
        hints: &Hints,
        threshold: Threshold,
        watch: &mut Watch<'_>,
    ) -> Result<Self, DataError> {
        let mut expected = Expected {
            finds_text: hints.text == TextColumns::Detected,
            label: hints.label.as_deref(),
            rules: hints.rules,
            ignored: &hints.ignored,
            ..expected(label, inputs, &hints.classes)
        };
        if let TextColumns::Named(names) = &hints.text {
            expected.names.extend(names.iter().map(String::as_str));
        }
        Self::of(table, &expected, inputs, threshold, watch)
    }

    /// Reads a list of labels.
    pub(crate) fn of_list(file: &Path, bytes: &[u8]) -> Result<Self, DataError> {
        let content = Content::unpacked(file, bytes.to_vec(), bytes.len() as u64)?;
        let expected = Expected { is_list: true, ..Expected::default() };
        Ok(Self::named(file, readers::parse(file, content, &expected, &mut |_, _| {})?))
    }

    fn of(
        table: &TableFile,
        expected: &Expected<'_>,
        inputs: &[Column],
        threshold: Threshold,
        watch: &mut Watch<'_>,
    ) -> Result<Self, DataError> {
        let (long, sample) = LongFile::survey(table, expected, threshold, watch)?.unzip();
        let parsed = sample
            .map_or_else(|| readers::parse(table.path(), table.content()?, expected, watch), Ok)?;
        let sheet = Self::named(table.path(), parsed);
        let size = |input: &Column| {
            Some((sheet.find(input.name.trim_end())?, input.mean.abs().max(input.deviation)))
        };
        let fields = Column::fields(inputs).map(|(input, _)| input);
        let sizes = fields.filter(|input| input.text.is_none()).filter_map(size).collect();
        Ok(Self { sizes, long, ..sheet })
    }

    /// Gives each column a name of its own.
    fn named(file: &Path, parsed: Parsed) -> Self {
        let mut names = Vec::new();
        let mut by_name = BTreeMap::new();
        let mut by_loose_name = BTreeMap::new();
        let written: BTreeSet<&String> = parsed.header.iter().collect();
        for (column, name) in parsed.header.iter().enumerate() {
            let is_new = !name.is_empty() && !by_name.contains_key(name);
            let mut name = if is_new { name.clone() } else { (column + 1).to_string() };
            if !is_new && written.contains(&name) {
                name = format!("column {name}");
            }
            by_name.entry(name.clone()).or_insert(column);
            by_loose_name
                .entry(loose_name(&name))
                .and_modify(|column| *column = None)
                .or_insert(Some(column));
            names.push(name);
        }
        Self {
            file: file.to_owned(),
            parsed,
            names,
            by_name,
            by_loose_name,
            sizes: Vec::new(),
            numbers: OnceLock::new(),
            long: None,
        }
    }

    pub(super) fn is_sample(&self) -> bool {
        self.long.is_some()
    }

    /// The rows of the file, of which [`Sheet::rows`] may be a sample.
    pub(super) fn all_rows(&self) -> usize {
        self.long.as_ref().map_or(self.rows(), LongFile::rows)
    }

    /// Passes on all rows of the file, in sheets with the columns and notations of this one.
    pub(super) fn each_block<E: From<DataError>>(
        &self,
        mut each: impl FnMut(&Self) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(long) = &self.long else { return each(self) };
        long.each_block(|block| each(&self.with_rows(block, 0..self.names.len())))
    }

    /// A sheet of one of its columns, with these lines and cells.
    pub(super) fn with_cells(&self, column: usize, cells: &[(usize, String)]) -> Self {
        let mut records = Records::default();
        cells.iter().for_each(|(line, cell)| records.push_row(*line, [cell.as_str()].into_iter()));
        self.with_rows(Parsed::of_rows(Vec::new(), records, b','), column..column + 1)
    }

    fn with_rows(&self, rows: Parsed, columns: std::ops::Range<usize>) -> Self {
        let numbers =
            Numbers::like(&self.read_numbers(&mut |_, _| {})[columns.clone()], &rows).into();
        Self {
            numbers,
            ..Self::named(&self.file, Parsed { header: self.names[columns].to_vec(), ..rows })
        }
    }

    /// Checks that there is memory for its numbers, and so many bytes for each row.
    pub(super) fn require_memory(&self, row_bytes: usize) -> Result<(), DataError> {
        let bytes = Numbers::bytes(self.rows() * self.names.len()) + self.rows() * row_bytes;
        memory::require(bytes as u64).map_err(unreadable(&self.file))
    }

    /// Parses the numbers of all columns, unless that has been done.
    #[inline]
    pub(super) fn read_numbers(&self, watch: &mut Watch<'_>) -> &[Numbers] {
        self.numbers.get_or_init(|| Numbers::of(&self.parsed, &self.sizes, watch))
    }

    pub(super) fn has_percent_signs(&self, column: usize) -> bool {
        self.read_numbers(&mut |_, _| {})[column].notation.is_percent()
    }

    /// The column that the file itself names as the label.
    pub(super) fn declared_label(&self) -> Option<usize> {
        self.parsed.label
    }

    /// Room for the encoded inputs of its rows.
    pub(super) fn reserved(&self, bytes: usize) -> Result<Vec<u8>, DataError> {
        memory::reserved(bytes).map_err(unreadable(&self.file))
    }

    pub(super) fn file(&self) -> &Path {
        &self.file
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.names
    }

    /// The header as it is written, if there is one.
    pub(crate) fn header(&self) -> Option<&[String]> {
        Some(&self.parsed.header[..]).filter(|cells| cells.iter().any(|cell| !cell.is_empty()))
    }

    pub(super) fn separator(&self) -> Option<u8> {
        self.parsed.separator
    }

    /// Remarks on its encoding and on skipped rows.
    pub(crate) fn layout_remarks(&self) -> &[String] {
        &self.parsed.remarks
    }

    /// Remarks on guesses and skipped rows.
    pub(super) fn remarks(&self) -> Vec<String> {
        let mut columns = self.read_numbers(&mut |_, _| {}).iter().zip(&self.names);
        let guess = columns.find_map(|(numbers, name)| {
            let (cell, value) = numbers.notation.guess()?;
            Some(format!("`{cell}` in `{}` is read as {value}", shown(name)))
        });
        self.parsed.remarks.iter().cloned().chain(guess).collect()
    }

    pub(crate) fn rows(&self) -> usize {
        self.parsed.samples.len()
    }

    /// The text of a cell, without the spaces around it.
    #[inline]
    pub(crate) fn cell(&self, row: usize, column: usize) -> &str {
        self.parsed.records.cell(self.parsed.samples[row], column)
    }

    pub(super) fn cells(&self, column: usize) -> impl Iterator<Item = &str> + Clone {
        (0..self.rows()).map(move |row| self.cell(row, column))
    }

    /// The cells of a row beyond the last column that are not empty.
    pub(super) fn surplus(&self, row: usize) -> impl Iterator<Item = &str> {
        let columns = self.names.len()..self.width(row);
        columns.map(move |column| self.cell(row, column)).filter(|cell| !cell.is_empty())
    }

    /// The number of cells that a row has in the file.
    pub(super) fn width(&self, row: usize) -> usize {
        self.parsed.records.width(self.parsed.samples[row])
    }

    /// The text of an input's cell; empty if the value is missing.
    pub(super) fn text(&self, row: usize, column: usize) -> &str {
        Some(self.cell(row, column)).filter(|cell| !is_missing(cell)).unwrap_or_default()
    }

    /// A look-up; fastest down a column, in the order of the rows.
    #[inline]
    pub(super) fn number(&self, row: usize, column: usize) -> Option<f64> {
        self.read_numbers(&mut |_, _| {})[column].at(row, || self.cell(row, column))
    }

    /// The column of this name, or the only one that differs from it in case and punctuation alone.
    pub(super) fn find(&self, name: &str) -> Option<usize> {
        self.by_name.get(name).copied().or_else(|| *self.by_loose_name.get(&loose_name(name))?)
    }

    /// As [`Sheet::find`], with an error that lists the columns.
    pub(super) fn column(&self, name: &str) -> Result<usize, DataError> {
        self.find(name).ok_or_else(|| {
            let name = shown(name);
            let names = listed_names(&self.names);
            self.error_at(
                None,
                None,
                format!("there is no column `{name}`; the columns are {names}"),
            )
        })
    }

    pub(super) fn error_at(
        &self,
        row: Option<usize>,
        column: Option<usize>,
        reason: String,
    ) -> DataError {
        let line = row.map(|row| format!(", line {}", self.line(row)));
        let column = column.map(|column| format!(", column `{}`", shown(&self.names[column])));
        let place = [line, column].into_iter().flatten().collect();
        DataError::Table { file: self.file.clone(), place, reason }
    }

    /// The line of a row in the file, from 1.
    pub(super) fn line(&self, row: usize) -> usize {
        self.parsed.records.line(self.parsed.samples[row])
    }
}

fn expected<'a>(
    label: Option<&'a str>,
    inputs: &'a [Column],
    classes: &'a [String],
) -> Expected<'a> {
    let texts =
        Column::before_texts(inputs).iter().filter_map(|input| input.text.as_ref()).chain(classes);
    Expected {
        names: Column::by_source(inputs).map(Column::source).chain(label).collect(),
        texts: texts.map(String::as_str).collect(),
        are_numbered: !inputs.is_empty()
            && inputs.iter().all(|input| input.name.parse::<usize>().is_ok()),
        ..Expected::default()
    }
}
