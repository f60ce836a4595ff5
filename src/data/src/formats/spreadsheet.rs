//! CSV files that a spreadsheet opens correctly.

use std::borrow::Cow;

use crate::formats::numeral::Numeral;

/// Excel reads UTF-8 only after this mark.
const BYTE_ORDER_MARK: &str = "\u{feff}";

const IN_MEMORY: &str = "rows of any length can be written to memory";

const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];
const SEPARATORS: [char; 5] = [',', ';', '\t', '\n', '\r'];

fn is_amount(cell: &str) -> bool {
    let digits = cell.trim_prefix(['-', '+']);
    let has_plain_unit =
        Numeral::of(cell).is_some_and(|numeral| !numeral.unit.contains(['+', '-']));
    let may_run = cell.contains(['=', '@', '(', '|', '!', '&', '*', '"', '\t', '\n', '\r']);
    digits.chars().all(|sign| sign.is_ascii_digit() || ".,% ".contains(sign))
        || (Numeral::is_number(cell) && has_plain_unit && !may_run)
}

/// A table that is being written.
#[derive(Debug)]
pub struct Spreadsheet(csv::Writer<Vec<u8>>);

impl Spreadsheet {
    /// An empty table.
    pub fn new(separator: u8) -> Self {
        Self::starting_with(BYTE_ORDER_MARK.into(), separator)
    }

    /// Escapes a name, which may be untrusted, so that it cannot run as a formula, whichever separator splits the line.
    pub fn text(name: &str) -> Cow<'_, str> {
        if !name.contains(FORMULA_STARTS) {
            return name.into();
        }
        let mut escaped = String::new();
        for (at, part) in name.split_inclusive(SEPARATORS).enumerate() {
            let bare = part.trim_start_matches(|sign: char| sign == '"' || sign.is_whitespace());
            let is_formula = match at {
                0 => bare.starts_with(FORMULA_STARTS),
                // As in `low, -5` and `thanks, @all`.
                _ if part.starts_with(' ') => bare.starts_with('='),
                _ => {
                    bare.starts_with(FORMULA_STARTS)
                        && !is_amount(part.trim_end_matches(SEPARATORS))
                }
            };
            escaped.extend([if is_formula { "'" } else { "" }, part]);
        }
        escaped.into()
    }

    /// As [`Spreadsheet::text`], for a cell that is copied from a table. An amount such as `-$1,5` stays one.
    pub(super) fn cell(cell: &str) -> Cow<'_, str> {
        if is_amount(cell) { cell.into() } else { Self::text(cell) }
    }

    /// The cells of a model's answer. A class such as -1 stays a number, as in the label column.
    pub fn answer(class: &str, probability: f32) -> [String; 2] {
        let is_number = class.parse::<i64>().is_ok_and(|number| number.to_string() == class);
        let class = if is_number { class.into() } else { Self::text(class) };
        [class.into_owned(), format!("{probability:.4}")]
    }

    /// The names of the columns for so many answers, the likeliest first.
    pub fn answer_names(count: usize) -> impl Iterator<Item = String> {
        (1..=count).flat_map(|rank| {
            let suffix = if rank == 1 { String::new() } else { format!("_{rank}") };
            [format!("prediction{suffix}"), format!("confidence{suffix}")]
        })
    }

    /// Before the name of an answer's column, if the table has such a column already.
    pub(super) const RENAMED: &str = "prediction_";

    /// The columns of an interval.
    pub const BOUND_NAMES: [&str; 2] = ["prediction_low", "prediction_high"];

    /// The column with the probability of one of several labels, not yet escaped.
    pub fn probability_name(label: &str) -> String {
        format!("confidence_{label}")
    }

    /// The start of a table without its byte order mark, which only spreadsheets want.
    pub fn without_mark(start: &[u8]) -> &[u8] {
        start.trim_prefix(BYTE_ORDER_MARK.as_bytes())
    }

    /// Whether a file with these first bytes holds the answers of an earlier prediction.
    pub(super) fn has_answers(start: &[u8]) -> bool {
        let header =
            String::from_utf8_lossy(start.split(|byte| *byte == b'\n').next().unwrap_or_default());
        let names = Vec::from_iter(header.trim_end().split([',', ';', '\t', '|']));
        header.starts_with(BYTE_ORDER_MARK)
            && names.windows(2).any(|pair| {
                let next = pair[1].trim_start_matches('"');
                let [first, bare] =
                    [pair[0], next].map(|name| name.trim_start_matches(Self::RENAMED));
                first == "prediction"
                    && (bare == "confidence"
                        || bare.starts_with("confidence_")
                        || next.ends_with(Self::BOUND_NAMES[0]))
            })
    }

    /// Further rows for a file that has its start.
    pub fn continued(separator: u8) -> Self {
        Self::starting_with(Vec::new(), separator)
    }

    fn starting_with(start: Vec<u8>, separator: u8) -> Self {
        Self(csv::WriterBuilder::new().delimiter(separator).flexible(true).from_writer(start))
    }

    /// Appends a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = impl AsRef<str>>) {
        for cell in cells {
            self.0.write_field(cell.as_ref()).expect(IN_MEMORY);
        }
        self.0.write_record(None::<&[u8]>).expect(IN_MEMORY);
    }

    /// The bytes of the file.
    pub fn finish(self) -> Vec<u8> {
        self.0.into_inner().expect(IN_MEMORY)
    }
}

#[cfg(test)]
mod tests {
    use crate::formats::spreadsheet::*;

    #[test]
    fn amounts_stay_numbers_and_formulas_stay_text() {
        for kept in ["-$2,193.81", "-1200 €", "-1,5E-3", "+3 %", "-", "1;-2", "thanks, @all", "a-b"]
        {
            assert_eq!(Spreadsheet::cell(kept), kept);
        }
        for formula in ["=12", "-2+3", "-1 cmd|x!A", "@SUM(A1)", " =A1"] {
            assert_eq!(Spreadsheet::cell(formula), format!("'{formula}"));
        }
        assert_eq!(Spreadsheet::text("a;=1+1;.png"), "a;'=1+1;.png");
        assert_eq!(Spreadsheet::cell("-1,-A1\t@x"), "'-1,'-A1\t'@x");
    }
}
