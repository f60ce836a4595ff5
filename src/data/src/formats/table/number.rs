//! The numbers of a table by column. Each cell is parsed once, as long as the values fit their bound.
//!
//! Detects the decimal mark and the unit of a column.
//! `1,234` is ambiguous. The other cells of its column decide, then the [`Priors`], the other columns and the separator.

use std::{collections::BTreeMap, ops::Range};

use super::dialect::parsed::{ColumnType, NUMBERS_READ, Parsed, SPLIT, WHOLE};
use crate::{
    formats::numeral::{Mark, Numeral, Plain, is_money},
    label::vocabulary::most_frequent,
    limits::{memory, threads},
    source::choices::DecimalMark,
};

/// Values that are kept, which take 512 MiB. The columns beyond are parsed at each use.
const MAX_KEPT: usize = 1 << 26;

/// Columns that are read side by side: their cells share lines of the processor's cache.
const GROUP: usize = 5;

/// What decides the mark of an ambiguous column. Each field overrides those before it.
#[derive(Default)]
pub(crate) struct Priors {
    /// Whether `1 days 12:00:00` is the number 1.5.
    pub(crate) reads_durations: bool,
    pub(crate) decimal: Option<DecimalMark>,
    /// The columns that a model reads as numbers, with the size of those in training.
    pub(crate) sizes: Vec<(usize, f64)>,
}

#[derive(Debug)]
pub(crate) struct Numbers {
    pub(crate) notation: Notation,
    /// A value for each row, NaN where there is none. Empty if they are not kept.
    values: Vec<f64>,
}

impl Numbers {
    pub(crate) fn of<E>(
        table: &Parsed,
        priors: &Priors,
        watch: &mut dyn FnMut(usize, usize) -> Result<(), E>,
    ) -> Result<Vec<Self>, E> {
        let rows = table.samples.len();
        let columns = table.header.len();
        let groups = columns.div_ceil(GROUP);
        let found = threads::try_map(
            groups,
            rows * columns,
            |at| survey(table, at * GROUP..columns.min((at + 1) * GROUP)),
            &mut |at| watch(SPLIT + (NUMBERS_READ - SPLIT) * (at + 1) / groups, WHOLE),
        )?;
        let (mut notations, values): (Vec<Notation>, Vec<_>) = found.into_iter().flatten().unzip();
        for (column, notation) in notations.iter_mut().enumerate() {
            notation.reads_durations = priors.reads_durations;
            if table.declared_type(column) == Some(ColumnType::Number) {
                notation.use_point();
            } else if let (Some(decimal), false) = (priors.decimal, notation.is_proven) {
                notation.mark =
                    if decimal == DecimalMark::Comma { Mark::Comma } else { Mark::Point };
            }
        }

        if priors.decimal.is_none() {
            Notation::resolve(&mut notations, table.separator);
        }
        for &(column, size) in &priors.sizes {
            let cells = table.samples.iter().map(|row| table.records.cell(*row, column));
            notations[column].fit(cells, size);
        }

        let mut all = Vec::new();
        for (column, (notation, mut values)) in notations.into_iter().zip(values).enumerate() {
            notation.complete(|row| table.records.cell(table.samples[row], column), &mut values);
            all.push(Self { notation, values });
        }
        Ok(all)
    }

    /// The numbers of other rows of the same file.
    pub(crate) fn like(columns: &[Self], block: &Parsed) -> Vec<Self> {
        // Rows may be far shorter than the header.
        let kept = if block.samples.len() * columns.len() <= 2 * block.records.cell_count() {
            &block.samples[..]
        } else {
            &[]
        };
        threads::map(columns.len(), block.records.cell_count(), |column| {
            let notation = columns[column].notation.clone();
            let value =
                |row: &usize| notation.read(block.records.cell(*row, column)).unwrap_or(f64::NAN);
            Self { values: kept.iter().map(value).collect(), notation }
        })
    }

    /// The memory that reading so many takes.
    pub(crate) fn bytes(cells: usize) -> usize {
        size_of::<f64>() * cells.min(MAX_KEPT)
    }

    /// The number in a row, whose text `cell` gives.
    #[inline]
    pub(crate) fn at<'a>(&self, row: usize, cell: impl FnOnce() -> &'a str) -> Option<f64> {
        match self.values.get(row) {
            Some(value) => (!value.is_nan()).then_some(*value),
            None => self.notation.read(cell()),
        }
    }
}

/// The notation that each of these columns has on its own, and the first readings of its cells.
fn survey(table: &Parsed, columns: Range<usize>) -> Vec<(Notation, Vec<f64>)> {
    let rows = table.samples.len();
    let mut found = Vec::new();
    for column in columns.clone() {
        let is_kept = (column + 1) * rows <= MAX_KEPT;
        let values = if is_kept { memory::reserved(rows).ok() } else { None };
        found.push((Evidence::default(), values));
    }

    for &row in table.samples.iter() {
        for (column, (seen, values)) in columns.clone().zip(&mut found) {
            let value = seen.see(table.records.cell(row, column));
            if let Some(values) = values {
                values.push(value);
            }
        }
    }

    found
        .into_iter()
        .map(|(seen, values)| (Notation::of(seen), values.unwrap_or_default()))
        .collect()
}

#[derive(Clone, Debug)]
pub(crate) struct Notation {
    mark: Mark,
    /// The most frequent unit; a cell may also have none.
    unit: String,
    /// Whether a cell makes sense with this mark only.
    is_proven: bool,
    /// Whether the cells with two meanings all have a single digit before their mark.
    is_small: bool,
    /// A cell with two meanings, if nothing in the column tells which is meant.
    ambiguous: Option<String>,
    /// The marks of the plain cells that have two meanings, and whether there are numbers that are not plain.
    doubtful: [bool; 2],
    has_others: bool,
    reads_durations: bool,
}

/// What the cells of a column say about its notation.
#[derive(Default)]
struct Evidence<'a> {
    /// The cells that make sense with only one mark, for each [`Mark`].
    proofs: [usize; 2],
    numbers: usize,
    units: BTreeMap<&'a str, usize>,
    /// The sizes of the whole numbers, and the smaller of those with two meanings, until there is a proof.
    whole: Vec<f64>,
    two_readings: Vec<f64>,
    example: Option<&'a str>,
    doubtful: [bool; 2],
    has_others: bool,
}

impl<'a> Evidence<'a> {
    /// Counts a cell, and returns its first reading for [`Notation::complete`].
    #[inline]
    fn see(&mut self, cell: &'a str) -> f64 {
        if let Some(Plain { value, mark, grouped }) = Plain::of(cell) {
            let readings = match mark {
                None => (Some(value), Some(value)),
                Some(Mark::Point) => (Some(value), grouped),
                Some(Mark::Comma) => (grouped, Some(value)),
            };
            self.doubtful[mark.unwrap_or(Mark::Point) as usize] |= grouped.is_some();
            self.add(readings, cell.trim_prefix('-'), "");
            return value;
        }

        if let Some(written) = Numeral::of(cell) {
            let point = written.value(Mark::Point);
            let has_mark = written.digits.bytes().any(|byte| matches!(byte, b'.' | b','));
            let comma = if has_mark { written.value(Mark::Comma) } else { point };
            self.has_others = true;
            self.add((point, comma), written.digits, written.unit);
        } else {
            self.has_others |= days(cell).is_some();
        }
        f64::NAN
    }

    /// Counts a cell by its values with a decimal point and with a decimal comma.
    #[inline]
    fn add(&mut self, values: (Option<f64>, Option<f64>), digits: &'a str, unit: &'a str) {
        match values {
            (None, None) => return,
            (Some(_), None) => self.proofs[Mark::Point as usize] += 1,
            (None, Some(_)) => self.proofs[Mark::Comma as usize] += 1,
            _ if self.proofs != [0, 0] => {}
            (Some(point), Some(comma)) if point == comma => self.whole.push(point.abs()),
            (Some(point), Some(comma)) => {
                self.two_readings.push(point.abs().min(comma.abs()));
                self.example.get_or_insert(digits);
            }
        }
        self.numbers += 1;
        if !unit.is_empty() {
            *self.units.entry(singular(unit)).or_default() += 1;
        }
    }
}

impl Notation {
    fn of(seen: Evidence<'_>) -> Self {
        let Evidence { numbers, units, whole, two_readings, example, doubtful, has_others, .. } =
            seen;
        let [commas, points] = seen.proofs;
        // A rare unit, as in `5more` or `2k`, marks an odd cell.
        let unit = units.into_iter().max_by_key(|(_, count)| *count);
        let unit = unit.filter(|(_, count)| count * 3 >= numbers);
        let unit = unit.map(|(unit, _)| unit.to_owned()).unwrap_or_default();
        let is_proven = commas + points > 0;
        let is_small = two_readings.iter().all(|smaller| *smaller < 10.0);
        let (mark, ambiguous) = match example {
            _ if is_proven => (if commas > points { Mark::Comma } else { Mark::Point }, None),
            Some(digits) if are_thousands(whole, two_readings) => (mark_in(digits).other(), None),
            _ => (Mark::Point, example.map(str::to_owned)),
        };
        Self {
            mark,
            unit,
            is_proven,
            is_small,
            ambiguous,
            doubtful,
            has_others,
            reads_durations: false,
        }
    }

    pub(crate) fn is_percent(&self) -> bool {
        matches!(self.unit.as_str(), "%" | "％")
    }

    /// For a column whose format leaves no doubt.
    fn use_point(&mut self) {
        self.mark = Mark::Point;
        self.ambiguous = None;
    }

    /// Reads the cells again whose first reading is not that of the decided notation.
    fn complete<'a>(&self, cell: impl Fn(usize) -> &'a str, values: &mut [f64]) {
        let has_thousands = self.doubtful[self.mark.other() as usize];
        if has_thousands || self.has_others {
            for (row, value) in values.iter_mut().enumerate() {
                if has_thousands || value.is_nan() {
                    *value = self.read(cell(row)).unwrap_or(f64::NAN);
                }
            }
        }
    }

    /// Decides the ambiguous columns of a file.
    fn resolve(columns: &mut [Self], separator: Option<u8>) {
        let proven = most_frequent(
            columns.iter().filter(|column| column.is_proven).map(|column| column.mark),
        );
        for column in columns {
            let Some(example) = &column.ambiguous else { continue };
            let usual = if separator == Some(b';') { mark_in(example) } else { Mark::Point };
            // Only small amounts, such as the price of a litre, have three decimals.
            let may_be_decimal = column.is_small && proven.is_some();
            column.mark = if is_money(&column.unit) && !may_be_decimal {
                mark_in(example).other()
            } else {
                proven.map_or(usual, |(mark, _)| mark)
            };
        }
    }

    /// Decides by the size that the column's numbers had in training, unless a cell proves the mark.
    pub(crate) fn fit<'a>(&mut self, cells: impl Iterator<Item = &'a str> + Clone, size: f64) {
        let error = |mark: Mark| -> f64 {
            let values = cells.clone().filter_map(|cell| Numeral::of(cell)?.value(mark));
            values
                .filter(|value| *value != 0.0)
                .map(|value| libm::log(value.abs() / size).abs())
                .sum()
        };
        if self.ambiguous.is_some() && error(self.mark.other()) < error(self.mark) {
            self.mark = self.mark.other();
        }
    }

    /// The number in a cell, with the other decimal mark as a fallback.
    pub(crate) fn read(&self, cell: &str) -> Option<f64> {
        if let Some(Plain { value, mark, grouped }) = Plain::of(cell) {
            return Some(if mark == Some(self.mark) { value } else { grouped.unwrap_or(value) });
        }
        let Some(written) = Numeral::of(cell) else {
            return if self.reads_durations { days(cell) } else { None };
        };
        if !written.unit.is_empty() && !singular(written.unit).eq_ignore_ascii_case(&self.unit) {
            return None;
        }
        written.value(self.mark).or_else(|| written.value(self.mark.other()))
    }

    /// Whether a cell has this decimal mark and this unit. Only zero and money need no unit, because another may scale them.
    pub(crate) fn explains(&self, cell: &str) -> bool {
        let Some(written) = Numeral::of(cell) else { return self.read(cell).is_some() };
        let Some(value) = written.value(self.mark) else { return false };
        singular(written.unit).eq_ignore_ascii_case(&self.unit)
            || (written.unit.is_empty() && (value == 0.0 || is_money(&self.unit)))
    }

    pub(crate) fn has_decimal_comma(&self) -> bool {
        self.mark == Mark::Comma
    }

    /// A cell whose value was guessed, unless the guess is the obvious one.
    pub(crate) fn guess(&self) -> Option<(&str, f64)> {
        let cell = self.ambiguous.as_deref()?;
        let value = self.read(cell)?;
        (cell.parse() != Ok(value)).then_some((cell, value))
    }
}

/// A duration as pandas writes it, such as `-1 days +23:59:59`. Whole days are a number with a unit already.
fn days(cell: &str) -> Option<f64> {
    let (days, rest) = cell.split_once(' ')?;
    let (hours, rest) = rest.strip_prefix("days ")?.split_once(':')?;
    let (minutes, seconds) = rest.split_once(':')?;
    let [days, hours, minutes, seconds] =
        [days, hours, minutes, seconds].map(|part| part.parse::<f64>().ok());
    let value = days? + (hours? + (minutes? + seconds? / 60.0) / 60.0) / 24.0;
    value.is_finite().then_some(value)
}

/// `years` as `year`; `ms` stays.
fn singular(unit: &str) -> &str {
    unit.strip_suffix('s').filter(|stem| stem.len() > 1).unwrap_or(unit)
}

fn mark_in(digits: &str) -> Mark {
    if digits.contains(',') { Mark::Comma } else { Mark::Point }
}

/// Whether cells such as `1,234` continue whole numbers such as `850`.
fn are_thousands(mut whole: Vec<f64>, mut two_readings: Vec<f64>) -> bool {
    whole.retain(|number| *number != 0.0);
    whole.sort_unstable_by(f64::total_cmp);
    // A single whole number may be a code for a missing value, such as 999.
    whole.dedup();
    two_readings.sort_unstable_by(f64::total_cmp);
    let medians = whole.get(whole.len() / 2).zip(two_readings.get(two_readings.len() / 2));
    whole.len() > 1
        && whole.last().is_some_and(|most| *most < 1000.0)
        && medians.is_some_and(|(whole, fraction)| *whole > 10.0 * fraction)
}
