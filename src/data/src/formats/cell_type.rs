//! The type of a column in a file that stores types.

/// What holds all cells of a column. Of two types for numbers and texts, the greater holds both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CellType {
    /// `true` or `false`.
    Flag,
    /// A whole number of 64 bits.
    Integer,
    /// A double.
    Number,
    /// A string.
    Text,
}

/// A double holds every number of so many digits.
const EXACT_DIGITS: usize = 15;

impl CellType {
    /// The narrowest type that loses nothing of a cell, such as the zero of `007`.
    pub fn of(cell: &str) -> Self {
        let digits = cell.trim_prefix('-');
        let whole = digits.split(['.', 'e', 'E']).next().unwrap_or_default();
        let is_padded = whole.len() > 1 && whole.starts_with('0');
        // Another cell may make the column one of doubles.
        let is_long = whole.len() > EXACT_DIGITS;
        if cell.is_empty() {
            Self::Integer
        } else if is_padded || is_long || !digits.starts_with(|sign: char| sign.is_ascii_digit()) {
            Self::Text
        } else if cell.parse::<i64>().is_ok() {
            Self::Integer
        } else if cell.parse().is_ok_and(f64::is_finite) {
            Self::Number
        } else {
            Self::Text
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_a_number_only_if_nothing_is_lost() {
        let cases = [
            (CellType::Integer, &["", "0", "-12", "900719925474099"][..]),
            (CellType::Number, &["0.5", "-1e-7", "12.0"]),
            (CellType::Text, &["007", "+49", "1,5", "NaN", "1e999", "9007199254740993", "-"]),
        ];
        for (expected, cells) in cases {
            for cell in cells {
                assert_eq!(CellType::of(cell), expected, "{cell}");
            }
        }
    }
}
