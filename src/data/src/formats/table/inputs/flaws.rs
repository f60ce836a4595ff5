//! Encodes the rows of a set, and counts their odd cells and short rows.

use crate::{
    formats::table::{dialect::account::Tally, encoder::Encoder},
    limits::threads,
    source::remark::{Remark, others},
};

/// Rows that a thread encodes at a time, and the bytes of all threads.
const BATCH: usize = 512;
const MAX_BYTES: usize = 2 << 20;

#[derive(Default)]
pub(in crate::formats::table) struct Flaws {
    odd_cells: Tally,
    first_odd_cell: String,
    short_rows: Tally,
}

impl Flaws {
    /// How many rows of this width [`Flaws::encode`] should get.
    pub(in crate::formats::table) fn rows_at_a_time(width: usize) -> usize {
        MAX_BYTES.div_ceil(width)
    }

    /// The inputs of these rows, one after the other.
    pub(in crate::formats::table) fn encode(
        &mut self,
        encoder: &Encoder<'_>,
        rows: &[usize],
        width: usize,
    ) -> Vec<u8> {
        let batches = Vec::from_iter(rows.chunks(BATCH));
        let encoded = threads::map(
            batches.len(),
            rows.len() * width,
            |at| Self::encode_batch(encoder, batches[at]),
            &mut |_| {},
        );
        let mut all = Vec::with_capacity(rows.len() * width);
        for (flaws, bytes) in encoded {
            all.extend(bytes);
            self.short_rows.add(flaws.short_rows);
            if self.odd_cells.add(flaws.odd_cells) {
                self.first_odd_cell = flaws.first_odd_cell;
            }
        }
        all
    }

    fn encode_batch(encoder: &Encoder<'_>, rows: &[usize]) -> (Self, Vec<u8>) {
        let sheet = encoder.sheet();
        let mut flaws = Self::default();
        let mut bytes = Vec::new();
        for &row in rows {
            flaws.short_rows.add(Tally::of(encoder.is_short(row).then(|| sheet.line(row))));
            encoder.encode(row, &mut bytes, |odd| {
                if odd.is_numeric && flaws.odd_cells.add(Tally::of([sheet.line(row)])) {
                    flaws.first_odd_cell = odd.in_words(sheet);
                }
            });
        }
        (flaws, bytes)
    }

    pub(in crate::formats::table) fn remarks(&self) -> impl Iterator<Item = Remark> {
        let odd = self
            .odd_cells
            .in_words("odd cell", "treated as missing")
            .map(|cells| format!("{cells}: {}", self.first_odd_cell));
        others(
            odd.into_iter()
                .chain(self.short_rows.in_words("short row", "filled with missing values")),
        )
    }
}
