//! The folds of a cross-validation.

use std::cmp::Reverse;

use super::time::first_of_latest;
use crate::label::{Label, class_sizes};

/// The group of the samples that no fold holds out, because an initial model has learnt them.
pub(crate) const LEARNT: u32 = u32::MAX;

/// The samples that a model learns from, and those that it is then judged on, both in ascending order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fold {
    /// The samples of all other folds, or in time of the earlier ones.
    pub learnt: Vec<u32>,
    /// The samples of this one.
    pub held_out: Vec<u32>,
}

/// Folds, each of which is listed only when it is asked for.
#[derive(Debug)]
pub struct Folds {
    fold_of: Vec<u32>,
    numbers: std::vec::IntoIter<u32>,
    /// Whether the folds are numbered in time, and learn only from the earlier ones.
    is_in_time: bool,
}

impl Iterator for Folds {
    type Item = Fold;

    fn next(&mut self) -> Option<Fold> {
        let number = self.numbers.next()?;
        let (held_out, learnt) = (0..self.fold_of.len() as u32)
            .filter(|sample| !self.is_in_time || self.fold_of[*sample as usize] <= number)
            .partition(|sample| self.fold_of[*sample as usize] == number);
        Some(Fold { learnt, held_out })
    }
}

/// The samples of one class in each fold.
#[derive(Clone)]
struct Dealt {
    counts: Vec<u32>,
    /// No fold has fewer, and those before `turn` have more.
    least: u32,
    turn: usize,
}

impl Dealt {
    /// Each class begins at another fold, so that small classes do not all miss the same ones.
    fn emptiest(&mut self, class: usize) -> usize {
        loop {
            let fold = (class + 1 + self.turn) % self.counts.len();
            if self.counts[fold] == self.least {
                return fold;
            }
            self.turn = (self.turn + 1) % self.counts.len();
            self.least += u32::from(self.turn == 0);
        }
    }
}

/// Deals whole groups to `count` folds, so that each class is spread evenly. `groups` has an id for each label.
/// With no more groups than folds, each has a fold of its own. Empty folds are left out.
pub fn folds(labels: &[Label], groups: &[u32], count: usize) -> Folds {
    let sizes = class_sizes(labels.iter().copied());
    let class_of = |sample: u32| usize::from(labels[sample as usize]);
    let mut by_group: Vec<(u32, u32)> =
        groups.iter().copied().zip(0..labels.len() as u32).collect();
    by_group.retain(|(group, _)| *group != LEARNT);
    by_group.sort_unstable();
    let mut members: Vec<_> = by_group.chunk_by(|(one, _), (other, _)| one == other).collect();

    // Large groups go first, so that the small ones can fill the gaps.
    members.sort_unstable_by_key(|group| (Reverse(group.len()), group[0].1));
    let mut fold_of = vec![LEARNT; labels.len()];
    let mut dealt = vec![Dealt { counts: vec![0; count], least: 0, turn: 0 }; sizes.len()];
    for (number, group) in members.iter().enumerate() {
        // A group with several labels counts for its rarest class.
        let classes = group.iter().map(|(_, sample)| class_of(*sample));
        let class = classes.min_by_key(|class| (sizes[*class], *class)).unwrap_or(0);
        let fold = if members.len() <= count { number } else { dealt[class].emptiest(class) };
        for &(_, sample) in *group {
            fold_of[sample as usize] = fold as u32;
            dealt[class_of(sample)].counts[fold] += 1;
        }
    }
    let mut numbers = Vec::from_iter(0..count as u32);
    numbers.retain(|fold| dealt.iter().any(|class| class.counts[*fold as usize] > 0));
    Folds { fold_of, numbers: numbers.into_iter(), is_in_time: false }
}

/// Cuts the later half of the samples into `count` folds, the latest first. `None` if all have the same rank in time.
pub(crate) fn folds_in_time(ranks: &[u32], count: usize) -> Option<Folds> {
    let mut sorted =
        Vec::from_iter(ranks.iter().filter(|rank| **rank != LEARNT).map(|rank| *rank as usize));
    sorted.sort_unstable();
    let shares = (1..=count).map(|folds| folds as f64 / (2 * count) as f64);
    let starts = Vec::from_iter(shares.map(|share| first_of_latest(&sorted, share)));

    let mut fold_of = Vec::with_capacity(ranks.len());
    for &rank in ranks {
        let begun = starts.iter().filter(|start| rank != LEARNT && **start <= rank as usize);
        fold_of.push(begun.count() as u32);
    }
    let numbers =
        Vec::from_iter((1..=count as u32).rev().filter(|number| fold_of.contains(number)));
    (!numbers.is_empty()).then(|| Folds { fold_of, numbers: numbers.into_iter(), is_in_time: true })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::Stream;

    #[test]
    fn each_sample_is_held_out_once_and_never_beside_its_group() {
        for seed in 0..50 {
            let mut random = Stream::new(seed, 0, 0);
            let samples = 1 + random.below(200);
            let group_count = 1 + random.below(60);
            let labels: Vec<Label> = (0..samples).map(|_| random.below(4) as Label).collect();
            let groups: Vec<u32> = (0..samples).map(|_| random.below(group_count) as u32).collect();
            let folds = Vec::from_iter(folds(&labels, &groups, 5));
            let mut held_out: Vec<u32> =
                folds.iter().flat_map(|fold| fold.held_out.clone()).collect();
            held_out.sort_unstable();
            assert!(held_out.into_iter().eq(0..samples as u32));
            for Fold { learnt, held_out } in &folds {
                assert_eq!(learnt.len() + held_out.len(), samples);
                let group = |sample: &u32| groups[*sample as usize];
                assert!(
                    held_out
                        .iter()
                        .all(|one| learnt.iter().all(|other| group(other) != group(one)))
                );
            }
        }
    }

    #[test]
    fn single_samples_are_dealt_in_turn() {
        let labels: Vec<Label> = (0..30).map(|at| at % 2).collect();
        let folds = Vec::from_iter(folds(&labels, &Vec::from_iter(0..30), 5));
        assert_eq!(folds[1].held_out, [0, 9, 10, 19, 20, 29]);
    }
}
