//! Finds out whether the order of a table's rows tells their targets.
//!
//! Rule: if it tells more than the inputs do, a random split would test between known rows, so there is none.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use super::{
    identifiers::{Grouping, NEIGHBOURS, is_named_id, is_row_id},
    rows::LabelledRows,
    time::{Clock, unix_unit},
};
use crate::{
    label::{collector::SampleTarget, vocabulary::ends_in},
    source::{choices::GroupBy, hints::Hints, remark::Remark},
    split::division::{
        seen::Identity,
        similar_texts::{Sketch, join_similar},
    },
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

/// Shorter cells are names or dates, rather than texts.
const MIN_TEXT_BYTES: usize = 32;

/// With fewer different times, the latest is far more than a test share.
const MIN_TIMES: usize = 10;

/// Neighbours predict the target if they differ by less than this share of what random pairs do.
const NEAR: f64 = 0.6;

/// A number wanders if its next neighbours predict it this much better than those so many rows away.
const WANDERING: f64 = 0.75;
const FAR_ROWS: usize = 8;

/// In a random walk, doubling the distance makes the interpolation error 1.4 times as large. It stays the same for noise, and becomes four
/// times as large for a curve. These are the factors from 1 row to 2, and from 2 to [`FAR_ROWS`].
const WALK_FACTORS: [RangeInclusive<f64>; 2] = [1.15..=2.0, 1.3..=3.5];

/// Interpolation errors below this share of a random pair's difference come from rounding, not from noise.
const ROUNDING_ERROR: f64 = 1e-6;

/// Pairs of random rows that have to differ, so that a rare class proves nothing by chance.
const MIN_DIFFERENT: usize = 30;

/// A file that is sorted by a number has at most one step against its direction in so many.
const STEPS_PER_TURN: usize = 50;

/// Last words in the names of numbers that may tell the time.
const TIME_NAMES: &str =
    "t ts time timestamp date datetime year month week day period epoch unix at";

/// Words in the names of dates that describe a person, and do not say when a row arose.
const BIRTH_NAMES: &str = "birth birthday birthdate born dob geburtsdatum naissance nacimiento";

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
    let others = (0..sheet.names().len()).filter(|column| !table.is_target(*column));
    let clocks = Vec::from_iter(others.map(|column| Clock::new(table, column, hints)));
    let mut time = targets.time(&clocks);

    let may_regroup = grouping.subject.is_none() && hints.group_by.is_none();
    if time.is_none() && may_regroup {
        let is_input = |clock: &&Clock| {
            let column = clock.column;
            !is_row_id(sheet, column)
                && !table.unused.contains_key(&column)
                && hints.ignored.iter().all(|name| sheet.find(name) != Some(column))
        };
        let inputs = Vec::from_iter(clocks.iter().filter(is_input).take(MAX_REASONS));
        if targets.follows(&targets.in_file, &inputs)
            && !targets.has_copies_side_by_side()
            && sheet.find(NEIGHBOURS).is_none()
        {
            hints.group_by = Some(GroupBy::Column(NEIGHBOURS.to_owned()));
            let text =
                "neighbours in the file have nearly the same target (--group-by none ignores that)";
            return Some(Remark::Other(text.to_owned()));
        }
        // A series may have been numbered, and then shuffled.
        let mut ids =
            clocks.iter().filter(|clock| is_named_id(sheet, clock.column)).take(MAX_ORDERS);
        time = ids
            .find(|id| targets.by_time(id).is_some_and(|order| targets.follows(&order, &inputs)));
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
        let name = |clock: &Clock| words(&sheet.names()[clock.column]);
        let is_named = |clock: &Clock| ends_in(&sheet.names()[clock.column], TIME_NAMES);
        let is_date =
            |clock: &Clock| clock.has_dates() || clock.is_calendar(sheet, is_named(clock));
        let (mut dates, others): (Vec<&Clock>, Vec<&Clock>) =
            clocks.iter().partition(|clock| is_date(clock));
        dates.retain(|clock| {
            (!clock.has_dates() || clock.has_days(sheet))
                && !name(clock).iter().any(|word| has_word(BIRTH_NAMES, word))
        });
        let numbers = others.iter().copied().filter(|clock| {
            is_named(clock) || self.is_in_order(clock) || unix_unit(sheet, clock.column).is_some()
        });

        // A table may hold several series, such as one for each shop.
        let series =
            others.iter().map(|other| other.column).filter(|column| self.has_few_values(*column));
        let series = Vec::from_iter(series.take(MAX_ORDERS));

        dates.into_iter().chain(numbers).take(MAX_ORDERS).find(|clock| {
            let Some(in_time) = self.by_time(clock) else { return false };
            let series = series.iter().filter(|column| **column != clock.column);
            [None].into_iter().chain(series.map(Some)).any(|column| {
                let [in_time, at_random] = [&in_time, &self.at_random].map(|order| {
                    let mut order = order.clone();
                    order.sort_by_key(|row| column.map(|column| sheet.cell(*row, *column)));
                    order
                });
                self.is_nearer(&in_time, &at_random)
                    && (is_date(clock) || self.is_time_axis(&in_time, clock, is_named(clock)))
            })
        })
    }

    /// Whether most neighbours with one target are near copies in a column of text. Those are held out together anyway.
    fn has_copies_side_by_side(&self) -> bool {
        let sheet = &self.table.sheet;
        let rows = &self.in_file[..self.in_file.len().min(SOME_ROWS)];
        let sketch = |row: usize| {
            Sketch::from_row(
                (0..sheet.names().len())
                    .filter(|column| !self.table.is_target(*column))
                    .map(|column| sheet.text(row, column))
                    .filter(|text| text.contains(' ') && text.len() >= MIN_TEXT_BYTES),
            )
        };
        let sketches = Vec::from_iter(rows.iter().map(|row| sketch(*row)));
        let mut identities =
            Vec::from_iter(rows.iter().map(|row| Identity::new((*row as u64).to_le_bytes(), None)));
        join_similar(&mut identities, &sketches);

        let alike =
            (1..rows.len()).filter(|at| self.values[rows[at - 1]] == self.values[rows[*at]]);
        let copies = alike.clone().filter(|at| identities[at - 1].group == identities[*at].group);
        copies.count() * 2 > alike.count()
    }

    /// Whether a column repeats its values, as the names of series or categories do.
    fn has_few_values(&self, column: usize) -> bool {
        let some = &self.at_random[..self.at_random.len().min(SOME_ROWS)];
        let names = BTreeSet::from_iter(some.iter().map(|row| self.table.sheet.cell(*row, column)));
        (2..=some.len() / MIN_SERIES).contains(&names.len())
    }

    /// Whether the file is sorted by a column's numbers, which hardly repeat.
    fn is_in_order(&self, clock: &Clock) -> bool {
        let numbers = self.in_file.iter().map(|row| self.table.sheet.number(*row, clock.column));
        (numbers.clone().is_sorted() || numbers.rev().is_sorted())
            && !self.has_few_values(clock.column)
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

    /// Whether this order tells the target, and not because the table was sorted by that or by one of the `inputs`.
    fn follows(&self, order: &[usize], inputs: &[&Clock]) -> bool {
        let is_reason = |input: &&Clock| {
            let column = input.column;
            // Names such as `r001`, and dates, sort as the rows do, and explain nothing.
            let is_learnt = self.has_few_values(column)
                || order.iter().any(|row| self.table.sheet.number(*row, column).is_some());
            is_learnt && self.mean_step(order).0 >= NEAR * self.mean_step(&self.sorted_by(column)).0
        };
        self.is_nearer(order, &self.at_random)
            && !self.are_sorted(order)
            && !inputs.iter().any(is_reason)
    }

    /// Whether the numbers of a clock are times for the target, rather than a measurement that it follows, such as a dose.
    fn is_time_axis(&self, order: &[usize], clock: &Clock, is_named: bool) -> bool {
        let sheet = &self.table.sheet;
        if self.kinds > 0 {
            let looks_like_time = is_named || unix_unit(sheet, clock.column).is_some();
            return looks_like_time && self.is_in_order(clock) && !self.are_sorted(order);
        }

        let time = |row: usize| clock.read(sheet, row).unwrap_or(0.0);
        let advances = order.windows(2).filter(|pair| time(pair[0]) < time(pair[1])).count();
        // How far each number is from the line between its neighbours at a distance.
        let [next, second, far] = [1, 2, FAR_ROWS].map(|distance| {
            let each = order.windows(2 * distance + 1).map(|rows| {
                let rows = [rows[0], rows[distance], rows[2 * distance]];
                let [start, now, end] = rows.map(time);
                let [before, own, after] = rows.map(|row| self.values[row]);
                let share =
                    if start < now && now < end { (now - start) / (end - start) } else { 0.5 };
                (own - before - share * (after - before)).abs()
            });
            each.sum::<f64>() / order.len().saturating_sub(2 * distance) as f64
        });

        let is_exact = far < ROUNDING_ERROR * self.mean_step(&self.at_random).0;
        let is_walk =
            WALK_FACTORS[0].contains(&(second / next)) && WALK_FACTORS[1].contains(&(far / second));
        advances * 2 > order.len() && !is_exact && (is_walk || (is_named && next < WANDERING * far))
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
