//! The dimensions of a data set and of an image, and the kinds of samples.

use std::{fmt, ops::Range};

use crate::limits::MAX_PIXELS;

/// The dimensions and sizes of a data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    values: usize,
    /// Rows of an image.
    pub height: usize,
    /// Planes of an image: 1 for grey, 3 for colour.
    pub channels: usize,
    /// Labels run from 0 to `classes - 1`. For regression, it is 1.
    pub classes: usize,
    /// Samples to learn from.
    pub train: u32,
    /// Samples to be scored on.
    pub test: u32,
}

impl Shape {
    /// A set with these numbers of classes and of samples, each of `[channels, height, columns]`.
    pub fn new(sample: [usize; 3], classes: usize, train: u32, test: u32) -> Self {
        let [channels, height, columns] = sample;
        Self { values: channels * height * columns, height, channels, classes, train, test }
    }

    /// Values per sample: channels x height x columns.
    pub fn values(&self) -> usize {
        self.values
    }

    /// Pixels of a row of an image.
    pub fn columns(&self) -> usize {
        self.values() / (self.height * self.channels)
    }

    pub(crate) fn dims(&self) -> Dims {
        Dims { height: self.height, columns: self.columns(), channels: self.channels }
    }
}

/// Divides a side into `count` nearly equal, symmetric ranges.
pub(crate) fn spans(side: usize, count: usize) -> impl Iterator<Item = Range<usize>> {
    (0..count).map(move |at| at * side / count..((at + 1) * side).div_ceil(count))
}

/// The dimensions of an image that is stored plane by plane, each row by row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Dims {
    pub(crate) height: usize,
    pub(crate) columns: usize,
    /// 1 for grey, 3 for red, green and blue, in this order.
    pub(crate) channels: usize,
}

impl Dims {
    /// `None` unless the image has 1 to [`MAX_PIXELS`] values.
    pub(crate) fn new(height: usize, columns: usize, channels: usize) -> Option<Self> {
        let width = height.checked_mul(columns)?.checked_mul(channels)?;
        (1..=MAX_PIXELS).contains(&width).then_some(Self { height, columns, channels })
    }

    /// Appends an interleaved image as planes.
    pub(crate) fn planes(self, interleaved: &[u8], planes: &mut Vec<u8>) {
        for channel in 0..self.channels {
            planes.extend(interleaved.iter().skip(channel).step_by(self.channels));
        }
    }

    /// The mean brightness in each cell of a grid over an image.
    pub(crate) fn grey(self, pixels: &[u8], rows: usize, columns: usize) -> Vec<i32> {
        let across: Vec<_> = spans(self.columns, columns).collect();
        let mut cells = Vec::with_capacity(rows * columns);
        for down in spans(self.height, rows) {
            let mut sums = vec![0; self.columns];
            for row in (0..self.channels)
                .flat_map(|channel| down.clone().map(move |y| channel * self.height + y))
            {
                for (sum, pixel) in sums.iter_mut().zip(&pixels[row * self.columns..]) {
                    *sum += i32::from(*pixel);
                }
            }
            let count = self.channels * down.len();
            cells.extend(
                across.iter().map(|span| {
                    sums[span.clone()].iter().sum::<i32>() / (count * span.len()) as i32
                }),
            );
        }
        cells
    }

    pub(crate) fn values(self) -> usize {
        self.height * self.columns * self.channels
    }
}

impl fmt::Display for Dims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.channels == 1 { "grey" } else { "RGB" };
        write!(f, "{} x {} {kind}", self.columns, self.height)
    }
}

/// What the samples of a set are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SampleKind {
    /// Small images, which a network reads as they are.
    Pixels,
    /// Rows of a table, with a byte for each input.
    Table,
    /// What a frozen backbone has computed from photos.
    Features,
    /// Photos for fine-tuning, which are resized as pretrained networks expect it and stay on disk.
    Photos,
}
