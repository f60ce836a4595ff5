//! The loops that all vector kernels share: a tile of the result is summed in registers.
//!
//! Everything is inlined into a function that enables the instructions. After a change, check that the sums are not
//! spilled: `ffp2p bench step` then takes twice as long.

use crate::product::{COLUMNS, Product};

/// A register of 32-bit lanes. Every method needs a processor with the instructions of the implementation.
pub(crate) trait Vector: Copy {
    /// Divides [`COLUMNS`].
    const LANES: usize;

    /// Asks for a line that is needed later.
    #[inline(always)]
    fn prefetch(_: *const u32) {}

    unsafe fn splat(word: u32) -> Self;
    /// `from` must point to [`Self::LANES`] words.
    unsafe fn load(from: *const u32) -> Self;
    /// `to` must point to [`Self::LANES`] sums.
    unsafe fn store(self, to: *mut i32);
    /// Adds to each lane the four products of its bytes in `left` (0 to 127) and in `right` (signed).
    unsafe fn add_products(self, left: Self, right: Self) -> Self;
}

/// Computes as many columns from `first` on as fill panels of `N` registers. Returns the next column.
///
/// # Safety
/// The processor must have the instructions of `V`, and `first` must be a multiple of its lanes.
#[inline(always)]
pub(crate) unsafe fn panels<V: Vector, const R: usize, const N: usize>(
    product: &Product<'_>,
    mut first: usize,
    sums: &mut [i32],
) -> usize {
    let columns = product.columns();
    while first + N * V::LANES <= columns {
        let (whole, rest) = product.rows.as_chunks::<R>();
        let (sums, last) = sums.split_at_mut(whole.len() * R * columns);
        for (at, (rows, sums)) in whole.iter().zip(sums.chunks_exact_mut(R * columns)).enumerate() {
            // SAFETY: the caller vouches for the processor. The rows are the product's, and the panel fits.
            unsafe {
                tile::<V, R, N>(product, *rows, first, if at < N { N + at } else { 0 }, sums)
            };
        }
        for (rows, sums) in rest.chunks(2).zip(last.chunks_mut(2 * columns)) {
            // SAFETY: as above. A single row is computed twice.
            unsafe { tile::<V, 2, N>(product, [rows[0], rows[rows.len() - 1]], first, 0, sums) };
        }
        first += N * V::LANES;
    }
    first
}

/// Writes `N` registers from column `first` on, to as many rows as `to` has. Meanwhile it prefetches a later
/// block, because a network's weights do not fit into the near caches.
///
/// # Safety
/// As [`panels`]. Also, `rows` must be among the product's, and the registers within its columns.
#[inline(always)]
unsafe fn tile<V: Vector, const R: usize, const N: usize>(
    product: &Product<'_>,
    rows: [usize; R],
    first: usize,
    blocks_ahead: usize,
    to: &mut [i32],
) {
    let left = product.left.as_ptr();
    let right = product.right.as_ptr().cast::<u32>();
    // SAFETY: `Product::new` has checked that a word at any row and step lies in the left factor, and that any
    // step's line lies in each block. A register lies within a line, because its lanes divide the line.
    let sums = unsafe {
        let mut blocks = [right; N];
        for (at, block) in blocks.iter_mut().enumerate() {
            let column = first + at * V::LANES;
            *block = right.add(column / COLUMNS * product.lines * COLUMNS + column % COLUMNS);
        }
        let mut sums = [[V::splat(0); N]; R];
        let later = blocks[0].wrapping_add(blocks_ahead * product.lines * COLUMNS);
        for &(byte, line) in product.steps {
            V::prefetch(later.wrapping_add(line * COLUMNS));
            let mut words = [V::splat(0); N];
            for at in 0..N {
                words[at] = V::load(blocks[at].add(line * COLUMNS));
            }
            for row in 0..R {
                let word = V::splat(left.add(rows[row]).add(byte).cast::<u32>().read_unaligned());
                for at in 0..N {
                    sums[row][at] = sums[row][at].add_products(word, words[at]);
                }
            }
        }
        sums
    };
    for (sums, to) in sums.iter().zip(to.chunks_exact_mut(product.columns())) {
        for (sum, to) in sums.iter().zip(to[first..].chunks_exact_mut(V::LANES)) {
            // SAFETY: `to` has one sum for each lane.
            unsafe { sum.store(to.as_mut_ptr()) };
        }
    }
}
