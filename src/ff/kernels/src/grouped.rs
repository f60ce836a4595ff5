//! The kernel of AVX2 for a fixed right factor.
//!
//! AVX2 spends half its multiplications on widening 16-bit sums. If the weights are known, their lines can be put into
//! groups whose sums fit into 16 bits for any left factor, and each group is widened only once. The result is exact.

use std::arch::asm;
use std::arch::x86_64::*;
use std::collections::VecDeque;

use crate::product::{COLUMNS, Line, Product, TERMS};

pub(crate) const GROUP: usize = 4;
/// With more, the narrow and the wide sums no longer fit into the registers.
pub(crate) const ROWS: usize = 3;

/// The most that the weights of one sign may add up to in a 16-bit lane.
const LIMIT: i16 = i16::MAX / 127;

/// The lines that are tried for a group, at most.
const MAX_TRIES: usize = 96;

/// The numbers of a block's lines, each once.
#[derive(Debug, Clone, Default)]
pub(crate) struct Schedule {
    groups: Vec<[u32; GROUP]>,
    singles: Vec<[u32; 1]>,
}

/// For each 16-bit lane of a line, the sum of its positive weights, and the magnitude of that of its negative ones.
type Load = [__m256i; 4];

impl Schedule {
    /// Fills each group with the first lines that fit.
    #[target_feature(enable = "avx2")]
    pub(crate) fn of(block: &[Line]) -> Self {
        let loads: Vec<Load> = block.iter().map(|line| load_of(line)).collect();
        let mut waiting: VecDeque<u32> = (0..).take(block.len()).collect();
        let mut schedule = Self::default();
        let mut partners = Vec::new();
        while let Some(first) = waiting.pop_front() {
            let mut total = loads[first as usize];
            partners.clear();
            for (at, line) in waiting.iter().enumerate().take(MAX_TRIES) {
                let Some(sum) = sum_within_limit(total, loads[*line as usize]) else { continue };
                total = sum;
                partners.push(at);
                if partners.len() + 1 == GROUP {
                    break;
                }
            }
            if partners.len() + 1 < GROUP {
                schedule.singles.push([first]);
                continue;
            }
            let mut group = [first; GROUP];
            for (line, at) in group[1..].iter_mut().zip(&partners).rev() {
                *line = waiting[*at];
                waiting.remove(*at);
            }
            schedule.groups.push(group);
        }
        schedule
    }
}

#[inline(always)]
pub(crate) fn halves(line: &Line) -> [__m256i; 2] {
    // SAFETY: both types are 64 bytes of plain integers.
    unsafe { std::mem::transmute(*line) }
}

#[target_feature(enable = "avx2")]
fn load_of(line: &Line) -> Load {
    let zero = _mm256_setzero_si256();
    let pair_sums = |bytes| _mm256_abs_epi16(_mm256_maddubs_epi16(_mm256_set1_epi8(1), bytes));
    let positive = |half| pair_sums(_mm256_max_epi8(half, zero));
    let negative = |half| pair_sums(_mm256_min_epi8(half, zero));
    let [lower, upper] = halves(line);
    [positive(lower), positive(upper), negative(lower), negative(upper)]
}

#[inline]
#[target_feature(enable = "avx2")]
fn sum_within_limit(mut total: Load, more: Load) -> Option<Load> {
    let mut largest = _mm256_setzero_si256();
    for (total, more) in total.iter_mut().zip(more) {
        *total = _mm256_add_epi16(*total, more);
        largest = _mm256_max_epi16(largest, *total);
    }
    (_mm256_movemask_epi8(_mm256_cmpgt_epi16(largest, _mm256_set1_epi16(LIMIT))) == 0)
        .then_some(total)
}

/// # Safety
/// `schedules` must be those of the product's blocks, and its steps must pair each line with the word of that number.
#[target_feature(enable = "avx2")]
pub(crate) unsafe fn multiply(product: &Product<'_>, schedules: &[Schedule], sums: &mut [i32]) {
    each_tile(product, sums, |tile| {
        let Schedule { groups, singles } = &schedules[tile.block_number];
        // SAFETY: a schedule names lines of its block, and `Product::new` has checked that rows have their words.
        unsafe {
            add_groups(tile, groups.iter().map(|group| group.map(|line| line as usize)));
            add_groups(tile, singles.iter().map(|[line]| [*line as usize]));
        }
    });
}

/// Some rows times one block.
pub(crate) struct Tile<'a> {
    /// Among the tiles of its block.
    pub(crate) number: usize,
    block_number: usize,
    rows: [&'a [u8]; ROWS],
    block: &'a [Line],
    sums: [[__m256i; 2]; ROWS],
}

/// Overwrites `sums` with what `add` sums up in each tile.
#[inline]
#[target_feature(enable = "avx2")]
pub(crate) fn each_tile(product: &Product<'_>, sums: &mut [i32], add: impl Fn(&mut Tile<'_>)) {
    let columns = product.columns();
    assert_eq!(Some(sums.len()), product.rows.len().checked_mul(columns));
    for (at, block) in product.right.chunks_exact(product.lines).enumerate() {
        // Groups jump between lines, so the processor would not fetch the next block by itself.
        let next = product.right.chunks_exact(product.lines).nth(at + 1).unwrap_or_default();
        let mut ahead = next.chunks(product.lines.div_ceil((product.rows.len() / ROWS).max(1)));
        let tiles = product.rows.chunks(ROWS).zip(sums.chunks_mut(ROWS * columns));
        for (number, (starts, to)) in tiles.enumerate() {
            for line in ahead.next().unwrap_or_default() {
                _mm_prefetch::<_MM_HINT_T1>(std::ptr::from_ref(line).cast());
            }
            // Missing rows repeat the last one.
            let mut rows = [product.left; ROWS];
            for (number, row) in rows.iter_mut().enumerate() {
                *row = &row[starts[number.min(starts.len() - 1)]..];
            }
            let sums = [[_mm256_setzero_si256(); 2]; ROWS];
            let mut tile = Tile { number, block_number: at, rows, block, sums };
            add(&mut tile);
            for (row, to) in tile.sums.into_iter().zip(to.chunks_exact_mut(columns)) {
                // SAFETY: both types are 64 bytes of plain integers.
                let row: [i32; COLUMNS] = unsafe { std::mem::transmute(row) };
                to[at * COLUMNS..][..COLUMNS].copy_from_slice(&row);
            }
        }
    }
}

/// # Safety
/// For each number in `groups`, the block must have that line, and each row that word.
#[inline]
#[target_feature(enable = "avx2")]
pub(crate) unsafe fn add_groups<const N: usize>(
    tile: &mut Tile<'_>,
    groups: impl Iterator<Item = [usize; N]>,
) {
    for group in groups {
        let mut narrow = [[_mm256_setzero_si256(); 2]; ROWS];
        for line in group {
            // SAFETY: the caller vouches for the line.
            let weights = halves(unsafe { tile.block.get_unchecked(line) });
            for (row, sums) in tile.rows.iter().zip(&mut narrow) {
                // SAFETY: and for the word.
                let word = unsafe { row.as_ptr().add(TERMS * line).cast::<i32>().read_unaligned() };
                for (sum, half) in sums.iter_mut().zip(weights) {
                    *sum = add_in_order(*sum, _mm256_maddubs_epi16(_mm256_set1_epi32(word), half));
                }
            }
        }
        for (wide, narrow) in tile.sums.as_flattened_mut().iter_mut().zip(narrow.as_flattened()) {
            *wide = _mm256_add_epi32(*wide, _mm256_madd_epi16(*narrow, _mm256_set1_epi16(1)));
        }
    }
}

/// An addition that the compiler cannot reorder, which would make it run out of registers.
#[inline]
#[target_feature(enable = "avx2")]
fn add_in_order(sum: __m256i, term: __m256i) -> __m256i {
    let mut sum = _mm256_add_epi16(sum, term);
    // SAFETY: it is only a comment.
    unsafe { asm!("/* {} */", inout(ymm_reg) sum, options(nomem, nostack, preserves_flags)) };
    sum
}
