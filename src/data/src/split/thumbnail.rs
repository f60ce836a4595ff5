//! Small grey versions of images, which are alike if the images show the same view.

use crate::shape::Dims;

const SIDE: usize = 12;

/// The length of a thumbnail as a vector.
const LENGTH: i32 = 4096;

/// The distance of unrelated images: a distance is this times (1 - correlation).
pub(super) const UNRELATED: u64 = (LENGTH * LENGTH) as u64;

/// What a thumbnail is made from.
#[derive(Clone, Copy)]
pub(crate) struct GreyGrid([u8; SIDE * SIDE]);

impl GreyGrid {
    pub(crate) const BLACK: Self = Self([0; _]);

    pub(crate) fn of(dims: Dims, pixels: &[u8]) -> Self {
        let levels = dims.grey(pixels, SIDE, SIDE);
        Self(std::array::from_fn(|at| levels[at] as u8))
    }
}

/// An image normalised in brightness and contrast. Integers, so that all machines find the same groups.
pub(crate) struct Thumbnail {
    upright: Vec<i16>,
    mirrored: Vec<i16>,
}

impl Thumbnail {
    pub(crate) fn of(GreyGrid(levels): &GreyGrid) -> Self {
        let grey = levels.map(i32::from);
        let sum: i32 = grey.iter().sum();
        let upright =
            normalised(grey.iter().map(|level| i64::from(level * grey.len() as i32 - sum)));
        let mirrored = upright.chunks(SIDE).flat_map(|row| row.iter().rev()).copied().collect();
        Self { upright, mirrored }
    }

    /// Stands in for a photo of which only the features are here. `means` are those of the set.
    pub(crate) fn of_features(features: &[u8], means: &[i64]) -> Self {
        let centred = features.iter().zip(means).map(|(feature, mean)| i64::from(*feature) - mean);
        Self { upright: normalised(centred), mirrored: Vec::new() }
    }

    pub(super) fn is_of_features(&self) -> bool {
        self.mirrored.is_empty()
    }

    /// Itself, and its mirror image if it has one.
    pub(super) fn views(&self) -> impl Iterator<Item = &[i16]> {
        [&self.upright[..], &self.mirrored].into_iter().filter(|view| !view.is_empty())
    }

    /// The distance to another image or to its mirror image.
    pub(super) fn distance(&self, other: &Self) -> u64 {
        let product = |values| dot(&self.upright, values);
        (LENGTH * LENGTH - product(&other.upright).max(product(&other.mirrored))).max(0) as u64
    }
}

/// The lengths bound the sum; unchecked additions can be vectorised in every build.
fn dot(one: &[i16], other: &[i16]) -> i32 {
    one.iter().zip(other).map(|(a, b)| i32::from(*a) * i32::from(*b)).fold(0, i32::wrapping_add)
}

fn normalised(centred: impl Iterator<Item = i64> + Clone) -> Vec<i16> {
    let length = centred.clone().map(|value| value * value).sum::<i64>().isqrt().max(1);
    centred.map(|value| (value * i64::from(LENGTH) / length) as i16).collect()
}
