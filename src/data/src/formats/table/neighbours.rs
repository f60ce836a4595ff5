//! Finds out whether the order of a table's rows tells their targets.
//!
//! Rule: if it tells more than the inputs do, a random split would test between known rows, so there is none.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    identifiers::{Grouping, NEIGHBOURS, is_named_id, is_row_id},
    inputs::moments::unix_unit,
    rows::LabelledRows,
    time::Clock,
};
use crate::{
    label::collector::SampleTarget,
    source::{choices::GroupBy, hints::Hints, remark::Remark},
    text::{has_word, shown, words},
};

/// Rows whose neighbours are compared: at least, and at most.
const MIN_ROWS: usize = 60;
const MAX_ROWS: usize = 20_000;

/// Columns that are tried as the order of the rows, and as the names of series.
const MAX_ORDERS: usize = 6;

/// Columns that are tried as the reason for the file's order.
const MAX_REASONS: usize = 100;

/// Rows that show how many series a column names, and the mean length of a series, at least.
const SOME_ROWS: usize = 2000;
const MIN_SERIES: usize = 5;

/// With fewer different times, the latest is far more than a test share.
const MIN_TIMES: usize = 10;

/// Neighbours predict the target if they differ by less than this share of what random pairs do.
const NEAR: f64 = 0.6;

/// A number wanders if its next neighbours predict it this much better than those so many rows away.
const WANDERING: f64 = 0.75;
const FAR_ROWS: usize = 8;

/// Pairs of random rows that have to differ, so that a rare class proves nothing by chance.
const MIN_DIFFERENT: usize = 30;

/// A file that is sorted by a number has at most one step against its direction in so many.
const STEPS_PER_TURN: usize = 50;

/// Last words in the names of numbers that may tell the time.
const TIME_NAMES: &str =
    "t ts time timestamp date datetime year month week day period epoch unix at";

/// A column predicts the target if so many ranges of it explain this share of the target's variance. That share over the
/// rest, times the rows, is about 7 by chance, and exceeds this bound in one table of 100,000.
const RANGES: usize = 8;
const MIN_EXPLAINED: f64 = 0.05;
const BEYOND_CHANCE: f64 = 35.0;

/// Changes the hints so that no test row lies between training rows that give its target away, and says so.
pub(super) fn separate(
    table: &LabelledRows,
    grouping: &Grouping,
    hints: &mut Hints,
) -> Option<Remark> {
    let sheet = &table.sheet;
    if table.rows.len() < MIN_ROWS || sheet.has_documents() {
        return None;
    }

    let targets = Targets::new(table, table.groups(grouping.subject));
    let inputs = (0..sheet.names().len()).filter(|column| !table.is_target(*column));
    let clocks = Vec::from_iter(inputs.map(|column| Clock::new(table, column, hints)));
    let mut time = targets.time(&clocks);

    let may_regroup = grouping.subject.is_none() && hints.group_by.is_none();
    if time.is_none() && may_regroup {
        if targets.follows(&targets.in_file, &clocks) && sheet.find(NEIGHBOURS).is_none() {
            hints.group_by = Some(GroupBy::Column(NEIGHBOURS.to_owned()));
            let text =
                "neighbours in the file have nearly the same target (--group-by none ignores that)";
            return Some(Remark::Other(text.to_owned()));
        }
        // A series may have been numbered, and then shuffled.
        let mut ids =
            clocks.iter().filter(|clock| is_named_id(sheet, clock.column)).take(MAX_ORDERS);
        time = ids
            .find(|id| targets.by_time(id).is_some_and(|order| targets.follows(&order, &clocks)));
    }

    let name = &sheet.names()[time?.column];
    hints.declared.time_column = Some(name.clone());
    Some(Remark::Other(format!(
        "neighbours in `{}` have nearly the same target, so it is the --time-column (`none` ignores that)",
        shown(name)
    )))
}

/// Whether the target differs between the ranges of a column's numbers.
pub(super) fn predicts(table: &LabelledRows, column: usize) -> bool {
    let targets = Targets::new(table, Vec::new());
    let order = targets.sorted_by(column);
    let ranges = Vec::from_iter(order.chunks(order.len().div_ceil(RANGES).max(1)));
    let explained = 1.0
        - ranges.iter().map(|rows| targets.scatter(rows)).sum::<f64>() / targets.scatter(&order);
    let rows = order.len().saturating_sub(RANGES) as f64;
    explained > MIN_EXPLAINED && explained * rows > BEYOND_CHANCE * (1.0 - explained)
}

/// The targets of a table's first rows.
struct Targets<'a> {
    table: &'a LabelledRows,
    in_file: Vec<usize>,
    at_random: Vec<usize>,
    /// By row. Classes and sets of labels are numbered.
    values: Vec<f64>,
    /// The number of different classes or sets; 0 for a number.
    kinds: usize,
    /// By row.
    groups: Vec<usize>,
}

impl<'a> Targets<'a> {
    fn new(table: &'a LabelledRows, groups: Vec<usize>) -> Self {
        // Rows from all over the table, because its start may have a single class.
        let at_random = Vec::from_iter(table.by_hash().take(MAX_ROWS));
        let mut in_file = at_random.clone();
        in_file.sort_unstable();

        let mut kinds = BTreeMap::new();
        let mut values = vec![0.0; table.sheet.rows()];
        for &row in &in_file {
            let kind = match table.filter.targets.as_ref().map(|it| it.read(&table.sheet, row)) {
                Some(Ok(SampleTarget::Number(number))) => {
                    values[row] = number;
                    continue;
                }
                Some(Ok(labels)) => labels.to_cell(),
                Some(Err(_)) | None => table.sheet.cell(row, table.column).to_owned(),
            };
            let next = kinds.len() as f64;
            values[row] = *kinds.entry(kind).or_insert(next);
        }
        Self { table, in_file, at_random, values, kinds: kinds.len(), groups }
    }

    /// The column of times by which neighbours have nearly the same target.
    fn time<'c>(&self, clocks: &'c [Clock]) -> Option<&'c Clock> {
        let sheet = &self.table.sheet;
        let has_time_name = |column: usize| {
            words(&sheet.names()[column]).last().is_some_and(|word| has_word(TIME_NAMES, word))
        };
        let (dates, others): (Vec<&Clock>, Vec<&Clock>) =
            clocks.iter().partition(|clock| clock.has_dates());
        let numbers = others.iter().copied().filter(|clock| {
            has_time_name(clock.column) || unix_unit(sheet, clock.column).is_some()
        });

        // A table may hold several series, such as one for each shop.
        let some = &self.at_random[..self.at_random.len().min(SOME_ROWS)];
        let names_series = |column: &usize| {
            let names = BTreeSet::from_iter(some.iter().map(|row| sheet.cell(*row, *column)));
            (2..=some.len() / MIN_SERIES).contains(&names.len())
        };
        let series = others.iter().map(|other| other.column).filter(names_series).take(MAX_ORDERS);

        dates
            .into_iter()
            .filter(|clock| clock.has_days(sheet))
            .chain(numbers)
            .take(MAX_ORDERS)
            .find(|clock| {
                let Some(in_time) = self.by_time(clock) else { return false };
                let series = series.clone().filter(|column| *column != clock.column);
                [None].into_iter().chain(series.map(Some)).any(|column| {
                    let [in_time, at_random] = [&in_time, &self.at_random].map(|order| {
                        let mut order = order.clone();
                        order.sort_by_key(|row| column.map(|column| sheet.cell(*row, column)));
                        order
                    });
                    self.is_nearer(&in_time, &at_random)
                        && (clock.has_dates() || self.wanders(&in_time, clock))
                })
            })
    }

    /// The rows in the order of a clock, if it can tell the time of each.
    fn by_time(&self, clock: &Clock) -> Option<Vec<usize>> {
        let sheet = &self.table.sheet;
        let timed = self.at_random.iter().map(|row| Some((clock.read(sheet, *row).ok()?, *row)));
        let mut timed: Vec<_> = timed.collect::<Option<_>>()?;
        timed.retain(|(time, _)| time.is_finite());
        timed.sort_by(|(one, _), (other, _)| one.total_cmp(other));

        let times = timed.chunk_by(|(one, _), (other, _)| one == other).count();
        let has_most_rows = timed.len() * 2 > self.at_random.len();
        let is_readable = self.table.rows.iter().all(|row| clock.read(sheet, *row).is_ok());
        (times >= MIN_TIMES && has_most_rows && is_readable)
            .then(|| timed.into_iter().map(|(_, row)| row).collect())
    }

    fn sorted_by(&self, column: usize) -> Vec<usize> {
        let sheet = &self.table.sheet;
        let mut order = self.at_random.clone();
        order.sort_by(|one, other| {
            let number = |row: &usize| sheet.number(*row, column).unwrap_or(f64::NAN);
            let by_text = || sheet.cell(*one, column).cmp(sheet.cell(*other, column));
            number(one).total_cmp(&number(other)).then_with(by_text)
        });
        order
    }

    /// Whether this order tells the target, and not because the table was sorted by that or by an input.
    fn follows(&self, order: &[usize], columns: &[Clock]) -> bool {
        let inputs = columns.iter().filter(|it| !is_row_id(&self.table.sheet, it.column));
        self.is_nearer(order, &self.at_random)
            && !self.are_sorted(order)
            && inputs.take(MAX_REASONS).all(|it| {
                self.mean_step(order).0 < NEAR * self.mean_step(&self.sorted_by(it.column)).0
            })
    }

    /// Whether the target is more than a smooth function of a clock's numbers, with noise. A dose is such a function.
    fn wanders(&self, order: &[usize], clock: &Clock) -> bool {
        if self.kinds > 0 {
            return !self.are_sorted(order);
        }

        let misses = [1, FAR_ROWS].map(|distance| {
            let each = order.windows(2 * distance + 1).map(|rows| {
                let rows = [rows[0], rows[distance], rows[2 * distance]];
                let [start, now, end] =
                    rows.map(|row| clock.read(&self.table.sheet, row).unwrap_or(0.0));
                let [before, own, after] = rows.map(|row| self.values[row]);
                let share =
                    if start < now && now < end { (now - start) / (end - start) } else { 0.5 };
                (own - before - share * (after - before)).abs()
            });
            each.sum::<f64>() / order.len().saturating_sub(2 * distance) as f64
        });
        // Without any noise, the misses are rounding errors.
        let is_exact = misses[1] < 1e-6 * self.mean_step(&self.at_random).0;
        misses[0] < WANDERING * misses[1] && !is_exact
    }

    fn is_nearer(&self, order: &[usize], at_random: &[usize]) -> bool {
        let [(step, _), (by_chance, changes)] =
            [order, at_random].map(|order| self.mean_step(order));
        changes >= MIN_DIFFERENT && step < NEAR * by_chance
    }

    /// The changes from each row to the next. Those within a group do not count, because a group is held out whole.
    fn steps(&self, order: &[usize]) -> impl Iterator<Item = f64> + Clone {
        let pairs = order.windows(2).filter(|pair| self.groups[pair[0]] != self.groups[pair[1]]);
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

    /// The sum of the squared distances from the mean. A class is a point on an axis of its own.
    fn scatter(&self, rows: &[usize]) -> f64 {
        let count = rows.len() as f64;
        let mut values = Vec::from_iter(rows.iter().map(|row| self.values[*row]));
        values.sort_unstable_by(f64::total_cmp);
        if self.kinds > 0 {
            let sizes = values.chunk_by(|one, other| one == other).map(|class| class.len() as f64);
            return count - sizes.map(|size| size * size).sum::<f64>() / count;
        }
        let mean = values.iter().sum::<f64>() / count;
        values.iter().map(|value| (value - mean) * (value - mean)).sum()
    }
}
