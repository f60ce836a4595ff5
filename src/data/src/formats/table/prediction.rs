//! Reads a table for prediction, and writes it back with the answers.
//!
//! Rule: each record below the header comes back in its place, with an answer or with the reason why it has none.

use std::{
    borrow::Cow,
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use super::{
    dialect::{
        Records,
        account::{Omission, Reason},
        parsed::{ColumnType, Expected, MAX_TEXT, Parsed, too_much_text},
    },
    domain::{Domain, MAX_NOTED},
    encoder::Encoder,
    files::questions,
    guesses,
    row_note::RowNote,
    sheet::Sheet,
};
use crate::{
    column::Column,
    error::DataError,
    formats::{
        cell_type::CellType,
        numeral::{Mark, Numeral},
        parquet::{is_parquet_file, writer::Original},
        spreadsheet::Spreadsheet,
    },
    images::Images,
    source::hints::Hints,
};

/// The rows that are answered at a time, and their bytes, at most.
const BLOCK_ROWS: usize = 1000;
const BLOCK_BYTES: usize = 4 << 20;

/// A table whose rows are to be answered. A CSV file may have any length.
#[derive(Debug)]
pub struct PredictionInput<'a> {
    sheet: Sheet,
    inputs: &'a [Column],
    hints: &'a Hints,
    remarks: Vec<String>,
    failures: Vec<DataError>,
    has_decimal_commas: bool,
    /// Whether any record gets no answer. Only then is there a column `error`.
    has_errors: bool,
}

/// Consecutive rows of such a table, as samples.
#[derive(Debug)]
pub struct PredictionBlock<'a> {
    table: &'a PredictionInput<'a>,
    sheet: &'a Sheet,
    records: Vec<Result<usize, Omission>>,
    samples: Images,
    texts: Vec<&'a str>,
    notes: Vec<RowNote>,
}

/// A record of a block.
#[derive(Debug)]
#[non_exhaustive]
pub struct PredictionRecord {
    /// Its line in the table.
    pub line: usize,
    /// The text file that it stands for, if it is a whole one.
    pub document: Option<PathBuf>,
    /// Its position among the block's samples, or why it has no answer.
    pub sample: Result<usize, String>,
}

fn error_of(omission: Omission) -> String {
    if omission.reason == Reason::Unreadable {
        "it cannot be read as text; check its content and its permissions".to_owned()
    } else {
        format!("it is a row {}", omission.reason.in_words())
    }
}

impl<'a> PredictionInput<'a> {
    /// Opens a table, labelled or not, for a model with these inputs. One that reads only a text also takes text files.
    ///
    /// # Errors
    /// If it is not a table, or lacks a column.
    pub fn open(file: &Path, inputs: &'a [Column], hints: &'a Hints) -> Result<Self, DataError> {
        Self::open_all(&[file.to_owned()], None, inputs, hints)
    }

    /// Opens one table or any number of text files. It never reads `out`, where the answers go.
    ///
    /// # Errors
    /// As [`PredictionInput::open`].
    pub fn open_all(
        paths: &[PathBuf],
        out: Option<&Path>,
        inputs: &'a [Column],
        hints: &'a Hints,
    ) -> Result<Self, DataError> {
        let (sheet, findings) = questions::open(paths, out, inputs, hints)?;
        Self::new(sheet, findings, inputs, hints)
    }

    /// Takes rows in memory, each of which gets an answer.
    ///
    /// # Errors
    /// If a column is missing, or the rows hold too much text.
    pub fn from_rows(
        header: &[String],
        rows: &[Vec<String>],
        inputs: &'a [Column],
        hints: &'a Hints,
    ) -> Result<Self, DataError> {
        let name = Path::new("the rows");
        let mut records = Records::default();
        for (line, row) in (1..).zip(rows) {
            records.push_changed(line, row.iter().map(String::as_str));
        }
        if records.text_length() as u64 > MAX_TEXT {
            return Err(too_much_text(name));
        }
        let parsed = Parsed::of_rows(header.to_vec(), records, b',');
        let sheet = Sheet::new(name, parsed, &Expected::for_questions(inputs, hints), inputs)?;
        Self::new(sheet, questions::Findings::default(), inputs, hints)
    }

    fn new(
        sheet: Sheet,
        findings: questions::Findings,
        inputs: &'a [Column],
        hints: &'a Hints,
    ) -> Result<Self, DataError> {
        let questions::Findings { mut remarks, failures } = findings;
        sheet.require_memory(0)?;
        remarks.extend(sheet.remarks());
        remarks.extend(Encoder::new(&sheet, inputs, hints)?.remarks());
        let has_errors = sheet.left_out().count_in_body() > 0;
        let has_decimal_commas = proves(&sheet, Mark::Comma)
            || (hints.has_decimal_comma
                && sheet.separator() == Some(b';')
                && !proves(&sheet, Mark::Point));
        Ok(Self { sheet, inputs, hints, remarks, failures, has_decimal_commas, has_errors })
    }

    /// The number of rows that get an answer.
    pub fn count(&self) -> usize {
        self.sheet.all_rows()
    }

    /// Remarks on guesses and skipped rows.
    pub fn remarks(&self) -> &[String] {
        &self.remarks
    }

    /// Why shards cannot be read. The rows of the others are answered.
    pub fn failures(&self) -> &[DataError] {
        &self.failures
    }

    /// Passes on all rows in their order.
    ///
    /// # Errors
    /// If the file cannot be read again, or `each` fails.
    pub fn each_block<E: From<DataError>>(
        &self,
        mut each: impl FnMut(&PredictionBlock<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let encoder = Encoder::new(&self.sheet, self.inputs, self.hints)?;
        let domain = Domain::new(self.inputs, self.hints);
        let size = BLOCK_ROWS.min(BLOCK_BYTES.div_ceil(self.inputs.len()));
        self.sheet.each_block(|sheet| {
            let encoder = encoder.for_block(sheet);
            let mut body = sheet.body().peekable();
            while body.peek().is_some() {
                let records = Vec::from_iter(body.by_ref().take(size));
                let rows = records.iter().flatten().copied();
                let mut bytes = Vec::new();
                let notes =
                    rows.clone().map(|row| encode(&encoder, &domain, row, &mut bytes)).collect();
                each(&PredictionBlock {
                    table: self,
                    sheet,
                    texts: rows.flat_map(|row| encoder.texts(row)).collect(),
                    records,
                    samples: Images::new(self.inputs.len(), bytes),
                    notes,
                })?;
            }
            Ok(())
        })
    }

    /// Whether the answer for any row is a guess. Finding that none is takes a pass over the table.
    ///
    /// # Errors
    /// If the file cannot be read again.
    pub fn has_guesses(&self) -> Result<bool, DataError> {
        let encoder = Encoder::new(&self.sheet, self.inputs, self.hints)?;
        let domain = Domain::new(self.inputs, self.hints);
        // `None` ends the pass at the first guess.
        let outcome = self.sheet.each_block(|sheet| {
            let encoder = encoder.for_block(sheet);
            let mut note = RowNote::default();
            for row in sheet.body().flatten() {
                guesses::judge(&domain, &encoder, row, &mut note);
                if note.is_guess() {
                    return Err(None);
                }
            }
            Ok(())
        });
        outcome.map_or_else(|error| error.map_or(Ok(true), Err), |()| Ok(false))
    }

    /// The samples and the notes of all rows at once, for a short table.
    ///
    /// # Errors
    /// If the file cannot be read again.
    pub fn samples_and_notes(&self) -> Result<(Images, Vec<Option<String>>), DataError> {
        let mut bytes = Vec::new();
        let mut notes = Vec::new();
        self.each_block(|block| {
            bytes.extend_from_slice(&block.samples.pixels);
            notes.extend(block.notes.iter().map(RowNote::in_words));
            Ok::<_, DataError>(())
        })?;
        Ok((Images::new(self.inputs.len(), bytes), notes))
    }

    fn separator(&self) -> u8 {
        self.sheet.separator().unwrap_or(b',')
    }

    /// Whether its numbers are written as in `1,5`.
    pub fn has_decimal_commas(&self) -> bool {
        self.has_decimal_commas
    }

    /// The start of the answered table, with these further columns. A name that is taken gets a prefix.
    pub fn answered_header(&self, columns: &[String]) -> Vec<u8> {
        let mut table = Spreadsheet::new(self.separator());
        if let Some(header) = self.sheet.header() {
            let own = header.iter().map(|name| Spreadsheet::cell(name));
            table.row(own.chain(self.added_names(header, columns).into_iter().map(Cow::from)));
        }
        table.finish()
    }

    /// The names of these further columns, and of that for errors if there are any, beside the table's `own`.
    fn added_names(&self, own: &[String], columns: &[String]) -> Vec<String> {
        let error = if self.sheet.find("error").is_some() { "prediction_error" } else { "error" };
        // DuckDB and other databases ignore the case of names.
        let mut taken = BTreeSet::from_iter(own.iter().map(|name| name.trim().to_lowercase()));
        let mut names = Vec::new();
        for mut name in columns.iter().cloned().chain(self.has_errors.then(|| error.into())) {
            while !taken.insert(name.to_lowercase()) {
                name.insert_str(0, Spreadsheet::RENAMED);
            }
            names.push(name);
        }
        names
    }

    /// The Parquet file that has exactly these records, if there is one.
    pub fn original(&self) -> Option<Original> {
        let file = self.sheet.file();
        if self.sheet.has_documents() || !file.is_file() || !is_parquet_file(file) {
            return None;
        }
        // A shard lacks rows, and a partition lacks a column.
        let original = Original::open(file).ok()?;
        let stored = original.names();
        let stored = BTreeSet::from_iter(stored.iter().map(|name| name.trim()));
        let has_columns = self.sheet.header()?.iter().all(|name| stored.contains(name.as_str()));
        let records = self.count() + self.sheet.left_out().count_in_body();
        (has_columns && original.rows() == records).then_some(original)
    }

    /// The columns that [`PredictionBlock::typed_rows`] fills: the table's own unless an `original` has them, and these.
    ///
    /// # Errors
    /// If the file cannot be read again.
    pub fn typed_columns(
        &self,
        original: Option<&Original>,
        added: Vec<(String, CellType)>,
    ) -> Result<Vec<(String, CellType)>, DataError> {
        let own = original.map_or_else(|| self.sheet.names().to_vec(), Original::names);
        let (names, types): (Vec<_>, Vec<_>) = added.into_iter().unzip();
        let types = types.into_iter().chain([CellType::Text]);
        let added = self.added_names(&own, &names).into_iter().zip(types);
        if original.is_some() {
            return Ok(added.collect());
        }
        Ok(own.into_iter().zip(self.cell_types()?).chain(added).collect())
    }

    /// For each column, the type that holds all its cells.
    fn cell_types(&self) -> Result<Vec<CellType>, DataError> {
        let declared = |column| match self.sheet.declared_type(column) {
            Some(ColumnType::Text | ColumnType::Category) => CellType::Text,
            Some(ColumnType::Number) | None => CellType::Integer,
        };
        let mut types = Vec::from_iter((0..self.sheet.names().len()).map(declared));
        self.sheet.each_block(|sheet| {
            for record in sheet.body() {
                for (kind, cell) in types.iter_mut().zip(sheet.record(record)) {
                    *kind = CellType::of(cell).max(*kind);
                }
            }
            Ok::<_, DataError>(())
        })?;
        Ok(types)
    }
}

/// Whether a cell is a number only with this decimal mark.
fn proves(sheet: &Sheet, mark: Mark) -> bool {
    (0..sheet.names().len())
        .flat_map(|column| sheet.cells(column))
        .filter(|cell| cell.contains([',', '.']))
        .filter_map(Numeral::of)
        .any(|numeral| numeral.value(mark.other()).is_none() && numeral.value(mark).is_some())
}

/// Appends the inputs of a row, and returns its note.
fn encode(encoder: &Encoder<'_>, domain: &Domain<'_>, row: usize, bytes: &mut Vec<u8>) -> RowNote {
    let sheet = encoder.sheet();
    let names = sheet.names();
    let mut note = RowNote::default();
    if encoder.is_short(row) || sheet.surplus(row).next().is_some() {
        note.add(None, format!("{} cells for {} columns", sheet.width(row), names.len()));
    }
    encoder.encode(row, bytes, |odd| {
        let flaw = format!("{} and was ignored", odd.in_words(sheet));
        note.add_within(MAX_NOTED, &names[odd.column], flaw);
    });
    guesses::judge(domain, encoder, row, &mut note);
    note
}

impl PredictionBlock<'_> {
    /// The cells of free text, row by row.
    pub fn texts(&self) -> &[&str] {
        &self.texts
    }

    /// One sample for each row, still without the features of its texts.
    pub fn samples(&self) -> &Images {
        &self.samples
    }

    /// All its records, in order.
    pub fn records(&self) -> impl Iterator<Item = PredictionRecord> {
        let mut samples = 0..;
        self.records.iter().map(move |record| {
            let name =
                if self.sheet.has_documents() { self.sheet.record(*record).next() } else { None };
            PredictionRecord {
                line: record.map_or_else(|omission| omission.line, |row| self.sheet.line(row)),
                document: name.map(|name| self.sheet.file().join(name)),
                sample: record.map(|_| samples.next().unwrap_or_default()).map_err(error_of),
            }
        })
    }

    /// For each row, a note on the cells that are unreadable, or unlike those of the training.
    pub fn notes(&self) -> &[RowNote] {
        &self.notes
    }

    /// The cells of each record for [`PredictionInput::typed_columns`]. The arguments are those of [`PredictionBlock::answered`].
    pub fn typed_rows(
        &self,
        has_original: bool,
        columns: usize,
        mut answers: impl Iterator<Item = Vec<String>>,
    ) -> impl Iterator<Item = Vec<Cow<'_, str>>> {
        let width = if has_original { 0 } else { self.sheet.names().len() };
        self.records.iter().map(move |record| {
            let mut row = Vec::from_iter(self.sheet.record(*record).take(width).map(Cow::from));
            row.resize(width, "".into());
            match record {
                Ok(_) => row.extend(answers.next().into_iter().flatten().map(Cow::from)),
                Err(omission) => {
                    row.resize(width + columns, "".into());
                    row.push(error_of(*omission).into());
                }
            }
            row
        })
    }

    /// The records with so many further `columns`, in the table's own separator. `answers` has those cells for each sample.
    pub fn answered(
        &self,
        columns: usize,
        mut answers: impl Iterator<Item = Vec<String>>,
    ) -> Vec<u8> {
        let sheet = self.sheet;
        let mut table = Spreadsheet::continued(self.table.separator());
        let width = sheet.names().len();
        for record in &self.records {
            let cells = sheet.record(*record).map(Spreadsheet::cell);
            let mut row = Vec::from_iter(cells.clone().take(width));
            row.resize(width, "".into());
            row.extend(
                record.ok().and_then(|_| answers.next()).into_iter().flatten().map(Cow::from),
            );
            if self.table.has_errors {
                row.resize(width + columns, "".into());
                row.push(record.err().map(error_of).unwrap_or_default().into());
            }
            table.row(row.into_iter().chain(cells.skip(width).filter(|cell| !cell.is_empty())));
        }
        table.finish()
    }
}
