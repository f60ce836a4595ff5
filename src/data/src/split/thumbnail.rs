//! Small grey versions of images, which are alike if the images show the same view.

use crate::shape::Dims;

const SIDE: usize = 12;

/// The length of a thumbnail as a vector.
const LENGTH: i32 = 4096;

/// The distance of unrelated images: a distance is this times (1 - correlation).
pub(super) const UNRELATED: u64 = (LENGTH * LENGTH) as u64;

/// An image normalised in brightness and contrast. Integers, so that all machines find the same groups.
pub(crate) struct Thumbnail {
    upright: Vec<i16>,
    mirrored: Vec<i16>,
}

impl Thumbnail {
    pub(crate) fn of(dims: Dims, pixels: &[u8]) -> Self {
        let grey = dims.grey(pixels, SIDE, SIDE);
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

    /// The distance to another image or to its mirror image.
    pub(super) fn distance(&self, other: &Self) -> u64 {
        // The lengths bound the sum; unchecked additions can be vectorised in every build.
        let product = |values: &[i16]| {
            let terms = self.upright.iter().zip(values).map(|(a, b)| i32::from(*a) * i32::from(*b));
            terms.fold(0, i32::wrapping_add)
        };
        (LENGTH * LENGTH - product(&other.upright).max(product(&other.mirrored))).max(0) as u64
    }
}

fn normalised(centred: impl Iterator<Item = i64> + Clone) -> Vec<i16> {
    let length = centred.clone().map(|value| value * value).sum::<i64>().isqrt().max(1);
    centred.map(|value| (value * i64::from(LENGTH) / length) as i16).collect()
}
