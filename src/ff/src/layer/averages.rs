//! Adaptive average pooling, for the inputs of heads.

use std::ops::Range;

use ndarray::Array2;

use crate::map::Map;
use crate::numerics::Buffers;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::simd::vectorized;
use crate::numerics::workers::{Workers, each, share};

/// Adaptive average pooling from one shape to another, with the same channels.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Averages {
    pub(crate) input: Map,
    pub(crate) output: Map,
}

/// The window of output `at` along one side. Neighbouring windows may overlap.
fn window(at: usize, count: usize, side: usize) -> Range<usize> {
    at * side / count..((at + 1) * side).div_ceil(count)
}

/// The matrix that pools `side` positions to `count`.
pub(crate) fn averaging_matrix(side: usize, count: usize) -> Array2<f32> {
    Array2::from_shape_fn((count, side), |(at, position)| {
        let window = window(at, count, side);
        if window.contains(&position) { 1.0 / window.len() as f32 } else { 0.0 }
    })
}

impl Averages {
    /// `None` if no pooling is needed.
    pub(crate) fn between(input: Map, output: Map) -> Option<Self> {
        (input != output).then_some(Self { input, output })
    }

    /// Each output position, with its window and one over the window's size.
    fn windows(self) -> impl Iterator<Item = (usize, impl Iterator<Item = usize>, f32)> {
        let Self { input, output } = self;
        (0..output.positions()).map(move |at| {
            let rows = window(at / output.width, output.height, input.height);
            let columns = window(at % output.width, output.width, input.width);
            let share = 1.0 / (rows.len() * columns.len()) as f32;
            let positions =
                rows.flat_map(move |y| columns.clone().map(move |x| y * input.width + x));
            (at, positions, share)
        })
    }

    pub(crate) fn forward(
        self,
        maps: &Array2<f32>,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Array2<f32> {
        let channels = self.input.channels;
        let width = self.output.values();
        let mut averages = buffers.take((maps.nrows(), width));
        averages.fill(0.0);
        let samples = share(maps.nrows(), 1, workers);
        let parts = flat_mut(&mut averages).chunks_mut(samples * width);
        let parts = parts.zip(flat(maps).chunks(samples * self.input.values()));
        each(workers, parts, |(averages, maps)| {
            let samples = averages.chunks_exact_mut(width);
            vectorized!(
                for (averages, map) in samples.zip(maps.chunks_exact(self.input.values())) {
                    for (at, positions, share) in self.windows() {
                        let average = &mut averages[at * channels..][..channels];
                        for position in positions {
                            let values = &map[position * channels..][..channels];
                            average.iter_mut().zip(values).for_each(|(sum, x)| *sum += x);
                        }
                        average.iter_mut().for_each(|x| *x *= share);
                    }
                }
            );
        });
        averages
    }

    /// Overwrites `maps` with their gradients, given those of the averages.
    pub(crate) fn backward(
        self,
        averages: &Array2<f32>,
        maps: &mut Array2<f32>,
        workers: &dyn Workers,
    ) {
        let channels = self.input.channels;
        let width = self.output.values();
        let samples = share(maps.nrows(), 1, workers);
        let parts = flat_mut(maps).chunks_mut(samples * self.input.values());
        let parts = parts.zip(flat(averages).chunks(samples * width));
        each(workers, parts, |(maps, averages)| {
            let samples = maps.chunks_exact_mut(self.input.values());
            vectorized!(for (map, averages) in samples.zip(averages.chunks_exact(width)) {
                map.fill(0.0);
                for (at, positions, share) in self.windows() {
                    let average = &averages[at * channels..][..channels];
                    for position in positions {
                        let values = &mut map[position * channels..][..channels];
                        values.iter_mut().zip(average).for_each(|(x, d)| *x += share * d);
                    }
                }
            });
        });
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;
    use crate::Inline;

    #[test]
    fn averages_cover_every_place() {
        assert_eq!([0, 1, 2, 3].map(|at| window(at, 4, 7)), [0..2, 1..4, 3..6, 5..7]);
        assert_eq!([0, 1].map(|at| window(at, 2, 4)), [0..2, 2..4]);
        let map = Map { channels: 1, height: 1, width: 3 };
        let averages = Averages { input: map, output: Map { width: 2, ..map } };
        assert_eq!(
            averages.forward(&array![[1.0, 3.0, 7.0]], &mut Buffers::default(), &Inline),
            array![[2.0, 5.0]]
        );
        let mut spread = array![[9.0, 9.0, 9.0]];
        averages.backward(&array![[4.0, 6.0]], &mut spread, &Inline);
        assert_eq!(spread, array![[2.0, 5.0, 3.0]]);
    }
}
