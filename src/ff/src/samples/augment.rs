//! Augmentation: shifts, mirroring and cutout.
//!
//! An image is flipped before it is shifted, and the label is written last. All passes of a step see the same image.
//! Reflection does not repeat the edge pixel. With alternate flips, half of the images start flipped. Cutout fills a
//! square around a random pixel with each channel's mean, which helps runs that are long enough to overfit. Views shift
//! down-right and up-left.

use ndarray::Array2;

use crate::limits::MAX_VIEWS;
use crate::map::Map;
use crate::numerics::matrix::{flat, flat_mut};
use crate::numerics::reductions::sum;
use crate::rng::{Key, Purpose, Stream};
use crate::spec::NetworkSpec;

/// A shift and a mirroring of one image.
struct Transform {
    /// Pixels to the right and down.
    shift: (isize, isize),
    /// Mirror horizontally, before the shift.
    flip: bool,
}

impl Transform {
    /// Draws uniformly from the sample's own part of the stream.
    fn draw(spec: &NetworkSpec, stream: &mut Stream, sample: u32) -> Self {
        stream.at(u64::from(sample));
        let mut shift = || stream.below(2 * spec.shift as u32 + 1) as isize - spec.shift as isize;
        let shift = (shift(), shift());
        Self { shift, flip: spec.flip && stream.below(2) == 1 }
    }

    /// Pads with zeros, or with `reflects` by reflection without repeating the edge.
    fn apply(&self, shape: Map, reflects: bool, from: &[f32], to: &mut [f32]) {
        let width = shape.width;
        let plane = shape.width * shape.height;
        let (right, down) = self.shift;
        let origins =
            |by, size| (0..size).map(move |position| origin(position, by, size, reflects));
        let columns: Vec<Option<usize>> = origins(right, width)
            .map(|x| x.map(|x| if self.flip { width - 1 - x } else { x }))
            .collect();
        for (from, to) in from.chunks_exact(plane).zip(to.chunks_exact_mut(plane)) {
            for (y, row) in origins(down, shape.height).zip(to.chunks_exact_mut(width)) {
                let Some(y) = y else {
                    row.fill(0.0);
                    continue;
                };
                let from = &from[y * width..][..width];
                let values = columns.iter().map(|x| x.map_or(0.0, |x| from[x]));
                row.iter_mut().zip(values).for_each(|(to, value)| *to = value);
            }
        }
    }
}

/// Fills a randomly centred square with each plane's mean, which preserves brightness and colour.
fn cut_out(shape: Map, side: usize, stream: &mut Stream, image: &mut [f32]) {
    let mut range = |size: usize| {
        let centre = stream.below(size as u32) as usize;
        (centre.saturating_sub(side / 2), (centre + side.div_ceil(2)).min(size))
    };
    let (top, bottom) = range(shape.height);
    let (left, right) = range(shape.width);
    for plane in image.chunks_exact_mut(shape.height * shape.width) {
        let mean = sum(plane) / plane.len() as f32;
        for row in plane.chunks_exact_mut(shape.width).take(bottom).skip(top) {
            row[left..right].fill(mean);
        }
    }
}

/// The shifts of the test-time views, in pixels.
const SHIFTS: [(isize, isize); MAX_VIEWS as usize / 2] = [(0, 0), (1, 1), (-1, -1)];

/// A test-time view of raw images (N x D). View 0 is the original; odd views are mirrored.
pub(crate) fn view_of(shape: Map, images: &Array2<f32>, view: usize) -> Array2<f32> {
    let change = Transform { shift: SHIFTS[view / 2 % SHIFTS.len()], flip: view % 2 == 1 };
    let width = images.ncols();
    let mut seen = Array2::zeros(images.dim());
    let both = flat_mut(&mut seen).chunks_exact_mut(width).zip(flat(images).chunks_exact(width));
    for (to, from) in both {
        change.apply(shape, true, from, to);
    }
    seen
}

/// The source index of `position` after a shift.
fn origin(position: usize, by: isize, size: usize, reflects: bool) -> Option<usize> {
    let from = isize::try_from(position).ok()?.checked_sub(by)?;
    let last = isize::try_from(size).ok()? - 1;
    let inside = if from < 0 { -from } else { from.min(2 * last - from) };
    let is_there = reflects || inside == from;
    usize::try_from(inside).ok().filter(|inside| is_there && *inside < size)
}

/// Augments raw images (N x D) for an epoch.
///
/// # Panics
/// If `pixels` is not one image of this shape per sample.
pub fn augment(
    spec: &NetworkSpec,
    epoch: u64,
    samples: &[u32],
    shape: Map,
    pixels: &mut Array2<f32>,
) {
    if spec.shift == 0 && !spec.flip && spec.cutout == 0 {
        return;
    }

    let width = pixels.ncols();
    assert_eq!((samples.len(), shape.values()), pixels.dim());
    let mut stream = Key { epoch, ..Key::new(spec.seed, Purpose::Augment) }.stream();
    let mut first = Key { layer: 1, ..Key::new(spec.seed, Purpose::Augment) }.stream();
    let mut copy = vec![0.0; width];
    for (image, &sample) in flat_mut(pixels).chunks_exact_mut(width).zip(samples) {
        copy.copy_from_slice(image);
        let mut change = Transform::draw(spec, &mut stream, sample);
        if spec.alternate_flip {
            // Half of the images begin mirrored.
            first.at(u64::from(sample));
            change.flip = (u64::from(first.below(2)) + epoch) % 2 == 1;
        }
        change.apply(shape, spec.reflect, &copy, image);
        if spec.cutout > 0 {
            cut_out(shape, spec.cutout, &mut stream, image);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHAPE: Map = Map { channels: 2, height: 2, width: 3 };

    fn spec(shift: usize, flip: bool) -> NetworkSpec {
        NetworkSpec { shift, flip, seed: 0, ..NetworkSpec::hinton(vec![12, 4], 2) }
    }

    #[test]
    fn pixels_move_within_their_plane_and_zeros_follow() {
        let from: Vec<f32> = (1..=12u8).map(f32::from).collect();
        let apply = |shift, flip| {
            let mut to = vec![9.0; 12];
            Transform { shift, flip }.apply(SHAPE, false, &from, &mut to);
            to
        };
        assert_eq!(apply((0, 0), false), from);
        assert_eq!(apply((1, 1), false), [0., 0., 0., 0., 1., 2., 0., 0., 0., 0., 7., 8.]);
        assert_eq!(apply((-2, 0), false), [3., 0., 0., 6., 0., 0., 9., 0., 0., 12., 0., 0.]);
        assert_eq!(apply((0, 0), true), [3., 2., 1., 6., 5., 4., 9., 8., 7., 12., 11., 10.]);
        assert_eq!(apply((1, -1), true), [0., 6., 5., 0., 0., 0., 0., 12., 11., 0., 0., 0.]);
        assert_eq!(apply((5, 0), false), [0.; 12]);
        let reflect = |shift, flip| {
            let mut to = vec![9.0; 12];
            Transform { shift, flip }.apply(SHAPE, true, &from, &mut to);
            to
        };
        assert_eq!(reflect((1, 1), false), [5., 4., 5., 2., 1., 2., 11., 10., 11., 8., 7., 8.]);
        assert_eq!(reflect((-2, 0), true), [1., 2., 3., 4., 5., 6., 7., 8., 9., 10., 11., 12.]);
        assert_eq!(reflect((9, 9), false), [0.; 12], "shifted beyond the reflection");
        let images = Array2::from_shape_vec((1, 12), from.clone()).unwrap();
        let views: Vec<_> =
            (0..4).map(|view| flat(&view_of(SHAPE, &images, view)).to_vec()).collect();
        let expected = [((0, 0), false), ((0, 0), true), ((1, 1), false), ((1, 1), true)];
        assert_eq!(views, expected.map(|(shift, flip)| reflect(shift, flip)));
    }

    #[test]
    fn a_change_belongs_to_the_sample_and_the_epoch() {
        let spec = spec(2, true);
        let images = |samples: &[u32], epoch| {
            let value = |(row, pixel)| (samples[row] as usize * 12 + pixel) as f32 + 1.0;
            let mut pixels = Array2::from_shape_fn((samples.len(), 12), value);
            augment(&spec, epoch, samples, SHAPE, &mut pixels);
            pixels
        };
        let samples: Vec<u32> = (0..50).collect();
        let whole = images(&samples, 1);
        for (row, &sample) in samples.iter().enumerate() {
            assert_eq!(images(&[sample], 1).row(0), whole.row(row));
        }
        assert_ne!(images(&samples, 2), whole);
    }

    #[test]
    fn a_square_of_each_image_is_its_mean() {
        let spec = NetworkSpec { cutout: 2, ..spec(0, false) };
        let samples: Vec<u32> = (0..200).collect();
        let images = Array2::from_shape_fn((200, 12), |(_, pixel)| (pixel as f32).exp());
        let mut cut = images.clone();
        augment(&spec, 0, &samples, SHAPE, &mut cut);
        let gone = |row: usize| {
            let pairs = cut.row(row).into_iter().zip(images.row(row)).take(6);
            pairs.map(|(a, b)| a != b).collect::<Vec<_>>()
        };
        let found: std::collections::BTreeSet<_> = (0..200).map(gone).collect();
        // Centres in either row and in three columns; a square reaches up and left of its centre.
        assert_eq!(found.len(), 6, "{found:?}");
        assert!(found.contains(&vec![true, true, false, true, true, false]));
    }

    #[test]
    fn half_of_the_images_are_mirrored_in_turn() {
        let spec = NetworkSpec { alternate_flip: true, ..spec(0, true) };
        let samples: Vec<u32> = (0..400).collect();
        let mirrored = |epoch| -> Vec<bool> {
            let mut pixels = Array2::from_shape_fn((400, 12), |(_, pixel)| pixel as f32);
            augment(&spec, epoch, &samples, SHAPE, &mut pixels);
            pixels.column(0).iter().map(|first| *first > 0.0).collect()
        };
        let even = mirrored(0);
        let odd = mirrored(1);
        assert!(even.iter().zip(&odd).all(|(even, odd)| even != odd));
        assert_eq!(mirrored(2), even);
        assert!((150..250).contains(&even.iter().filter(|is_mirrored| **is_mirrored).count()));
    }

    #[test]
    fn the_first_changes_are_pinned() {
        let spec = spec(2, true);
        let mut stream = Key::new(spec.seed, Purpose::Augment).stream();
        let changes = [0, 1, 2].map(|sample| {
            let change = Transform::draw(&spec, &mut stream, sample);
            (change.shift, change.flip)
        });
        assert_eq!(changes, [((2, 1), false), ((1, 0), false), ((1, 1), false)]);
    }

    #[test]
    fn every_change_is_as_likely_as_any_other() {
        let spec = spec(1, true);
        let mut stream = Key::new(spec.seed, Purpose::Augment).stream();
        let mut counts = std::collections::BTreeMap::new();
        for sample in 0..18_000 {
            let change = Transform::draw(&spec, &mut stream, sample);
            *counts.entry((change.shift, change.flip)).or_insert(0) += 1;
        }
        assert_eq!(counts.len(), 18);
        assert!(counts.values().all(|count| (850..1150).contains(count)), "{counts:?}");
    }
}
