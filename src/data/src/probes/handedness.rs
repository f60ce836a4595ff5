//! Whether mirroring could turn one class into another, or change a number or a label.
//!
//! A class is handed if its images share an asymmetry. Mixing up classes takes two handed ones. Changing a target takes
//! a handed band, and images with another target that look like its mirror images.

use super::bands::{Band, MAX_MEMBERS};
use crate::shape::{Dims, spans};

/// Resolutions at which local patterns are counted, to find a shape at any position.
const SCALES: [usize; 4] = [64, 32, 16, 8];

/// Rows and columns of the brightness grids, which find objects that stay on one side.
const GRIDS: [(usize, usize); 3] = [(1, 2), (1, 6), (6, 6)];

/// The side of the edge grid, and the largest distance within a pair of edges.
const EDGE_GRID: usize = 10;
const EDGE_REACH: usize = 3;

/// Each kind of feature is judged alone, or the noise of one would drown another.
const KINDS: [fn(Dims, &[u8]) -> Asymmetry; 3] = [by_position, by_patterns, by_edges];

/// The members of a band that are examined. Few show the thin end of a range, and many a faint asymmetry.
const BAND_SIZES: [usize; 2] = [12, MAX_MEMBERS];

/// So many images must look like a band's mirror images, and three more for each that looks like the band itself.
const MIN_MIRRORED: i32 = 8;

pub(super) fn matters(dims: Dims, classes: &[Vec<&[u8]>]) -> bool {
    // Among many classes, two may look handed by chance.
    let least = if classes.len() > 20 { 90 } else { 75 };
    KINDS.into_iter().any(|asymmetry| {
        let handed_classes = classes.iter().filter(|class| {
            let asymmetries = Vec::from_iter(class.iter().map(|image| asymmetry(dims, image)));
            handed(&asymmetries, least).is_some()
        });
        handed_classes.take(2).count() == 2
    })
}

/// One handed band is not enough: the shadows of all houses may fall to one side, and yet no target depends on that.
pub(super) fn changes_target(dims: Dims, images: &[&[u8]], bands: &[Band]) -> bool {
    KINDS.into_iter().any(|asymmetry| {
        let all = Vec::from_iter(images.iter().map(|image| asymmetry(dims, image)));
        bands.iter().any(|band| BAND_SIZES.iter().any(|size| has_mirror_images(band, *size, &all)))
    })
}

fn has_mirror_images(band: &Band, size: usize, all: &[Asymmetry]) -> bool {
    let own = Vec::from_iter(band.members.iter().take(size).map(|at| all[*at].clone()));
    let Some((totals, usual)) = handed(&own, 75) else { return false };

    let mut evidence = 0;
    for at in &band.others {
        let agreement = agreement(&all[*at], &totals, 0);
        evidence += i32::from(agreement <= -usual) - 3 * i32::from(agreement >= usual);
    }
    evidence >= MIN_MIRRORED
}

/// The sum of the asymmetries and the median agreement with it, if `least` percent of the images, and more than by
/// chance, share the asymmetry of the others.
fn handed(asymmetries: &[Asymmetry], least: usize) -> Option<(Vec<i64>, i64)> {
    let totals: Vec<i64> = (0..asymmetries.first()?.len())
        .map(|at| asymmetries.iter().map(|asymmetry| asymmetry[at]).sum())
        .collect();
    let mut agreements = Vec::from_iter(asymmetries.iter().map(|own| agreement(own, &totals, 1)));
    agreements.sort_unstable();

    let count = asymmetries.len();
    let agreeing = agreements.iter().filter(|agreement| **agreement > 0).count();
    (100 * agreeing >= least * count && (2 * agreeing - count).pow(2) >= 8 * count)
        .then_some((totals, agreements[count / 2]))
}

/// How well an asymmetry agrees with the others in `totals`, which include it so many `times`.
/// A high power lets a few features on which they agree outweigh thousands of noisy ones.
fn agreement(own: &[i64], totals: &[i64], times: i64) -> i64 {
    own.iter().zip(totals).map(|(own, all)| own * (all - times * own).pow(5)).sum()
}

/// For each feature, whether the image (1) or its mirror image (-1) has more of it.
type Asymmetry = Vec<i64>;

fn by_position(dims: Dims, image: &[u8]) -> Asymmetry {
    let mut signs = Vec::new();
    for plane in image.chunks(dims.height * dims.columns) {
        for (rows, columns) in GRIDS {
            for row in (Dims { channels: 1, ..dims }).grey(plane, rows, columns).chunks(columns) {
                signs.extend(
                    row.iter().zip(row.iter().rev()).map(|(a, b)| i64::from((a - b).signum())),
                );
            }
        }
    }
    signs
}

fn by_patterns(dims: Dims, image: &[u8]) -> Asymmetry {
    let mut signs = Vec::new();
    for side in SCALES.into_iter().filter(|side| *side < 2 * dims.columns) {
        let rows = side.min(dims.height);
        let columns = side.min(dims.columns);
        let counts = patterns(&dims.grey(image, rows, columns), rows, columns);
        signs.extend(
            (0..counts.len()).map(|pattern| (counts[pattern] - counts[mirrored(pattern)]).signum()),
        );
    }
    signs
}

/// The mirror image of a pattern of 3 x 3 bits.
fn mirrored(pattern: usize) -> usize {
    pattern & 0o222 | (pattern & 0o111) << 2 | (pattern & 0o444) >> 2
}

fn by_edges(dims: Dims, image: &[u8]) -> Asymmetry {
    let mirror: Vec<u8> =
        image.chunks(dims.columns).flat_map(|row| row.iter().rev()).copied().collect();
    let [own, mirrored] = [image, &mirror].map(|pixels| edge_pairs(&edges(dims, pixels)));
    own.iter().zip(mirrored).map(|(own, mirrored)| (own - mirrored).signum()).collect()
}

struct Edge {
    /// One of four.
    direction: usize,
    strength: i64,
}

/// The main edge in each cell of a grid.
fn edges(dims: Dims, image: &[u8]) -> Vec<Edge> {
    let Dims { height, columns, .. } = dims;
    let mut edges = Vec::new();
    for down in spans(height - 1, EDGE_GRID) {
        for across in spans(columns - 1, EDGE_GRID) {
            let mut straight: i64 = 0;
            let mut slanted: i64 = 0;
            for plane in image.chunks(height * columns) {
                for at in down.clone().flat_map(|y| across.clone().map(move |x| y * columns + x)) {
                    let [top_left, top_right, bottom_left, bottom_right] =
                        [0, 1, columns, columns + 1].map(|offset| i64::from(plane[at + offset]));
                    let x = top_right + bottom_right - top_left - bottom_left;
                    let y = bottom_left + bottom_right - top_left - top_right;
                    straight += x * x - y * y;
                    slanted += 2 * x * y;
                }
            }
            let margin = straight.abs() - slanted.abs();
            let direction =
                if margin > 0 { usize::from(straight > 0) } else { 2 + usize::from(slanted > 0) };
            edges.push(Edge { direction, strength: margin.abs().isqrt() });
        }
    }
    edges
}

/// How strongly two directions occur at each offset. This finds a tip such as `>` in any colour, even on clutter.
fn edge_pairs(edges: &[Edge]) -> Vec<i64> {
    let mut all = Vec::new();
    for (down, across) in (0..=EDGE_REACH).flat_map(|y| (0..=2 * EDGE_REACH).map(move |x| (y, x))) {
        let mut pairs = [0; 16];
        for (at, one) in edges.iter().enumerate() {
            let x = (at % EDGE_GRID + across).checked_sub(EDGE_REACH).filter(|x| *x < EDGE_GRID);
            if let Some(other) = x.and_then(|x| edges.get((at / EDGE_GRID + down) * EDGE_GRID + x))
            {
                pairs[4 * one.direction + other.direction] += one.strength * other.strength;
            }
        }
        all.extend(pairs);
    }
    all
}

/// How often each pattern of light and dark 3 x 3 pixels occurs, weighted by its contrast.
fn patterns(grey: &[i32], rows: usize, columns: usize) -> [i64; 512] {
    let mut counts = [0; 512];
    for y in 0..rows.saturating_sub(2) {
        for x in 0..columns.saturating_sub(2) {
            let patch: [i32; 9] =
                std::array::from_fn(|at| grey[(y + at / 3) * columns + x + at % 3]);
            let (least, most) = patch
                .iter()
                .fold((i32::MAX, 0), |(least, most), level| (least.min(*level), most.max(*level)));
            let pattern = patch
                .iter()
                .fold(0, |bits, level| bits << 1 | usize::from(2 * level > least + most));
            counts[pattern] += i64::from(most - least).pow(2);
        }
    }
    counts
}
