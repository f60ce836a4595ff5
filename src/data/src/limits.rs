//! The bounds of sets that are read from files, and the order of their pixels.
//!
//! Rule: no file can demand more memory than these bounds.

use std::{fmt, ops::Range};

/// The most samples of a half.
pub(crate) const MOST_SAMPLES: usize = 1_000_000;

/// The most pixels of an image, planes together: the widest input that a network may have.
pub(crate) const MOST_PIXELS: usize = 1 << 16;

/// The most pixels of a half: two of them fit a machine with 16 GB.
pub(crate) const MOST_BYTES: usize = 6 << 30;

/// The most pixels of an image that is made smaller, planes aside: those of a camera with 64 megapixels.
pub(crate) const MOST_AREA: usize = 1 << 26;

/// The most bytes of an image file.
pub const MOST_FILE: u64 = 64 << 20;

/// Folders of a set of images.
pub(crate) const MOST_FOLDERS: usize = 100_000;

/// The most classes: as many as a label's byte can tell apart.
pub(crate) const MOST_CLASSES: usize = 256;

/// Unpacked size that any file may have, bytes.
const FREE: u64 = 64 << 20;

/// How many times its own bytes a file may unpack to, beyond [`FREE`]. Plain drawings come to
/// about 100; only a file that was made to fill memory goes beyond.
const SPREAD: u64 = 256;

/// The most bytes that a packed file of `length` bytes may unpack to.
pub(crate) fn room(length: u64) -> u64 {
    length.saturating_mul(SPREAD).saturating_add(FREE)
}

/// `count` nearly equal parts of a side, which lie symmetrically.
pub(crate) fn spans(side: usize, count: usize) -> impl Iterator<Item = Range<usize>> {
    (0..count).map(move |at| at * side / count..((at + 1) * side).div_ceil(count))
}

/// The order of an image's pixels: plane by plane, each row by row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) height: usize,
    pub(crate) columns: usize,
    /// 1 for grey, 3 for red, green and blue, in this order.
    pub(crate) channels: usize,
}

impl Frame {
    /// A frame of 1 to [`MOST_PIXELS`] pixels; `None` if it has less or more.
    pub(crate) fn new(height: usize, columns: usize, channels: usize) -> Option<Self> {
        let width = height.checked_mul(columns)?.checked_mul(channels)?;
        (1..=MOST_PIXELS).contains(&width).then_some(Self { height, columns, channels })
    }

    /// Appends the planes of an image whose pixels come with their channels side by side.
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
            for row in
                (0..self.channels).flat_map(|it| down.clone().map(move |y| it * self.height + y))
            {
                sums.iter_mut()
                    .zip(&pixels[row * self.columns..])
                    .for_each(|(sum, it)| *sum += i32::from(*it));
            }
            let count = self.channels * down.len();
            cells.extend(
                across
                    .iter()
                    .map(|it| sums[it.clone()].iter().sum::<i32>() / (count * it.len()) as i32),
            );
        }
        cells
    }

    /// Pixels of all planes.
    pub(crate) fn width(self) -> usize {
        self.height * self.columns * self.channels
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.channels == 1 { "grey" } else { "RGB" };
        write!(f, "{} x {} {kind}", self.columns, self.height)
    }
}
