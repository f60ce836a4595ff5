//! What a training records of its rows: their blanks, their ranges and their period.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Column, STEPS, mean_and_deviation, moment::Moment};
use crate::text::shown;

/// Blanks are learnt if one training row in a hundred has one, but from no fewer and no more rows than these.
const LEARNT_BLANKS: [usize; 2] = [5, 20];

/// The least and the greatest distance from the training's range that is still near, as shares of that range.
const MARGINS: [f64; 2] = [0.05, 0.5];

/// A regression is flat beyond the training's range, so its intervals soon lose their coverage there.
const REGRESSION_MARGIN: f64 = 0.15;

/// A standardised column whose extreme is this many deviations from its mean counts as all tail.
const TAIL_DEVIATIONS: f64 = 6.0;

/// The next year is near, however short the training's period was.
const DATE_MARGIN: f64 = 1.5;

/// What a training records of its rows, beyond the inputs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DomainRecord {
    /// One for each of [`Column::grouped`].
    pub(crate) columns: Vec<ColumnRecord>,
    /// `None` unless the target drifts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) period: Option<Period>,
    /// The places among `columns` whose blanks are learnt, but leave a number too uncertain for the usual interval.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) uncertain_blanks: BTreeSet<usize>,
}

/// The mean that stands for a blank, unless blanks are learnt; the finite extremes of a standardised column; and
/// whether each infinity occurred.
///
/// The numbers count byte steps of the column's middle input, because whole numbers survive JSON exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ColumnRecord(Option<i64>, Option<[i64; 2]>, [bool; 2]);

/// A column of times, with its numbers or ISO dates in the first and the last training row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Period {
    pub(crate) column: String,
    pub(crate) ends: [String; 2],
}

impl ColumnRecord {
    /// `values` has one for each training row, which is `None` for a blank.
    pub(crate) fn of(
        column: &[Column],
        values: impl ExactSizeIterator<Item = Option<f64>>,
    ) -> Self {
        let rows = values.len();
        let mut numbers = Vec::from_iter(values.flatten());
        let [fewest, most] = LEARNT_BLANKS;
        let are_blanks_learnt = rows - numbers.len() >= (rows / 100).clamp(fewest, most);
        let middle = &column[column.len() / 2];
        if middle.text.is_some() {
            return Self((!are_blanks_learnt).then_some(0), None, [false; 2]);
        }

        let steps = |number: f64| (number - middle.mean) / middle.deviation * STEPS;
        let infinities = [f64::NEG_INFINITY, f64::INFINITY].map(|end| numbers.contains(&end));
        numbers.retain(|number| number.is_finite());
        // Sums must not depend on the order of the rows.
        numbers.sort_unstable_by(f64::total_cmp);
        if Column::are_ramps(column) {
            let mean = mean_and_deviation(&numbers).map_or(middle.mean, |(mean, _)| mean);
            return Self(
                (!are_blanks_learnt).then(|| steps(mean).round() as i64),
                None,
                infinities,
            );
        }
        let extremes = numbers.first().zip(numbers.last());
        Self(
            (!are_blanks_learnt).then_some(0),
            extremes.map(|(low, high)| [steps(*low).floor() as i64, steps(*high).ceil() as i64]),
            infinities,
        )
    }

    /// Whether the training had enough blanks to learn them.
    pub(crate) fn has_blanks(self) -> bool {
        self.0.is_none()
    }

    /// These limits, without those beyond which the training had an infinity.
    pub(crate) fn widened(self, [low, high]: [f64; 2]) -> [f64; 2] {
        let [below, above] = self.2;
        [if below { f64::NEG_INFINITY } else { low }, if above { f64::INFINITY } else { high }]
    }

    /// The number that stands for a blank in a numeric column.
    pub(crate) fn fill(self, column: &[Column]) -> Option<f64> {
        self.0.filter(|_| column[0].text.is_none()).map(|steps| number_at(column, steps))
    }

    /// The least and the greatest number of the training. Ramps show them even without a record.
    pub(crate) fn range(record: Option<Self>, column: &[Column]) -> Option<[f64; 2]> {
        if Column::are_ramps(column) {
            return Some(Column::training_range(column).into_inner().into());
        }
        Some(record?.1?.map(|steps| number_at(column, steps)))
    }
}

fn number_at(column: &[Column], steps: i64) -> f64 {
    let middle = &column[column.len() / 2];
    middle.mean + steps as f64 / STEPS * middle.deviation
}

pub(crate) fn range_in_words(column: &[Column], [low, high]: [f64; 2]) -> String {
    let last = &column[column.len() - 1];
    format!("{} to {}", column[0].number_in_words(low), last.number_in_words(high))
}

/// The training's range with a margin. That is wide beyond a long tail, and with many columns, because ordinary new rows
/// then often exceed the range somewhere. `count` is the number of numeric columns.
pub(crate) fn limits(inputs: &[Column], [low, high]: [f64; 2], count: usize) -> [f64; 2] {
    let width = high - low;
    let tails = match inputs {
        [first, .., last] => [first, last].map(|ramp| {
            let (start, end) = Column::training_range(std::slice::from_ref(ramp)).into_inner();
            (end - start) / width
        }),
        _ => [low, high]
            .map(|end| (end - inputs[0].mean).abs() / inputs[0].deviation / TAIL_DEVIATIONS),
    };

    let [least, most] = MARGINS;
    let floor = min_margin(inputs);
    let [below, above] = tails.map(|tail| {
        let share = (tail * tail * (count as f64).sqrt() / 2.0).clamp(least, most);
        (share * width).max(floor)
    });
    [low - below, high + above]
}

/// Narrows the limits to where a regression still responds to the column. A standardised column is clipped before its extremes.
pub(crate) fn regression_limits(inputs: &[Column], [low, high]: [f64; 2]) -> [f64; 2] {
    let (start, end) = Column::training_range(inputs).into_inner();
    let floor = min_margin(inputs);
    let margin = (REGRESSION_MARGIN * (end - start)).max(floor);
    [low.max(start - margin), high.min(end + margin)]
}

fn min_margin(inputs: &[Column]) -> f64 {
    if Column::date_part(inputs).is_some() { DATE_MARGIN } else { 0.0 }
}

impl Period {
    /// A moment as one of its ends.
    pub(crate) fn end(Moment { day, time }: Moment) -> String {
        let mut parts = Vec::new();
        if let Some(day) = day {
            let of_month = day.day.map(|day| format!("-{day:02}")).unwrap_or_default();
            parts.push(format!("{}-{:02}{of_month}", day.year, day.month));
        }
        if let Some(time) = time {
            let zero = if time.second < 10.0 { "0" } else { "" };
            parts.push(format!("{:02}:{:02}:{zero}{}", time.hour, time.minute, time.second));
        }
        parts.join(" ")
    }

    /// Whether it has dates, and this one lies outside.
    pub(crate) fn excludes(&self, moment: Moment) -> bool {
        // The ends have no offset, so all three are compared as the clock shows them.
        let texts = [&self.ends[0], &Self::end(moment), &self.ends[1]];
        let orders = texts.map(|text| Moment::parse(text, false).map(Moment::order));
        let [Some(first), Some(own), Some(last)] = orders else { return false };
        own < first || own > last
    }

    /// The numbers of its ends for the inputs of a column, if those tell the time.
    pub(crate) fn part(&self, inputs: &[Column]) -> Option<[f64; 2]> {
        if Column::source(inputs) != self.column || inputs[0].text.is_some() {
            return None;
        }
        let [first, last] = self.ends.each_ref().map(|cell| match Column::date_part(inputs) {
            Some((_, part)) if part.is_weekday() => None,
            Some((_, part)) => part.of(Moment::parse(cell, false)?),
            None => cell.parse().ok(),
        });
        Some([first?, last?])
    }

    /// The parts of the time above its first input, such as the year of a training that lay within one. The `mean` of
    /// each is its number in the training.
    pub(crate) fn constant_parts(&self, first_input: &[Column]) -> Vec<Column> {
        let start = Moment::parse(&self.ends[0], false);
        let Some(((name, first), start)) = Column::date_part(first_input).zip(start) else {
            return Vec::new();
        };
        let parts = first.above().filter_map(|part| {
            Some(Column {
                name: part.name(name),
                mean: part.of(start)?,
                deviation: 1.0,
                text: None,
            })
        });
        parts.collect()
    }

    pub(crate) fn in_words(&self, lacks_time: bool) -> String {
        let name = shown(&self.column);
        if lacks_time {
            return format!("the target drifts with `{name}`, which the model does not read");
        }
        let [first, last] = self.ends.each_ref().map(|cell| shown(cell));
        format!(
            "the target drifts, and `{name}` is outside the training's period ({first} to {last})"
        )
    }
}
