//! Every split and every fold. Related samples form a group, and a group stays on one side.
//!
//! A model that has seen one frame of a burst recognises the next, and its score then says nothing about new ones.

pub(crate) mod baseline;
mod copies;
pub(crate) mod division;
pub(crate) mod folds;
mod leaks;
mod neighbours;
pub(crate) mod order;
pub(crate) mod photos;
pub(crate) mod subjects;
pub(crate) mod thumbnail;
mod union_find;

use std::collections::BTreeMap;

use crate::label::{Label, class_sizes};
pub(crate) use leaks::{image_leak_warning, row_leak_warning};
use order::{Sample, hold_out_evenly};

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
