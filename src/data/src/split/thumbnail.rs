//! Small grey versions of images, which are alike if the images show the same view, and a search for near ones.

use super::union_find::UnionFind;
use crate::{limits::threads, shape::Dims};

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
    outline: Outline,
}

impl Thumbnail {
    pub(crate) fn of(GreyGrid(levels): &GreyGrid) -> Self {
        let grey = levels.map(i32::from);
        let sum: i32 = grey.iter().sum();
        let upright =
            normalised(grey.iter().map(|level| i64::from(level * grey.len() as i32 - sum)));
        let mirrored = upright.chunks(SIDE).flat_map(|row| row.iter().rev()).copied().collect();
        Self { outline: outline(&upright), upright, mirrored }
    }

    /// Stands in for a photo of which only the features are here. `means` are those of the set.
    pub(crate) fn of_features(features: &[u8], means: &[i64]) -> Self {
        let centred = features.iter().zip(means).map(|(feature, mean)| i64::from(*feature) - mean);
        Self { upright: normalised(centred), mirrored: Vec::new(), outline: [0; _] }
    }

    pub(super) fn is_of_features(&self) -> bool {
        self.mirrored.is_empty()
    }

    /// Itself, and its mirror image if it has one.
    fn views(&self) -> impl Iterator<Item = &[i16]> {
        [&self.upright[..], &self.mirrored].into_iter().filter(|view| !view.is_empty())
    }

    /// The distance to another image or to its mirror image.
    pub(super) fn distance(&self, other: &Self) -> u64 {
        let product = |values| dot(&self.upright, values);
        (LENGTH * LENGTH - product(&other.upright).max(product(&other.mirrored))).max(0) as u64
    }

    /// Whether the distance is below `near`. The outlines rule out most images at a fraction of the cost.
    pub(super) fn is_near(&self, other: &Self, near: u64) -> bool {
        let least = LENGTH * LENGTH - dot(&self.outline, &other.outline) / REGION;
        (least < near as i32 || self.is_of_features()) && self.distance(other) < near
    }
}

/// The cells of a region: a block of 3 x 2, and its mirror image.
const REGION: i32 = 12;

/// The sums of a thumbnail's regions, and last the length of all that they miss, rounded up. Mirroring changes neither.
/// By the Cauchy-Schwarz inequality, the product of two outlines is at least `REGION` times that of their thumbnails.
type Outline = [i16; 16];

fn outline(cells: &[i16]) -> Outline {
    let mut sums = [0; _];
    for (at, cell) in cells.iter().enumerate() {
        let x = at % SIDE;
        sums[at / SIDE / 3 * 3 + x.min(SIDE - 1 - x) / 2] += cell;
    }
    sums[15] = (REGION * dot(cells, cells) - dot(&sums, &sums)).isqrt() as i16 + 1;
    sums
}

/// The lengths bound the sum; unchecked additions can be vectorised in every build.
fn dot(one: &[i16], other: &[i16]) -> i32 {
    one.iter().zip(other).map(|(a, b)| i32::from(*a) * i32::from(*b)).fold(0, i32::wrapping_add)
}

fn normalised(centred: impl Iterator<Item = i64> + Clone) -> Vec<i16> {
    let length = centred.clone().map(|value| value * value).sum::<i64>().isqrt().max(1);
    centred.map(|value| (value * i64::from(LENGTH) / length) as i16).collect()
}

const WORDS: usize = 4;
const BITS: usize = WORDS * u64::BITS as usize;

/// The orders, and the later sketches that each is compared with in one.
const ORDERS: usize = 32;
const REACH: usize = 6;

/// The least similar copies differ in about 37 bits, and unrelated images in half of all.
const MAX_DIFFERENT_BITS: u32 = 64;

/// Thumbnails that a thread sketches at a time.
const BATCH: usize = 256;

#[derive(Clone, Copy)]
struct Sketch {
    bits: [u64; WORDS],
    image: u32,
    sort_key: u32,
}

impl Sketch {
    /// Four of its bytes. No two orders have more than one in common.
    fn key_in(&self, order: usize) -> u32 {
        let byte = |at: usize| self.bits[at / 8 % WORDS].to_le_bytes()[at % 8];
        u32::from_be_bytes([0, 1, 3, 7].map(|offset| byte(order + offset)))
    }

    fn resembles(&self, other: &Self) -> bool {
        self.bits.iter().zip(other.bits).map(|(a, b)| (a ^ b).count_ones()).sum::<u32>()
            <= MAX_DIFFERENT_BITS
    }
}

/// A random rotation, by random signs and Hadamard transforms (Andoni et al. 2015). It is much faster than a matrix.
fn projected(values: &[i16], signs: &[i32]) -> [i32; BITS] {
    let (second, first) = signs.split_at(BITS);
    let mut all = [0; BITS];
    for (at, (value, sign)) in values.iter().zip(first).enumerate() {
        all[at % BITS] += i32::from(*value) * sign;
    }
    hadamard(&mut all);
    for (value, sign) in all.iter_mut().zip(second) {
        *value *= sign;
    }
    hadamard(&mut all);
    all
}

fn hadamard(values: &mut [i32; BITS]) {
    for _ in 0..BITS.ilog2() {
        let before = *values;
        let (sums, differences) = values.split_at_mut(BITS / 2);
        let (pairs, _) = before.as_chunks();
        for (([a, b], sum), difference) in pairs.iter().zip(sums).zip(differences) {
            *sum = a + b;
            *difference = a - b;
        }
    }
}

/// The hyperplanes pass through the mean, so that they also divide images which are all alike.
fn sketches(thumbnails: &[Thumbnail]) -> Vec<Sketch> {
    let mut sums = Vec::new();
    for upright in thumbnails.iter().filter_map(|thumbnail| thumbnail.views().next()) {
        sums.resize(upright.len(), 0);
        for (sum, value) in sums.iter_mut().zip(upright) {
            *sum += i64::from(*value);
        }
    }

    let mean = Vec::from_iter(sums.iter().map(|sum| (sum / thumbnails.len() as i64) as i16));
    let mut random = vec![0; BITS + mean.len()];
    blake3::Hasher::new().finalize_xof().fill(&mut random);
    let signs = Vec::from_iter(random.iter().map(|byte| i32::from(byte & 2) - 1));
    let offsets = projected(&mean, &signs);
    let sketch = |image: usize, view: &[i16]| {
        let mut bits = [0; WORDS];
        for (at, (height, offset)) in projected(view, &signs).iter().zip(&offsets).enumerate() {
            bits[at / 64] |= u64::from(height > offset) << (at % 64);
        }
        Sketch { bits, image: image as u32, sort_key: 0 }
    };
    let of_batch = |batch: usize| {
        let images = (batch * BATCH..thumbnails.len()).take(BATCH);
        Vec::from_iter(
            images.flat_map(|image| thumbnails[image].views().map(move |view| sketch(image, view))),
        )
    };
    threads::map(thumbnails.len().div_ceil(BATCH), thumbnails.len() * BITS, of_batch).concat()
}

/// Finds near thumbnails among many, by locality-sensitive hashing (Charikar 2002).
/// A sketch says on which side of random hyperplanes a thumbnail lies. The sketches are sorted by many choices of their
/// bits, and near ones become neighbours in some of these orders.
///
/// Joins nearly all pairs whose distance is below `near`, and no others.
pub(super) fn join_near(thumbnails: &[Thumbnail], near: u64, sets: &mut UnionFind) {
    let mut sketches = sketches(thumbnails);
    for order in 0..ORDERS {
        for sketch in &mut sketches {
            sketch.sort_key = sketch.key_in(order);
        }
        // A stable sort gives the same order with every compiler.
        sketches.sort_by_key(|sketch| sketch.sort_key);
        for (at, one) in sketches.iter().enumerate() {
            for other in sketches[at + 1..].iter().take(REACH).filter(|other| one.resembles(other))
            {
                let [one, other] = [one, other].map(|sketch| sketch.image as usize);
                if sets.root(one) != sets.root(other)
                    && thumbnails[one].distance(&thumbnails[other]) < near
                {
                    sets.join(one, other);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::Stream;

    /// Views of a few scenes of blocks, from equal to unrelated, half of them mirrored; and the extremes of contrast.
    fn scenes() -> Vec<Thumbnail> {
        let mut random = Stream::new(3, 0, 0);
        let mut grids = vec![[0; 144], [255; 144]];
        for (at, level) in [(0, 1), (1, 255), (11, 1), (77, 255)] {
            grids.push(std::array::from_fn(|cell| if cell == at { level } else { 0 }));
        }
        grids.push(std::array::from_fn(|at| 255 * u8::from(at < 36 && (at + 2) % 12 < 4)));
        for block in [1, 2, 3, 4].repeat(10) {
            let scene = [(); 144].map(|()| random.below(128));
            for noise in [1, 1, 4, 16, 32, 64, 127] {
                let level = |at: usize| scene[at / 12 / block * 12 + at % 12 / block];
                let mut grid = std::array::from_fn(|at| (level(at) + random.below(noise)) as u8);
                if random.below(2) == 0 {
                    grid.chunks_mut(12).for_each(<[u8]>::reverse);
                }
                grids.push(grid);
            }
        }
        grids.into_iter().map(|grid| Thumbnail::of(&GreyGrid(grid))).collect()
    }

    #[test]
    fn outlines_never_change_which_pairs_are_near() {
        let mut random = Stream::new(4, 0, 0);
        let features = Vec::from_iter((0..20).map(|_| {
            Thumbnail::of_features(&[(); 40].map(|()| random.below(256) as u8), &[100; 40])
        }));
        for all in [scenes(), features] {
            for one in &all {
                for other in &all {
                    let distance = one.distance(other);
                    for near in [0, distance, distance + 1, UNRELATED / 10, UNRELATED / 2] {
                        assert_eq!(one.is_near(other, near), distance < near);
                    }
                }
            }
        }
    }

    #[test]
    fn outlines_rule_out_most_pairs() {
        let all = scenes();
        let mut left = 0;
        for one in &all {
            let products = all.iter().map(|other| dot(&one.outline, &other.outline) / REGION);
            left += products.filter(|product| *product > LENGTH * LENGTH / 10 * 9).count();
        }
        assert!(left * 4 < all.len().pow(2), "{left} of {}", all.len().pow(2));
    }

    #[test]
    fn noisy_and_mirrored_copies_are_found_among_thousands() {
        const PAIRS: usize = 5000;
        let mut random = Stream::new(7, 0, 0);
        let originals =
            Vec::from_iter((0..PAIRS).map(|_| [(); 144].map(|()| random.below(200) as u8)));
        let copies = originals.iter().enumerate().map(|(at, original)| {
            let mut copy = original.map(|level| level + random.below(56) as u8);
            copy.chunks_mut(12).filter(|_| at % 2 == 0).for_each(<[u8]>::reverse);
            copy
        });
        let thumbnail = |pixels: [u8; 144]| {
            Thumbnail::of(&GreyGrid::of(Dims::new(12, 12, 1).unwrap(), &pixels))
        };
        let all = Vec::from_iter(originals.iter().copied().chain(copies).map(thumbnail));
        let mut sets = UnionFind::new(all.len());
        join_near(&all, UNRELATED / 10, &mut sets);
        let roots = sets.roots();
        assert_eq!(roots[..PAIRS], roots[PAIRS..]);
        assert_eq!(std::collections::BTreeSet::from_iter(roots).len(), PAIRS);
    }
}
