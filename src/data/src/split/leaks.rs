//! Warns of test samples that have near copies in the training split.
//!
//! A sample has near copies if a few of its class are much nearer to it than all the others.

use std::collections::BTreeSet;

use super::thumbnail::{Thumbnail, UNRELATED};
use crate::{set::Split, shape::Dims};

/// Test samples that are examined: at most, and at least.
const MAX_EXAMINED: usize = 100;
const MIN_EXAMINED: usize = 5;

/// Bytes of the training split that they are compared with.
const MAX_COMPARED: usize = 64 << 20;

/// Near copies of one sample, at most.
const MAX_COPIES: usize = 50;

/// Distinct values that make an input a measurement. Categories match by chance.
const MIN_VALUES: usize = 16;

pub(crate) fn row_leak_warning(splits: &[Split; 2]) -> Option<String> {
    let train = splits[0].images(1);
    let is_measured = |input: &usize| {
        let mut values = BTreeSet::new();
        (0..train.count())
            .any(|row| values.insert(train.row(row)[*input]) && values.len() >= MIN_VALUES)
    };
    let measured: Vec<usize> = (0..train.width()).filter(is_measured).collect();
    if measured.len() < 2 {
        return None;
    }
    let features = |row: &[u8]| measured.iter().map(|input| row[*input]).collect::<Vec<u8>>();
    // Values are rounded, so equal ones may be a step apart.
    let distance = |a: &Vec<u8>, b: &Vec<u8>| {
        a.iter().zip(b).map(|(a, b)| 1 + u64::from(a.abs_diff(*b)).pow(2)).sum()
    };
    // With few inputs, wide gaps come by chance.
    let factor = 3 + 16 / measured.len() as u64;
    let percent = percent(splits, features, distance, |sorted| has_gap(sorted, factor))?;
    let advice = "name related rows in a column `group`, or give train.csv and test.csv";
    (percent >= 40).then(|| warning(percent, "rows", advice))
}

pub(crate) fn image_leak_warning(splits: &[Split; 2], dims: Dims) -> Option<String> {
    let is_copied = |sorted: &[u64]| {
        sorted.first().is_some_and(|it| *it < UNRELATED / 50) || has_gap(sorted, 2)
    };
    let percent =
        percent(splits, |pixels| Thumbnail::of(dims, pixels), Thumbnail::distance, is_copied)?;
    (percent >= 30)
        .then(|| warning(percent, "images", "put photos of other scenes into test/CLASS"))
}

fn warning(percent: usize, noun: &str, advice: &str) -> String {
    format!(
        "about {percent} % of the test {noun} have near copies in the training split, so the accuracy may be too high ({advice})"
    )
}

/// Whether one of the nearest squared distances is followed by one that is `factor` times as large.
fn has_gap(sorted: &[u64], factor: u64) -> bool {
    sorted.windows(2).take(MAX_COPIES.min(sorted.len() / 3)).any(|pair| pair[1] > factor * pair[0])
}

/// The share of the examined samples that `is_copied` accepts, given the sorted distances to their class.
fn percent<T>(
    [train, test]: &[Split; 2],
    features: impl Fn(&[u8]) -> T,
    distance: impl Fn(&T, &T) -> u64,
    is_copied: impl Fn(&[u64]) -> bool,
) -> Option<usize> {
    let first = |split: &Split, count: usize| -> Vec<(u8, T)> {
        let labels = split.labels().iter().take(count).enumerate();
        labels.map(|(row, label)| (*label, features(split.images(1).row(row)))).collect()
    };
    let (train, test) =
        (first(train, MAX_COMPARED / train.images(1).width().max(256)), first(test, MAX_EXAMINED));
    let copied = test.iter().filter(|(label, sample)| {
        let class = train.iter().filter(|(other, _)| other == label);
        let mut distances: Vec<u64> = class.map(|(_, other)| distance(sample, other)).collect();
        distances.sort_unstable();
        is_copied(&distances)
    });
    (test.len() >= MIN_EXAMINED).then(|| 100 * copied.count() / test.len())
}
