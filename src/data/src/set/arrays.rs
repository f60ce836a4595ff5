//! Data sets from arrays in a program's memory.
//!
//! Rule: they keep the bounds of sets from files, so that peers can fetch them.

use super::{Data, Split, class_count};
use crate::{
    column::Column,
    images::Images,
    limits::{MAX_BYTES, MAX_PIXELS, MAX_SAMPLES},
    shape::Dims,
};

/// The kind of set that holds plain arrays.
const KIND: &str = "npz";

/// The reason why arrays do not form a data set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ArrayError {
    /// A sample is empty or too large, or has neither one nor three channels.
    #[error("give samples of 1 to {MAX_PIXELS} values; images have 1 or 3 channels")]
    Shape,
    /// The values do not make one sample for each label.
    #[error("{labels} labels and {values} values: give {width} values for each label")]
    Length {
        /// The number of labels.
        labels: usize,
        /// The number of values.
        values: usize,
        /// The values of one sample.
        width: usize,
    },
    /// The training or the test part is empty or too large.
    #[error("give 1 to {0} samples each to train and to test on")]
    Count(usize),
    /// All training samples have the same label.
    #[error("all training samples have one label: give at least two classes")]
    OneClass,
}

impl Data {
    /// A set of images of `[channels, height, width]`. `train` and `test` are pixels and labels. The pixels
    /// come image by image, channel by channel and row by row. Labels count from 0.
    ///
    /// # Errors
    /// If the lengths do not fit the shape, or there is only one class.
    pub fn from_images(
        shape: [usize; 3],
        train: (&[u8], &[u8]),
        test: (&[u8], &[u8]),
    ) -> Result<Self, ArrayError> {
        let [channels, height, width] = shape;
        let (Some(dims), 1 | 3) = (Dims::new(height, width, channels), channels) else {
            return Err(ArrayError::Shape);
        };
        let classes = count_classes(dims.values(), train, test)?;
        let splits = [train, test].map(|(pixels, labels)| {
            Split::new(Images::new(dims.values(), pixels.to_vec()), labels.to_vec())
        });
        Ok(Self::of_images(KIND, dims, &[], classes, splits))
    }

    /// A table of numbers with these columns. `train` and `test` are numbers, row by row, and labels. NaN is a
    /// missing number. Each column is scaled by its training rows, and the model keeps that scale.
    ///
    /// # Errors
    /// As [`Data::from_images`].
    pub fn from_rows(
        columns: &[&str],
        train: (&[f64], &[u8]),
        test: (&[f64], &[u8]),
    ) -> Result<Self, ArrayError> {
        let width = Dims::new(1, columns.len(), 1).ok_or(ArrayError::Shape)?.values();
        let classes = count_classes(width, train, test)?;
        let (train_numbers, _) = train;
        let mut table = Vec::new();
        for (at, &name) in columns.iter().enumerate() {
            let cells = train_numbers.iter().skip(at).step_by(width).copied();
            let numbers: Vec<f64> = cells.filter(|number| number.is_finite()).collect();
            // A constant column stays, so that the model takes rows of the same width.
            let mean = numbers.first().copied().unwrap_or_default();
            let constant = Column { name: name.to_owned(), mean, deviation: 1.0, text: None };
            table.push(Column::of(name, None, &numbers).unwrap_or(constant));
        }

        let splits = [train, test].map(|(numbers, labels)| {
            Split::new(Images::new(width, Column::scaled(&table, numbers)), labels.to_vec())
        });
        Ok(Self::of_table(KIND, table, &[], classes, splits))
    }
}

/// The number of classes, if both parts have the right lengths.
fn count_classes<T>(
    width: usize,
    train: (&[T], &[u8]),
    test: (&[T], &[u8]),
) -> Result<usize, ArrayError> {
    let most = MAX_SAMPLES.min(MAX_BYTES / width);
    for (values, labels) in [train, test].map(|(values, labels)| (values.len(), labels.len())) {
        if !(1..=most).contains(&labels) {
            return Err(ArrayError::Count(most));
        }
        if values != labels * width {
            return Err(ArrayError::Length { labels, values, width });
        }
    }
    let (_, train_labels) = train;
    let (_, test_labels) = test;
    if train_labels.iter().min() == train_labels.iter().max() {
        return Err(ArrayError::OneClass);
    }
    Ok(class_count(train_labels).max(class_count(test_labels)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_that_do_not_fit_are_refused() {
        let of = |shape, pixels: &[u8], labels: &[u8]| {
            Data::from_images(shape, (pixels, labels), (&[0; 4], &[2]))
                .map(|data| data.shape().classes)
        };
        assert_eq!(of([1, 2, 2], &[0; 8], &[0, 1]), Ok(3));
        assert_eq!(of([2, 2, 1], &[0; 8], &[0, 1]), Err(ArrayError::Shape));
        assert_eq!(of([1, 2, 2], &[0; 8], &[1, 1]), Err(ArrayError::OneClass));
        assert!(matches!(of([1, 2, 2], &[0; 7], &[0, 1]), Err(ArrayError::Length { .. })));
        assert!(matches!(of([1, 2, 2], &[], &[]), Err(ArrayError::Count(_))));
    }

    #[test]
    fn missing_numbers_and_constant_columns_count_as_the_mean() {
        let data = Data::from_rows(
            &["a", "b"],
            (&[1.0, 7.0, 3.0, 7.0], &[0, 1]),
            (&[f64::NAN, 7.0], &[0]),
        )
        .unwrap();
        assert_eq!(data.train(1).row(1), [160, 128]);
        assert_eq!(data.test(1).row(0), [128, 128]);
    }
}
