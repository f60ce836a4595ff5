//! The order of a table's rows in time.

use super::{rows::LabelledRows, sheet::Sheet};
use crate::{
    column::{dates::DatePart, moment::Moment},
    error::DataError,
    label::vocabulary::loose_name,
    source::hints::Hints,
    split::time,
    text::{has_word, shown},
};

/// Cells that show whether a column holds dates.
const MAX_DATES: usize = 2000;

/// Numbers that show whether a column of them tells the time.
const MAX_NUMBERS: usize = 50;

/// The names of the columns of a date that is split, as in `year,month,day`.
const YEAR_NAMES: &str = "year yr jahr";
const LESSER_NAMES: [&str; 3] = ["month mnth monat", "day tag", "hour hr stunde"];

/// Each lesser part of such a date is below this.
const PART_BASE: f64 = 100.0;

/// Smaller numbers would be seconds of the first days of 1970. They rather count days, from one of several starts.
const MIN_UNIX: f64 = 1e8;

/// Unix time is in seconds, or in thousandths, millionths or billionths of one.
const UNIX_UNITS: [f64; 4] = [1.0, 1e3, 1e6, 1e9];

/// The coarsest unit in which a column's numbers are Unix times of a plausible year.
pub(super) fn unix_unit(sheet: &Sheet, column: usize) -> Option<f64> {
    let numbers = (0..sheet.rows()).filter_map(|row| sheet.number(row, column));
    let largest = numbers.max_by(|one, other| one.abs().total_cmp(&other.abs()))?;
    let mut units = UNIX_UNITS.into_iter();
    let unit = units
        .find(|unit| largest.abs() >= MIN_UNIX && Moment::of_unix(largest / unit).is_some())?;
    (!has_dates_in_digits(sheet, column)).then_some(unit)
}

/// The first rows in which a column has a number.
fn first_numbers(sheet: &Sheet, column: usize) -> impl Iterator<Item = (usize, f64)> + Clone {
    let rows = 0..sheet.rows().min(MAX_DATES);
    rows.filter_map(move |row| Some((row, sheet.number(row, column)?))).take(MAX_NUMBERS)
}

/// Whether nearly all numbers of a column are like `20240517`.
fn has_dates_in_digits(sheet: &Sheet, column: usize) -> bool {
    let numbers = first_numbers(sheet, column);
    let dates = numbers.clone().filter_map(|(row, _)| Moment::of_digits(sheet.cell(row, column)));
    dates.count() * 10 > numbers.count() * 9
}

/// The columns of the month, the day and the hour, if `column` has the year and they go on from it.
fn lesser_parts(sheet: &Sheet, column: usize) -> [Option<usize>; 3] {
    let mut parts = [None; 3];
    if !has_word(YEAR_NAMES, &loose_name(&sheet.names()[column])) {
        return parts;
    }
    for (part, names) in parts.iter_mut().zip(LESSER_NAMES) {
        *part = names.split(' ').find_map(|name| sheet.find(name)).filter(|found| {
            let mut numbers = first_numbers(sheet, *found).map(|(_, number)| number).peekable();
            numbers.peek().is_some() && numbers.all(|number| (0.0..PART_BASE).contains(&number))
        });
        if part.is_none() {
            break;
        }
    }
    parts
}

/// A column of dates or numbers that orders the rows.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    pub(super) column: usize,
    /// `None` for numbers.
    dates: Option<DatePart>,
    /// The columns of the month, the day and the hour, if `column` has only the year.
    lesser: [Option<usize>; 3],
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
        let lesser =
            lesser_parts(sheet, column).map(|part| part.filter(|it| !table.is_target(*it)));
        Self { column, dates: parts.map(|parts| parts[0]), lesser }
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

    pub(super) fn columns(self) -> impl Iterator<Item = usize> {
        [self.column].into_iter().chain(self.lesser.into_iter().flatten())
    }

    /// Whether other columns have the rest of its dates.
    pub(super) fn is_split(self) -> bool {
        self.dates.is_none() && self.lesser[0].is_some()
    }

    /// Whether its numbers can only be times. Unix times need a time's name, because amounts are as large.
    pub(super) fn is_calendar(self, sheet: &Sheet, is_named: bool) -> bool {
        let are_unix_times = || {
            // Durations in small units are as large too, but vary by more than a factor.
            let mut sizes = first_numbers(sheet, self.column).map(|(_, number)| number);
            let first = sizes.next().unwrap_or(0.0);
            unix_unit(sheet, self.column).is_some()
                && sizes.all(|size| (first / 2.0..first * 2.0).contains(&size))
        };
        self.is_split() || has_dates_in_digits(sheet, self.column) || (is_named && are_unix_times())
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
            None => sheet.number(row, self.column).map(|mut time| {
                for part in self.lesser.into_iter().flatten() {
                    time = time * PART_BASE + sheet.number(row, part).unwrap_or(0.0);
                }
                time
            }),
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
