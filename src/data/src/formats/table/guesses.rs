//! Records which rows a training had, and marks the new rows that are unlike them.

use super::{
    RowNote,
    domain::Domain,
    encoder::{Encoder, MAX_QUOTED},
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
    source::hints::Hints,
    split::Sample,
    text::shown,
};

/// A wider table gets no record, which would crowd its spec.
const MAX_COLUMNS: usize = 10_000;

/// Rows that show whether the target drifts: at least, and about at most.
const MIN_ROWS: usize = 40;
const MAX_ROWS: usize = 2000;

/// The period is cut into this many blocks.
const BLOCKS: usize = 10;

/// The target drifts if the means of the blocks vary this many times as much as by chance, which happens to fewer than
/// one steady target in 10,000, and by at least this share of the variance.
const MIN_F_RATIO: f64 = 4.0;
const MIN_SHARE: f64 = 0.05;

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
    let period = match clock {
        _ if !by_hash.first().is_some_and(|row| series.target(*row).is_some()) => None,
        Some(clock) => series.period(clock.column, |row| clock.read(&table.sheet, row).ok()),
        None => (0..groups.len())
            .filter(|at| *at == 0 || encoder.position(at - 1) != encoder.position(*at))
            .filter(|at| Column::date_part(groups[*at]).is_some())
            .find_map(|at| {
                series.period(encoder.position(at), |row| Some(encoder.moment(row, at)?.order()))
            }),
    };
    Ok(Some(DomainRecord { columns, period }))
}

/// Adds to the `note` of a row why its answer is a guess, if it is one.
pub(super) fn judge(domain: &Domain<'_>, encoder: &Encoder<'_>, row: usize, note: &mut RowNote) {
    let values = Vec::from_iter((0..domain.columns().len()).map(|at| encoder.value(row, at)));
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
        let sheet = &self.table.sheet;
        let mut timed =
            Vec::from_iter(self.rows.iter().filter_map(|row| Some((time(*row)?, *row))));
        timed.retain(|(time, _)| time.is_finite());
        if timed.len() < MIN_ROWS {
            return None;
        }
        timed.sort_by(|(one, _), (other, _)| one.total_cmp(other));

        let name = &sheet.names()[column];
        let some = timed.iter().step_by(timed.len().div_ceil(MAX_ROWS)).map(|(_, row)| *row);
        if !drifts(&self.residuals(&Vec::from_iter(some), name)) {
            return None;
        }
        let ends = [timed[0], timed[timed.len() - 1]].map(|(time, row)| {
            let mut places = 0..Column::grouped(self.inputs).count();
            let at = places.find(|at| self.encoder.position(*at) == column);
            let moment = at.and_then(|at| self.encoder.moment(row, at));
            moment.map_or_else(|| time.to_string(), Period::end)
        });
        Some(Period { column: name.clone(), ends })
    }

    /// What a linear fit on all columns but `time` leaves of the targets of these rows.
    fn residuals(&self, rows: &[usize], time: &str) -> Vec<f64> {
        let mut residuals = centred(rows.iter().map(|row| self.target(*row).unwrap_or(0.0)));
        let mut used = Vec::new();
        for column in Column::grouped(self.inputs) {
            used.extend(vec![Column::source(column) != time; column.len()]);
        }
        if used.iter().filter(|is_used| **is_used).count() * ROWS_PER_INPUT > rows.len() {
            return residuals;
        }

        let mut bytes = Vec::new();
        for &row in rows {
            self.encoder.encode(row, &mut bytes, drop);
        }
        let input =
            |at: usize| centred(bytes[at..].iter().step_by(used.len()).map(|it| f64::from(*it)));
        let inputs = Vec::from_iter((0..used.len()).filter(|at| used[*at]).map(input));

        // Coordinate descent.
        for input in inputs.iter().cycle().take(PASSES * inputs.len()) {
            let slope = dot(input, &residuals) / dot(input, input).max(f64::MIN_POSITIVE);
            for (residual, value) in residuals.iter_mut().zip(input) {
                *residual -= slope * value;
            }
        }
        residuals
    }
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
