//! Negative samples without labels: hybrids of two images under a random mask (Hinton 2022, section 3.2).
//!
//! A mask has large regions, so a hybrid looks real nearby and wrong as a whole. To tell it from an image, a layer must
//! learn how distant parts belong together.

use ndarray::Array2;

use crate::{
    numerics::{
        matrix::{flat, flat_mut},
        reductions::{inverse_rms, sum_squares},
        simd::vectorized,
    },
    rng::{Key, Purpose},
    spec::NetworkSpec,
};

/// The passes that blur a mask of 28 x 28 pixels each way. Its regions are then about five pixels wide.
///
/// On held-out MNIST images, 2 to 8 passes were equally good, and 24 or 80 were worse.
const BLURS: usize = 4;
const REFERENCE_PIXELS: usize = 28 * 28;

/// Larger images get more passes, up to this many.
const MAX_BLURS: usize = 128;

/// The size of the random values. The sum of two must fit an `i16`.
const AMPLITUDE: i16 = i16::MAX / 2;

/// B prepared images, followed by the hybrid of each with the next one. All shards get the same masks in a `step`.
pub(crate) fn with_hybrids(spec: &NetworkSpec, step: u64, images: &Array2<f32>) -> Array2<f32> {
    let (count, values) = images.dim();
    let [height, width] = spec.layers.contrast().image_size;
    let mut both = Array2::zeros((2 * count, values));
    let (positive, negative) = flat_mut(&mut both).split_at_mut(count * values);
    positive.copy_from_slice(flat(images));

    let mut stream = Key { epoch: step, ..Key::new(spec.seed, Purpose::RandomNegative) }.stream();
    let mut noise = vec![0; height * width];
    for (at, hybrid) in negative.chunks_exact_mut(values).enumerate() {
        stream.fill(at, &mut noise);
        let mask = mask(&noise, width);
        hybrid.copy_from_slice(&positive[at * values..][..values]);
        let other = &positive[(at + 1) % count * values..][..values];
        for (plane, other) in hybrid.chunks_mut(mask.len()).zip(other.chunks(mask.len())) {
            for ((pixel, other), side) in plane.iter_mut().zip(other).zip(&mask) {
                *pixel = if *side < 0 { *other } else { *pixel };
            }
        }

        // Without normalisation, a layer could tell a hybrid from an image by its norm alone.
        if !spec.standardized {
            let scale = inverse_rms(sum_squares(hybrid), values);
            for pixel in hybrid {
                *pixel *= scale;
            }
        }
    }
    both
}

/// Blurred random bits, whose sign chooses the image. The edges wrap around, so that all places are alike.
fn mask(noise: &[u8], width: usize) -> Vec<i16> {
    let mut field =
        Vec::from_iter(noise.iter().map(|byte| if byte % 2 == 0 { AMPLITUDE } else { -AMPLITUDE }));
    let mut neighbours = field.clone();
    for _ in 0..(BLURS * field.len()).div_ceil(REFERENCE_PIXELS).min(MAX_BLURS) {
        for distance in [1, width] {
            let (first, rest) = field.split_at(distance);
            neighbours[..rest.len()].copy_from_slice(rest);
            neighbours[rest.len()..].copy_from_slice(first);
            vectorized!(for (value, neighbour) in field.iter_mut().zip(&neighbours) {
                *value = value.wrapping_add(*neighbour) >> 1;
            });
        }
    }
    field
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::with_hybrid_negatives;

    #[test]
    fn a_hybrid_has_large_regions_of_two_images_in_all_planes() {
        let plain = NetworkSpec::hinton(vec![2 * 28 * 28, 8], 4);
        let spec = NetworkSpec { standardized: true, ..with_hybrid_negatives(plain, [28, 28]) };
        let images = Array2::from_shape_fn((100, 2 * 28 * 28), |(image, _)| image as f32);
        let both = with_hybrids(&spec, 3, &images);
        assert_eq!(&flat(&both)[..images.len()], flat(&images));
        assert_ne!(both, with_hybrids(&spec, 4, &images));

        let (mut own, mut borders) = (0, 0);
        for (at, hybrid) in flat(&both)[images.len()..].chunks(2 * 28 * 28).enumerate() {
            let (plane, second) = hybrid.split_at(28 * 28);
            assert_eq!(plane, second);
            assert!(plane.iter().all(|pixel| [at, (at + 1) % 100].contains(&(*pixel as usize))));
            own += plane.iter().filter(|pixel| **pixel == at as f32).count();
            borders += plane.windows(2).filter(|pair| pair[0] != pair[1]).count();
        }
        let [own, borders] = [own, borders].map(|count| count as f32 / 78_400.0);
        assert!((0.45..0.55).contains(&own) && (0.15..0.25).contains(&borders), "{own} {borders}");
    }
}
