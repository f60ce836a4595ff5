//! Every split and every fold. Related samples form a group, and a group stays on one side.
//!
//! A model that has seen one frame of a burst recognises the next, and its score then says nothing about new ones.
//!
//! Within a class, samples are ordered by hash, or by file name for images with a split of their own.
//!
//! Rule: classes alternate, so that every prefix of a split is balanced. The order of files has no effect.

mod copies;
pub(crate) mod division;
pub(crate) mod folds;
mod leaks;
pub(crate) mod photos;
pub(crate) mod subjects;
pub(crate) mod thumbnail;
pub(crate) mod time;
mod union_find;

use std::collections::BTreeMap;

use crate::label::{Label, class_sizes};

pub(crate) use leaks::{image_leak_warning, row_leak_warning};

pub(crate) const TOO_FEW_GROUPS: &str = "too few groups to hold one out; add samples of other groups, choose \
     another --group-by, or give --group-by none if the score may be too high";

/// Names of the splits, in order of preference.
pub(crate) const TRAIN_NAMES: [&str; 3] = ["train", "training", "trainset"];
pub(crate) const TEST_NAMES: [&str; 8] =
    ["test", "testing", "testset", "val", "valid", "validation", "eval", "dev"];

/// Splits into training and test samples: a `share` of each class, in whole groups. `groups` has an id for each row;
/// without it, only equal keys are related. A class that is a single group stays in the training split.
fn hold_out_by_rank<'a>(
    mut samples: Vec<Sample<'a>>,
    groups: Option<&[usize]>,
    share: f64,
) -> [Vec<Sample<'a>>; 2] {
    let Some(groups) = groups else { return hold_out_evenly(samples, share) };
    samples.sort_unstable_by_key(|sample| (sample.key, sample.label));
    let mut members = BTreeMap::<usize, Vec<Sample<'_>>>::new();
    let sizes = class_sizes(samples.iter().map(|sample| sample.label));
    for sample in samples {
        members.entry(groups[sample.row]).or_default().push(sample);
    }

    // A group with several labels counts for its rarest class.
    let mut classes = BTreeMap::<Option<Label>, Vec<Vec<Sample<'_>>>>::new();
    for group in members.into_values() {
        let rarest = group
            .iter()
            .map(|sample| sample.label)
            .min_by_key(|label| (sizes[usize::from(*label)], *label));
        classes.entry(rarest).or_default().push(group);
    }

    let mut splits = [Vec::new(), Vec::new()];
    for groups in classes.into_values() {
        let are_single =
            groups.iter().all(|group| group.iter().all(|sample| sample.key == group[0].key));
        let parts = if are_single || share >= 1.0 {
            hold_out_evenly(groups.concat(), share)
        } else {
            hold_out_groups(groups, share)
        };
        for (split, part) in splits.iter_mut().zip(parts) {
            split.extend(part);
        }
    }
    splits
}

/// Holds out each group that brings the test split nearer to its share; the smallest if none does.
fn hold_out_groups(mut groups: Vec<Vec<Sample<'_>>>, share: f64) -> [Vec<Sample<'_>>; 2] {
    // Hash again: the smallest key of a large group is biased low.
    groups.sort_by_cached_key(|group| *blake3::hash(group[0].key).as_bytes());
    let total: usize = groups.iter().map(Vec::len).sum();
    let smallest = groups.iter().map(Vec::len).min().unwrap_or(0);
    let twice_wanted = ((2.0 * share * total as f64) as usize).max(smallest);

    let mut train = Vec::new();
    let mut test = Vec::new();
    for group in groups {
        let is_nearer = 2 * test.len() + group.len() <= twice_wanted;
        if is_nearer && test.len() + group.len() < total {
            test.extend(group);
        } else {
            train.extend(group);
        }
    }
    [train, test]
}

/// BLAKE3 of an image file.
pub type FileHash = [u8; 32];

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
fn hold_out_evenly(mut images: Vec<Sample<'_>>, share: f64) -> [Vec<Sample<'_>>; 2] {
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
