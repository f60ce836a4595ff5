//! Encodes rows as network inputs. An unreadable cell counts as missing, and is reported.

use super::sheet::Sheet;
use crate::{
    column::Column,
    error::DataError,
    text::{folded, shown},
};

/// Characters of a cell that a message quotes.
const MAX_QUOTED: usize = 40;

/// A sheet, and the columns that the inputs come from.
pub(super) struct Encoder<'a> {
    sheet: &'a Sheet,
    columns: Vec<(usize, &'a [Column])>,
}

/// A cell that could not be read.
#[derive(Clone, Copy, Debug)]
pub(super) struct BadCell {
    pub(super) row: usize,
    column: usize,
    /// Whether it should be a number; otherwise it is an unknown category.
    pub(super) is_numeric: bool,
}

impl BadCell {
    pub(super) fn in_words(self, sheet: &Sheet) -> String {
        let cell: String = sheet.cell(self.row, self.column).chars().take(MAX_QUOTED).collect();
        let flaw = if self.is_numeric { "is not a number" } else { "was not seen in training" };
        format!("`{}` in `{}` {flaw}", shown(&cell), shown(&sheet.names()[self.column]))
    }
}

impl<'a> Encoder<'a> {
    /// Finds the columns by name, or by position if the table has exactly the inputs and no header.
    pub(super) fn new(sheet: &'a Sheet, inputs: &'a [Column]) -> Result<Self, DataError> {
        let columns = Column::grouped(inputs);
        let is_in_order =
            sheet.header().is_none() && columns.clone().count() == sheet.names().len();
        let place = |(at, inputs): (usize, &'a [Column])| {
            Ok((if is_in_order { at } else { sheet.column(&inputs[0].name)? }, inputs))
        };
        Ok(Self {
            sheet,
            columns: columns.enumerate().map(place).collect::<Result<_, DataError>>()?,
        })
    }

    /// Whether a row ends before the last input.
    pub(super) fn is_short(&self, row: usize) -> bool {
        self.columns.iter().any(|(column, _)| *column >= self.sheet.width(row))
    }

    /// Appends the inputs of a row, a byte each.
    pub(super) fn encode(&self, row: usize, bytes: &mut Vec<u8>, mut report: impl FnMut(BadCell)) {
        for &(column, inputs) in &self.columns {
            let is_numeric = inputs[0].text.is_none();
            let is_read = if is_numeric {
                let number = self.sheet.number(row, column);
                bytes.push(inputs[0].byte(number));
                number.is_some()
            } else {
                let found = self.category(row, column, inputs);
                let value = |at| Some(f64::from(u8::from(found == Some(at))));
                bytes.extend(inputs.iter().enumerate().map(|(at, input)| input.byte(value(at))));
                found.is_some()
            };
            if !is_read && !self.sheet.text(row, column).is_empty() {
                report(BadCell { row, column, is_numeric });
            }
        }
    }

    /// The category of a cell. Without an exact match, case is ignored and 2.0 equals 2.
    fn category(&self, row: usize, column: usize, inputs: &[Column]) -> Option<usize> {
        let text = self.sheet.text(row, column);
        let known = || inputs.iter().map(|input| input.text.as_deref().unwrap_or_default());
        known().position(|it| it == text).or_else(|| {
            let (lower, number) = (folded(text), self.sheet.number(row, column));
            known()
                .position(|it| folded(it) == lower || number.is_some() && it.parse().ok() == number)
        })
    }
}
