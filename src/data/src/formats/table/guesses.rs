//! Records which rows a training had, and marks the new rows that are unlike them.

use std::collections::BTreeSet;

use super::{
    RowNote,
    domain::Domain,
    encoder::{Encoder, MAX_QUOTED},
    identifiers::NEIGHBOURS,
    rows::LabelledRows,
    time::Clock,
};
use crate::{
    column::{
        Column,
        record::{ColumnRecord, DomainRecord, Period},
    },
    error::DataError,
    label::collector::SampleTarget,
    limits::threads,
    source::{choices::GroupBy, hints::Hints},
    split::Sample,
    text::shown,
};

/// A wider table gets no record, which would crowd its spec.
const MAX_COLUMNS: usize = 10_000;

/// Rows that show whether the target drifts: at least, and about at most.
const MIN_ROWS: usize = 40;
const MAX_ROWS: usize = 2000;

/// Stands for the time of a series that has no column for it.
const ROW_ORDER: &str = "the order of the rows";

/// The period is cut into this many blocks.
const BLOCKS: usize = 10;

/// The target drifts if the means of the blocks vary this many times as much as by chance, which happens to fewer than
/// one steady target in 10,000, and by at least this share of the variance.
const MIN_F_RATIO: f64 = 4.0;
const MIN_SHARE: f64 = 0.05;

/// A fit on so many tenths of the period, without every fourth row, is tried on those rows and on the later ones.
const EARLIER_TENTHS: usize = 7;
const HELD_OUT_STEP: usize = 4;

/// Errors that are this many times as large bring an interval of 90 % below 80 %. They have to be so many standard errors
/// larger too.
const LATER_FACTOR: f64 = 1.35;
const STANDARD_ERRORS: f64 = 3.0;

/// Rows with a blank get no interval if their errors are this many times those of the others.
const BLANK_FACTOR: f64 = 1.5;

/// A linear fit needs this many rows for each input, and makes this many passes over the inputs.
const ROWS_PER_INPUT: usize = 4;
const PASSES: usize = 30;

/// The record of a training on these rows. A federated run gets none, because one machine's rows say nothing about
/// the others'.
pub(super) fn record(
    table: &LabelledRows,
    inputs: &[Column],
    train: &[Sample<'_>],
    clock: Option<Clock>,
    hints: &Hints,
) -> Result<Option<DomainRecord>, DataError> {
    let groups = Vec::from_iter(Column::grouped(inputs));
    if hints.is_federated || train.is_empty() || groups.len() > MAX_COLUMNS {
        return Ok(None);
    }

    let encoder = Encoder::new(&table.sheet, inputs, &Hints { domain: None, ..hints.clone() })?;
    let by_hash = Vec::from_iter(train.iter().map(|sample| sample.row));
    // Reading the rows in the order of the file is many times faster.
    let mut rows = by_hash.clone();
    rows.sort_unstable();
    let columns = threads::map(groups.len(), groups.len() * rows.len(), |at| {
        ColumnRecord::of(groups[at], rows.iter().map(|row| encoder.value(*row, at)))
    });

    let series = Series { table, encoder: &encoder, inputs, rows: &by_hash };
    if series.target(by_hash[0]).is_none() {
        return Ok(Some(DomainRecord { columns, ..DomainRecord::default() }));
    }

    let period = match clock {
        Some(clock) => series.period_by_clock(clock),
        None => series.period_by_dates().or_else(|| series.period_by_file(hints)),
    };
    let uncertain_blanks = series.uncertain_blanks(&columns);
    Ok(Some(DomainRecord { columns, period, uncertain_blanks }))
}

/// Adds to the `note` of a row why its answer is a guess, if it is one.
pub(super) fn judge(domain: &Domain<'_>, encoder: &Encoder<'_>, row: usize, note: &mut RowNote) {
    let values = encoder.values(row);
    let is_outside_period = domain.is_outside_period(|at| encoder.moment(row, at));
    domain.judge(&values, is_outside_period, note, |at| {
        let cell = encoder.sheet().text(row, encoder.position(at));
        // A date without a time of day is no unreadable cell.
        let lacks_part = values[at].is_none() && encoder.moment(row, at).is_some();
        let start = String::from_iter(cell.chars().take(MAX_QUOTED));
        (!cell.is_empty() && !lacks_part).then(|| shown(&start).into_owned())
    });
}

/// The training rows of a table.
struct Series<'a> {
    table: &'a LabelledRows,
    encoder: &'a Encoder<'a>,
    inputs: &'a [Column],
    /// In an order that has nothing to do with their targets.
    rows: &'a [usize],
}

impl Series<'_> {
    /// `None` unless a number is learnt.
    fn target(&self, row: usize) -> Option<f64> {
        match self.table.filter.targets.as_ref()?.read(&self.table.sheet, row).ok()? {
            SampleTarget::Number(number) => Some(number),
            SampleTarget::Labels(_) => None,
        }
    }

    /// The period of the rows by their `time` in this column, if the target drifts in a way that the other columns do not
    /// explain. Errors within that period then say nothing about later ones.
    fn period(&self, column: usize, time: impl Fn(usize) -> Option<f64>) -> Option<Period> {
        let name = &self.table.sheet.names()[column];
        let ends = self.ends_of_drift(&[name], time)?.map(|(time, row)| {
            let mut places = 0..Column::grouped(self.inputs).count();
            let at = places.find(|at| self.encoder.position(*at) == column);
            let moment = at.and_then(|at| self.encoder.moment(row, at));
            moment.map_or_else(|| time.to_string(), Period::end)
        });
        Some(Period { column: name.clone(), ends })
    }

    fn period_by_clock(&self, clock: Clock) -> Option<Period> {
        let sheet = &self.table.sheet;
        let time = |row| clock.read(sheet, row).ok();
        if !clock.is_split() {
            return self.period(clock.column, time);
        }

        // New rows are judged by their year alone, and the training's last one may be incomplete.
        let name = &sheet.names()[clock.column];
        let parts = Vec::from_iter(clock.columns().map(|column| sheet.names()[column].as_str()));
        let [first, last] =
            self.ends_of_drift(&parts, time)?.map(|(_, row)| sheet.number(row, clock.column));
        Some(Period {
            column: name.clone(),
            ends: [first?, last? - 1.0].map(|year| year.to_string()),
        })
    }

    fn period_by_dates(&self) -> Option<Period> {
        let encoder = self.encoder;
        Column::grouped(self.inputs)
            .enumerate()
            .filter(|(at, _)| *at == 0 || encoder.position(at - 1) != encoder.position(*at))
            .filter(|(_, column)| Column::date_part(column).is_some())
            .find_map(|(at, _)| {
                self.period(encoder.position(at), |row| Some(encoder.moment(row, at)?.order()))
            })
    }

    /// For a series whose only time is the order of its file.
    fn period_by_file(&self, hints: &Hints) -> Option<Period> {
        if hints.group_by != Some(GroupBy::Column(NEIGHBOURS.to_owned())) {
            return None;
        }
        let ends = self.ends_of_drift(&[], |row| Some(row as f64))?;
        Some(Period { column: ROW_ORDER.to_owned(), ends: ends.map(|(_, row)| row.to_string()) })
    }

    /// The first and the last time with its row, if the target drifts. `names` are the columns that tell the time.
    fn ends_of_drift(
        &self,
        names: &[&str],
        time: impl Fn(usize) -> Option<f64>,
    ) -> Option<[(f64, usize); 2]> {
        let mut timed =
            Vec::from_iter(self.rows.iter().filter_map(|row| Some((time(*row)?, *row))));
        timed.retain(|(time, _)| time.is_finite());
        if timed.len() < MIN_ROWS {
            return None;
        }
        timed.sort_by(|(one, _), (other, _)| one.total_cmp(other));

        let some = timed.iter().step_by(timed.len().div_ceil(MAX_ROWS)).map(|(_, row)| *row);
        self.is_drifting(&Vec::from_iter(some), names).then(|| [timed[0], timed[timed.len() - 1]])
    }

    /// Whether the errors on these rows, which are in the order of the columns `time`, say nothing about later ones.
    fn is_drifting(&self, rows: &[usize], time: &[&str]) -> bool {
        let is_used = |at: usize, column: &[Column]| {
            if !time.contains(&Column::source(column)) {
                return true;
            }
            // A part of the time that has come round twice is a season, and no longer tells when a row was.
            let values = Vec::from_iter(rows.iter().map(|row| self.encoder.value(*row, at)));
            values.array_windows().filter(|[a, b]| b < a).count() >= 2
        };
        let fit = self.fit(rows, is_used);

        // Inputs that wander too can fit a wandering target by chance, but only on the rows that the fit has seen.
        let end = rows.len() * EARLIER_TENTHS / 10;
        let is_held_out = |at: usize| at.is_multiple_of(HELD_OUT_STEP);
        let residuals = fit.residuals(|at| at < end && !is_held_out(at));
        let between =
            Vec::from_iter((0..end).filter(|at| is_held_out(*at)).map(|at| residuals[at]));
        drifts(&fit.residuals(|_| true)) || are_larger(&residuals[end..], &between)
    }

    /// The places of the inputs whose blanks are learnt, but leave the target much less certain than a value does.
    fn uncertain_blanks(&self, columns: &[ColumnRecord]) -> BTreeSet<usize> {
        let mut places =
            BTreeSet::from_iter((0..columns.len()).filter(|at| columns[*at].has_blanks()));
        if places.is_empty() {
            return places;
        }

        let rows = &self.rows[..self.rows.len().min(MAX_ROWS)];
        let residuals = self.fit(rows, |_, _| true).residuals(|_| true);
        places.retain(|at| {
            let [blank, filled] = [true, false].map(|is_blank| {
                let own = rows
                    .iter()
                    .zip(&residuals)
                    .filter(|(row, _)| self.encoder.value(**row, *at).is_none() == is_blank);
                Vec::from_iter(own.map(|(_, residual)| *residual))
            });
            mean_absolute_error(&blank) > BLANK_FACTOR * mean_absolute_error(&filled)
        });
        places
    }

    /// A fit on the inputs for which `is_used` holds, given their place. It has none if the rows are too few for them.
    fn fit(&self, rows: &[usize], is_used: impl Fn(usize, &[Column]) -> bool) -> LinearFit {
        let targets = centred(rows.iter().map(|row| self.target(*row).unwrap_or(0.0)));
        let mut inputs = vec![vec![1.0; rows.len()]];
        let mut used = Vec::new();
        for (at, column) in Column::grouped(self.inputs).enumerate() {
            used.extend(vec![is_used(at, column); column.len()]);
        }
        if used.iter().filter(|is_used| **is_used).count() * ROWS_PER_INPUT > rows.len() {
            return LinearFit { inputs, targets };
        }

        let mut bytes = Vec::new();
        for &row in rows {
            self.encoder.encode(row, &mut bytes, drop);
        }
        let input =
            |at: usize| centred(bytes[at..].iter().step_by(used.len()).map(|it| f64::from(*it)));
        inputs.extend((0..used.len()).filter(|at| used[*at]).map(input));
        LinearFit { inputs, targets }
    }
}

/// Each input has a number for each target.
struct LinearFit {
    inputs: Vec<Vec<f64>>,
    targets: Vec<f64>,
}

impl LinearFit {
    /// What is left of all targets, after coordinate descent on the rows at the places for which `is_fitted` holds.
    fn residuals(&self, is_fitted: impl Fn(usize) -> bool) -> Vec<f64> {
        let fitted = Vec::from_iter((0..self.targets.len()).filter(|at| is_fitted(*at)));
        let dot =
            |one: &[f64], other: &[f64]| fitted.iter().map(|at| one[*at] * other[*at]).sum::<f64>();
        let mut residuals = self.targets.clone();
        for input in self.inputs.iter().cycle().take(PASSES * self.inputs.len()) {
            let slope = dot(input, &residuals) / dot(input, input).max(f64::MIN_POSITIVE);
            for (residual, value) in residuals.iter_mut().zip(input) {
                *residual -= slope * value;
            }
        }
        residuals
    }
}

fn mean_absolute_error(errors: &[f64]) -> f64 {
    errors.iter().map(|error| error.abs()).sum::<f64>() / errors.len() as f64
}

/// Whether the `later` errors are too large for an interval that fits the `usual` ones, and not by chance.
fn are_larger(later: &[f64], usual: &[f64]) -> bool {
    let chance = (1.0 / later.len() as f64 + 1.0 / usual.len() as f64).sqrt();
    mean_absolute_error(later)
        > LATER_FACTOR.max(1.0 + STANDARD_ERRORS * chance) * mean_absolute_error(usual)
}

fn centred(numbers: impl ExactSizeIterator<Item = f64> + Clone) -> Vec<f64> {
    let mean = numbers.clone().sum::<f64>() / numbers.len() as f64;
    numbers.map(|number| number - mean).collect()
}

fn dot(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(a, b)| a * b).sum()
}

/// An analysis of variance of centred residuals, which are in the order of time.
fn drifts(residuals: &[f64]) -> bool {
    let size = residuals.len() / BLOCKS;
    let means = residuals.chunks_exact(size).map(|block| block.iter().sum::<f64>() / size as f64);
    let means = Vec::from_iter(means);
    let between = dot(&means, &means) / (means.len() - 1) as f64;
    let variance = dot(residuals, residuals) / residuals.len() as f64;
    let within = (variance - dot(&means, &means) / means.len() as f64) / (size - 1) as f64;
    between > MIN_F_RATIO * within && between - within > MIN_SHARE * variance
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::Stream;

    #[test]
    fn a_random_walk_drifts_and_its_steps_do_not() {
        for seed in 0..50 {
            let mut random = Stream::new(seed, 0, 0);
            let steps = Vec::from_iter((0..300).map(|_| random.below(201) as f64 - 100.0));
            let walk = Vec::from_iter((1..=steps.len()).map(|end| steps[..end].iter().sum()));
            assert!(drifts(&centred(walk.into_iter())), "{seed}");
            assert!(!drifts(&centred(steps.into_iter())), "{seed}");
        }
    }
}
