//! The rows that a model can answer: those that are like the rows of its training.
//!
//! Rule: any other row still gets an answer, which is marked as a guess and has no interval. Files, the library and
//! exported models all take their limits from here.
//!
//! The answer is a guess if a cell is blank where the training had hardly a blank, if a number is far outside the
//! training's range, or if the target drifts and the row lies outside the training's period.

use std::{cmp::Ordering, collections::BTreeSet};

use super::{RowNote, missing};
use crate::{
    column::{
        Column,
        moment::Moment,
        record::{ColumnRecord, Period, limits, range_in_words, regression_limits},
    },
    label::{targets::Task, vocabulary::loose_name},
    source::{declarations::missing_parts, hints::Hints},
    text::shown,
};

/// The flaws of a row that its note names.
pub(super) const MAX_NOTED: usize = 3;

/// What a model knows of one of [`Column::grouped`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ColumnDomain<'a> {
    /// Its inputs.
    pub inputs: &'a [Column],
    /// Whether the model has learnt from rows without a number, a known category or a text here.
    pub knows_blanks: bool,
    /// The number that stands for a blank. Without one, a blank is the middle of each input.
    pub fill: Option<f64>,
    /// The least and the greatest number that is near those of the training.
    pub limits: Option<[f64; 2]>,
    /// The cells that the user has declared to be missing.
    pub missing: Vec<String>,
    /// Its numbers at the start and the end of the training's period, if it is a part of the time. The most significant
    /// part comes first.
    pub period: Option<[f64; 2]>,
    /// The least and the greatest number of the training.
    range: Option<[f64; 2]>,
}

impl<'a> ColumnDomain<'a> {
    /// `count` is the number of the model's numeric columns, and `names` are those of all its columns.
    fn new(
        inputs: &'a [Column],
        record: Option<ColumnRecord>,
        count: usize,
        names: &BTreeSet<&str>,
        hints: &Hints,
    ) -> Self {
        let mut cells = Vec::new();
        let mut has_own_code = false;
        for item in &hints.declared.missing {
            let (name, cell) = missing_parts(item);
            let own = Column::source(inputs);
            let is_own = name.is_some_and(|name| {
                name == own || (!names.contains(name) && loose_name(name) == loose_name(own))
            });
            has_own_code |= is_own;
            if (is_own || name.is_none()) && Column::date_part(inputs).is_none() {
                cells.push(cell.to_owned());
            }
        }

        // A record tells by its period whether later months are like those of the training.
        let is_left_to_period = record.is_some()
            && Column::date_part(inputs).is_some_and(|(_, part)| part.is_month_or_day());
        let range = if is_left_to_period { None } else { ColumnRecord::range(record, inputs) };
        let mut limits = range.map(|range| limits(inputs, range, count));
        if hints.task == Some(Task::Regression) {
            limits = limits.map(|limits| regression_limits(inputs, limits));
        }
        Self {
            inputs,
            // Without a record, only a code for this very column shows that it had blanks.
            knows_blanks: record.map_or(has_own_code, ColumnRecord::has_blanks),
            fill: record.and_then(|record| record.fill(inputs)),
            limits: limits.map(|limits| record.map_or(limits, |record| record.widened(limits))),
            missing: cells,
            period: None,
            range,
        }
    }

    /// Whether it holds numbers, rather than categories, words or a text.
    pub fn is_numeric(&self) -> bool {
        self.inputs[0].text.is_none()
    }

    /// Whether it holds categories.
    pub fn has_categories(&self) -> bool {
        let first = &self.inputs[0];
        first.text.is_some() && !first.is_free_text() && first.word().is_none()
    }

    /// The count of its [`Column::fields`].
    pub fn field_count(&self) -> usize {
        Column::fields(self.inputs).count()
    }

    /// The numbers that the user has declared to be missing.
    pub fn codes(&self) -> Vec<f64> {
        let cells = if self.is_numeric() { &self.missing[..] } else { &[] };
        cells.iter().filter_map(|cell| missing::value_of(cell)).collect()
    }
}

/// What a model knows of all its columns.
#[derive(Clone, Debug)]
pub struct Domain<'a> {
    columns: Vec<ColumnDomain<'a>>,
    period: Option<Period>,
}

impl<'a> Domain<'a> {
    /// For a model with these inputs, and the hints of its training.
    pub fn new(inputs: &'a [Column], hints: &Hints) -> Self {
        let groups = Column::grouped(inputs);
        let record = hints.domain.as_ref().filter(|it| it.columns.len() == groups.clone().count());
        let count = groups.clone().filter(|column| column[0].text.is_none()).count();
        let period = record.and_then(|record| record.period.clone());

        let mut names = BTreeSet::from_iter(hints.label.as_deref());
        for inputs in groups.clone() {
            names.insert(Column::source(inputs));
        }
        let mut columns = Vec::new();
        for (at, inputs) in groups.enumerate() {
            let mut column =
                ColumnDomain::new(inputs, record.map(|it| it.columns[at]), count, &names, hints);
            column.period = period.as_ref().and_then(|period| period.part(inputs));
            column.knows_blanks &= record.is_none_or(|it| !it.uncertain_blanks.contains(&at));
            columns.push(column);
        }
        Self { columns, period }
    }

    /// One for each of [`Column::grouped`].
    pub fn columns(&self) -> &[ColumnDomain<'a>] {
        &self.columns
    }

    /// The leading parts of a series' time that are no inputs, because they were constant in training. A row is outside the period
    /// unless each equals its `mean`, so an ONNX file asks for them after its inputs.
    pub fn constant_parts(&self) -> Vec<Column> {
        let first = self.columns.iter().find(|column| column.period.is_some());
        let found = self.period.as_ref().zip(first);
        found.map(|(period, first)| period.constant_parts(first.inputs)).unwrap_or_default()
    }

    /// Whether the target drifts, and no input tells the time of a row. Every answer is a guess then.
    pub fn lacks_time(&self) -> bool {
        self.period.is_some() && self.columns.iter().all(|column| column.period.is_none())
    }

    /// The bytes and the note of a row that has a number for each of [`Column::fields`]. The bytes leave the `texts` out.
    pub fn encode(&self, mut fields: &[f64], texts: &[&str]) -> (Vec<u8>, RowNote) {
        let mut bytes = Vec::new();
        let mut values = Vec::new();
        let mut texts = texts.iter();
        for column in &self.columns {
            let own = fields.split_off(..column.field_count()).unwrap_or_default();
            if column.is_numeric() {
                let number = own.first().copied();
                let number = number.filter(|it| !it.is_nan() && !column.codes().contains(it));
                Column::push_number(column.inputs, number.or(column.fill), &mut bytes);
                values.push(number);
            } else if column.inputs[0].is_free_text() {
                values.push(texts.next().filter(|text| !text.is_empty()).map(|_| 0.0));
            } else {
                bytes.extend(Column::scaled(column.inputs, own));
                let is_filled = !column.has_categories() || own.iter().any(|field| *field > 0.0);
                values.push(is_filled.then_some(0.0));
            }
        }

        let mut note = RowNote::default();
        self.judge(&values, false, &mut note, |at| values[at].map(|number| number.to_string()));
        (bytes, note)
    }

    /// Whether a row lies outside the period. `moment` gives its date for a position among [`Domain::columns`].
    pub(super) fn is_outside_period(&self, moment: impl Fn(usize) -> Option<Moment>) -> bool {
        let at = self.columns.iter().position(|column| column.period.is_some());
        let found = self.period.as_ref().zip(at.and_then(moment));
        found.is_some_and(|(period, moment)| period.excludes(moment))
    }

    /// Marks the `note` of a row whose answer is a guess, and says why.
    ///
    /// `values` has each column's number; any number for a known category or a text; and `None` for a blank. `cell` quotes
    /// a column's cell. A date may be `is_outside_period` by a part that is no input, such as the year.
    pub(super) fn judge(
        &self,
        values: &[Option<f64>],
        is_outside_period: bool,
        note: &mut RowNote,
        cell: impl Fn(usize) -> Option<String>,
    ) {
        let mut reasons = Vec::new();
        if let Some(period) = &self.period
            && (is_outside_period || self.lacks_time() || self.has_parts_outside_period(values))
        {
            reasons.push((period.column.as_str(), period.in_words(self.lacks_time())));
        }

        for (at, (column, value)) in self.columns.iter().zip(values).enumerate() {
            // The name is looked up lazily, because that scans the column's inputs and only a guess needs it.
            let name = || Column::source(column.inputs);
            let Some(number) = value else {
                if column.knows_blanks {
                    continue;
                }
                note.mark_as_guess();
                // A cell that cannot be read and an empty text get their notes elsewhere.
                if cell(at).is_none() && !column.inputs[0].is_free_text() {
                    reasons.push((name(), format!("`{}` is missing", shown(name()))));
                }
                continue;
            };
            if let Some(([low, high], range)) = column.limits.zip(column.range)
                && !(low..=high).contains(number)
            {
                let cell = cell(at).unwrap_or_default();
                let input = shown(column.inputs[0].name.trim_end());
                let range = range_in_words(column.inputs, range);
                reasons.push((
                    name(),
                    format!("`{cell}` in `{input}` is unlike the training rows ({range})"),
                ));
            }
        }

        // One reason is always named. The parts of a date share theirs.
        let most = MAX_NOTED.max(note.flaws().count() + 1);
        for (at, (name, reason)) in reasons.iter().enumerate() {
            note.mark_as_guess();
            if at == 0 || (*name != reasons[0].0 && *name != reasons[at - 1].0) {
                note.add_within(most, name, format!("{reason}, so the answer is a guess"));
            }
        }
    }

    fn has_parts_outside_period(&self, values: &[Option<f64>]) -> bool {
        let mut orders = [Ordering::Equal; 2];
        for (column, value) in self.columns.iter().zip(values) {
            let Some((ends, value)) = column.period.zip(*value) else { continue };
            for (order, end) in orders.iter_mut().zip(ends) {
                *order = order.then(value.partial_cmp(&end).unwrap_or(Ordering::Equal));
            }
        }
        orders[0].is_lt() || orders[1].is_gt()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        column::{Distribution, record::DomainRecord},
        digits::Stream,
    };

    /// The inputs and the hints of a training on these columns. It has no ramps if `most` is 1.
    fn trained(columns: &[Vec<Option<f64>>], most: usize) -> (Vec<Column>, Hints) {
        let mut inputs = Vec::new();
        let mut record = DomainRecord::default();
        for (at, values) in columns.iter().enumerate() {
            let name = format!("x{at}");
            let numbers = Vec::from_iter(values.iter().flatten().copied());
            let own = match most {
                1 => vec![Column::of(&name, None, &numbers).unwrap()],
                _ => Distribution::of(numbers).unwrap().ramps(&name, most),
            };
            record.columns.push(ColumnRecord::of(&own, values.iter().copied()));
            inputs.extend(own);
        }
        (inputs, Hints { domain: Some(record), ..Hints::default() })
    }

    fn up_to_ten() -> Vec<Option<f64>> {
        (0..=500).map(|step| Some(f64::from(step) / 50.0)).collect()
    }

    #[test]
    fn a_number_beyond_a_sharp_end_is_a_guess() {
        for most in [1, 2, 5, 40] {
            let (inputs, hints) = trained(&[up_to_ten()], most);
            let domain = Domain::new(&inputs, &hints);
            let guesses = [-2.0, 0.0, 10.2, 12.0].map(|x| domain.encode(&[x], &[]).1.is_guess());
            assert_eq!(guesses, [true, false, false, true], "{most}");
        }
    }

    #[test]
    fn a_blank_is_the_mean_unless_the_training_had_blanks() {
        let skewed = Vec::from_iter(up_to_ten().into_iter().map(|x| x.map(|x| x * x * x)));
        let (inputs, mut hints) = trained(std::slice::from_ref(&skewed), 5);
        let domain = Domain::new(&inputs, &hints);
        let (bytes, note) = domain.encode(&[f64::NAN], &[]);
        assert_eq!(bytes, domain.encode(&[250.5], &[]).0);
        assert_eq!(note.in_words().unwrap(), "`x0` is missing, so the answer is a guess");

        // A model without a record may have learnt its blanks, so they stay as they were.
        hints.domain = None;
        let (bytes, note) = Domain::new(&inputs, &hints).encode(&[f64::NAN], &[]);
        assert_eq!((bytes, note.is_guess()), (vec![128; 5], true));

        let (inputs, mut hints) = trained(&[[skewed, vec![None; 30]].concat()], 5);
        hints.declared.add_missing("X0=-999");
        for blank in [f64::NAN, -999.0] {
            let (bytes, note) = Domain::new(&inputs, &hints).encode(&[blank], &[]);
            assert_eq!((bytes, note.in_words()), (vec![128; 5], None));
        }
    }

    #[test]
    fn a_code_belongs_to_the_column_of_its_very_name() {
        let (mut inputs, mut hints) = trained(&[up_to_ten(), up_to_ten()], 1);
        inputs[1].name = "X0".to_owned();
        hints.declared.add_missing("X0=0");
        let domain = Domain::new(&inputs, &hints);
        assert_eq!([0, 1].map(|at| domain.columns()[at].codes().len()), [0, 1]);
    }

    #[test]
    fn a_number_is_a_guess_where_its_input_is_clipped() {
        let (inputs, mut hints) = trained(&[[up_to_ten(), vec![Some(1000.0)]].concat()], 1);
        hints.task = Some(Task::Regression);
        let domain = Domain::new(&inputs, &hints);
        assert_eq!([9.0, 100.0].map(|x| domain.encode(&[x], &[]).1.is_guess()), [false, true]);
    }

    #[test]
    fn rows_like_those_of_the_training_are_hardly_ever_guesses() {
        let mut random = Stream::new(3, 0, 0);
        // Uniform, bell-shaped and skewed columns, in turn.
        let mut draw = |column: usize| {
            let mut uniform = || random.below(10_000) as f64 / 1e4;
            match column % 3 {
                0 => uniform(),
                1 => (0..12).map(|_| uniform()).sum(),
                _ => libm::exp((0..12).map(|_| uniform()).sum::<f64>() - 6.0),
            }
        };
        for (count, most) in [(3, 5), (12, 5), (30, 5), (12, 1)] {
            let columns = (0..count).map(|at| (0..400).map(|_| Some(draw(at))).collect());
            let (inputs, hints) = trained(&Vec::from_iter(columns), most);
            let domain = Domain::new(&inputs, &hints);
            let rows = (0..2000).map(|_| Vec::from_iter((0..count).map(&mut draw)));
            let guesses = rows.filter(|row| domain.encode(row, &[]).1.is_guess()).count();
            assert!(guesses <= 40, "{guesses} with {count} columns");
        }
    }
}
