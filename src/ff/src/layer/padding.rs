//! The zero-padded input of a convolution, and where its patches lie.
//!
//! A patch follows the map's memory layout, so each row of a filter is one contiguous line.

use ndarray::Array2;

use crate::map::{Layout, Map};
use crate::numerics::Buffers;
use crate::numerics::kernel::ROWS;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::patches::Patches;
use crate::numerics::workers::{Workers, each, share};

/// The square that a filter or a pooling reads. The input is padded with `side / 2` zeros.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    /// An odd number of positions.
    pub(crate) side: usize,
    pub(crate) stride: usize,
}

impl Window {
    /// 3 x 3 at every position.
    pub(crate) const USUAL: Self = Self { side: 3, stride: 1 };

    /// The positions at which it is applied to a map.
    pub(crate) fn over(self, map: Map) -> Map {
        let [height, width] = [map.height, map.width].map(|side| side.div_ceil(self.stride));
        Map { height, width, ..map }
    }
}

/// A mini-batch with a border of zeros around each map.
pub(super) struct Padded {
    values: Array2<f32>,
    /// The start of each patch of each sample.
    starts: Vec<usize>,
    /// Patches per sample.
    positions: usize,
    lines: Vec<usize>,
    line_len: usize,
}

impl Padded {
    pub(super) fn new(
        samples: &[f32],
        layout: Layout,
        window: Window,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> Self {
        let Map { height, width, .. } = layout.map;
        let channels = layout.channels();
        let border = window.side / 2;
        let count = samples.len() / layout.map.values();
        let row = (width + 2 * border) * channels;
        let margin = border * channels;
        let plane = (height + 2 * border) * row;
        let size = layout.groups * plane + ROWS;
        let mut values = buffers.take((count, size));
        let part = share(count, 1, workers);
        let parts = flat_mut(&mut values).chunks_mut(part * size);
        each(workers, parts.zip(samples.chunks(part * layout.map.values())), |(to, from)| {
            let mut rows = from.chunks_exact(width * channels);
            for sample in to.chunks_exact_mut(size) {
                let mut done = 0;
                for (at, from) in (0..layout.groups * height).zip(&mut rows) {
                    let start = at / height * plane + (at % height + border) * row + margin;
                    sample[done..start].fill(0.0);
                    done = start + from.len();
                    sample[start..done].copy_from_slice(from);
                }
                sample[done..].fill(0.0);
            }
        });
        let output = window.over(layout.map);
        let start = |at: usize| {
            let sample = at / output.positions();
            let position = at % output.positions();
            let y = position / output.width;
            let x = position % output.width;
            sample * size + window.stride * (y * row + x * channels)
        };
        let line = |at: usize| at / window.side * plane + at % window.side * row;
        Self {
            values,
            starts: (0..count * output.positions()).map(start).collect(),
            positions: output.positions(),
            lines: (0..layout.groups * window.side).map(line).collect(),
            line_len: window.side * channels,
        }
    }

    /// The patches of `count` samples from `first` on.
    pub(super) fn patches(&self, first: usize, count: usize) -> Patches<'_> {
        let starts = &self.starts[first * self.positions..][..count * self.positions];
        Patches { values: flat(&self.values), starts, lines: &self.lines, line_len: self.line_len }
    }

    pub(super) fn recycle(self, buffers: &mut Buffers) {
        buffers.give(self.values);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Inline;

    #[test]
    fn patches_hold_the_inputs_of_a_filter() {
        let windows =
            [(3, 1), (3, 2), (7, 2), (1, 2)].map(|(side, stride)| Window { side, stride });
        let maps =
            [(6, 4, 5), (6, 1, 1)].map(|(channels, height, width)| Map { channels, height, width });
        let mut buffers = Buffers::default();
        for (groups, window, map) in [1, 2, 6].into_iter().flat_map(|groups| {
            windows.into_iter().flat_map(move |window| maps.map(|map| (groups, window, map)))
        }) {
            let layout = Layout { map, groups };
            let Window { side, stride } = window;
            let filter = Layout { map: Map { height: side, width: side, ..map }, groups };
            let samples: Vec<f32> = (1..=2 * map.values()).map(|at| at as f32).collect();
            // Stale memory must not show.
            let mut stale = Padded::new(&samples, layout, window, &mut buffers, &Inline);
            stale.values.fill(f32::NAN);
            stale.recycle(&mut buffers);
            let padded = Padded::new(&samples, layout, window, &mut buffers, &Inline);
            let Patches { values, starts, lines, line_len } = padded.patches(1, 1);
            assert!(values.iter().all(|x| x.is_finite()));
            for (position, start) in starts.iter().enumerate() {
                let across = window.over(map).width;
                for tap in 0..filter.map.values() {
                    let y = (position / across * stride + tap / side % side).checked_sub(side / 2);
                    let x = (position % across * stride + tap % side).checked_sub(side / 2);
                    let at = y.zip(x).filter(|(y, x)| *y < map.height && *x < map.width);
                    let at =
                        at.map(|(y, x)| (tap / (side * side) * map.height + y) * map.width + x);
                    let expected = at.map_or(0.0, |at| samples[map.values() + layout.offset(at)]);
                    let column = filter.offset(tap);
                    let found = values[start + lines[column / line_len] + column % line_len];
                    assert_eq!(found, expected, "{groups} {window:?} {position} {tap}");
                }
            }
        }
    }
}
