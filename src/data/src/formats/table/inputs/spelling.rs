//! Dates, percentages and categories, which one file may spell in another way than the training's did.
//!
//! Rule: what the cells of a file prove counts before what the training has recorded.

use super::{
    categories::Categories,
    moments::{has_dots, zone_of},
};
use crate::{
    column::{Column, dates::OrderEvidence},
    conventions::Details,
    error::DataError,
    formats::table::sheet::Sheet,
    source::{choices::DateOrder, hints::Hints},
    text::shown,
};

/// Of so many cells in a closed column of categories, one may have no input.
const ROWS_PER_UNKNOWN: usize = 20;

/// Notes in `details` how the training table spells its inputs, and returns remarks on guesses.
pub(in crate::formats::table) fn record(
    sheet: &Sheet,
    test: Option<&Sheet>,
    inputs: &[Column],
    hints: &Hints,
    details: &mut Details,
) -> Vec<String> {
    details.columns.width = sheet.width_without_header();

    let mut remarks = Vec::new();
    for source in Column::by_source(inputs) {
        let name = Column::source(source);
        let Some(column) = sheet.find(name) else { continue };
        if source[0].text.is_none() && sheet.has_percent_signs(column) {
            details.percentages.push(name.to_owned());
        }
        if source[0].text.is_some()
            && !source[0].reads_text()
            && [Some(sheet), test].into_iter().flatten().all(|sheet| is_closed(sheet, source))
        {
            details.columns.closed.insert(name.to_owned());
        }
        let Some((_, part)) = Column::grouped(source).next().and_then(Column::date_part) else {
            continue;
        };
        if let Some(zone) = zone_of(sheet, column, part) {
            details.columns.zones.insert(name.to_owned(), zone);
        }
        match OrderEvidence::of(sheet.cells(column)) {
            OrderEvidence::Irrelevant => details.unordered_dates.push(name.to_owned()),
            OrderEvidence::Ambiguous(cell) if hints.date_order.is_none() && !has_dots(cell) => {
                let first = if part.order() == DateOrder::DayFirst { "day" } else { "month" };
                let cell = shown(cell);
                let name = shown(name);
                remarks.push(format!(
                    "`{cell}` in `{name}` is read with the {first} first (--date-order chooses)"
                ));
            }
            OrderEvidence::Ambiguous(_) | OrderEvidence::Proven(_) => {}
        }
    }
    remarks
}

/// Whether nearly all filled cells of a column are among these categories.
fn is_closed(sheet: &Sheet, inputs: &[Column]) -> bool {
    let Some(column) = sheet.find(Column::source(inputs)) else { return false };
    let known = Categories::of(inputs);
    let filled = (0..sheet.rows()).filter(|row| !sheet.text(*row, column).is_empty());
    let unknown = filled.clone().filter(|row| known.find(sheet, *row, column).is_none());
    unknown.count() * ROWS_PER_UNKNOWN <= filled.count()
}

/// How the numbers of a column become those of the training.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::formats::table) enum Scale {
    AsWritten,
    /// `17%` is 0.17, because the training had such fractions.
    Hundredths,
}

impl Scale {
    pub(in crate::formats::table) fn of(
        sheet: &Sheet,
        column: usize,
        inputs: &[Column],
        hints: &Hints,
    ) -> Result<Self, DataError> {
        let had_signs = hints.percentages.iter().any(|name| name == Column::source(inputs));
        if had_signs == sheet.has_percent_signs(column) {
            return Ok(Self::AsWritten);
        }

        let range = Column::training_range(inputs);
        let mut numbers = (0..sheet.rows()).filter_map(|row| sheet.number(row, column));
        if had_signs {
            let are_fractions = *range.end() > 2.0
                && numbers.clone().any(|number| number.fract() != 0.0)
                && numbers.all(|number| number.abs() <= 1.0);
            let reason = "it had percentages in training, and 0.17 may be 0.17% or 17%; write the percent sign";
            return match are_fractions {
                true => Err(sheet.error_at(None, Some(column), reason.to_owned())),
                false => Ok(Self::AsWritten),
            };
        }

        let [as_hundredths, as_written] = [Self::Hundredths, Self::AsWritten].map(|scale| {
            numbers.clone().filter(|number| range.contains(&scale.apply(*number))).count()
        });
        Ok(if as_hundredths > as_written { Self::Hundredths } else { Self::AsWritten })
    }

    pub(in crate::formats::table) fn apply(self, number: f64) -> f64 {
        if self == Self::Hundredths { number / 100.0 } else { number }
    }

    pub(in crate::formats::table) fn remark(self, column: &str) -> Option<String> {
        let column = shown(column);
        match self {
            Self::AsWritten => None,
            Self::Hundredths => Some(format!(
                "percentages in `{column}` are read as fractions (17% as 0.17), as the training had them"
            )),
        }
    }
}
