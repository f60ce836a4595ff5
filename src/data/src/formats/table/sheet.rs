//! A table's samples by row and column, as texts and as numbers.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::OnceLock,
};

use super::{
    dialect::{
        Records,
        account::{LeftOut, Omission, Reason, Selection},
        parsed::{ColumnType, Expected, Parsed, refused},
    },
    missing,
    number::{Numbers, Priors},
    positions,
    readers::{
        self,
        long_file::{LongFile, Threshold},
        table_file::{Content, Table},
    },
};
use crate::{
    cancelled::{Cancelled, TryWatch},
    column::Column,
    error::{DataError, unreadable},
    label::{
        columns::{Cells, OneHot},
        vocabulary::{is_missing, is_spreadsheet_error, loose_name},
    },
    limits::memory,
    source::{
        declarations::{Declarations, EVERY_COLUMN, missing_parts},
        hints::Hints,
    },
    summary::listed_names,
    text::shown,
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
    sizes: Vec<(String, f64)>,
    declared: Declarations,
    /// The records as the file has them, if `parsed` lacks the values that are declared to be missing.
    written: Option<Records>,
    /// As in [`Expected`].
    is_untyped: bool,
    /// Read on first use, so that a table past a limit is refused before its cells are parsed.
    numbers: OnceLock<Vec<Numbers>>,
    /// If set, the rows here are only a sample of this file.
    long: Option<LongFile>,
    /// The columns of that file which are one column here.
    one_hot: Option<OneHot>,
    /// Whether each row is a text file, which its first cell names. The user has never seen such columns.
    has_documents: bool,
}

impl Sheet {
    pub(super) fn from_documents(path: &Path, parsed: Parsed) -> Self {
        Self { has_documents: true, ..Self::named(path, parsed) }
    }

    /// Reads a list of labels.
    pub(crate) fn of_list(file: &Path, bytes: &[u8], hints: &Hints) -> Result<Self, DataError> {
        let content = Content::unpacked(file, bytes.to_vec(), bytes.len() as u64)?;
        let expected = Expected::for_list(hints);
        let parsed = readers::parse(file, content, &expected, &mut |_, _| Ok(()))?;
        Self::new(file, parsed, &expected, &[])
    }

    /// `inputs` are those of a model, if the table is read for one.
    pub(super) fn read(
        table: &Table,
        expected: &Expected,
        inputs: &[Column],
        threshold: Threshold,
        watch: &mut TryWatch<'_>,
    ) -> Result<Self, DataError> {
        let (long, sample) = LongFile::survey(table, expected, threshold, watch)?.unzip();
        let parsed = sample.map_or_else(|| readers::parse_table(table, expected, watch), Ok)?;
        Ok(Self { long, ..Self::new(table.path(), parsed, expected, inputs)? })
    }

    /// `inputs` are those of a model, if the rows are read for one.
    pub(super) fn new(
        file: &Path,
        parsed: Parsed,
        expected: &Expected,
        inputs: &[Column],
    ) -> Result<Self, DataError> {
        let names =
            positions::names(&parsed, expected, inputs).map_err(|reason| refused(file, reason))?;
        let mut sizes = Vec::from_iter(expected.target_size.clone());
        for (input, _) in Column::fields(inputs) {
            if input.text.is_none() {
                sizes.push((
                    input.name.trim_end().to_owned(),
                    input.mean.abs().max(input.deviation),
                ));
            }
        }
        let sheet =
            Self { sizes, is_untyped: expected.is_untyped, ..Self::named_as(file, parsed, &names) };
        Ok(sheet.with_declared(&expected.declared))
    }

    fn with_declared(mut self, declared: &Declarations) -> Self {
        if !declared.missing.is_empty() {
            let known = missing::replaced(&self.parsed, &declared.missing, |name| self.find(name));
            self.written = Some(std::mem::replace(&mut self.parsed.records, known));
        }
        Self { declared: declared.clone(), ..self }
    }

    /// Fails if the user has declared something of a column that is not here.
    pub(super) fn check_declared(&self) -> Result<(), DataError> {
        let of_missing = self.declared.missing.iter().filter_map(|item| missing_parts(item).0);
        let numeric = self.declared.numeric.iter().filter(|name| *name != EVERY_COLUMN);
        for name in
            self.declared.categorical.iter().chain(numeric).map(String::as_str).chain(of_missing)
        {
            self.column(name)?;
        }
        Ok(())
    }

    /// Whether the user says that a column has categories.
    pub(super) fn is_named_categorical(&self, column: usize) -> bool {
        self.declared.categorical.iter().any(|name| self.find(name) == Some(column))
    }

    /// Whether the user says by its name that a column has measurements.
    pub(super) fn is_named_numeric(&self, column: usize) -> bool {
        self.declared.numeric.iter().any(|name| self.find(name) == Some(column))
    }

    /// Whether the numbers of a column are to be an input, whatever they look like.
    pub(super) fn is_numeric(&self, column: usize) -> bool {
        let has_numbers = || {
            self.declared_type(column).is_none_or(|kind| kind == ColumnType::Number)
                && (0..self.rows()).all(|row| {
                    self.number(row, column).is_some() || self.text(row, column).is_empty()
                })
        };
        self.is_named_numeric(column) || (self.keeps_all_numbers() && has_numbers())
    }

    /// Whether the user says that no column of numbers is mere bookkeeping.
    pub(super) fn keeps_all_numbers(&self) -> bool {
        self.declared.numeric.iter().any(|name| name == EVERY_COLUMN)
    }

    /// Whether the file itself says that a column has categories, so that each spelling is one.
    pub(super) fn has_categories_by_file(&self, column: usize) -> bool {
        self.parsed.declared_type(column) == Some(ColumnType::Category)
    }

    pub(super) fn declared_zone(&self, column: usize) -> Option<&str> {
        self.parsed.zones.get(&self.names[column]).map(String::as_str)
    }

    /// The number of its columns, if it has no header.
    pub(super) fn width_without_header(&self) -> Option<usize> {
        self.header().is_none().then(|| positions::filled_width(&self.parsed))
    }

    pub(super) fn declared_type(&self, column: usize) -> Option<ColumnType> {
        if self.is_named_categorical(column) {
            return Some(ColumnType::Category);
        }
        self.parsed.declared_type(column)
    }

    /// Whether the user or the file says that a column has categories.
    pub(super) fn is_categorical(&self, column: usize) -> bool {
        self.declared_type(column) == Some(ColumnType::Category)
    }

    fn named(file: &Path, parsed: Parsed) -> Self {
        Self::named_as(file, parsed, &[])
    }

    /// Gives each column a name of its own. The `given` ones stand in for a header.
    fn named_as(file: &Path, parsed: Parsed, given: &[String]) -> Self {
        let mut names = Vec::new();
        let mut by_name = BTreeMap::new();
        let mut by_loose_name = BTreeMap::new();
        let written: BTreeSet<&String> = parsed.header.iter().chain(given).collect();
        for (column, name) in parsed.header.iter().enumerate() {
            let name = given.get(column).unwrap_or(name);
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
            declared: Declarations::NONE,
            written: None,
            is_untyped: false,
            numbers: OnceLock::new(),
            long: None,
            one_hot: None,
            has_documents: false,
        }
    }

    /// Replaces the columns of the classes by one last column of labels.
    pub(super) fn with_one_hot(self, one_hot: OneHot) -> Self {
        let sheet = Self::named(&self.file, self.parsed.with_one_hot(&one_hot));
        let Self { sizes, declared, is_untyped, long, .. } = self;
        Self { sizes, declared, is_untyped, long, one_hot: Some(one_hot), ..sheet }
    }

    pub(super) fn has_documents(&self) -> bool {
        self.has_documents
    }

    pub(super) fn as_cells(&self) -> Cells<'_> {
        Cells::new(&self.parsed.header, self.rows(), |row, column| self.cell(row, column))
    }

    /// The rows for which there is no `reason` to leave them out.
    pub(super) fn select(&self, reason: impl Fn(usize) -> Option<Reason>) -> Selection {
        Selection::new((0..self.rows()).map(|row| self.line(row)), reason)
    }

    /// The records of the whole file that are not among its rows.
    pub(super) fn left_out(&self) -> LeftOut {
        self.long.as_ref().map_or_else(|| (&self.parsed.samples).into(), LongFile::left_out)
    }

    /// Every record below the header, in order: its row, or why it has none.
    pub(super) fn body(&self) -> impl Iterator<Item = Result<usize, Omission>> {
        let samples = &self.parsed.samples;
        let mut omitted = samples
            .omitted()
            .iter()
            .copied()
            .filter(|omission| omission.reason.is_in_body())
            .peekable();
        let mut rows = 0..samples.len();
        std::iter::from_fn(move || {
            let next_row = samples.get(rows.start);
            match omitted.next_if(|omission| next_row.is_none_or(|next| omission.row <= *next)) {
                Some(omission) => Some(Err(omission)),
                None => rows.next().map(Ok),
            }
        })
    }

    /// The cells of such a record, as many as it has.
    pub(super) fn record(
        &self,
        record: Result<usize, Omission>,
    ) -> impl Iterator<Item = &str> + Clone {
        let row = match record {
            Ok(row) => Some(self.parsed.samples[row]),
            Err(omission) => (omission.reason != Reason::Empty).then_some(omission.row),
        };
        let records = self.written.as_ref().unwrap_or(&self.parsed.records);
        row.into_iter().flat_map(|row| records.cells(row))
    }

    /// Whether its very first record is the header.
    pub(super) fn begins_with_header(&self) -> bool {
        self.parsed.samples.omitted().iter().all(|omission| omission.reason != Reason::Title)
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
        long.each_block(|mut block| {
            if let Some(one_hot) = &self.one_hot {
                block = block.with_one_hot(one_hot);
            }
            each(&self.with_rows(block, 0..self.names.len()))
        })
    }

    /// A sheet of one of its columns, with these lines and cells.
    pub(super) fn with_cells(&self, column: usize, cells: &[(usize, String)]) -> Self {
        let mut records = Records::default();
        for (line, cell) in cells {
            records.push_row(*line, [cell.as_str()].into_iter());
        }
        self.with_rows(Parsed::of_rows(Vec::new(), records, b','), column..column + 1)
    }

    fn with_rows(&self, rows: Parsed, columns: std::ops::Range<usize>) -> Self {
        let header = self.names[columns.clone()].to_vec();
        let sheet =
            Self::named(&self.file, Parsed { header, ..rows }).with_declared(&self.declared);
        Self { numbers: Numbers::like(&self.numbers()[columns], &sheet.parsed).into(), ..sheet }
    }

    /// Checks that there is memory for its numbers, and so many bytes for each row.
    pub(super) fn require_memory(&self, row_bytes: usize) -> Result<(), DataError> {
        let bytes = Numbers::bytes(self.rows() * self.names.len()) + self.rows() * row_bytes;
        memory::require(bytes as u64).map_err(unreadable(&self.file))
    }

    /// Parses the numbers of all columns now, unless that has been done.
    pub(super) fn read_numbers(&self, watch: &mut TryWatch<'_>) -> Result<(), Cancelled> {
        if self.numbers.get().is_none() {
            let numbers = Numbers::of(&self.parsed, &self.priors(), watch)?;
            self.numbers.get_or_init(|| numbers);
        }
        Ok(())
    }

    #[inline]
    fn numbers(&self) -> &[Numbers] {
        self.numbers.get_or_init(|| {
            let unwatched = &mut |_, _| Ok::<_, !>(());
            let Ok(numbers) = Numbers::of(&self.parsed, &self.priors(), unwatched);
            numbers
        })
    }

    fn priors(&self) -> Priors {
        let sizes = self.sizes.iter().filter_map(|(name, size)| Some((self.find(name)?, *size)));
        Priors {
            reads_durations: !self.is_untyped,
            decimal: self.declared.decimal,
            sizes: sizes.collect(),
        }
    }

    pub(super) fn has_decimal_comma(&self, column: usize) -> bool {
        self.numbers()[column].notation.has_decimal_comma()
    }

    /// The first of these cells of a target that its column's notation does not explain, and why that is refused.
    pub(crate) fn first_misfit<'a>(
        &self,
        column: usize,
        mut cells: impl Iterator<Item = (usize, &'a str)> + Clone,
        hints: &Hints,
    ) -> Option<(usize, String)> {
        // An evaluation learns nothing, so it may count the cells that it cannot read as left out.
        let notation = &self.numbers()[column].notation;
        let (row, cell) = cells.clone().find(|(_, cell)| {
            let is_unknown = is_missing(cell) || is_spreadsheet_error(cell);
            !is_unknown
                && !notation.explains(cell)
                && (!hints.tests_model() || notation.read(cell).is_some())
        })?;

        let mut reason = format!("`{:.40}` is not a number", shown(cell));
        if let Some((_, usual)) = cells.find(|(_, cell)| notation.explains(cell) && *cell != "0") {
            reason += &format!(" like `{:.40}`", shown(usual));
        }
        reason += "; write all in one unit and notation";
        if !hints.tests_model() {
            reason +=
                &format!(", or leave out the rows that have it (--missing '{:.80}')", shown(cell));
        }
        Some((row, reason))
    }

    pub(super) fn has_percent_signs(&self, column: usize) -> bool {
        self.numbers()[column].notation.is_percent()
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
        let cells = &self.parsed.header[..];
        cells.iter().any(|cell| !cell.is_empty()).then_some(cells)
    }

    pub(super) fn separator(&self) -> Option<u8> {
        self.parsed.separator
    }

    /// Remarks on its encoding and on skipped rows.
    pub(crate) fn layout_remarks(&self) -> Vec<String> {
        let mut remarks = self.parsed.remarks.clone();
        if !self.has_documents {
            remarks.extend(self.left_out().remarks());
        }
        remarks
    }

    /// Remarks on guesses and skipped rows.
    pub(super) fn remarks(&self) -> Vec<String> {
        let mut columns = self.numbers().iter().zip(&self.names);
        let guess = columns.find_map(|(numbers, name)| {
            let (cell, value) = numbers.notation.guess()?;
            Some(format!("`{cell}` in `{}` is read as {value} (--decimal chooses)", shown(name)))
        });
        self.layout_remarks().into_iter().chain(guess).collect()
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
        let cell = self.cell(row, column);
        if is_missing(cell) { "" } else { cell }
    }

    /// A look-up; fastest down a column, in the order of the rows.
    #[inline]
    pub(super) fn number(&self, row: usize, column: usize) -> Option<f64> {
        self.numbers()[column].at(row, || self.cell(row, column))
    }

    /// As [`Sheet::number`], and also infinity, which an input may be and a target may not.
    #[inline]
    pub(super) fn extended_number(&self, row: usize, column: usize) -> Option<f64> {
        self.number(row, column).or_else(|| match self.cell(row, column) {
            "∞" | "+∞" => Some(f64::INFINITY),
            "-∞" | "−∞" => Some(f64::NEG_INFINITY),
            cell => cell.parse().ok().filter(|number: &f64| number.is_infinite()),
        })
    }

    /// Whether no number in a column is a fraction.
    pub(super) fn has_whole_numbers(&self, column: usize) -> bool {
        (0..self.rows())
            .all(|row| self.number(row, column).is_none_or(|number| number.fract() == 0.0))
    }

    /// The number in any text, read as the cells of a column are.
    pub(crate) fn number_like(&self, column: usize, text: &str) -> Option<f64> {
        self.numbers()[column].notation.read(text)
    }

    /// The column of this name, or the only one that differs from it in case and punctuation alone.
    pub(super) fn find(&self, name: &str) -> Option<usize> {
        // In a flag's list, a comma would split a name, and a leading dash would begin another flag.
        let unescaped = || self.by_name.get(&name.replace("%2C", ",").replace("%2D", "-"));
        self.by_name
            .get(name)
            .or_else(unescaped)
            .copied()
            .or_else(|| *self.by_loose_name.get(&loose_name(name))?)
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
        let mut place = String::new();
        if !self.has_documents {
            place.extend(row.map(|row| format!(", line {}", self.line(row))));
            place.extend(column.map(|column| format!(", column `{}`", shown(&self.names[column]))));
        }
        DataError::Table { file: self.file.clone(), place, reason }
    }

    /// The line of a row in the file, from 1.
    pub(super) fn line(&self, row: usize) -> usize {
        self.parsed.records.line(self.parsed.samples[row])
    }
}
