//! CSV files that a spreadsheet opens correctly.

use std::borrow::Cow;

/// Excel reads UTF-8 only after this mark.
const BYTE_ORDER_MARK: &str = "\u{feff}";

const IN_MEMORY: &str = "rows of any length can be written to memory";

/// A table that is being written.
#[derive(Debug)]
pub struct Spreadsheet(csv::Writer<Vec<u8>>);

impl Spreadsheet {
    /// The names of the columns of [`Spreadsheet::answer`].
    pub const ANSWER: [&str; 2] = ["prediction", "confidence"];

    /// An empty table.
    pub fn new(separator: u8) -> Self {
        let mut options = csv::WriterBuilder::new();
        Self(options.delimiter(separator).flexible(true).from_writer(BYTE_ORDER_MARK.into()))
    }

    /// Escapes a name, which may be untrusted, so that it cannot run as a formula.
    pub fn text(name: &str) -> Cow<'_, str> {
        match name.trim_start().starts_with(['=', '+', '-', '@']) {
            true => Cow::Owned(format!("'{name}")),
            false => Cow::Borrowed(name),
        }
    }

    /// As [`Spreadsheet::text`], for a cell that is copied from a table. A number such as `-1,5` stays one.
    pub(super) fn cell(cell: &str) -> Cow<'_, str> {
        let digits = cell.strip_prefix(['-', '+']).unwrap_or(cell);
        let is_digit = |sign: char| sign.is_ascii_digit() || ".,% ".contains(sign);
        let is_number = digits.chars().all(is_digit) || cell.parse().is_ok_and(f64::is_finite);
        if is_number { cell.into() } else { Self::text(cell) }
    }

    /// The cells of a model's answer. A class such as -1 stays a number, as in the label column.
    pub fn answer(class: &str, probability: f32) -> [String; 2] {
        let is_number = class.parse::<i64>().is_ok_and(|number| number.to_string() == class);
        let class = if is_number { class.into() } else { Self::text(class) };
        [class.into_owned(), format!("{probability:.4}")]
    }

    /// Appends a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = impl AsRef<str>>) {
        cells.into_iter().for_each(|cell| self.0.write_field(cell.as_ref()).expect(IN_MEMORY));
        self.0.write_record(None::<&[u8]>).expect(IN_MEMORY);
    }

    /// The bytes of the file.
    pub fn finish(self) -> Vec<u8> {
        self.0.into_inner().expect(IN_MEMORY)
    }
}
