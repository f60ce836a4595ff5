//! A table's columns as inputs of one byte each.
//!
//! Rule: the scale is fitted on the training split and stored with the set and the model. Sums have a fixed
//! order and the scale is a short decimal, so its bytes are the same on every machine.
//!
//! A column of numbers as ramps between its quantiles: the piecewise linear encoding of Gorishniy et al. 2022.
//! A ramp is an ordinary input whose bytes go from 0 to 255 between two neighbouring quantiles.
//!
//! The inputs of a column of free text.
//! A table that has just been read has one placeholder for such a column. An encoder's features then replace it, each
//! with an input of its own. Those are centred, and share one deviation, so that they keep their proportions.

pub(crate) mod dates;
pub(crate) mod facts;
pub mod json;
pub(crate) mod moment;
pub(crate) mod record;
pub(crate) mod words;

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use dates::DatePart;

/// The byte of a column's mean.
const MEAN: f64 = 128.0;

/// Byte values per standard deviation.
const STEPS: f64 = 32.0;

/// Values are clipped at this many standard deviations.
const CLIP: f64 = 4.0;

/// Rounds of clipping outliers and measuring again. Without them, one huge value would flatten all others.
const ROUNDS: usize = 8;

/// Significant digits of the deviation. The mean is rounded to the same place.
const DIGITS: i32 = 4;

/// Words that stand for a text in a message.
const MAX_SHOWN_WORDS: usize = 8;

/// Keeps the sum of squares finite.
const MAX_MAGNITUDE: f64 = 1e100;

/// One input from a table: a standardised numeric column, one of several ramps that share a column's name, the
/// indicator of one category or word, or one feature of a text. Serialised as a JSON array.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Fields", into = "Fields")]
pub struct Column {
    /// The name in the first row, or the column's number, from 1.
    pub name: String,
    /// The value that becomes 0: the mean of the training split, or the middle of a ramp.
    pub mean: f64,
    /// The difference that becomes 1, above 0: the standard deviation, or an eighth of a ramp.
    pub deviation: f64,
    /// The category that this input indicates, empty for missing cells. `None` for a numeric column. If it begins with
    /// a space, see [`Column::is_free_text`] and [`Column::word`].
    pub text: Option<String>,
}

type Fields = (String, f64, f64, Option<String>);

impl From<Fields> for Column {
    fn from((name, mean, deviation, text): Fields) -> Self {
        Self { name, mean, deviation, text }
    }
}

impl From<Column> for Fields {
    fn from(column: Column) -> Self {
        (column.name, column.mean, column.deviation, column.text)
    }
}

/// What a training makes of a column of its table.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ColumnRole {
    /// The name of the column.
    pub name: String,
    /// In words, such as "numbers" or "left out: always the same".
    pub role: String,
}

impl Column {
    /// Fits the scale to training values; `None` if they are constant.
    pub(crate) fn of(name: &str, text: Option<&str>, numbers: &[f64]) -> Option<Self> {
        let (mean, deviation) = mean_and_deviation(numbers)?;
        let text = text.map(str::to_owned);
        Some(Self { name: name.to_owned(), mean, deviation, text })
    }

    /// An input for numbers from 0 on that clips none of them, however rare the largest is. `usual` is the range of zeros.
    pub(crate) fn of_range(name: &str, numbers: &[f64], usual: f64) -> Option<Self> {
        let most = numbers.iter().copied().fold(0.0, f64::max);
        let mean = numbers.iter().sum::<f64>() / numbers.len() as f64;
        let (mean, deviation) = short(mean, if most > 0.0 { most } else { usual } / CLIP)?;
        Some(Self { name: name.to_owned(), mean, deviation, text: None })
    }

    /// An input that is 0 for other rows, however rare its category is.
    pub(crate) fn indicator(name: &str, text: &str) -> Self {
        Self {
            name: name.to_owned(),
            mean: 0.0,
            deviation: 1.0 / CLIP,
            text: Some(text.to_owned()),
        }
    }

    /// Whether these inputs are ramps and indicators, rather than all standardised.
    #[doc(hidden)]
    pub fn are_detailed(inputs: &[Self]) -> bool {
        Self::grouped(inputs).any(|column| {
            Self::are_ramps(column)
                || column[0].is_free_text()
                || (column[0].text.is_some() && column[0].mean == 0.0)
        })
    }

    /// A number as a byte, in steps of 1/32 deviation around 128; a missing one is the mean.
    pub fn byte(&self, number: Option<f64>) -> u8 {
        let z_score = number.map_or(0.0, |number| (number - self.mean) / self.deviation);
        // The cast saturates.
        (MEAN + z_score * STEPS).round() as u8
    }

    /// Rows of numbers, one for each input, as bytes; NaN is a missing number.
    pub fn scaled(inputs: &[Self], numbers: &[f64]) -> Vec<u8> {
        let cells = inputs.iter().cycle().zip(numbers);
        cells.map(|(input, &number)| input.byte((!number.is_nan()).then_some(number))).collect()
    }

    /// The cell that the bytes of a column's inputs stand for, roughly; `None` if it is missing or unknown.
    #[doc(hidden)]
    pub fn in_words(column: &[Self], bytes: &[u8]) -> Option<String> {
        let z_scores = bytes.iter().map(|byte| (f64::from(*byte) - MEAN) / STEPS);
        let mut inputs = column.iter().zip(z_scores);
        if column.first()?.word().is_some() {
            let present = inputs.filter(|(_, z_score)| *z_score > 0.0);
            let words = Vec::from_iter(present.filter_map(|(input, _)| input.word()));
            return (!words.is_empty())
                .then(|| words[..words.len().min(MAX_SHOWN_WORDS)].join(" "));
        }
        if column.first().filter(|input| !input.is_free_text())?.text.is_some() {
            let (category, _) = inputs.find(|(_, z_score)| *z_score > 0.0)?;
            return category.text.clone();
        }
        if Self::are_ramps(column) && inputs.clone().all(|(_, z_score)| z_score == 0.0) {
            return None;
        }
        let (input, z_score) = inputs.nth(bytes.iter().rposition(|byte| *byte > 0).unwrap_or(0))?;
        Some(input.number_in_words(input.mean + z_score * input.deviation))
    }

    /// A number with the decimal places that this input tells apart.
    fn number_in_words(&self, number: f64) -> String {
        let places = (-libm::log10(self.deviation / STEPS)).round().clamp(0.0, 12.0) as usize;
        let text = format!("{number:.places$}");
        let text =
            if places > 0 { text.trim_end_matches('0').trim_end_matches('.') } else { &text };
        if text == "-0" { "0" } else { text }.to_owned()
    }

    /// The inputs by their name: the one or the ramps of a number, or the categories of a column.
    pub fn grouped(inputs: &[Self]) -> impl Iterator<Item = &[Self]> + Clone {
        inputs.chunk_by(|a, b| a.name == b.name && a.text.is_some() == b.text.is_some())
    }

    /// The column and the part of a date that inputs of one name come from.
    pub(crate) fn date_part(column: &[Self]) -> Option<(&str, DatePart)> {
        if Self::are_ramps(column) { DatePart::named(&column[0].name) } else { None }
    }

    /// The name for the inputs of a column of numbers. One such as `Age (year)` gets a final space, which no header
    /// has, so that it is not taken for a part of a date.
    pub(crate) fn name_for_numbers(column: &str) -> String {
        let suffix = if DatePart::named(column).is_some() { " " } else { "" };
        format!("{column}{suffix}")
    }

    /// The name of the table's column that the first of these inputs comes from.
    pub fn source(inputs: &[Self]) -> &str {
        let first = Self::grouped(inputs).next().unwrap_or_default();
        let name = first.first().map_or("", |input| &input.name);
        Self::date_part(first).map_or(name.trim_end(), |(column, _)| column)
    }

    /// As [`Column::grouped`], with the parts of a date together.
    pub fn by_source(mut inputs: &[Self]) -> impl Iterator<Item = &[Self]> + Clone {
        std::iter::from_fn(move || {
            let name = Self::source(inputs);
            let own = Self::grouped(inputs).take_while(|column| Self::source(column) == name);
            inputs.split_off(..own.map(<[Self]>::len).sum()).filter(|column| !column.is_empty())
        })
    }

    /// The numbers that a program supplies for a row, each with its count of inputs: the middle ramp stands for
    /// its column. Texts have none.
    pub fn fields(inputs: &[Self]) -> impl Iterator<Item = (&Self, usize)> {
        let parts = Self::grouped(Self::before_texts(inputs)).flat_map(|column| {
            column.chunks(if Self::are_ramps(column) { column.len() } else { 1 })
        });
        parts.map(|field| (&field[field.len() / 2], field.len()))
    }

    /// Whether the scale is valid. It may come from a peer or a model file.
    pub fn is_sound(&self) -> bool {
        self.mean.is_finite() && self.deviation.is_finite() && self.deviation > 0.0
    }

    /// Whether the inputs of a numeric column were fitted to nothing but 0 and 1.
    pub(crate) fn is_binary(column: &[Self]) -> bool {
        match column {
            [low, high] => (low.mean, high.mean) == (0.25, 0.75),
            // No other numbers from 0 to 1 with this mean vary as much.
            [only] => {
                (only.mean * (1.0 - only.mean) - only.deviation * only.deviation).abs() < 1e-3
            }
            _ => false,
        }
    }

    /// Whether the inputs of one column are ramps.
    fn are_ramps(column: &[Self]) -> bool {
        column.len() > 1 && column[0].text.is_none()
    }

    /// Appends the byte of each input of a numeric column. All but the two nearest ramps are saturated.
    pub(crate) fn push_number(column: &[Self], number: Option<f64>, bytes: &mut Vec<u8>) {
        let Some(value) = number else {
            return bytes.extend(column.iter().map(|input| input.byte(None)));
        };
        let start = bytes.len();
        let above = column.partition_point(|input| input.mean < value);
        let near = above.saturating_sub(1)..column.len().min(above + 1);
        bytes.resize(start + near.start, u8::MAX);
        bytes.extend(column[near].iter().map(|input| input.byte(number)));
        bytes.resize(start + column.len(), 0);
    }

    /// The numbers that the inputs of a numeric column tell apart.
    pub(crate) fn training_range(column: &[Self]) -> RangeInclusive<f64> {
        let low = column.first().map_or(0.0, |first| first.mean - CLIP * first.deviation);
        let high = column.last().map_or(0.0, |last| last.mean + CLIP * last.deviation);
        low..=high
    }

    pub(crate) fn range_in_words(column: &[Self]) -> Option<String> {
        let range = Self::training_range(column).into_inner().into();
        (!column.is_empty()).then(|| record::range_in_words(column, range))
    }

    /// Whether it comes from a column of free text, rather than one of numbers or categories.
    pub fn is_free_text(&self) -> bool {
        self.text.as_deref() == Some(MARK)
    }

    fn from_feature(name: &str, mean: i16, deviation: f64) -> Self {
        Self { name: name.to_owned(), mean: mean.into(), deviation, text: Some(MARK.to_owned()) }
    }

    pub(crate) fn placeholder(name: &str) -> Self {
        Self::from_feature(name, 0, 1.0)
    }

    /// The inputs of each column of free text. They follow all others.
    #[doc(hidden)]
    pub fn texts(inputs: &[Self]) -> impl Iterator<Item = &[Self]> + Clone {
        Self::grouped(&inputs[Self::before_texts(inputs).len()..])
    }

    /// The names of the columns of free text among these inputs.
    pub fn text_names(inputs: &[Self]) -> Vec<String> {
        Self::texts(inputs).map(|column| column[0].name.clone()).collect()
    }

    /// The inputs of numbers and categories.
    #[doc(hidden)]
    pub fn before_texts(inputs: &[Self]) -> &[Self] {
        inputs.split(Self::is_free_text).next().unwrap_or_default()
    }

    /// A model's inputs, as they are before the texts are encoded.
    pub(crate) fn with_placeholders(inputs: &[Self]) -> Vec<Self> {
        let placeholders = Self::texts(inputs).map(|column| Self::placeholder(&column[0].name));
        Self::before_texts(inputs).iter().cloned().chain(placeholders).collect()
    }

    /// Fits the inputs of a column to the `count` features of each training text.
    pub(crate) fn fit_to_features(
        name: &str,
        count: usize,
        texts: impl Iterator<Item = Vec<u8>>,
    ) -> Vec<Self> {
        // Integers, so that the order of the rows does not matter.
        let mut sums = vec![0_i64; count];
        let mut squares = 0_i128;
        let mut rows = 0_u32;
        for features in texts {
            rows += 1;
            for (sum, number) in sums.iter_mut().zip(numbers_in(&features).map(i64::from)) {
                *sum += number;
                squares += i128::from(number * number);
            }
        }

        let rows = f64::from(rows.max(1));
        let means = sums.iter().map(|sum| *sum as f64 / rows);
        let variance = (squares as f64 / rows - means.clone().map(|mean| mean * mean).sum::<f64>())
            / count as f64;
        let deviation =
            short(0.0, variance.max(1.0).sqrt()).map_or(1.0, |(_, deviation)| deviation);
        means.map(|mean| Self::from_feature(name, mean.round() as i16, deviation)).collect()
    }

    /// Appends a sample: the numbers and categories of `row`, and then the features of its texts.
    #[doc(hidden)]
    pub fn push_with_features(inputs: &[Self], row: &[u8], features: &[u8], sample: &mut Vec<u8>) {
        let others = Self::before_texts(inputs).len();
        sample.extend_from_slice(&row[..others]);
        let both = inputs[others..].iter().zip(numbers_in(features));
        sample.extend(both.map(|(input, number)| input.byte(Some(number.into()))));
    }
}

fn mean_and_deviation(numbers: &[f64]) -> Option<(f64, f64)> {
    let first = numbers.first()?;
    if numbers.iter().all(|number| number == first) {
        return None;
    }

    let count = numbers.len() as f64;
    let mut mean = 0.0;
    let mut deviation = f64::INFINITY;
    for _ in 0..ROUNDS {
        let reach = (CLIP * deviation).min(MAX_MAGNITUDE);
        let low = mean - reach;
        let high = mean + reach;
        let clipped = numbers.iter().map(|number| number.clamp(low, high));
        mean = clipped.clone().sum::<f64>() / count;
        let squares = clipped.map(|number| (number - mean) * (number - mean));
        deviation = (squares.sum::<f64>() / count).sqrt();
    }
    short(mean, deviation)
}

/// A scale as short decimals, which survive JSON exactly.
fn short(mean: f64, deviation: f64) -> Option<(f64, f64)> {
    let scientific = format!("{deviation:e}");
    let (_, exponent) = scientific.split_once('e')?;
    let power = exponent.parse::<i32>().ok()? + 1 - DIGITS;
    let unit: f64 = format!("1e{power}").parse().ok()?;
    let short = |number: f64| format!("{}e{power}", (number / unit).round()).parse::<f64>().ok();
    let (mean, deviation) = (short(mean)?, short(deviation)?);
    (deviation > 0.0).then_some((mean, deviation))
}

/// Rounds of limiting the weight of frequent values.
const LIMITING_ROUNDS: usize = 8;

/// The distinct numbers of a column in ascending order, and how often each occurs.
#[derive(Debug)]
pub(crate) struct Distribution(Vec<Frequency>);

#[derive(Clone, Copy, Debug)]
struct Frequency {
    number: f64,
    count: usize,
}

impl Distribution {
    /// `None` if the numbers are all the same.
    pub(crate) fn of(mut numbers: Vec<f64>) -> Option<Self> {
        for number in &mut numbers {
            *number = number.clamp(-MAX_MAGNITUDE, MAX_MAGNITUDE);
        }
        numbers.sort_unstable_by(f64::total_cmp);
        let counts: Vec<_> = numbers
            .chunk_by(|a, b| a == b)
            .map(|equal| Frequency { number: equal[0], count: equal.len() })
            .collect();
        (counts.len() > 1).then_some(Self(counts))
    }

    /// From 2 to `most` ramps, in ascending order.
    pub(crate) fn ramps(&self, name: &str, most: usize) -> Vec<Column> {
        let mut edges = self.edges(most);
        // Two inputs tell ramps from a standardised column.
        if let [low, high] = edges[..] {
            edges.insert(1, f64::midpoint(low, high));
        }
        let mut ramps = Vec::new();
        for edges in edges.windows(2) {
            let middle = f64::midpoint(edges[0], edges[1]);
            if let Some((mean, deviation)) = short(middle, (edges[1] - edges[0]) / (2.0 * CLIP)) {
                ramps.push(Column { name: name.to_owned(), mean, deviation, text: None });
            }
        }
        ramps
    }

    /// The count of all numbers, if each counts at most `limit` times.
    fn total(&self, limit: usize) -> usize {
        self.0.iter().map(|frequency| limit.min(frequency.count)).sum()
    }

    /// The least and the greatest number, and the quantiles between them.
    fn edges(&self, parts: usize) -> Vec<f64> {
        let Self(counts) = self;
        if counts.len() <= parts + 1 {
            return counts.iter().map(|frequency| frequency.number).collect();
        }

        // A value that fills most rows would take all quantiles, so it counts as one part at most.
        let mut limit = usize::MAX;
        for _ in 0..LIMITING_ROUNDS {
            limit = self.total(limit).div_ceil(parts);
        }

        let total = self.total(limit);
        let last = counts[counts.len() - 1].number;
        let mut edges = vec![counts[0].number];
        let mut below = 0;
        let mut part = 0;
        for &Frequency { number, count } in counts {
            if below * parts / total > part && number < last {
                part = below * parts / total;
                edges.push(number);
            }
            below += limit.min(count);
        }
        edges.push(last);
        edges
    }
}

/// The [`Column::text`] of a text's inputs. No category begins with a space.
const MARK: &str = " free text";

/// Each column of text takes a pass through the encoder, and room in the spec.
pub(crate) const MAX_TEXT_COLUMNS: usize = 4;

/// Every input has a copy of the name.
pub(crate) const MAX_NAME_BYTES: usize = 1000;

/// The features of the widest encoder.
const MAX_FEATURES: usize = 3072;

/// The numbers in an encoder's output, which has two bytes for each.
pub(crate) fn numbers_in(features: &[u8]) -> impl Iterator<Item = i16> {
    features.as_chunks().0.iter().copied().map(i16::from_le_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::Stream;

    fn column(numbers: &[f64]) -> Column {
        Column::of("x", None, numbers).unwrap()
    }

    #[test]
    fn numbers_are_bytes_around_their_mean() {
        let column = column(&[1.0, 2.0, 3.0, 4.0]);
        assert_eq!((column.mean, column.deviation), (2.5, 1.118));
        let bytes = [2.5, 1.0, 4.0, 100.0, -100.0, f64::NAN].map(|x| column.byte(Some(x)));
        assert_eq!(bytes, [128, 85, 171, 255, 0, 0]);
        assert_eq!(column.byte(None), 128);
    }

    #[test]
    fn a_scale_is_a_short_decimal_of_any_size() {
        let text = |numbers: &[f64]| serde_json::to_string(&column(numbers)).unwrap();
        assert_eq!(text(&[0.1, 0.2, 0.4]), r#"["x",0.2333,0.1247,null]"#);
        assert_eq!(text(&[1.6e9, 1.6e9 + 7.0]), r#"["x",1600000003.5,3.5,null]"#);
        assert_eq!(text(&[1e30, 3e30]), r#"["x",2e+30,1e+30,null]"#);
        for numbers in [[1e-30, 3e-30], [-1e300, 1e300], [0.0, f64::MIN_POSITIVE]] {
            let Some(column) = Column::of("x", Some("a"), &numbers) else { continue };
            let text = serde_json::to_string(&column).unwrap();
            assert_eq!(serde_json::from_str::<Column>(&text).unwrap(), column);
            assert!(column.is_sound() && column.byte(Some(numbers[1])) > 150, "{column:?}");
        }
        assert_eq!(Column::of("x", None, &[0.1; 3]), None);
        assert_eq!(Column::of("x", None, &[]), None);
    }

    #[test]
    fn a_huge_number_does_not_hide_the_others() {
        let mut numbers: Vec<f64> = (0..1000).map(f64::from).collect();
        let plain = column(&numbers);
        numbers.push(1e9);
        let other = column(&numbers);
        assert_eq!(other.byte(Some(1e9)), 255);
        assert!(other.byte(Some(999.0)).abs_diff(plain.byte(Some(999.0))) < 20, "{other:?}");
    }

    fn ramps(numbers: impl Iterator<Item = f64>, most: usize) -> Vec<Column> {
        Distribution::of(numbers.collect()).unwrap().ramps("x", most)
    }

    fn bytes(column: &[Column], number: f64) -> Vec<u8> {
        let mut bytes = Vec::new();
        Column::push_number(column, Some(number), &mut bytes);
        bytes
    }

    #[test]
    fn ramps_lie_between_quantiles() {
        let column = ramps((0..=400).map(f64::from), 4);
        assert_eq!(bytes(&column, 0.0), [0, 0, 0, 0]);
        assert_eq!(bytes(&column, 251.0), [255, 255, 128, 0]);
        assert_eq!(bytes(&column, 1e9), [255; 4]);
        assert_eq!(Column::range_in_words(&column).unwrap(), "0 to 400");
        assert_eq!(ramps([0.0, 1.0].into_iter(), 8).len(), 2);
        assert!(Distribution::of(vec![0.0, -0.0]).is_none());
    }

    #[test]
    fn rare_values_beside_a_frequent_one_stay_apart() {
        let claims = (0..5000).map(|at| if at < 100 { 1000.0 + 80.0 * f64::from(at) } else { 0.0 });
        let column = ramps(claims, 8);
        let full = |number| bytes(&column, number).iter().filter(|byte| **byte == 255).count();
        assert_eq!((column.len(), full(0.0), full(2000.0), full(8500.0)), (8, 0, 1, 7));
    }

    #[test]
    fn the_short_cut_gives_the_bytes_of_each_input() {
        let mut random = Stream::new(7, 0, 0);
        for most in 2..40 {
            let mut draw =
                || (random.below(2001) as f64 - 1000.0) * 10f64.powi(random.below(12) as i32 - 6);
            let numbers: Vec<f64> = (0..200).map(|_| draw()).collect();
            let column = ramps(numbers[..100].iter().copied(), most);
            assert!(column.len() <= most && column.iter().all(Column::is_sound));
            for number in numbers {
                let each: Vec<u8> = column.iter().map(|input| input.byte(Some(number))).collect();
                assert_eq!(bytes(&column, number), each, "{number}");
            }
        }
    }
}
