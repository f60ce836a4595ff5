//! 2 x 2 max pooling. Ties go to the first in row order; an odd last row or column is dropped.

use crate::map::Map;
use crate::numerics::reductions::keep;

/// The four input positions of output `at`.
fn corners(map: Map, at: usize) -> [usize; 4] {
    let pooled = map.width / 2;
    let first = 2 * (at / pooled) * map.width + 2 * (at % pooled);
    [first, first + 1, first + map.width, first + map.width + 1]
}

/// Pools one sample, and records the corner of each maximum in `picks`.
pub(super) fn pool(map: Map, values: &[f32], pooled: &mut [f32], picks: &mut [u8]) {
    let channels = map.channels;
    let positions = pooled.chunks_exact_mut(channels).zip(picks.chunks_exact_mut(channels));
    for (at, (pooled, picks)) in positions.enumerate() {
        let [a, b, c, d] =
            corners(map, at).map(|position| &values[position * channels..][..channels]);
        for k in 0..channels {
            let (mut best, mut pick) = (a[k], 0);
            for (corner, value) in [(1, b[k]), (2, c[k]), (3, d[k])] {
                (best, pick) = if value > best { (value, corner) } else { (best, pick) };
            }
            (pooled[k], picks[k]) = (best, pick);
        }
    }
}

/// Routes each direction back to the position of its maximum; all others get 0.
pub(super) fn unpool(map: Map, pooled: &[f32], picks: &[u8], values: &mut [f32]) {
    let channels = map.channels;
    if map.height % 2 + map.width % 2 > 0 {
        values.fill(0.0);
    }
    let positions = pooled.chunks_exact(channels).zip(picks.chunks_exact(channels));
    for (at, (pooled, picks)) in positions.enumerate() {
        for (corner, position) in (0u8..).zip(corners(map, at)) {
            let values = &mut values[position * channels..][..channels];
            for ((value, x), pick) in values.iter_mut().zip(pooled).zip(picks) {
                *value = keep(*x, *pick == corner);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_maximum_wins() {
        // One channel, 3 x 5 positions: the last row and the last column are left out.
        let map = Map { channels: 1, height: 3, width: 5 };
        let values = [1., 2., 7., 7., 9., 3., 0., 7., 7., 9., 9., 9., 9., 9., 9.];
        let (mut pooled, mut picks) = ([0.0; 2], [9; 2]);
        pool(map, &values, &mut pooled, &mut picks);
        assert_eq!((pooled, picks), ([3., 7.], [2, 0]));
        let mut spread = [5.0; 15];
        unpool(map, &[4., -6.], &picks, &mut spread);
        assert_eq!(spread, [0., 0., -6., 0., 0., 4., 0., 0., 0., 0., 0., 0., 0., 0., 0.]);
    }

    #[test]
    fn channels_are_pooled_apart() {
        let map = Map { channels: 2, height: 2, width: 2 };
        let values = [1., 8., 2., 7., 3., 6., 4., 5.];
        let (mut pooled, mut picks) = ([0.0; 2], [9; 2]);
        pool(map, &values, &mut pooled, &mut picks);
        assert_eq!((pooled, picks), ([4., 8.], [3, 0]));
    }
}
