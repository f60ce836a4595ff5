//! Detects the decimal mark and the unit of a column.
//!
//! `1,234` is ambiguous. The other cells of its column decide, then the other columns, then the separator.

use super::{Mark, Numeral};
use crate::formats::csv::vocabulary::most_frequent;

#[derive(Clone, Debug)]
pub(crate) struct Notation {
    mark: Mark,
    /// The most frequent unit; a cell may also have none.
    unit: String,
    /// Whether a cell makes sense with this mark only.
    is_proven: bool,
    /// A cell with two meanings, if nothing in the column tells which is meant.
    ambiguous: Option<String>,
}

impl Notation {
    pub(crate) fn of<'a>(cells: impl Iterator<Item = &'a str>) -> Self {
        let (mut proofs, mut units) = (Vec::new(), Vec::new());
        let (mut whole, mut two_readings, mut example) = (Vec::new(), Vec::new(), None);
        for written in cells.filter_map(Numeral::of) {
            let point = written.value(Mark::Point);
            let has_mark = written.digits.bytes().any(|it| matches!(it, b'.' | b','));
            match (point, if has_mark { written.value(Mark::Comma) } else { point }) {
                (None, None) => continue,
                (Some(_), None) => proofs.push(Mark::Point),
                (None, Some(_)) => proofs.push(Mark::Comma),
                (Some(point), Some(comma)) if point == comma => whole.push(point.abs()),
                (Some(point), Some(comma)) => {
                    two_readings.push(point.abs().min(comma.abs()));
                    example.get_or_insert(written.digits);
                }
            }
            units.push(singular(written.unit));
        }
        // A rare unit, as in `5more` or `2k`, marks an odd cell.
        let unit = most_frequent(units.iter().filter(|unit| !unit.is_empty()));
        let unit = unit.filter(|(_, count)| count * 3 >= units.len());
        let unit = unit.map(|(unit, _)| (*unit).to_owned()).unwrap_or_default();
        let proven = most_frequent(proofs.into_iter()).map(|(mark, _)| mark);
        let by_size =
            example.filter(|_| are_thousands(whole, two_readings)).map(|it| mark_in(it).other());
        let mark = proven.or(by_size);
        let ambiguous = example.filter(|_| mark.is_none()).map(str::to_owned);
        Self { mark: mark.unwrap_or(Mark::Point), unit, is_proven: proven.is_some(), ambiguous }
    }

    /// Decides the ambiguous columns of a file by its other columns, or else by its separator.
    pub(crate) fn resolve(columns: &mut [Self], separator: Option<u8>) {
        let proven = most_frequent(columns.iter().filter(|it| it.is_proven).map(|it| it.mark));
        for column in columns {
            let Some(example) = &column.ambiguous else { continue };
            let usual = if separator == Some(b';') { mark_in(example) } else { Mark::Point };
            column.mark = proven.map_or(usual, |(mark, _)| mark);
        }
    }

    /// Decides by the size that the column's numbers had in training, unless a cell proves the mark.
    pub(crate) fn fit<'a>(&mut self, cells: impl Iterator<Item = &'a str> + Clone, size: f64) {
        let error = |mark: Mark| -> f64 {
            let values = cells.clone().filter_map(|cell| Numeral::of(cell)?.value(mark));
            values.filter(|it| *it != 0.0).map(|it| libm::log(it.abs() / size).abs()).sum()
        };
        if self.ambiguous.is_some() && error(self.mark.other()) < error(self.mark) {
            self.mark = self.mark.other();
        }
    }

    /// The number in a cell, with the other decimal mark as a fallback.
    pub(crate) fn read(&self, cell: &str) -> Option<f64> {
        let fits = |unit: &str| unit.is_empty() || singular(unit).eq_ignore_ascii_case(&self.unit);
        let written = Numeral::of(cell).filter(|it| fits(it.unit))?;
        written.value(self.mark).or_else(|| written.value(self.mark.other()))
    }

    /// A cell whose value was guessed, unless the guess is the obvious one.
    pub(crate) fn guess(&self) -> Option<(&str, f64)> {
        let cell = self.ambiguous.as_deref()?;
        Some((cell, self.read(cell)?)).filter(|(cell, value)| cell.parse() != Ok(*value))
    }
}

/// `years` as `year`; `ms` stays.
fn singular(unit: &str) -> &str {
    unit.strip_suffix('s').filter(|stem| stem.len() > 1).unwrap_or(unit)
}

fn mark_in(digits: &str) -> Mark {
    if digits.contains(',') { Mark::Comma } else { Mark::Point }
}

/// Whether cells such as `1,234` continue whole numbers such as `850`.
fn are_thousands(mut whole: Vec<f64>, mut two_readings: Vec<f64>) -> bool {
    whole.retain(|it| *it != 0.0);
    whole.sort_unstable_by(f64::total_cmp);
    // A single whole number may be a code for a missing value, such as 999.
    whole.dedup();
    two_readings.sort_unstable_by(f64::total_cmp);
    let medians = whole.get(whole.len() / 2).zip(two_readings.get(two_readings.len() / 2));
    whole.len() > 1
        && whole.last().is_some_and(|most| *most < 1000.0)
        && medians.is_some_and(|(whole, fraction)| *whole > 10.0 * fraction)
}
