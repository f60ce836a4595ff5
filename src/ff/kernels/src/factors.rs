//! Both factors of a large matrix product, prepared for its kernel.

use std::ops::Range;

#[cfg(target_arch = "x86_64")]
use crate::bounded::{self, Schedules};
use crate::kernel::Kernel;
#[cfg(target_arch = "x86_64")]
use crate::narrow_sums::{self, tile_rows};
use crate::product::{Line, Product, Steps, TERMS};

/// The factors of a plain matrix product: word n of each row meets line n of each block.
#[derive(Debug, Clone)]
pub struct Factors<'a> {
    kernel: Kernel,
    left: &'a [u8],
    starts: Vec<usize>,
    right: &'a [Line],
    /// Words of a row, and lines of a block.
    lines: usize,
    steps: Steps,
    /// Present if the kernel sums in groups.
    #[cfg(target_arch = "x86_64")]
    schedules: Option<Schedules>,
}

impl<'a> Factors<'a> {
    /// `left` consists of rows of `lines` words, with numbers of 0 to 127, and `right` of blocks of `lines` lines.
    ///
    /// # Panics
    /// If `lines` is 0, or the last row is not whole.
    #[must_use]
    pub fn new(kernel: Kernel, left: &'a [u8], right: &'a [Line], lines: usize) -> Self {
        let stride = lines * TERMS;
        assert!(stride > 0 && left.len().is_multiple_of(stride), "the rows are whole");
        Self {
            #[cfg(target_arch = "x86_64")]
            schedules: kernel.sums_in_groups().then(|| {
                // SAFETY: the processor has AVX2.
                unsafe { bounded::schedules(left, right, lines, tile_rows(kernel)) }
            }),
            starts: (0..left.len()).step_by(stride).collect(),
            steps: (0..lines).map(|line| (TERMS * line, line)).collect(),
            kernel,
            left,
            right,
            lines,
        }
    }

    /// As [`Kernel::multiply`], for some rows and blocks. It is fastest if the rows begin at a multiple of 12.
    ///
    /// # Panics
    /// If `sums` does not have the size of the result, if there are no such rows or blocks, and as [`Product::new`].
    pub fn multiply(&self, rows: Range<usize>, blocks: Range<usize>, sums: &mut [i32]) {
        let left = (self.left, &self.starts[rows.clone()]);
        let right = &self.right[blocks.start * self.lines..blocks.end * self.lines];
        let product = Product::new(left, &self.steps, (right, self.lines));
        #[cfg(target_arch = "x86_64")]
        if let Some(schedules) = &self.schedules
            && rows.start.is_multiple_of(tile_rows(self.kernel))
        {
            let tiles =
                bounded::FromTile { all: schedules, first: rows.start / tile_rows(self.kernel) };
            // SAFETY: there are schedules only for such a kernel. They are those of these rows, and the steps are plain.
            return unsafe { narrow_sums::multiply(self.kernel, &product, tiles, sums) };
        }
        self.kernel.multiply(&product, sums);
    }
}
