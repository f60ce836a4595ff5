//! The measures of a data set, and the kind that its id tells.
//!
//! Rule: an id begins with its kind, as that is typed.

use crate::limits::Frame;

/// The measures of a data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Pixels of a sample: the planes of an image one after the other, each row by row.
    pub width: usize,
    /// Rows of an image.
    pub height: usize,
    /// Planes of an image: 1 for grey, 3 for colour.
    pub channels: usize,
    /// Labels run from 0 to `classes - 1`.
    pub classes: usize,
    /// Samples to learn from.
    pub train: u32,
    /// Samples to be scored on.
    pub test: u32,
}

impl Shape {
    /// Pixels of a row of an image.
    pub fn columns(&self) -> usize {
        self.width / (self.height * self.channels)
    }

    /// The order of an image's pixels.
    pub(crate) fn frame(&self) -> Frame {
        Frame { height: self.height, columns: self.columns(), channels: self.channels }
    }
}
