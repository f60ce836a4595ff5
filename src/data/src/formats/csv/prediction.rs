//! Reads a table for prediction, and writes it back with the answers.

use std::{borrow::Cow, path::Path};

use super::{
    encoder::Encoder,
    number::{Mark, Numeral},
    sheet::Sheet,
    spreadsheet::Spreadsheet,
};
use crate::{column::Column, error::DataError, images::Images, source::hints::Hints};

/// Cells of a row that its note names.
const MAX_NOTED: usize = 3;

/// The rows of a file as samples.
#[derive(Debug)]
pub struct PredictionInput {
    sheet: Sheet,
    samples: Images,
    notes: Vec<Option<String>>,
    remarks: Vec<String>,
}

impl PredictionInput {
    /// Reads a file, labelled or not, for a model with these inputs.
    ///
    /// # Errors
    /// If it is not a table, or lacks a column.
    pub fn read(file: &Path, inputs: &[Column], hints: &Hints) -> Result<Self, DataError> {
        let sheet = Sheet::open(file, None, inputs, &[])?;
        super::inputs::check_size(&sheet, inputs.len(), sheet.rows().div_ceil(2))?;
        let encoder = Encoder::new(&sheet, inputs, hints)?;
        let mut bytes = sheet.reserved(sheet.rows() * inputs.len())?;
        let mut notes = Vec::new();
        for row in 0..sheet.rows() {
            let mut flaws = Vec::new();
            if encoder.is_short(row) || sheet.surplus(row).next().is_some() {
                flaws.push(format!(
                    "{} cells for {} columns",
                    sheet.width(row),
                    sheet.names().len()
                ));
            }
            encoder.encode(row, &mut bytes, |odd| {
                if flaws.len() < MAX_NOTED {
                    flaws.push(format!("{} and was ignored", odd.in_words(&sheet)));
                }
            });
            flaws.extend(encoder.outliers(row).take(MAX_NOTED.saturating_sub(flaws.len()).max(1)));
            notes.push((!flaws.is_empty()).then(|| flaws.join("; ")));
        }
        let remarks = sheet.remarks().into_iter().chain(encoder.remarks()).collect();
        Ok(Self { sheet, samples: Images::new(inputs.len(), bytes), notes, remarks })
    }

    /// One sample for each row.
    pub fn samples(&self) -> &Images {
        &self.samples
    }

    /// Remarks on guesses and skipped rows.
    pub fn remarks(&self) -> Vec<String> {
        self.remarks.clone()
    }

    /// The line of a row in the file.
    pub fn line(&self, row: usize) -> usize {
        self.sheet.line(row)
    }

    /// A note on the cells of a row that are unreadable, or unlike those of the training.
    pub fn note(&self, row: usize) -> Option<&str> {
        self.notes[row].as_deref()
    }

    /// The table with two more columns for each of the `top` answers of a row, in its own separator and decimal mark.
    pub fn answered<'a>(
        &self,
        top: usize,
        answers: impl Iterator<Item = Vec<(&'a str, f32)>>,
    ) -> Vec<u8> {
        let sheet = &self.sheet;
        let columns = 0..sheet.names().len();
        let mut numbers =
            columns.clone().flat_map(|column| sheet.cells(column)).filter_map(Numeral::of);
        let has_commas = numbers.any(|numeral| {
            numeral.value(Mark::Point).is_none() && numeral.value(Mark::Comma).is_some()
        });
        let mut table = Spreadsheet::new(sheet.separator().unwrap_or(b','));
        if let Some(header) = sheet.header() {
            table.row(
                header
                    .iter()
                    .map(|name| Spreadsheet::cell(name))
                    .chain(Spreadsheet::answer_names(top).map(Cow::from)),
            );
        }
        let in_cells = |(class, probability)| {
            let [class, probability] = Spreadsheet::answer(class, probability);
            [class, if has_commas { probability.replace('.', ",") } else { probability }]
                .map(Cow::from)
        };
        for (row, ranked) in answers.enumerate() {
            let cells = columns.clone().map(|column| Spreadsheet::cell(sheet.cell(row, column)));
            let surplus = sheet.surplus(row).map(Spreadsheet::cell);
            table.row(cells.chain(ranked.into_iter().flat_map(in_cells)).chain(surplus));
        }
        table.finish()
    }
}
