//! A table's columns as inputs of one byte each.
//!
//! Rule: the scale is fitted on the training split and stored with the set and the model. Sums have a fixed
//! order and the scale is a short decimal, so its bytes are the same on every machine.

pub(crate) mod dates;
pub mod json;
pub(crate) mod ramps;
pub(crate) mod texts;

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

/// Keeps the sum of squares finite.
const MAX_MAGNITUDE: f64 = 1e100;

/// One input from a table: a standardised numeric column, one of several ramps that share a column's name, the
/// indicator of one category, or one feature of a text. Serialised as a JSON array.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "Fields", into = "Fields")]
pub struct Column {
    /// The name in the first row, or the column's number, from 1.
    pub name: String,
    /// The value that becomes 0: the mean of the training split, or the middle of a ramp.
    pub mean: f64,
    /// The difference that becomes 1, above 0: the standard deviation, or an eighth of a ramp.
    pub deviation: f64,
    /// The category that this input indicates, empty for missing cells. `None` for a numeric column.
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
                || column[0].text.is_some() && column[0].mean == 0.0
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
        Self::are_ramps(column).then(|| DatePart::named(&column[0].name))?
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

    pub(crate) fn key(&self) -> String {
        let Self { name, mean, deviation, text } = self;
        format!(
            "Column {{ name: {name:?}, mean: {mean:?}, deviation: {deviation:?}, text: {text:?} }}"
        )
    }

    /// Whether the scale is valid. It may come from a peer or a model file.
    pub fn is_sound(&self) -> bool {
        self.mean.is_finite() && self.deviation.is_finite() && self.deviation > 0.0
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
        let clipped = || numbers.iter().map(|number| number.clamp(low, high));
        mean = clipped().sum::<f64>() / count;
        let squares = clipped().map(|number| (number - mean) * (number - mean));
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
    Some((short(mean)?, short(deviation)?)).filter(|(_, deviation)| *deviation > 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
