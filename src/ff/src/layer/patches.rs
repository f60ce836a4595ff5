//! Patches: the values that a filter reads at each position, as rows of a matrix.
//!
//! Columns follow the map's memory layout, so each row of a filter is one contiguous copy.

use std::ops::Range;

use crate::map::Layout;

/// Height and width of a filter.
pub(super) const FILTER_SIDE: usize = 3;

/// Some columns of one row of a filter, in one group.
struct Piece {
    /// Start of the group in a sample.
    group: usize,
    /// Row of the filter, from 0.
    row: usize,
    /// First value, from the start of the filter's row.
    start: usize,
    len: usize,
}

fn pieces(layout: Layout, columns: &Range<usize>) -> Vec<Piece> {
    let width = FILTER_SIDE * layout.channels();
    let piece = |at: usize| {
        let start = columns.start.max(at * width);
        let end = columns.end.min((at + 1) * width);
        let group = (at / FILTER_SIDE) * layout.map.positions() * layout.channels();
        let len = end.saturating_sub(start);
        Piece { group, row: at % FILTER_SIDE, start: start.saturating_sub(at * width), len }
    };
    let all = columns.start / width..columns.end.div_ceil(width);
    all.map(piece).filter(|piece| piece.len > 0).collect()
}

/// Writes `columns` of a sample's zero-padded patches: positions x columns, row-major.
pub(super) fn gather(layout: Layout, sample: &[f32], columns: &Range<usize>, patches: &mut [f32]) {
    let (channels, height) = (layout.channels(), layout.map.height);
    let (row, pieces) = (layout.map.width * channels, pieces(layout, columns));
    let patches = patches.chunks_exact_mut(columns.len());
    for (position, mut patch) in (0..layout.map.positions()).zip(patches) {
        let (y, x) = (position / layout.map.width, position % layout.map.width);
        for piece in &pieces {
            let (to, rest) = patch.split_at_mut(piece.len);
            patch = rest;
            // Coordinates in the padded map.
            let (above, from) = (y + piece.row, x * channels + piece.start);
            if above == 0 || above > height {
                to.fill(0.0);
                continue;
            }
            let values = &sample[piece.group + (above - 1) * row..][..row];
            copy_padded(values, from, channels, to);
        }
    }
}

/// Copies from offset `from` of a row that has `padding` zeros at both ends.
fn copy_padded(row: &[f32], from: usize, padding: usize, to: &mut [f32]) {
    let end = from + to.len();
    if from >= padding && end <= padding + row.len() {
        let values = &row[from - padding..end - padding];
        match (values.first_chunk::<FILTER_SIDE>(), to.first_chunk_mut::<FILTER_SIDE>()) {
            // Three values of one image plane: too short to be worth a `memcpy`.
            (Some(values), Some(short)) if end - from == FILTER_SIDE => *short = *values,
            _ => to.copy_from_slice(values),
        }
        return;
    }
    for (at, to) in (from..end).zip(to) {
        *to = at.checked_sub(padding).and_then(|at| row.get(at)).copied().unwrap_or(0.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::Map;

    #[test]
    fn columns_match_the_inputs_of_a_filter() {
        for groups in [1, 2, 6] {
            let map = Map { channels: 6, height: 4, width: 5 };
            let layout = Layout { map, groups };
            let filter = Layout { map: Map { height: 3, width: 3, ..map }, groups };
            // Each value encodes its channel and position.
            let value =
                |channel: usize, y: usize, x: usize| (100 * channel + 10 * y + x + 1) as f32;
            let mut sample = vec![0.0; map.values()];
            for at in 0..map.values() {
                let (channel, position) = (at / 20, at % 20);
                sample[layout.offset(at)] = value(channel, position / 5, position % 5);
            }
            for columns in [0..54, 0..16, 16..32, 50..54] {
                let mut patches = vec![-1.0; 20 * columns.len()];
                gather(layout, &sample, &columns, &mut patches);
                for (position, tap) in
                    (0..20).flat_map(|position| (0..54).map(move |tap| (position, tap)))
                {
                    let Some(column) = filter.offset(tap).checked_sub(columns.start) else {
                        continue;
                    };
                    if column >= columns.len() {
                        continue;
                    }
                    let (channel, dy, dx) = (tap / 9, tap % 9 / 3, tap % 3);
                    let (y, x) = (position / 5 + dy, position % 5 + dx);
                    let is_inside = (1..=4).contains(&y) && (1..=5).contains(&x);
                    let expected = if is_inside { value(channel, y - 1, x - 1) } else { 0.0 };
                    assert_eq!(patches[position * columns.len() + column], expected);
                }
            }
        }
    }
}
