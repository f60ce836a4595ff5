//! The kernels without VNNI, for a fixed right factor.
//!
//! They spend half their multiplications on widening 16-bit sums. If the weights are known, their lines can be put into
//! groups whose sums fit into 16 bits for any left factor, and each group is widened only once. The result is exact.

use std::arch::x86_64::*;
use std::collections::VecDeque;

use crate::narrow_sums::{GROUP, Grouping};
use crate::product::Line;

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

/// One schedule for each block.
impl Grouping for &[Schedule] {
    #[inline(always)]
    fn groups(&self, block: usize, _: usize) -> impl Iterator<Item = [usize; GROUP]> {
        self[block].groups.iter().map(|group| group.map(|line| line as usize))
    }

    #[inline(always)]
    fn singles(&self, block: usize, _: usize) -> &[u32] {
        self[block].singles.as_flattened()
    }
}
