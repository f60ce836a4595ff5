//! The folds of a cross-validation.

use std::collections::BTreeMap;

/// The samples that a model learns from, and those that it is then judged on, both in ascending order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fold {
    /// The samples of all other folds.
    pub learnt: Vec<u32>,
    /// The samples of this one.
    pub held_out: Vec<u32>,
}

/// Deals whole groups to `count` folds, so that each class is spread evenly. `groups` has an id for each label.
/// With no more groups than folds, each has a fold of its own. Empty folds are left out.
pub fn folds(labels: &[u8], groups: &[u32], count: usize) -> Vec<Fold> {
    let mut members = BTreeMap::<u32, Vec<usize>>::new();
    let mut class_sizes = [0_usize; 256];
    for (sample, (label, group)) in labels.iter().zip(groups).enumerate() {
        members.entry(*group).or_default().push(sample);
        class_sizes[usize::from(*label)] += 1;
    }
    let mut members: Vec<Vec<usize>> = members.into_values().collect();
    // Large groups go first, so that the small ones can fill the gaps.
    members.sort_by_key(|group| (std::cmp::Reverse(group.len()), group[0]));
    let mut fold_of = vec![0; labels.len()];
    let mut dealt = vec![[0_usize; 256]; count];
    for (number, group) in members.iter().enumerate() {
        // A group with several labels counts for its rarest class.
        let classes = group.iter().map(|sample| usize::from(labels[*sample]));
        let class = classes.min_by_key(|class| (class_sizes[*class], *class)).unwrap_or(0);
        // Each class begins at another fold, so that small classes do not all miss the same ones.
        let in_turn = (1..=count).map(|turn| (class + turn) % count);
        let emptiest = in_turn.min_by_key(|fold| dealt[*fold][class]).unwrap_or(0);
        let fold = if members.len() <= count { number } else { emptiest };
        for &sample in group {
            fold_of[sample] = fold;
            dealt[fold][usize::from(labels[sample])] += 1;
        }
    }
    let fold = |number: usize| {
        let samples = 0..labels.len() as u32;
        let (held_out, learnt) = samples.partition(|sample| fold_of[*sample as usize] == number);
        Fold { learnt, held_out }
    };
    (0..count).map(fold).filter(|fold| !fold.held_out.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digits::random::Stream;

    #[test]
    fn each_sample_is_held_out_once_and_never_beside_its_group() {
        for seed in 0..50 {
            let mut random = Stream::new(seed, 0, 0);
            let samples = 1 + random.below(200);
            let group_count = 1 + random.below(60);
            let labels: Vec<u8> = (0..samples).map(|_| random.below(4) as u8).collect();
            let groups: Vec<u32> = (0..samples).map(|_| random.below(group_count) as u32).collect();
            let folds = folds(&labels, &groups, 5);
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
        let labels: Vec<u8> = (0..30).map(|at| at % 2).collect();
        let folds = folds(&labels, &Vec::from_iter(0..30), 5);
        assert_eq!(folds[1].held_out, [0, 9, 10, 19, 20, 29]);
    }
}
