//! Reads a table for prediction, and writes it back with the answers.

use std::{
    borrow::Cow,
    ops::Range,
    path::{Path, PathBuf},
};

use super::{
    encoder::Encoder,
    files::documents,
    number::{Mark, Numeral},
    sheet::Sheet,
    spreadsheet::Spreadsheet,
};
use crate::{column::Column, error::DataError, images::Images, source::hints::Hints};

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
    has_decimal_commas: bool,
    /// Whether each row is a file, which its first cell names.
    has_documents: bool,
}

/// Consecutive rows of such a table, as samples.
#[derive(Debug)]
pub struct PredictionBlock<'a> {
    table: &'a PredictionInput<'a>,
    sheet: &'a Sheet,
    rows: Range<usize>,
    samples: Images,
    texts: Vec<&'a str>,
    notes: Vec<Option<String>>,
}

impl<'a> PredictionInput<'a> {
    /// Opens a file, labelled or not, for a model with these inputs. One that reads only a text also takes .txt files.
    ///
    /// # Errors
    /// If it is not a table, or lacks a column.
    pub fn open(file: &Path, inputs: &'a [Column], hints: &'a Hints) -> Result<Self, DataError> {
        let table = Sheet::open(file, None, inputs, &[]);
        let name = Column::source(inputs);
        let reads_one_text =
            Column::texts(inputs).next().is_some_and(|text| text.len() == inputs.len());
        let is_table = documents::is_one(file)
            && table.as_ref().is_ok_and(|sheet| sheet.find(name).is_some() && sheet.rows() > 0);
        let documents =
            if reads_one_text && !is_table { Sheet::from_documents(file, name)? } else { None };
        let has_documents = documents.is_some();
        let sheet = documents.map_or(table, Ok)?;
        sheet.require_memory(0)?;
        let remarks = sheet
            .remarks()
            .into_iter()
            .chain(Encoder::new(&sheet, inputs, hints)?.remarks())
            .collect();
        let has_decimal_commas = (0..sheet.names().len())
            .flat_map(|column| sheet.cells(column))
            .filter(|cell| cell.contains([',', '.']))
            .filter_map(Numeral::of)
            .any(|numeral| {
                numeral.value(Mark::Point).is_none() && numeral.value(Mark::Comma).is_some()
            });
        Ok(Self { sheet, inputs, hints, remarks, has_decimal_commas, has_documents })
    }

    /// Remarks on guesses and skipped rows.
    pub fn remarks(&self) -> &[String] {
        &self.remarks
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
            (0..sheet.rows()).step_by(size).try_for_each(|first| {
                let rows = first..sheet.rows().min(first + size);
                let mut bytes = Vec::new();
                let notes = rows.clone().map(|row| encode(&encoder, row, &mut bytes)).collect();
                each(&PredictionBlock {
                    table: self,
                    sheet,
                    texts: rows.clone().flat_map(|row| encoder.texts(row)).collect(),
                    rows,
                    samples: Images::new(self.inputs.len(), bytes),
                    notes,
                })
            })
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

    /// The start of the answered table, with two more columns for each of the `top` answers.
    pub fn answered_header(&self, top: usize) -> Vec<u8> {
        let mut table = Spreadsheet::new(self.separator());
        if let Some(header) = self.sheet.header() {
            table.row(
                header
                    .iter()
                    .map(|name| Spreadsheet::cell(name))
                    .chain(Spreadsheet::answer_names(top).map(Cow::from)),
            );
        }
        table.finish()
    }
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

    /// The file that a row stands for, if it is a whole one.
    pub fn document(&self, row: usize) -> Option<PathBuf> {
        let name = self.table.has_documents.then(|| self.sheet.cell(self.rows.start + row, 0))?;
        let path = self.sheet.file();
        Some(if path.ends_with(name) { path.to_owned() } else { path.join(name) })
    }

    /// The line of a row in the file.
    pub fn line(&self, row: usize) -> usize {
        self.sheet.line(self.rows.start + row)
    }

    /// A note on the cells of a row that are unreadable, or unlike those of the training.
    pub fn note(&self, row: usize) -> Option<&str> {
        self.notes[row].as_deref()
    }

    /// The rows with their answers, in the table's own separator and decimal mark.
    pub fn answered<'a>(&self, answers: impl Iterator<Item = Vec<(&'a str, f32)>>) -> Vec<u8> {
        let sheet = self.sheet;
        let mut table = Spreadsheet::continued(self.table.separator());
        let in_cells = |(class, probability)| {
            let [class, probability] = Spreadsheet::answer(class, probability);
            [
                class,
                if self.table.has_decimal_commas {
                    probability.replace('.', ",")
                } else {
                    probability
                },
            ]
            .map(Cow::from)
        };
        for (row, ranked) in self.rows.clone().zip(answers) {
            let cells =
                (0..sheet.names().len()).map(|column| Spreadsheet::cell(sheet.cell(row, column)));
            let surplus = sheet.surplus(row).map(Spreadsheet::cell);
            table.row(cells.chain(ranked.into_iter().flat_map(in_cells)).chain(surplus));
        }
        table.finish()
    }
}
