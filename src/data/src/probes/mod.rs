//! Finds differences between classes that augmentation or normalisation would destroy.
//!
//! Rule: only training images, and only integer arithmetic on them, so that every machine chooses the same settings.

pub(crate) mod background;
mod bands;
mod handedness;

use ndarray::Array2;

use crate::{
    label::{BYTE_CLASSES, Label, class_sizes},
    shape::Dims,
};

/// Images that are examined: of a class, and in all.
const MAX_OF_CLASS: usize = 100;
pub(crate) const MAX_EXAMPLES: usize = 4000;

/// The mean images of smaller bands may lie a pixel apart by chance.
const MIN_IN_BAND: usize = 20;

/// The properties in which classes differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cues {
    /// Left and right: mirroring would mix classes up.
    pub handedness: bool,
    /// Brightness or contrast of the whole image: normalising would.
    pub brightness: bool,
    /// A few pixels of position: shifting would.
    pub position: bool,
}

impl Cues {
    pub(crate) fn of(dims: Dims, classes: &[Vec<&[u8]>]) -> Self {
        Self {
            handedness: handedness::matters(dims, classes),
            brightness: brightness_matters(classes),
            position: position_matters(dims, classes),
        }
    }

    /// Whether mirroring or shifting changes a number or a label. `targets` has a row for each image.
    pub(crate) fn of_targets(dims: Dims, images: &[&[u8]], targets: &Array2<f64>) -> Self {
        let columns = targets.columns().into_iter();
        let bands = Vec::from_iter(columns.flat_map(|column| bands::bands(&column.to_vec())));
        let large = bands.iter().filter(|band| band.members.len() >= MIN_IN_BAND);
        let classes = large.map(|band| band.members.iter().map(|at| images[*at]).collect());
        Self {
            handedness: handedness::changes_target(dims, images, &bands),
            brightness: false,
            position: position_matters(dims, &Vec::from_iter(classes)),
        }
    }

    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            handedness: self.handedness || other.handedness,
            brightness: self.brightness || other.brightness,
            position: self.position || other.position,
        }
    }
}

/// Samples of each class that has any, spread over the class. Of very many classes, some stand for all.
pub(crate) fn examples(labels: &[Label]) -> Vec<Vec<usize>> {
    let sizes = class_sizes(labels.iter().copied());
    let present = Vec::from_iter((0..sizes.len()).filter(|class| sizes[*class] > 0));
    let chosen = present.iter().step_by(present.len().div_ceil(BYTE_CLASSES).max(1));
    let most = MAX_OF_CLASS.min(MAX_EXAMPLES / chosen.len().max(1));

    let mut wanted = vec![0; sizes.len()];
    for class in chosen {
        wanted[*class] = most.min(sizes[*class]);
    }

    let mut classes = vec![Vec::new(); sizes.len()];
    let mut passed = vec![0; sizes.len()];
    for (sample, class) in labels.iter().copied().map(usize::from).enumerate() {
        let taken = classes[class].len();
        if taken < wanted[class] && passed[class] == taken * sizes[class] / wanted[class] {
            classes[class].push(sample);
        }
        passed[class] += 1;
    }
    classes.retain(|class| !class.is_empty());
    classes
}

/// With fewer images in a class, a difference may be chance.
const MIN_IMAGES: usize = 5;

/// Whether two classes differ in the brightness or the contrast of whole images: lamp on and lamp off, fog and sun.
fn brightness_matters(classes: &[Vec<&[u8]>]) -> bool {
    [brightness, contrast].into_iter().any(|measure| {
        let classes = classes.iter().filter(|class| class.len() >= MIN_IMAGES);
        let ranges: Vec<_> = classes
            .map(|class| usual_range(class.iter().map(|image| measure(image)).collect()))
            .collect();
        ranges.iter().map(|(_, high)| high).min() < ranges.iter().map(|(low, _)| low).max()
    })
}

/// The range of the values without the lowest and the highest sixth.
fn usual_range(mut values: Vec<u8>) -> (u8, u8) {
    values.sort_unstable();
    (values[values.len() / 6], values[values.len() - 1 - values.len() / 6])
}

/// By percentiles, so that the amount of ink in a drawing does not count: normalising keeps that.
fn brightness(image: &[u8]) -> u8 {
    percentile(image, 50)
}

fn contrast(image: &[u8]) -> u8 {
    percentile(image, 99) - percentile(image, 1)
}

fn percentile(image: &[u8], percent: usize) -> u8 {
    let mut levels = image.to_vec();
    let (_, level, _) = levels.select_nth_unstable(image.len() * percent / 100);
    *level
}

/// Pixels by which two images can approach each other when both are shifted.
const REACH: isize = 4;

/// A shift explains the difference of two classes if it makes their squared distance this many times smaller.
const EXPLAINED: i64 = 3;

/// Classes that are compared with each other, at most.
const MAX_CLASSES: usize = 16;

/// Whether one class is another one moved by a few pixels: a level in a gauge, a part in or out of place.
fn position_matters(dims: Dims, classes: &[Vec<&[u8]>]) -> bool {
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

#[cfg(test)]
mod tests;
