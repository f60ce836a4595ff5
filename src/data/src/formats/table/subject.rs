//! What gives each row the name of its group.

use std::borrow::Cow;

use super::sheet::Sheet;

/// The blocks that a table is cut into, at least.
const MIN_BLOCKS: usize = 32;
const MIN_BLOCK_ROWS: usize = 4;

#[derive(Clone, Copy)]
pub(super) enum Subject {
    Column(usize),
    /// So many consecutive rows. Those of a long table are known only by their lines.
    Block {
        rows: usize,
        by_line: bool,
    },
}

impl Subject {
    pub(super) fn blocks_of(sheet: &Sheet) -> Self {
        // A power of two keeps the blocks as they are when a few rows are added.
        let rows = (sheet.all_rows() / (2 * MIN_BLOCKS)).next_power_of_two().max(MIN_BLOCK_ROWS);
        Self::Block { rows, by_line: sheet.is_sample() }
    }

    pub(super) fn column(self) -> Option<usize> {
        if let Self::Column(column) = self { Some(column) } else { None }
    }

    /// Empty if the row belongs to no group.
    pub(super) fn of(self, sheet: &Sheet, row: usize) -> Cow<'_, str> {
        match self {
            Self::Column(column) => sheet.text(row, column).into(),
            Self::Block { rows, by_line } => {
                (if by_line { sheet.line(row) } else { row } / rows).to_string().into()
            }
        }
    }
}
