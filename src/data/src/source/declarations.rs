//! What the user says about the columns of a table, or of a list of labels.
//!
//! Rule: a model records the declarations of its training, so that further files are read alike without a flag.

use serde::{Deserialize, Serialize};

use super::choices::DecimalMark;

/// The user's declarations. Each is the value of the flag of its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Declarations {
    /// The columns whose cells are names, even if they look like numbers or dates.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub categorical: Vec<String>,
    /// The columns whose cells are measurements, even if they look like ids or codes. `*` is every input that has numbers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub numeric: Vec<String>,
    /// The cells that stand for an unknown value, each as `VALUE` or `COLUMN=VALUE`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// What stands between the labels in a cell; `none` if a cell is one label.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label_separator: Option<String>,
    /// The column that orders the rows in time, named or found. `none` says that there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_column: Option<String>,
    /// The decimal mark of the columns whose cells do not show it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decimal: Option<DecimalMark>,
}

/// In [`Declarations::numeric`].
pub(crate) const EVERY_COLUMN: &str = "*";

impl Declarations {
    pub(crate) const NONE: Self = Self {
        categorical: Vec::new(),
        numeric: Vec::new(),
        missing: Vec::new(),
        label_separator: None,
        time_column: None,
        decimal: None,
    };

    /// Adds a list of missing values. A comma separates them, unless it stands between digits as in `1,5`.
    pub fn add_missing(&mut self, list: &str) {
        let mut start = 0;
        for (at, _) in list.match_indices(',').chain([(list.len(), "")]) {
            let is_digit = |sign: char| sign.is_ascii_digit();
            if !list[..at].ends_with(is_digit)
                || !list.get(at + 1..).is_some_and(|rest| rest.starts_with(is_digit))
            {
                self.missing.push(list[start..at].trim().to_owned());
                start = at + 1;
            }
        }
        self.missing.sort();
        self.missing.dedup();
    }

    /// The column that orders the rows in time, if there is one.
    pub(crate) fn clock(&self) -> Option<&str> {
        self.time_column.as_deref().filter(|name| *name != "none")
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::NONE
    }
}

/// The column that an item of `--missing` is for, if it names one, and its value.
pub(crate) fn missing_parts(item: &str) -> (Option<&str>, &str) {
    match item.split_once('=') {
        // The value `<=7` names no column.
        Some((column, value)) if column.contains(char::is_alphanumeric) => {
            (Some(column.trim()), value.trim())
        }
        _ => (None, item.trim()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_between_digits_belongs_to_its_value() {
        let mut declared = Declarations::NONE;
        for list in ["-999,-200,0", "1,2 Mio,ask, 98, 99", "ask,price=0"] {
            declared.add_missing(list);
        }
        assert_eq!(declared.missing, ["-200,0", "-999", "1,2 Mio", "98", "99", "ask", "price=0"]);
    }
}
