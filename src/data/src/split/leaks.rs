//! Warns of test samples that have near copies in the training split.
//!
//! A sample has near copies if a few of its class are much nearer to it than all the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use super::{
    Sample,
    thumbnail::{Thumbnail, UNRELATED},
};
use crate::{
    column::Column,
    label::Label,
    set::Split,
    source::{hints::Hints, remark::Remark},
};

/// Test samples that are examined: at most, and at least.
const MAX_EXAMINED: usize = 100;
const MIN_EXAMINED: usize = 5;

/// The training rows of a table that they are compared with, and their bytes.
const MAX_COMPARED: usize = 64 << 20;
const MAX_ROWS: usize = 40_000;

/// Distances of one image that are held at a time.
const MAX_DISTANCES: usize = 2048;

/// Near copies of one sample, at most.
const MAX_COPIES: usize = 50;

/// Distinct values that make an input a measurement. Categories match by chance.
const MIN_VALUES: usize = 16;

/// The neighbours of a row, by rank, that may be measurements of the same thing, and those that hardly are.
const NEAR: Range<usize> = 0..3;
const FAR: Range<usize> = 25..45;

pub(crate) fn row_leak_warning(
    splits: &[Split; 2],
    inputs: &[Column],
    hints: &Hints,
) -> Option<Remark> {
    let train = &splits[0];
    let mut measured = Vec::new();
    let mut end = 0;
    for column in Column::grouped(inputs) {
        let bytes = end..end + column.len();
        end = bytes.end;
        if column[0].text.is_none() && is_varied(train, &bytes) {
            measured.push(bytes);
        }
    }

    if measured.len() < 2 {
        return None;
    }
    // Values are rounded, so equal ones may be a step apart.
    let distance = |a: &Vec<u8>, b: &Vec<u8>| {
        a.iter().zip(b).map(|(a, b)| 1 + u64::from(a.abs_diff(*b)).pow(2)).sum()
    };

    // With few inputs, wide gaps come by chance.
    let factor = 3 + 16 / measured.len() as u64;
    let examined = Examined::of(splits, |row| {
        measured.iter().map(|column| level(row, column)).collect::<Vec<u8>>()
    })?;
    let copied = examined.percent(distance, |sorted| has_gap(sorted, factor));
    let percent = if copied >= 40 { copied } else { examined.percent_in_islands(distance)? };
    let advice = "name related rows in a column `group`, or give train.csv and test.csv";
    Some(warning(percent, "rows", advice, "Name related rows in a column `group`", hints))
}

/// Whether a column has enough different values to be a measurement.
fn is_varied(train: &Split, column: &Range<usize>) -> bool {
    let mut values = BTreeSet::new();
    (0..train.count().min(MAX_ROWS)).any(|row| {
        values.insert(level(train.read([row]).row(0), column)) && values.len() >= MIN_VALUES
    })
}

/// The mean of a column's inputs. For ramps, that is the rank of its number.
fn level(row: &[u8], column: &Range<usize>) -> u8 {
    (row[column.clone()].iter().map(|byte| usize::from(*byte)).sum::<usize>() / column.len()) as u8
}

/// Compares some test images with all training images of their classes. `thumbnail` gives that of a row.
pub(crate) fn image_leak_warning(
    [train, test]: &[Vec<Sample<'_>>; 2],
    thumbnail: &dyn Fn(usize) -> Thumbnail,
    hints: &Hints,
) -> Option<Remark> {
    if test.len() < MIN_EXAMINED {
        return None;
    }
    let test = &test[..test.len().min(MAX_EXAMINED)];

    let mut examined = BTreeMap::<Label, Vec<(Thumbnail, Vec<u64>)>>::new();
    for sample in test {
        examined.entry(sample.label).or_default().push((thumbnail(sample.row), Vec::new()));
    }

    for sample in train {
        let Some(class) = examined.get_mut(&sample.label) else { continue };
        let trained = thumbnail(sample.row);
        for (tested, distances) in class {
            distances.push(tested.distance(&trained));
            if distances.len() == MAX_DISTANCES {
                *distances = smallest(std::mem::take(distances));
            }
        }
    }

    let nearest = examined.into_values().flatten().map(|(_, distances)| smallest(distances));
    let percent = 100 * nearest.filter(|sorted| is_copied(sorted)).count() / test.len();
    let folder = if hints.expects_classes() { "test/CLASS" } else { "test/" };
    let advice = format!("put photos of other scenes into {folder}");
    (percent >= 30)
        .then(|| warning(percent, "images", &advice, "Add photos of other scenes", hints))
}

/// Whether an image with these sorted distances to its class has a near copy.
fn is_copied(sorted: &[u64]) -> bool {
    sorted.first().is_some_and(|nearest| *nearest < UNRELATED / 50) || has_gap(sorted, 2)
}

fn warning(percent: usize, noun: &str, advice: &str, plain_advice: &str, hints: &Hints) -> Remark {
    let share = format!("about {percent} % of the test {noun}");
    let effect = format!("so the {} may be too high", hints.score_name());
    Remark::Leak {
        text: format!("{share} have near copies in the training split, {effect} ({advice})"),
        plain: format!("{share} are nearly the same as training {noun}, {effect}. {plain_advice}"),
    }
}

/// Whether one of the nearest squared distances is followed by one that is `factor` times as large.
fn has_gap(sorted: &[u64], factor: u64) -> bool {
    sorted.windows(2).take(MAX_COPIES.min(sorted.len() / 3)).any(|pair| pair[1] > factor * pair[0])
}

/// The labels and features of the first samples of both splits.
struct Examined<T> {
    train: Vec<(Label, T)>,
    test: Vec<(Label, T)>,
}

impl<T> Examined<T> {
    fn of([train, test]: &[Split; 2], features: impl Fn(&[u8]) -> T) -> Option<Self> {
        let first = |split: &Split, count: usize| -> Vec<(Label, T)> {
            let labels = split.labels().iter().take(count).enumerate();
            labels.map(|(row, label)| (*label, features(split.read([row]).row(0)))).collect()
        };
        let most = MAX_ROWS.min(MAX_COMPARED / train.width().max(256));
        let examined = Self { train: first(train, most), test: first(test, MAX_EXAMINED) };
        (examined.test.len() >= MIN_EXAMINED).then_some(examined)
    }

    /// The share of the test samples that `is_copied` accepts, given the sorted distances to their class.
    fn percent(
        &self,
        distance: impl Fn(&T, &T) -> u64,
        is_copied: impl Fn(&[u64]) -> bool,
    ) -> usize {
        let copied = self.test.iter().filter(|(label, sample)| {
            let class = self.train.iter().filter(|(other, _)| other == label);
            let nearest = smallest(class.map(|(_, other)| distance(sample, other)).collect());
            is_copied(&nearest)
        });
        100 * copied.count() / self.test.len()
    }

    /// The share of the nearest neighbours that have a test sample's class, if that is high while those a little
    /// further say next to nothing. Then the class belongs to a small group of samples, and not to a region.
    fn percent_in_islands(&self, distance: impl Fn(&T, &T) -> u64) -> Option<usize> {
        let mut near = 0.0;
        let mut far = 0.0;
        let mut chance = 0.0;
        let mut count = 0.0;
        for (label, sample) in &self.test {
            let size = self.train.iter().filter(|(other, _)| other == label).count();
            if size < FAR.end + FAR.len() {
                continue;
            }
            let all = self.train.iter().enumerate();
            let sorted =
                smallest(all.map(|(at, (_, other))| (distance(sample, other), at)).collect());
            let share = |ranks: Range<usize>| {
                let neighbours = sorted[ranks.clone()].iter().map(|(_, at)| &self.train[*at]);
                let same = neighbours.filter(|(other, _)| other == label);
                same.count() as f64 / ranks.len() as f64
            };
            near += share(NEAR);
            far += share(FAR);
            chance += size as f64 / self.train.len() as f64;
            count += 1.0;
        }

        let are_islands = count >= 3.0 * MIN_EXAMINED as f64
            && near - chance > 0.55 * (count - chance)
            && far - chance < 0.4 * (near - chance);
        are_islands.then(|| (100.0 * (near - chance) / (count - chance)) as usize)
    }
}

/// The smallest values in ascending order: as many as the tests above look at.
fn smallest<T: Ord>(mut values: Vec<T>) -> Vec<T> {
    let kept = 3 * (MAX_COPIES + 1);
    if values.len() > kept {
        values.select_nth_unstable(kept);
        values.truncate(kept);
    }
    values.sort_unstable();
    values
}
