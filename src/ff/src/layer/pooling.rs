//! Max pooling: 2 x 2, which drops an odd last row or column, and an overlapping one. Ties go to the
//! first in row order.

use ndarray::Array2;

use super::padding::Window;
use super::product::ArgmaxIndices;
use crate::map::Map;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::keep;
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each, share};

/// The window of the overlapping pooling.
pub(crate) const OVERLAPPING: Window = Window { side: 3, stride: 2 };

/// The four input positions of output `at`.
fn corners(map: Map, at: usize) -> [usize; 4] {
    let pooled = map.width / 2;
    let first = 2 * (at / pooled) * map.width + 2 * (at % pooled);
    [first, first + 1, first + map.width, first + map.width + 1]
}

/// Pools one sample, and records the corner of each maximum in `argmax`.
pub(super) fn pool(map: Map, values: &[f32], pooled: &mut [f32], argmax: &mut [u8]) {
    let channels = map.channels;
    let positions = pooled.chunks_exact_mut(channels).zip(argmax.chunks_exact_mut(channels));
    vectorized!(for (at, (pooled, argmax)) in positions.enumerate() {
        let [a, b, c, d] =
            corners(map, at).map(|position| &values[position * channels..][..channels]);
        for k in 0..channels {
            let mut best = a[k];
            let mut index = 0;
            for (corner, value) in [(1, b[k]), (2, c[k]), (3, d[k])] {
                (best, index) = if value > best { (value, corner) } else { (best, index) };
            }
            (pooled[k], argmax[k]) = (best, index);
        }
    });
}

/// Routes each gradient back to the position of its maximum; all others get 0.
pub(super) fn unpool(map: Map, pooled: &[f32], argmax: &[u8], values: &mut [f32]) {
    let channels = map.channels;
    if map.height % 2 + map.width % 2 > 0 {
        values.fill(0.0);
    }
    let positions = pooled.chunks_exact(channels).zip(argmax.chunks_exact(channels));
    vectorized!(for (at, (pooled, argmax)) in positions.enumerate() {
        for (corner, position) in (0u8..).zip(corners(map, at)) {
            let values = &mut values[position * channels..][..channels];
            for ((value, x), index) in values.iter_mut().zip(pooled).zip(argmax) {
                *value = keep(*x, *index == corner);
            }
        }
    });
}

/// The input positions of output `at` of the overlapping pooling. Those outside the map repeat the nearest one.
fn window(map: Map, at: usize) -> [usize; 9] {
    let across = OVERLAPPING.over(map).width;
    let near = |centre: usize, step: usize, size: usize| (2 * centre + step).clamp(1, size) - 1;
    std::array::from_fn(|tap| {
        near(at / across, tap / 3, map.height) * map.width + near(at % across, tap % 3, map.width)
    })
}

/// Pools each row of `maps` with [`OVERLAPPING`].
pub(crate) fn pool_overlapping(
    map: Map,
    maps: &Array2<f32>,
    pooled: &mut Array2<f32>,
    workers: &dyn Workers,
) -> ArgmaxIndices {
    let channels = map.channels;
    let size = pooled.ncols();
    let count = share(maps.nrows(), 1, workers);
    let mut argmax = vec![0; pooled.len()];
    let outputs = flat_mut(pooled).chunks_mut(count * size).zip(argmax.chunks_mut(count * size));
    each(
        workers,
        flat(maps).chunks(count * map.values()).zip(outputs),
        |(maps, (pooled, argmax))| {
            // As wide as the values, so that both are chosen by one vector comparison.
            let mut taps = vec![0_u32; channels];
            let positions =
                pooled.chunks_exact_mut(channels).zip(argmax.chunks_exact_mut(channels));
            vectorized!(for (at, (maxima, argmax)) in positions.enumerate() {
                let values = &maps[at * channels / size * map.values()..];
                let window = window(map, at % (size / channels));
                maxima.copy_from_slice(&values[window[0] * channels..][..channels]);
                taps.fill(0);
                for (tap, position) in (1..).zip(&window[1..]) {
                    let all = maxima.iter_mut().zip(&mut taps).zip(&values[position * channels..]);
                    for ((most, index), x) in all {
                        (*most, *index) = if *x > *most { (*x, tap) } else { (*most, *index) };
                    }
                }
                argmax.iter_mut().zip(&taps).for_each(|(index, tap)| *index = *tap as u8);
            });
        },
    );
    argmax
}

/// Overwrites `maps` with the sum of the gradients whose maximum each position was, in the order of the outputs.
pub(crate) fn unpool_overlapping(
    map: Map,
    pooled: &Array2<f32>,
    argmax: &[u8],
    maps: &mut Array2<f32>,
    workers: &dyn Workers,
) {
    let channels = map.channels;
    let size = pooled.ncols();
    let count = share(maps.nrows(), 1, workers);
    let outputs = flat(pooled).chunks(count * size).zip(argmax.chunks(count * size));
    let parts = flat_mut(maps).chunks_mut(count * map.values()).zip(outputs);
    each(workers, parts, |(maps, (pooled, argmax))| {
        let samples = pooled.chunks_exact(size).zip(argmax.chunks_exact(size));
        for (values, (pooled, argmax)) in maps.chunks_exact_mut(map.values()).zip(samples) {
            values.fill(0.0);
            let positions = pooled.chunks_exact(channels).zip(argmax.chunks_exact(channels));
            for (at, (gradients, argmax)) in positions.enumerate() {
                let starts = window(map, at).map(|position| position * channels);
                for (channel, (gradient, index)) in gradients.iter().zip(argmax).enumerate() {
                    values[starts[usize::from(*index)] + channel] += gradient;
                }
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_maximum_wins() {
        // One channel, 3 x 5 positions: the last row and the last column are left out.
        let map = Map { channels: 1, height: 3, width: 5 };
        let values = [1., 2., 7., 7., 9., 3., 0., 7., 7., 9., 9., 9., 9., 9., 9.];
        let mut pooled = [0.0; 2];
        let mut argmax = [9; 2];
        pool(map, &values, &mut pooled, &mut argmax);
        assert_eq!((pooled, argmax), ([3., 7.], [2, 0]));
        let mut spread = [5.0; 15];
        unpool(map, &[4., -6.], &argmax, &mut spread);
        assert_eq!(spread, [0., 0., -6., 0., 0., 4., 0., 0., 0., 0., 0., 0., 0., 0., 0.]);
    }

    #[test]
    fn channels_are_pooled_apart() {
        let map = Map { channels: 2, height: 2, width: 2 };
        let values = [1., 8., 2., 7., 3., 6., 4., 5.];
        let mut pooled = [0.0; 2];
        let mut argmax = [9; 2];
        pool(map, &values, &mut pooled, &mut argmax);
        assert_eq!((pooled, argmax), ([4., 8.], [3, 0]));
    }
}
