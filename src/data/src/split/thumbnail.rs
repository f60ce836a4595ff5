//! Small grey versions of images, which are alike if the images show the same view.

use crate::shape::Dims;

const SIDE: usize = 12;

/// The length of a thumbnail as a vector.
const LENGTH: i32 = 4096;

/// The distance of unrelated images: a distance is this times (1 - correlation).
pub(super) const UNRELATED: u64 = (LENGTH * LENGTH) as u64;

/// An image normalised in brightness and contrast. Integers, so that all machines find the same groups.
pub(super) struct Thumbnail {
    upright: Vec<i16>,
    mirrored: Vec<i16>,
}

impl Thumbnail {
    pub(super) fn of(dims: Dims, pixels: &[u8]) -> Self {
        let grey = dims.grey(pixels, SIDE, SIDE);
        let sum: i32 = grey.iter().sum();
        let centred = grey.iter().map(|it| i64::from(it * grey.len() as i32 - sum));
        let length = centred.clone().map(|it| it * it).sum::<i64>().isqrt().max(1);
        let upright: Vec<i16> =
            centred.map(|it| (it * i64::from(LENGTH) / length) as i16).collect();
        let mirrored = upright.chunks(SIDE).flat_map(|row| row.iter().rev()).copied().collect();
        Self { upright, mirrored }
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
