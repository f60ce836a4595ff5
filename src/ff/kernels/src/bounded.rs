//! The kernels without VNNI, for two factors that are used only once.
//!
//! As in `grouped`, they widen their 16-bit sums only once for a group of lines. There is no time to search for groups, so
//! they are consecutive lines. A sum is at most the product of its factors' lengths (Cauchy-Schwarz). The few groups
//! for which that bound exceeds 16 bits are summed line by line, so the result is exact.

use std::arch::x86_64::*;
use std::ops::Range;

use crate::grouped::halves;
use crate::narrow_sums::{GROUP, Grouping};
use crate::product::{Line, TERMS};

/// The largest product of two halved squared lengths for which a sum fits.
const LIMIT: u32 = (i16::MAX as u32).pow(2) / 4;

/// The lines that each tile of rows is summed over. The tiles share two lists, because a product has a hundred of them.
#[derive(Debug, Clone)]
pub(crate) struct Schedules {
    /// The first line of each group.
    groups: Vec<u32>,
    singles: Vec<u32>,
    tiles: Vec<Schedule>,
}

/// A tile's part of each list.
#[derive(Debug, Clone)]
struct Schedule {
    groups: Range<usize>,
    singles: Range<usize>,
}

#[target_feature(enable = "avx2")]
pub(crate) fn schedules(left: &[u8], right: &[Line], lines: usize, tile_rows: usize) -> Schedules {
    let right_lengths = right_lengths(right, lines);
    let tiles = left.chunks(tile_rows * lines * TERMS);
    let mut groups = Vec::with_capacity(tiles.len() * (lines / GROUP));
    let mut singles = Vec::with_capacity(tiles.len() * GROUP);
    let mut left_lengths = vec![0; lines / GROUP];
    let schedule = |tile: &[u8]| {
        left_lengths.fill(0);
        for row in tile.chunks_exact(lines * TERMS) {
            for (longest, words) in left_lengths.iter_mut().zip(row.as_chunks().0) {
                *longest = left_length(*words).max(*longest);
            }
        }
        let first_group = groups.len();
        let first_single = singles.len();
        let lengths = left_lengths.iter().zip(&right_lengths);
        for (first, (left, right)) in (0..).step_by(GROUP).zip(lengths) {
            match u32::from(*left) * u32::from(*right) {
                0 => {}
                1..=LIMIT => groups.push(first),
                _ => singles.extend((first..).take(GROUP)),
            }
        }
        singles.extend((lines / GROUP * GROUP..lines).map(|line| line as u32));
        Schedule { groups: first_group..groups.len(), singles: first_single..singles.len() }
    };
    let tiles = tiles.map(schedule).collect();
    Schedules { groups, singles, tiles }
}

/// The squared length of each 16-bit lane's two numbers. It is halved, rounding up, so that a group's fit into 16 bits.
#[inline]
#[target_feature(enable = "avx2")]
fn squares(bytes: __m256i) -> __m256i {
    let magnitudes = _mm256_abs_epi8(bytes);
    _mm256_avg_epu16(_mm256_maddubs_epi16(magnitudes, magnitudes), _mm256_setzero_si256())
}

/// For each group of lines, the largest squared length of any lane of any block.
#[target_feature(enable = "avx2")]
fn right_lengths(right: &[Line], lines: usize) -> Vec<u16> {
    let zero = _mm256_setzero_si256();
    let mut longest = vec![zero; lines / GROUP];
    for block in right.chunks_exact(lines) {
        for (longest, group) in longest.iter_mut().zip(block.as_chunks::<GROUP>().0) {
            for half in 0..2 {
                let add = |sum, line| _mm256_add_epi16(sum, squares(halves(line)[half]));
                *longest = _mm256_max_epu16(*longest, group.iter().fold(zero, add));
            }
        }
    }
    longest.into_iter().map(|longest| lanes(longest).into_iter().fold(0, u16::max)).collect()
}

/// The larger squared length of the two lanes in a group of words.
#[inline]
#[target_feature(enable = "avx2")]
fn left_length(words: [u8; GROUP * TERMS]) -> u16 {
    // SAFETY: both types are 16 bytes of plain integers.
    let words: __m128i = unsafe { std::mem::transmute(words) };
    let each = squares(_mm256_zextsi128_si256(words));
    let pairs = _mm256_add_epi16(each, _mm256_srli_si256::<8>(each));
    let [lower, upper, ..] = lanes(_mm256_add_epi16(pairs, _mm256_srli_si256::<4>(pairs)));
    lower.max(upper)
}

#[inline(always)]
fn lanes(vector: __m256i) -> [u16; 16] {
    // SAFETY: both types are 32 bytes of plain integers.
    unsafe { std::mem::transmute(vector) }
}

/// The schedules of the rows from some tile on.
pub(crate) struct FromTile<'a> {
    pub(crate) all: &'a Schedules,
    pub(crate) first: usize,
}

impl Grouping for FromTile<'_> {
    #[inline(always)]
    fn groups(&self, _: usize, tile: usize) -> impl Iterator<Item = [usize; GROUP]> {
        let firsts = &self.all.groups[self.all.tiles[self.first + tile].groups.clone()];
        firsts.iter().map(|first| std::array::from_fn(|line| *first as usize + line))
    }

    #[inline(always)]
    fn singles(&self, _: usize, tile: usize) -> &[u32] {
        &self.all.singles[self.all.tiles[self.first + tile].singles.clone()]
    }
}
