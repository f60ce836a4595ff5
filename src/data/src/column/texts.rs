//! The inputs of a column of free text.
//!
//! A table that has just been read has one placeholder for such a column. An encoder's features then replace it, each
//! with an input of its own. Those are centred, and share one deviation, so that they keep their proportions.

use super::{Column, short};

/// The [`Column::text`] of a text's inputs. No category begins with a space.
const MARK: &str = " free text";

/// Each column of text takes a pass through the encoder, and room in the spec.
pub(crate) const MAX_TEXT_COLUMNS: usize = 4;

/// Every input has a copy of the name.
pub(crate) const MAX_NAME_BYTES: usize = 1000;

/// The features of the widest encoder.
pub(super) const MAX_FEATURES: usize = 3072;

/// The numbers in an encoder's output, which has two bytes for each.
pub(crate) fn numbers_in(features: &[u8]) -> impl Iterator<Item = i16> {
    features.as_chunks().0.iter().copied().map(i16::from_le_bytes)
}

impl Column {
    /// Whether it comes from a column of free text, rather than one of numbers or categories.
    pub fn is_free_text(&self) -> bool {
        self.text.as_deref() == Some(MARK)
    }

    pub(super) fn from_feature(name: &str, mean: i16, deviation: f64) -> Self {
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
