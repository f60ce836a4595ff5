//! Keeping related samples on one side of the split, and noticing where they are on both.
//!
//! A model that has seen one frame of a burst recognises the next, and its score then says nothing about new ones.

mod leaks;
pub(crate) mod order;
mod photos;
mod thumbnail;

use std::collections::BTreeMap;

pub(crate) use leaks::{image_leak_warning, row_leak_warning};
use order::{Sample, hold_out};
pub(crate) use photos::{in_two_classes, photo_groups};

/// Names of the splits, in order of preference.
pub(crate) const TRAIN_NAMES: [&str; 3] = ["train", "training", "trainset"];
pub(crate) const TEST_NAMES: [&str; 8] =
    ["test", "testing", "testset", "val", "valid", "validation", "eval", "dev"];

/// As [`hold_out`], with whole groups: `groups` has an id for each row. A class that is a single group stays
/// in the training split.
pub(crate) fn by_group<'a>(
    mut samples: Vec<Sample<'a>>,
    groups: &[usize],
    share: f64,
) -> [Vec<Sample<'a>>; 2] {
    samples.sort_unstable_by_key(|it| (it.key, it.label));
    let (mut members, mut sizes) = (BTreeMap::<usize, Vec<Sample<'_>>>::new(), [0_usize; 256]);
    for sample in samples {
        sizes[usize::from(sample.label)] += 1;
        members.entry(groups[sample.row]).or_default().push(sample);
    }
    // A group with several labels counts for its rarest class.
    let mut classes = BTreeMap::<Option<u8>, Vec<Vec<Sample<'_>>>>::new();
    for group in members.into_values() {
        let rarest =
            group.iter().map(|it| it.label).min_by_key(|it| (sizes[usize::from(*it)], *it));
        classes.entry(rarest).or_default().push(group);
    }
    let mut splits = [Vec::new(), Vec::new()];
    for groups in classes.into_values() {
        let are_single = groups.iter().all(|group| group.iter().all(|it| it.key == group[0].key));
        let parts = if are_single || share >= 1.0 {
            hold_out(groups.concat(), share)
        } else {
            hold_out_groups(groups, share)
        };
        splits.iter_mut().zip(parts).for_each(|(split, part)| split.extend(part));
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
    let [mut train, mut test] = [Vec::new(), Vec::new()];
    for group in groups {
        let is_nearer = 2 * test.len() + group.len() <= twice_wanted;
        if is_nearer && test.len() + group.len() < total { &mut test } else { &mut train }
            .extend(group);
    }
    [train, test]
}
