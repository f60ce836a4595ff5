//! The order of a table's rows in time.

use super::{rows::LabelledRows, sheet::Sheet};
use crate::{
    column::{dates::DatePart, moment::Moment},
    error::DataError,
    source::hints::Hints,
    split::time,
    text::shown,
};

/// Cells that show whether a column holds dates.
const MAX_DATES: usize = 2000;

/// Smaller numbers would be seconds of the first days of 1970. They rather count days, from one of several starts.
const MIN_UNIX: f64 = 1e8;

/// Unix time is in seconds, or in thousandths, millionths or billionths of one.
const UNIX_UNITS: [f64; 4] = [1.0, 1e3, 1e6, 1e9];

/// The coarsest unit in which a column's numbers are Unix times of a plausible year.
pub(super) fn unix_unit(sheet: &Sheet, column: usize) -> Option<f64> {
    let numbers = (0..sheet.rows()).filter_map(|row| sheet.number(row, column));
    let largest = numbers.max_by(|one, other| one.abs().total_cmp(&other.abs()))?;
    let mut units = UNIX_UNITS.into_iter();
    units.find(|unit| largest.abs() >= MIN_UNIX && Moment::of_unix(largest / unit).is_some())
}

/// A column of dates or numbers that orders the rows.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    pub(super) column: usize,
    /// `None` for numbers.
    dates: Option<DatePart>,
}

impl Clock {
    /// The column of `--time-column`, if there is one.
    pub(super) fn declared(table: &LabelledRows, hints: &Hints) -> Result<Option<Self>, DataError> {
        let Some(name) = hints.declared.clock() else { return Ok(None) };
        let column = table.sheet.column(name)?;
        if table.is_target(column) {
            let reason = "it is the target; give --time-column another column";
            return Err(table.sheet.error_at(None, Some(column), reason.to_owned()));
        }
        Ok(Some(Self::new(table, column, hints)))
    }

    pub(super) fn new(table: &LabelledRows, column: usize, hints: &Hints) -> Self {
        let sheet = &table.sheet;
        let rows =
            table.by_hash().take(MAX_DATES).filter(|row| !sheet.text(*row, column).is_empty());
        // Numbers are parsed already, which spares most columns the slower test.
        let cells = Vec::from_iter(
            rows.filter(|row| sheet.number(*row, column).is_none())
                .map(|row| sheet.text(row, column)),
        );
        let parts =
            DatePart::all_of(&cells, hints.date_order).or_else(|| DatePart::of_quarters(&cells));
        Self { column, dates: parts.map(|parts| parts[0]) }
    }

    /// Whether its cells name days. A time of day comes round again, and so orders nothing.
    pub(super) fn has_days(self, sheet: &Sheet) -> bool {
        let first = self
            .dates
            .and_then(|dates| sheet.cells(self.column).find_map(|cell| dates.parse(cell)));
        first.is_some_and(Moment::has_day)
    }

    pub(super) fn has_dates(self) -> bool {
        self.dates.is_some()
    }

    /// For each row, the rank of its group in time.
    pub(super) fn ranks(
        self,
        table: &LabelledRows,
        groups: &[usize],
    ) -> Result<Vec<usize>, DataError> {
        // Unused rows and those of a test table are never held out, so any time will do.
        let mut times = vec![f64::INFINITY; groups.len()];
        for &row in table.rows.iter() {
            times[row] = self.read(&table.sheet, row)?;
        }
        Ok(time::ranks(&times, groups))
    }

    /// The time of a row. A row without one counts as the earliest, and so is never tested on.
    pub(super) fn read(self, sheet: &Sheet, row: usize) -> Result<f64, DataError> {
        let cell = sheet.text(row, self.column);
        let time = match self.dates {
            _ if cell.is_empty() => Some(f64::NEG_INFINITY),
            Some(dates) => dates.parse(cell).map(Moment::order),
            None => sheet.number(row, self.column),
        };
        time.ok_or_else(|| {
            let reason = format!(
                "`{:.40}` is no time like the others; --time-column needs numbers, or dates such as 2024-05-17 (--missing \
                 names a value that is unknown, and `--time-column none` holds rows out at random)",
                shown(cell)
            );
            sheet.error_at(Some(row), Some(self.column), reason)
        })
    }
}
