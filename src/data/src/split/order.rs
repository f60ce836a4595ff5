//! The order of the samples, and the stratified hold-out.
//!
//! Rule: classes alternate, so that every prefix of a split is balanced. The order of files has no effect.

/// The start of the hash of a sample's file, or of its row's cells.
pub type Fingerprint = [u8; 8];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample<'a> {
    pub(crate) label: u8,
    /// The sort key within its class: a name or a content hash.
    pub(crate) key: &'a [u8],
    /// Its row in the pixel buffer or the table.
    pub(crate) row: usize,
}

/// The start of a hash.
pub(crate) fn fingerprint(hash: &[u8]) -> Fingerprint {
    hash.first_chunk().copied().unwrap_or_default()
}

/// The first sample of each class, then the second of each, and so on.
pub(crate) fn interleave(mut images: Vec<Sample<'_>>) -> Vec<Sample<'_>> {
    images.sort_unstable_by(|a, b| (a.label, a.key, a.row).cmp(&(b.label, b.key, b.row)));
    let classes = images.chunk_by(|a, b| a.label == b.label);
    let mut ranked: Vec<_> = classes.flat_map(|class| class.iter().copied().enumerate()).collect();
    // A stable sort keeps the labels in order within a rank.
    ranked.sort_by_key(|&(rank, _)| rank);
    ranked.into_iter().map(|(_, image)| image).collect()
}

/// Splits into training and test samples: a `share` of each class, evenly spaced by key. Duplicates stay
/// together.
pub(super) fn hold_out_evenly(mut images: Vec<Sample<'_>>, share: f64) -> [Vec<Sample<'_>>; 2] {
    images.sort_unstable_by(|a, b| (a.label, a.key).cmp(&(b.label, b.key)));
    let mut splits = [Vec::new(), Vec::new()];
    let count = |images: usize| (images as f64 * share + 0.5).floor();
    for class in images.chunk_by(|a, b| a.label == b.label) {
        for (rank, copies) in class.chunk_by(|a, b| a.key == b.key).enumerate() {
            splits[usize::from(count(rank + 1) > count(rank))].extend_from_slice(copies);
        }
    }
    splits
}

/// Moves row `order[i]` to `i`, in place. Unused rows end up last.
pub(crate) fn permute_rows(pixels: &mut [u8], width: usize, order: &[usize]) {
    let count = pixels.len() / width.max(1);
    let mut is_used = vec![false; count];
    order.iter().for_each(|&row| is_used[row] = true);
    let others = (0..count).filter(|&row| !is_used[row]);
    let order: Vec<usize> = order.iter().copied().chain(others).collect();
    let mut is_done = vec![false; count];
    let mut kept = vec![0; width];
    for start in 0..count {
        if is_done[start] {
            continue;
        }
        // Follow one cycle of the permutation.
        kept.copy_from_slice(&pixels[start * width..][..width]);
        let mut at = start;
        while order[at] != start {
            let from = order[at] * width;
            pixels.copy_within(from..from + width, at * width);
            is_done[at] = true;
            at = order[at];
        }
        pixels[at * width..][..width].copy_from_slice(&kept);
        is_done[at] = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_go_to_their_places() {
        let mut random = crate::digits::random::Stream::new(4, 0, 0);
        for count in [1, 2, 9, 30] {
            let rows: Vec<u8> = (0..count).flat_map(|row| [row, row + 100]).collect();
            let mut order: Vec<usize> = (0..usize::from(count)).collect();
            (0..order.len()).for_each(|i| order.swap(i, random.below(usize::from(count))));
            order.truncate(usize::from(count) * 2 / 3 + 1);
            let mut pixels = rows.clone();
            permute_rows(&mut pixels, 2, &order);
            let found: Vec<usize> = pixels.chunks(2).map(|row| usize::from(row[0])).collect();
            assert_eq!(found[..order.len()], order);
            assert!(pixels.chunks(2).all(|row| row[1] == row[0] + 100));
            let mut all = found;
            all.sort_unstable();
            assert!(all.into_iter().eq(0..usize::from(count)));
        }
    }

    #[test]
    fn a_share_of_each_class_is_held_out() {
        let keys: Vec<[u8; 1]> = (0..60).map(|key| [key]).collect();
        let images = |count: usize, label| {
            keys[..count].iter().map(move |key| Sample { label, key, row: 0 })
        };
        for (share, counts) in [(0.1, [6, 1]), (0.25, [15, 2]), (0.5, [30, 4]), (1.0, [60, 7])] {
            let [train, test] = hold_out_evenly(images(60, 0).chain(images(7, 1)).collect(), share);
            let count = |label| test.iter().filter(|image| image.label == label).count();
            assert_eq!([count(0), count(1)], counts, "{share}");
            assert_eq!(train.len() + test.len(), 67);
        }
        let twice = images(60, 0).chain(images(60, 0)).collect();
        let [_, test] = hold_out_evenly(twice, 0.1);
        assert_eq!(test.len(), 12, "equal images stay together");
    }
}
