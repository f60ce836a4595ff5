//! Reads a table for prediction, and writes it back with the answers.
//!
//! Rule: each record below the header comes back in its place, with an answer or with the reason why it has none.

use std::{
    borrow::Cow,
    path::{Path, PathBuf},
};

use super::{
    dialect::{
        Records,
        account::{Omission, Reason},
        parsed::{Expected, MAX_TEXT, Parsed, too_much_text},
    },
    encoder::Encoder,
    files::questions,
    sheet::Sheet,
};
use crate::{
    column::Column,
    error::DataError,
    formats::{
        numeral::{Mark, Numeral},
        spreadsheet::Spreadsheet,
    },
    images::Images,
    source::hints::Hints,
};

/// Cells of a row that its note names.
const MAX_NOTED: usize = 3;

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
    notes: Vec<Option<String>>,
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
        let sheet = Sheet::new(name, parsed, &Expected::for_questions(inputs, hints), inputs);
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
        let has_errors = sheet.left_out().has_any_in_body();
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
        let size = BLOCK_ROWS.min(BLOCK_BYTES.div_ceil(self.inputs.len()));
        self.sheet.each_block(|sheet| {
            let encoder = encoder.for_block(sheet);
            let mut body = sheet.body().peekable();
            while body.peek().is_some() {
                let records = Vec::from_iter(body.by_ref().take(size));
                let rows = records.iter().flatten().copied();
                let mut bytes = Vec::new();
                let notes = rows.clone().map(|row| encode(&encoder, row, &mut bytes)).collect();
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

    /// The samples and the notes of all rows at once, for a short table.
    ///
    /// # Errors
    /// If the file cannot be read again.
    pub fn samples_and_notes(&self) -> Result<(Images, Vec<Option<String>>), DataError> {
        let mut bytes = Vec::new();
        let mut notes = Vec::new();
        self.each_block(|block| {
            bytes.extend_from_slice(&block.samples.pixels);
            notes.extend_from_slice(&block.notes);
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
        let error = if self.sheet.find("error").is_some() { "prediction_error" } else { "error" };
        if let Some(header) = self.sheet.header() {
            let mut names = Vec::from_iter(header.iter().map(|name| Spreadsheet::cell(name)));
            for mut name in columns.iter().cloned().chain(self.has_errors.then(|| error.into())) {
                while names.iter().any(|taken| taken.trim() == name) {
                    name.insert_str(0, Spreadsheet::RENAMED);
                }
                names.push(name.into());
            }
            table.row(names);
        }
        table.finish()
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
fn encode(encoder: &Encoder<'_>, row: usize, bytes: &mut Vec<u8>) -> Option<String> {
    let sheet = encoder.sheet();
    let mut flaws = Vec::new();
    if encoder.is_short(row) || sheet.surplus(row).next().is_some() {
        flaws.push(format!("{} cells for {} columns", sheet.width(row), sheet.names().len()));
    }
    encoder.encode(row, bytes, |odd| {
        if flaws.len() < MAX_NOTED {
            flaws.push(format!("{} and was ignored", odd.in_words(sheet)));
        }
    });
    flaws.extend(encoder.outliers(row).take(MAX_NOTED.saturating_sub(flaws.len()).max(1)));
    (!flaws.is_empty()).then(|| flaws.join("; "))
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
    pub fn notes(&self) -> &[Option<String>] {
        &self.notes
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
