//! A right factor that never changes, and so can be prepared for its kernel.

use std::ops::Range;

#[cfg(target_arch = "x86_64")]
use crate::grouped::Schedule;
use crate::kernel::Kernel;
use crate::product::{Line, Product, Steps, TERMS};

/// The right factor of plain matrix products: line n of each block meets word n of each row.
#[derive(Debug, Clone)]
pub struct FixedFactor {
    kernel: Kernel,
    right: Vec<Line>,
    /// Lines of a block.
    lines: usize,
    steps: Steps,
    /// One for each block, if the kernel sums in groups.
    #[cfg(target_arch = "x86_64")]
    schedules: Option<Vec<Schedule>>,
}

impl FixedFactor {
    /// `right` consists of blocks of `lines` lines.
    ///
    /// # Panics
    /// If `lines` is 0.
    #[must_use]
    pub fn new(kernel: Kernel, right: Vec<Line>, lines: usize) -> Self {
        assert!(lines > 0, "a block has lines");
        Self {
            #[cfg(target_arch = "x86_64")]
            schedules: kernel.sums_in_groups().then(|| {
                // SAFETY: the processor has AVX2.
                right.chunks_exact(lines).map(|block| unsafe { Schedule::of(block) }).collect()
            }),
            steps: (0..lines).map(|line| (TERMS * line, line)).collect(),
            kernel,
            right,
            lines,
        }
    }

    /// The lines of some blocks.
    ///
    /// # Panics
    /// If it has no such blocks.
    #[must_use]
    pub fn blocks(&self, blocks: Range<usize>) -> &[Line] {
        &self.right[blocks.start * self.lines..blocks.end * self.lines]
    }

    /// As [`Kernel::multiply`], with some of its blocks. `left` is as in [`Product::new`].
    ///
    /// # Panics
    /// As [`Kernel::multiply`] and [`Product::new`].
    pub fn multiply(&self, left: (&[u8], &[usize]), blocks: Range<usize>, sums: &mut [i32]) {
        let product = Product::new(left, &self.steps, (self.blocks(blocks.clone()), self.lines));
        #[cfg(target_arch = "x86_64")]
        if let Some(schedules) = &self.schedules {
            // SAFETY: there are schedules only for such a kernel. They are those of these blocks, and the steps are plain.
            return unsafe {
                crate::narrow_sums::multiply(self.kernel, &product, &schedules[blocks], sums)
            };
        }
        self.kernel.multiply(&product, sums);
    }
}
