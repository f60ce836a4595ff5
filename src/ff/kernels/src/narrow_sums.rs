//! The loops of the kernels without VNNI. They add groups of lines in 16 bits, and widen once for each group.

use std::arch::asm;
use std::arch::x86_64::*;
use std::mem::transmute;

use crate::kernel::Kernel;
use crate::product::{COLUMNS, Line, Product, TERMS};

pub(crate) const GROUP: usize = 4;
/// With more rows, the narrow and the wide sums no longer fit into the registers of AVX2.
const AVX2_ROWS: usize = 3;
const AVX512_ROWS: usize = 6;

/// The rows of a tile.
pub(crate) fn tile_rows(kernel: Kernel) -> usize {
    if kernel == Kernel::Avx512 { AVX512_ROWS } else { AVX2_ROWS }
}

/// The lines of a block that a tile of rows is summed over: in groups whose sums fit into 16 bits, or one by one.
pub(crate) trait Grouping {
    fn groups(&self, block: usize, tile: usize) -> impl Iterator<Item = [usize; GROUP]>;
    fn singles(&self, block: usize, tile: usize) -> &[u32];
}

/// Overwrites `sums` with the result.
///
/// # Safety
/// [`Kernel::sums_in_groups`] must hold. `grouping` must name only lines of a block, and the product's steps must pair
/// each line with the word of that number.
pub(crate) unsafe fn multiply(
    kernel: Kernel,
    product: &Product<'_>,
    grouping: impl Grouping,
    sums: &mut [i32],
) {
    #[target_feature(enable = "avx2")]
    unsafe fn avx2(product: &Product<'_>, grouping: impl Grouping, sums: &mut [i32]) {
        // SAFETY: this function enables the instructions, and the caller vouches for the rest.
        unsafe { each_tile::<[__m256i; 2], AVX2_ROWS>(product, grouping, sums) }
    }
    #[target_feature(enable = "avx512bw")]
    unsafe fn avx512(product: &Product<'_>, grouping: impl Grouping, sums: &mut [i32]) {
        // SAFETY: as above.
        unsafe { each_tile::<__m512i, AVX512_ROWS>(product, grouping, sums) }
    }
    assert_eq!(Some(sums.len()), product.rows.len().checked_mul(product.columns()));
    // SAFETY: the conditions are the caller's.
    unsafe {
        if kernel == Kernel::Avx512 {
            avx512(product, grouping, sums)
        } else {
            avx2(product, grouping, sums)
        }
    }
}

/// A line in registers. The unsafe methods need a processor with the instructions of the implementation.
trait Registers: Copy {
    fn from_line(line: &Line) -> Self;
    fn to_sums(self) -> [i32; COLUMNS];
    /// Adds pairs of products to 16-bit lanes, in an order that the compiler cannot change: it would run out of registers.
    unsafe fn add_products(self, word: i32, weights: Self) -> Self;
    unsafe fn add_widened(self, narrow: Self) -> Self;
}

impl Registers for [__m256i; 2] {
    #[inline(always)]
    fn from_line(line: &Line) -> Self {
        // SAFETY: both types are 64 bytes of plain integers.
        unsafe { transmute(*line) }
    }

    #[inline(always)]
    fn to_sums(self) -> [i32; COLUMNS] {
        // SAFETY: as above.
        unsafe { transmute(self) }
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    unsafe fn add_products(mut self, word: i32, weights: Self) -> Self {
        for (sum, half) in self.iter_mut().zip(weights) {
            *sum = _mm256_add_epi16(*sum, _mm256_maddubs_epi16(_mm256_set1_epi32(word), half));
            // SAFETY: it is only a comment.
            unsafe {
                asm!("/* {} */", inout(ymm_reg) * sum, options(nomem, nostack, preserves_flags))
            };
        }
        self
    }

    #[inline]
    #[target_feature(enable = "avx2")]
    unsafe fn add_widened(mut self, narrow: Self) -> Self {
        for (sum, half) in self.iter_mut().zip(narrow) {
            *sum = _mm256_add_epi32(*sum, _mm256_madd_epi16(half, _mm256_set1_epi16(1)));
        }
        self
    }
}

impl Registers for __m512i {
    #[inline(always)]
    fn from_line(line: &Line) -> Self {
        // SAFETY: both types are 64 bytes of plain integers.
        unsafe { transmute(*line) }
    }

    #[inline(always)]
    fn to_sums(self) -> [i32; COLUMNS] {
        // SAFETY: as above.
        unsafe { transmute(self) }
    }

    #[inline]
    #[target_feature(enable = "avx512bw")]
    unsafe fn add_products(mut self, word: i32, weights: Self) -> Self {
        self = _mm512_add_epi16(self, _mm512_maddubs_epi16(_mm512_set1_epi32(word), weights));
        // SAFETY: it is only a comment.
        unsafe { asm!("/* {} */", inout(zmm_reg) self, options(nomem, nostack, preserves_flags)) };
        self
    }

    #[inline]
    #[target_feature(enable = "avx512bw")]
    unsafe fn add_widened(self, narrow: Self) -> Self {
        _mm512_add_epi32(self, _mm512_madd_epi16(narrow, _mm512_set1_epi16(1)))
    }
}

/// # Safety
/// As [`multiply`], with the instructions of `R`.
#[inline(always)]
unsafe fn each_tile<R: Registers, const ROWS: usize>(
    product: &Product<'_>,
    grouping: impl Grouping,
    sums: &mut [i32],
) {
    let columns = product.columns();
    for (at, block) in product.right.chunks_exact(product.lines).enumerate() {
        // Groups jump between lines, so the processor would not fetch the next block by itself.
        let next = product.right.chunks_exact(product.lines).nth(at + 1).unwrap_or_default();
        let mut ahead = next.chunks(product.lines.div_ceil((product.rows.len() / ROWS).max(1)));
        let tiles = product.rows.chunks(ROWS).zip(sums.chunks_mut(ROWS * columns));
        for (number, (starts, to)) in tiles.enumerate() {
            for line in ahead.next().unwrap_or_default() {
                // SAFETY: every x86-64 has the instruction.
                unsafe { _mm_prefetch::<_MM_HINT_T1>(std::ptr::from_ref(line).cast()) };
            }
            // Missing rows repeat the last one.
            let mut rows = [product.left; ROWS];
            for (number, row) in rows.iter_mut().enumerate() {
                *row = &row[starts[number.min(starts.len() - 1)]..];
            }
            let mut sums = [R::from_line(&Line::default()); ROWS];
            // SAFETY: the caller vouches for the lines, and `Product::new` has checked that rows have their words.
            unsafe {
                for group in grouping.groups(at, number) {
                    add_group(&mut sums, &rows, block, group);
                }
                for line in grouping.singles(at, number) {
                    add_group(&mut sums, &rows, block, [*line as usize]);
                }
            }
            for (row, to) in sums.into_iter().zip(to.chunks_exact_mut(columns)) {
                to[at * COLUMNS..][..COLUMNS].copy_from_slice(&row.to_sums());
            }
        }
    }
}

/// # Safety
/// The processor must have the instructions of `R`, the block each line of the group, and each row those words.
#[inline(always)]
unsafe fn add_group<R: Registers, const ROWS: usize, const N: usize>(
    sums: &mut [R; ROWS],
    rows: &[&[u8]; ROWS],
    block: &[Line],
    group: [usize; N],
) {
    let mut narrow = [R::from_line(&Line::default()); ROWS];
    // SAFETY: the conditions are the caller's.
    unsafe {
        for line in group {
            let weights = R::from_line(block.get_unchecked(line));
            for (row, sum) in rows.iter().zip(&mut narrow) {
                *sum = sum.add_products(
                    row.as_ptr().add(TERMS * line).cast::<i32>().read_unaligned(),
                    weights,
                );
            }
        }
        for (sum, narrow) in sums.iter_mut().zip(narrow) {
            *sum = sum.add_widened(narrow);
        }
    }
}
