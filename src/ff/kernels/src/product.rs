//! The factors of a product, and its definition.

/// The terms that one step adds to each sum.
pub const TERMS: usize = 4;

/// The columns of a block of the right factor.
pub const COLUMNS: usize = 16;

/// The most steps whose sum always fits into 32 bits.
pub const MAX_STEPS: usize = i32::MAX as usize / (TERMS * 127 * 127);

/// Overwrites the sums with the result of a product, row by row.
pub(crate) type Multiply = fn(&Product<'_>, &mut [i32]);

/// One step of a block of the right factor: for each column, four numbers of -127 to 127 as a little-endian word.
#[derive(Debug, Clone, Copy, Default)]
#[repr(C, align(64))]
pub struct Line([u32; COLUMNS]);

impl Line {
    /// The word of each column.
    #[inline(always)]
    pub fn words(&mut self) -> &mut [u32; COLUMNS] {
        &mut self.0
    }
}

/// The steps of a sum. Each names a byte of the left factor, counted from a row's start, and a line of a block.
#[derive(Debug, Clone, Default)]
pub struct Steps {
    list: Vec<(usize, usize)>,
    /// The largest byte and the largest line of any step.
    reach: (usize, usize),
}

impl Steps {
    /// Whether there is nothing to add.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// These steps' lines, with the first word of the left factor in every step.
    #[must_use]
    pub fn without_offsets(&self) -> Self {
        self.list.iter().map(|(_, line)| (0, *line)).collect()
    }
}

impl FromIterator<(usize, usize)> for Steps {
    fn from_iter<I: IntoIterator<Item = (usize, usize)>>(steps: I) -> Self {
        let list: Vec<_> = steps.into_iter().collect();
        let reach = list.iter().fold((0, 0), |(a, b), (byte, line)| (a.max(*byte), b.max(*line)));
        Self { list, reach }
    }
}

/// Two factors, within whose bounds every step lies.
#[derive(Debug, Clone, Copy)]
pub struct Product<'a> {
    pub(crate) left: &'a [u8],
    pub(crate) rows: &'a [usize],
    pub(crate) steps: &'a [(usize, usize)],
    pub(crate) right: &'a [Line],
    /// Lines of a block.
    pub(crate) lines: usize,
}

impl<'a> Product<'a> {
    /// `left` holds numbers of 0 to 127, and `rows` says where each of its rows starts. `right` consists of blocks
    /// of `lines` lines.
    ///
    /// # Panics
    /// If a step leaves a factor, or there are more than [`MAX_STEPS`].
    #[must_use]
    pub fn new(
        (left, rows): (&'a [u8], &'a [usize]),
        steps: &'a Steps,
        (right, lines): (&'a [Line], usize),
    ) -> Self {
        let (last_byte, last_line) = steps.reach;
        let last = rows.iter().copied().max().unwrap_or(0);
        let end = last.saturating_add(last_byte).saturating_add(TERMS);
        assert!(end <= left.len(), "the steps lie within the left factor");
        assert!(last_line < lines && right.len().is_multiple_of(lines), "and within a block");
        assert!(steps.list.len() <= MAX_STEPS, "the sums fit");
        Self { left, rows, steps: &steps.list, right, lines }
    }

    /// The columns of the result.
    #[must_use]
    pub fn columns(&self) -> usize {
        self.right.len() / self.lines * COLUMNS
    }

    /// The definition: overwrites `sums` with the result, row by row.
    pub(crate) fn plain(&self, sums: &mut [i32]) {
        let blocks = self.right.chunks_exact(self.lines);
        let cells = self.rows.iter().flat_map(|row| blocks.clone().map(move |block| (row, block)));
        for ((row, block), sums) in cells.zip(sums.as_chunks_mut::<COLUMNS>().0) {
            *sums = [0; COLUMNS];
            for &(byte, line) in self.steps {
                for (shift, left) in [24, 16, 8, 0].into_iter().zip(&self.left[row + byte..]) {
                    for (sum, word) in sums.iter_mut().zip(block[line].0) {
                        // Moving a byte to the top and back extends its sign.
                        let right = (word << shift).cast_signed() >> 24;
                        *sum = sum.wrapping_add(i32::from(*left) * right);
                    }
                }
            }
        }
    }
}
