//! Whether one class is another one moved by a few pixels: a level in a gauge, a part in or out of place.

use crate::shape::Dims;

/// Pixels by which two images can approach each other when both are shifted.
const REACH: isize = 4;

/// A shift explains the difference of two classes if it makes their squared distance this many times smaller.
const EXPLAINED: i64 = 3;

/// Classes that are compared with each other, at most.
const MAX_CLASSES: usize = 16;

pub(super) fn position_matters(dims: Dims, classes: &[Vec<&[u8]>]) -> bool {
    let means: Vec<_> =
        classes.iter().take(MAX_CLASSES).map(|class| mean_image(dims, class)).collect();
    means.iter().enumerate().any(|(at, one)| {
        means[..at].iter().any(|other| {
            let apart = distance(dims, one, other, (0, 0));
            let mut shifts = (-REACH..=REACH).flat_map(|y| (-REACH..=REACH).map(move |x| (y, x)));
            shifts.any(|shift| EXPLAINED * distance(dims, one, other, shift) < apart)
        })
    })
}

/// The mean grey image.
fn mean_image(dims: Dims, images: &[&[u8]]) -> Vec<i64> {
    let mut sums = vec![0; dims.height * dims.columns];
    for plane in images.iter().flat_map(|image| image.chunks(dims.height * dims.columns)) {
        for (sum, pixel) in sums.iter_mut().zip(plane) {
            *sum += i64::from(*pixel);
        }
    }
    sums.into_iter().map(|sum| 16 * sum / images.len() as i64).collect()
}

/// The squared distance after shifting one image; its edge is repeated.
fn distance(dims: Dims, one: &[i64], other: &[i64], (down, right): (isize, isize)) -> i64 {
    let moved = |at: usize, by, size: usize| at.saturating_add_signed(by).min(size - 1);
    let mut sum = 0;
    for (y, row) in other.chunks(dims.columns).enumerate() {
        let from = &one[moved(y, down, dims.height) * dims.columns..];
        for (x, level) in row.iter().enumerate() {
            sum += (level - from[moved(x, right, dims.columns)]).pow(2);
        }
    }
    sum
}
