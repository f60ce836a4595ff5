//! Whitening: the mean and differences of 2 x 2 patches, scaled to equal variance.
//!
//! The filters are fixed, so they need no pass over the data and reveal nothing about it. Natural
//! images have nearly the same principal components: on CIFAR-10 no two outputs correlate by more
//! than 0.15. Each output is split into a positive and a negative part, as in K. Jordan's airbench.

use ndarray::Array2;

use crate::map::Map;
use crate::numerics::matrix::{flat, flat_mut};

/// Outputs per plane: mean and horizontal, vertical and diagonal difference, each with both signs.
const VALUES: usize = 8;

/// Brightness, red against blue, and green against both; the rows have length 1.
const COLOURS: [[f32; 3]; 3] = [
    [0.577_350_26, 0.577_350_26, 0.577_350_26],
    [0.707_106_77, 0.0, -0.707_106_77],
    [0.408_248_3, -0.816_496_6, 0.408_248_3],
];

/// Standard deviations on contrast-normalised CIFAR-10. Below 0.05 there is mostly compression
/// noise.
const DEVIATIONS: [[f32; 4]; 3] =
    [[3.0, 0.7, 0.75, 0.3], [1.1, 0.075, 0.09, 0.05], [0.55, 0.05, 0.055, 0.05]];

/// The shape of whitened images; `None` unless they have 1 or 3 channels.
pub(crate) fn whitened_map(image: Map) -> Option<Map> {
    matches!(image.channels, 1 | 3).then(|| Map { channels: VALUES * image.channels, ..image })
}

/// Whitening as convolution filters before a ReLU: 8 P x P x 2 x 2 for P planes, row-major.
#[must_use]
pub fn whitening_filters(planes: usize) -> Vec<f32> {
    // The signs of the four pixels, row by row, in the mean and in each difference.
    const SIGNS: [[f32; 4]; 4] =
        [[1.0; 4], [1.0, -1.0, 1.0, -1.0], [1.0, 1.0, -1.0, -1.0], [1.0, -1.0, -1.0, 1.0]];
    let mut filters = Vec::with_capacity(4 * VALUES * planes * planes);
    for (weights, deviations) in COLOURS.iter().zip(&DEVIATIONS).take(planes) {
        // Grey counts as three equal planes.
        let all = [weights.iter().sum::<f32>()];
        let weights = if planes == 1 { &all[..] } else { &weights[..] };
        for (signs, deviation) in SIGNS.iter().zip(deviations) {
            for factor in [0.5 / deviation, -0.5 / deviation] {
                let filter =
                    weights.iter().flat_map(|weight| signs.map(|sign| weight * sign * factor));
                filters.extend(filter);
            }
        }
    }
    filters
}

/// Whitens planar images (N x D) into channels-last maps. The edge is padded by replication.
pub(crate) fn whiten(image: Map, pixels: &Array2<f32>) -> Array2<f32> {
    let positions = image.positions();
    let values = VALUES * image.channels;
    let mut whitened = Array2::zeros((pixels.nrows(), values * positions));
    let mut colours = vec![0.0; image.values()];
    let images = flat(pixels).chunks_exact(image.values());
    for (planes, to) in images.zip(flat_mut(&mut whitened).chunks_exact_mut(values * positions)) {
        let each = colours.chunks_exact_mut(positions).zip(&COLOURS).zip(&DEVIATIONS).enumerate();
        for (at, ((colour, weights), deviations)) in each {
            colour.fill(0.0);
            // Grey counts as three equal planes.
            for (plane, weight) in planes.chunks_exact(positions).cycle().zip(weights) {
                colour.iter_mut().zip(plane).for_each(|(to, pixel)| *to += weight * pixel);
            }
            let factors = deviations.map(|deviation| 0.5 / deviation);
            let to =
                to.chunks_exact_mut(values).map(|position| &mut position[VALUES * at..][..VALUES]);
            compare(image, colour, factors, to);
        }
    }
    whitened
}

/// Mean and differences of the 2 x 2 pixels at each position, times their factors.
fn compare<'a>(
    Map { height, width, .. }: Map,
    colour: &[f32],
    factors: [f32; 4],
    to: impl Iterator<Item = &'a mut [f32]>,
) {
    let positions = (0..height).flat_map(|y| (0..width).map(move |x| (y, x)));
    for ((y, x), to) in positions.zip(to) {
        let row = y * width;
        let below = (y + 1).min(height - 1) * width;
        let right = (x + 1).min(width - 1);
        let [a, b, c, d] = [row + x, row + right, below + x, below + right].map(|at| colour[at]);
        let above = [a + b, a - b];
        let under = [c + d, c - d];
        let values =
            [above[0] + under[0], above[1] + under[1], above[0] - under[0], above[1] - under[1]];
        for ((value, factor), to) in values.iter().zip(factors).zip(to.as_chunks_mut().0) {
            *to = [(value * factor).max(0.0), (-value * factor).max(0.0)];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values of the first position: those above zero minus those below.
    fn first(image: Map, pixels: &[f32]) -> Vec<f32> {
        let pixels = Array2::from_shape_vec((1, pixels.len()), pixels.to_vec()).unwrap();
        let found = whiten(image, &pixels);
        assert_eq!(found.ncols(), whitened_map(image).unwrap().values());
        let (values, _) = flat(&found)[..VALUES * image.channels].as_chunks();
        values.iter().map(|[above, below]| above - below).collect()
    }

    fn close(found: &[f32], expected: &[f32]) {
        let pairs = found.iter().zip(expected);
        let are_equal = found.len() == expected.len();
        assert!(are_equal && pairs.clone().all(|(a, b)| (a - b).abs() < 1e-4), "{found:?}");
    }

    #[test]
    fn a_patch_is_its_mean_and_its_differences() {
        let image = Map { channels: 1, height: 2, width: 2 };
        let root = 3f32.sqrt();
        close(&first(image, &[1.0; 4]), &[2.0 * root / 3.0, 0.0, 0.0, 0.0]);
        close(&first(image, &[1.0, -1.0, 1.0, -1.0]), &[0.0, 2.0 * root / 0.7, 0.0, 0.0]);
        close(&first(image, &[-1.0, -1.0, 1.0, 1.0]), &[0.0, 0.0, -2.0 * root / 0.75, 0.0]);
        close(&first(image, &[1.0, -1.0, -1.0, 1.0]), &[0.0, 0.0, 0.0, 2.0 * root / 0.3]);
        // The last position of a row and a column has only itself.
        let all = whiten(image, &ndarray::array![[0.0, 0.0, 0.0, 3.0]]);
        assert_eq!(flat(&all)[24 + 1..], [0.0; 7]);
    }

    #[test]
    fn colours_are_kept_apart() {
        let image = Map { channels: 3, height: 1, width: 1 };
        let grey = first(image, &[1.0, 1.0, 1.0]);
        close(&grey, &[&[2.0 * 3f32.sqrt() / 3.0][..], &[0.0; 11]].concat());
        let red = first(image, &[1.0, 0.0, -1.0]);
        close(&red, &[&[0.0; 4][..], &[2.0 * 2f32.sqrt() / 1.1], &[0.0; 7]].concat());
        assert_eq!(whitened_map(Map { channels: 2, ..image }), None);
    }
}
