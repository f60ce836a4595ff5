//! Splits of samples that are ordered in time. The number of a group is then the rank of its earliest time.
//!
//! Rule: every held-out group begins later than all groups that are learnt from.

use std::collections::BTreeMap;

use super::Sample;

/// For each row, the rank of the earliest time in its group.
pub(crate) fn ranks(times: &[f64], groups: &[usize]) -> Vec<usize> {
    let mut starts = BTreeMap::new();
    for (group, time) in groups.iter().zip(times) {
        let start = starts.entry(group).or_insert(*time);
        *start = start.min(*time);
    }

    let mut sorted = Vec::from_iter(starts.values().copied());
    sorted.sort_unstable_by(f64::total_cmp);
    groups.iter().map(|group| sorted.partition_point(|start| *start < starts[group])).collect()
}

/// The first rank of the latest `share` of these ranks, which are sorted. It leaves earlier ones, so it may be after all.
pub(super) fn first_of_latest(sorted: &[usize], share: f64) -> usize {
    let place = ((1.0 - share) * sorted.len() as f64) as usize;
    let Some(&rank) = sorted.get(place) else { return usize::MAX };

    // Equal times stay together, on the side that comes nearer to the share.
    let start = sorted.partition_point(|other| *other < rank);
    let end = sorted.partition_point(|other| *other <= rank);
    let is_held_out = start > 0 && (place - start < end - place || end == sorted.len());
    if is_held_out { rank } else { rank + 1 }
}

/// Splits into the earlier samples and the latest `share`. `ranks` has one for each row.
pub(crate) fn hold_out_latest<'a>(
    mut samples: Vec<Sample<'a>>,
    ranks: &[usize],
    share: f64,
) -> [Vec<Sample<'a>>; 2] {
    let mut sorted = Vec::from_iter(samples.iter().map(|sample| ranks[sample.row]));
    sorted.sort_unstable();
    let first = if share < 1.0 { first_of_latest(&sorted, share) } else { 0 };
    let test = samples.extract_if(.., |sample| ranks[sample.row] >= first).collect();
    [samples, test]
}
