//! The order of a table's rows in time.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    identifiers::is_row_id,
    rows::{LabelledRows, Unused},
    sheet::Sheet,
};
use crate::{
    column::dates::DatePart,
    error::DataError,
    label::collector::SampleTarget,
    source::{hints::Hints, remark::Remark},
    split::{division::seen::Identity, time},
    text::shown,
};

/// Cells that show whether a column holds dates.
const MAX_DATES: usize = 2000;

/// Rows whose neighbours are compared: at least, and at most.
const MIN_ROWS: usize = 60;
const MAX_ROWS: usize = 20_000;

/// Columns that are tried as the order of the rows, and as the names of series.
const MAX_ORDERS: usize = 6;

/// The mean length of a series, at least.
const MIN_SERIES: usize = 5;

/// Neighbours predict the target if they differ by less than this share of what random pairs do.
const NEAR: f64 = 0.6;

/// Pairs of random rows that have to differ, so that a rare class proves nothing by chance.
const MIN_DIFFERENT: usize = 30;

/// A file that is sorted by a number has at most one step against its direction in so many.
const STEPS_PER_TURN: usize = 50;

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
        let Some(name) = &hints.declared.time_column else { return Ok(None) };
        let column = table.sheet.column(name)?;
        if table.is_target(column) {
            let reason = "it is the target; give --time-column another column";
            return Err(table.sheet.error_at(None, Some(column), reason.to_owned()));
        }
        Ok(Some(Self::new(table, column, hints)))
    }

    fn new(table: &LabelledRows, column: usize, hints: &Hints) -> Self {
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
            Some(dates) => dates.moment(cell),
            None => sheet.number(row, self.column),
        };
        time.ok_or_else(|| {
            let reason = format!(
                "`{:.40}` is no time like the others; --time-column needs numbers, or dates such as 2024-05-17 (--missing \
                 names a value that is unknown)",
                shown(cell)
            );
            sheet.error_at(Some(row), Some(self.column), reason)
        })
    }
}

/// Warns if neighbours in time or in the file predict the target, because a random split then tests between known rows.
pub(super) fn neighbour_warning(
    table: &LabelledRows,
    identities: &[Identity],
    unused: &Unused,
    hints: &Hints,
) -> Option<Remark> {
    let sheet = &table.sheet;
    let rows = &table.rows[..table.rows.len().min(MAX_ROWS)];
    if rows.len() < MIN_ROWS || sheet.has_documents() {
        return None;
    }

    let targets = Targets::new(table, rows, identities);
    let at_random = Vec::from_iter(table.by_hash().filter(|row| *row < targets.values.len()));
    let inputs = (0..sheet.names().len()).filter(|column| !table.is_target(*column));
    let clocks = inputs.map(|column| Clock::new(table, column, hints));
    let (dates, others): (Vec<_>, Vec<_>) = clocks.partition(|clock| clock.dates.is_some());
    let counters = others
        .iter()
        .filter(|clock| unused.contains_key(&clock.column) && is_row_id(sheet, clock.column));

    // A table may hold several series, such as one for each shop.
    let names_series = |column: &usize| {
        let names = BTreeSet::from_iter(
            at_random.iter().take(MAX_DATES).map(|row| sheet.cell(*row, *column)),
        );
        (2..=at_random.len().min(MAX_DATES) / MIN_SERIES).contains(&names.len())
    };
    let tried = if dates.is_empty() { &[] } else { &others[..] };
    let series = tried.iter().map(|other| other.column).filter(names_series).take(MAX_ORDERS);
    let series = Vec::from_iter([None].into_iter().chain(series.map(Some)));

    for clock in dates.iter().chain(counters).take(MAX_ORDERS).map(Some).chain([None]) {
        let mut in_time = rows.to_vec();
        if let Some(clock) = clock {
            let mut timed = Vec::from_iter(
                at_random.iter().map(|row| (clock.read(sheet, *row).unwrap_or(f64::NAN), *row)),
            );
            timed.sort_by(|(one, _), (other, _)| one.total_cmp(other));
            in_time = timed.into_iter().map(|(_, row)| row).collect();
        }

        // A file may have been sorted by its target, and then numbered.
        let is_by_date = clock.is_some_and(|clock| clock.dates.is_some());
        if !is_by_date && targets.are_sorted(&in_time) {
            continue;
        }
        for column in series.iter().take(if is_by_date { series.len() } else { 1 }) {
            let [(step, _), (by_chance, changes)] = [&in_time, &at_random].map(|order| {
                let mut order = order.clone();
                order.sort_by_key(|row| column.map(|column| sheet.cell(*row, column)));
                targets.mean_step(&order)
            });
            if changes >= MIN_DIFFERENT && step < NEAR * by_chance {
                return Some(warning(
                    clock.map(|clock| sheet.names()[clock.column].as_str()),
                    hints,
                ));
            }
        }
    }
    None
}

fn warning(column: Option<&str>, hints: &Hints) -> Remark {
    let place = column.map_or("the file".to_owned(), |name| format!("`{}`", shown(name)));
    let plain = format!(
        "neighbours in {place} have nearly the same target, so the {} holds only between known rows",
        hints.score_name()
    );
    let name = shown(column.unwrap_or("COLUMN"));
    let advice = format!(
        "--time-column '{name}' tests on later rows, and --group-by COLUMN on other subjects"
    );
    Remark::Leak { text: format!("{plain} ({advice})"), plain }
}

/// The targets of a table's first rows.
struct Targets<'a> {
    /// By row. Classes and sets of labels are numbered.
    values: Vec<f64>,
    /// The number of different classes or sets; 0 for a number.
    kinds: usize,
    identities: &'a [Identity],
}

impl<'a> Targets<'a> {
    fn new(table: &LabelledRows, rows: &[usize], identities: &'a [Identity]) -> Self {
        let mut kinds = BTreeMap::new();
        let mut values = Vec::new();
        for &row in rows {
            let kind = match table
                .filter
                .targets
                .as_ref()
                .map(|targets| targets.read(&table.sheet, row))
            {
                Some(Ok(SampleTarget::Number(number))) => Err(number),
                Some(Ok(labels)) => Ok(labels.to_cell()),
                Some(Err(_)) | None => Ok(table.sheet.cell(row, table.column).to_owned()),
            };
            let next = kinds.len() as f64;
            values.resize(row, 0.0);
            values
                .push(kind.map_or_else(|number| number, |kind| *kinds.entry(kind).or_insert(next)));
        }
        Self { values, kinds: kinds.len(), identities }
    }

    /// The changes from each row to the next. Those within a group do not count, because a group is held out whole.
    fn steps(&self, order: &[usize]) -> impl Iterator<Item = f64> + Clone {
        let pairs = order
            .windows(2)
            .filter(|pair| self.identities[pair[0]].group != self.identities[pair[1]].group);
        pairs.map(|pair| self.values[pair[1]] - self.values[pair[0]])
    }

    /// The mean size of the steps, and the number of those that change the target.
    fn mean_step(&self, order: &[usize]) -> (f64, usize) {
        let steps = self.steps(order);
        let changes = steps.clone().filter(|step| *step != 0.0).count();
        let sum = if self.kinds > 0 { changes as f64 } else { steps.clone().map(f64::abs).sum() };
        (sum / steps.count() as f64, changes)
    }

    fn are_sorted(&self, order: &[usize]) -> bool {
        let (_, changes) = self.mean_step(order);
        let rises = self.steps(order).filter(|step| *step > 0.0).count();
        changes < 2 * self.kinds
            || (self.kinds == 0 && rises.min(changes - rises) * STEPS_PER_TURN <= changes)
    }
}
