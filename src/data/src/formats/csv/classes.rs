//! The classes in a table's label column.
//!
//! They are sorted, numbers by value, so that the order of the rows does not matter.

use std::collections::{BTreeMap, BTreeSet};

use super::{number::Numeral, sheet::Sheet, vocabulary::is_missing};
use crate::{
    error::DataError,
    limits::MAX_CLASSES,
    text::{composed, folded, shown, thousands},
};

/// A column with more distinct labels may be a regression target.
const MANY_LABELS: usize = 20;

#[derive(Debug)]
pub(super) struct Classes {
    pub(super) names: Vec<String>,
    are_numbers: bool,
    labels: BTreeMap<String, u8>,
}

impl Classes {
    /// Fails if the column has fewer than `least` classes, too many, or a continuous quantity.
    pub(super) fn of(
        sheet: &Sheet,
        column: usize,
        rows: &[usize],
        least: usize,
    ) -> Result<Self, DataError> {
        let mut texts: BTreeMap<&str, Option<f64>> = BTreeMap::new();
        for &row in rows {
            let found = || plain_number(sheet, row, column);
            texts.entry(sheet.cell(row, column)).or_insert_with(found);
        }
        let error_at = |row, reason| Err(sheet.error_at(row, Some(column), reason));
        let are_numbers = texts.iter().all(|(text, number)| number.is_some() || is_missing(text));
        let quantity = "a quantity cannot be learnt (regression), only classes: names or whole \
                        numbers; choose another label column with csv:FILE:COLUMN";
        // A few sizes such as `0.5 l` are names; hundreds of prices are not.
        let is_varied = texts.len() > MANY_LABELS && texts.len() * 2 > rows.len();
        let has_fraction =
            |row: &&usize| sheet.number(**row, column).is_some_and(|it| it.fract() != 0.0);
        if let Some(&row) = rows.iter().find(has_fraction).filter(|_| are_numbers || is_varied) {
            let text = shown(sheet.cell(row, column));
            return error_at(Some(row), format!("{text} is a fraction; {quantity}"));
        }
        let mut names: Vec<(f64, String)> = texts
            .iter()
            .map(|(text, number)| {
                (number.unwrap_or(f64::INFINITY), name(text, *number, are_numbers))
            })
            .collect();
        names.sort_by(|a, b| if are_numbers { a.0.total_cmp(&b.0) } else { a.1.cmp(&b.1) });
        let mut names: Vec<String> = names.into_iter().map(|(_, name)| name).collect();
        let mut seen = BTreeSet::new();
        names.retain(|name| seen.insert(composed(name)));
        let count = names.len();
        if count > MAX_CLASSES {
            let found =
                format!("{} different labels, at most {MAX_CLASSES}", thousands(count as u64));
            return error_at(None, format!("{found}; {quantity}"));
        }
        if is_varied && are_numbers && least > 1 {
            return error_at(None, format!("most of its numbers are different; {quantity}"));
        }
        if count < least {
            let found = names.first().map_or("nothing".to_owned(), |name| shown(name).into_owned());
            return error_at(
                None,
                format!("{least} classes or more are needed, and it has {found}"),
            );
        }
        let labels = names.iter().map(|name| composed(name)).zip(0..=u8::MAX).collect();
        Ok(Self { names, are_numbers, labels })
    }

    /// Names two classes that are probably one.
    pub(super) fn remark(&self) -> Option<String> {
        let mut seen = BTreeMap::new();
        self.names.iter().find_map(|name| {
            let other = seen.insert(folded(name.trim_end_matches('.')), name)?;
            let (one, other) = (shown(other), shown(name));
            Some(format!(
                "`{one}` and `{other}` are two classes (spell them alike if they are one)"
            ))
        })
    }

    /// The names, or none if the classes are just numbered from 0.
    pub(super) fn manifest_names(&self) -> &[String] {
        let is_numbered =
            self.names.iter().zip(0..).all(|(name, n): (_, u32)| *name == n.to_string());
        if is_numbered { &[] } else { &self.names }
    }

    pub(super) fn label(&self, sheet: &Sheet, row: usize, column: usize) -> Result<u8, DataError> {
        let text = sheet.cell(row, column);
        let name = name(text, plain_number(sheet, row, column), self.are_numbers);
        let unknown = || {
            let reason = format!("the class `{}` is not in train.csv", shown(text));
            sheet.error_at(Some(row), Some(column), reason)
        };
        self.labels.get(&composed(&name)).copied().ok_or_else(unknown)
    }
}

/// Numbers are named by their value, so that 1 and 1.0 are one class.
fn name(text: &str, number: Option<f64>, are_numbers: bool) -> String {
    match number.filter(|_| are_numbers) {
        // Adding 0 turns -0 into 0.
        Some(number) => (number + 0.0).to_string(),
        None => text.to_owned(),
    }
}

/// The number in a label without a unit: `3rd` and `5 stars` are names.
fn plain_number(sheet: &Sheet, row: usize, column: usize) -> Option<f64> {
    let cell = sheet.cell(row, column);
    let is_plain = Numeral::of(cell)?.unit.is_empty() && !cell.ends_with(['-', ')', '\'']);
    sheet.number(row, column).filter(|_| is_plain)
}
