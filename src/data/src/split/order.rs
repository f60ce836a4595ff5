//! The order of the samples, and the stratified hold-out.
//!
//! Rule: classes alternate, so that every prefix of a split is balanced. The order of files has no effect.

use crate::label::Label;

/// The start of the hash of a sample's file, or of its row's cells.
pub type Fingerprint = [u8; 8];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample<'a> {
    pub(crate) label: Label,
    /// The sort key within its class: a name or a content hash.
    pub(crate) key: &'a [u8],
    /// Its row in the list of files or the table.
    pub(crate) row: usize,
}

/// The start of a hash.
pub(crate) fn fingerprint(hash: &[u8]) -> Fingerprint {
    hash.first_chunk().copied().unwrap_or_default()
}

/// The first sample of each class, then the second of each, and so on.
pub(crate) fn interleave(mut images: Vec<Sample<'_>>) -> Vec<Sample<'_>> {
    images.sort_unstable_by(|a, b| (a.label, a.key, a.row).cmp(&(b.label, b.key, b.row)));
    let mut classes: Vec<_> = images.chunk_by(|a, b| a.label == b.label).map(<[_]>::iter).collect();
    let mut in_turn = Vec::with_capacity(images.len());
    while !classes.is_empty() {
        in_turn.extend(classes.iter_mut().filter_map(Iterator::next));
        classes.retain(|rest| rest.len() > 0);
    }
    in_turn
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

#[cfg(test)]
mod tests {
    use super::*;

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
