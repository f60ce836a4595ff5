//! The defaults of a spec: the only place where they are.
//!
//! Rule: a default is a constant, or follows from other settings and from the data; so two specs of
//! the same data differ in a setting that was given, or are equal. The recipe of an objective, an
//! optimiser and layers is [`NetworkSpec::default_for`](crate::ff::NetworkSpec::default_for).

use super::choices::{ActivationKind, Classifier, Placement};
use crate::ff::{Architecture, Delta, Objective, Optimizer};

/// Widths of the layers above the input, which is as wide as the data.
const LAYERS: [usize; 4] = [500; 4];

/// Passes over the training set.
pub(super) const EPOCHS: u64 = 8;

/// Steps of an epoch where each peer has private data: those of 60,000 samples, 100 a step.
pub(super) const EPOCH_STEPS: u64 = 600;

/// Samples of a chapter, at most. What a checkpoint costs to copy and to keep, compared with the
/// training between two of them, depends on this alone: a layer's width counts in both. 20,000 samples
/// cost 3 % (docs/RECOVERY.md); a newcomer may have to wait for the end of a chapter for its first
/// shard.
const CHAPTER_SAMPLES: u64 = 20_000;

/// The rule by which tasks go to peers: the one that is faster on a LAN (docs/PERFORMANCE.md).
pub(super) const PLACEMENT: Placement = Placement::AllLayers;

/// Branches of a chapter where a mean of them loses little accuracy (docs/RESULTS.md).
const BRANCHES: u16 = 4;

/// The objective of a layer.
pub(super) const OBJECTIVE: Objective = Objective::Goodness;

/// The optimiser.
pub(super) const OPTIMIZER: Optimizer = Optimizer::Sgd;

/// The classifier whose answer comes first.
pub(super) const CLASSIFIER: Classifier = Classifier::Softmax;

/// The activations that layers output: computed again where a peer with data of its own may have to go on from
/// a layer that another one trained. A branch is trained as a whole.
pub(super) fn activations(placement: Placement, objective: Objective) -> ActivationKind {
    if placement == Placement::Federated && objective != Objective::Softmax {
        ActivationKind::Refreshed
    } else {
        ActivationKind::Online
    }
}

/// The layers for samples of `input` pixels.
pub(super) fn layers(input: usize) -> Architecture {
    [&[input], &LAYERS[..]].concat().into()
}

/// Samples of a step where nobody names a number: the usual one, or all where there are fewer. Peers with data of
/// their own have one spec, however many samples each has.
pub(super) fn batch_size(usual: usize, placement: Option<Placement>, samples: u32) -> usize {
    match placement {
        Some(Placement::Federated) => usual,
        Some(Placement::SingleLayer | Placement::AllLayers | Placement::Sequential) | None => {
            usual.min(samples as usize)
        }
    }
}

/// Steps of a chapter: the largest divisor of an epoch of at most [`CHAPTER_SAMPLES`], unless that is
/// less than a third of them.
pub(super) fn chapter_steps(steps_per_epoch: u64, batch_size: u64) -> u64 {
    let most = (CHAPTER_SAMPLES / batch_size.max(1)).clamp(1, steps_per_epoch.max(1));
    (1..=most)
        .rev()
        .find(|steps| steps_per_epoch.is_multiple_of(*steps))
        .filter(|&steps| steps * 3 >= most)
        .unwrap_or(most)
}

/// Branches of a chapter of so many steps: several where the objective bears that, the placement hands them
/// out, and what they change is rounded.
pub(super) fn branches(
    objective: Objective,
    placement: Placement,
    activations: ActivationKind,
    chapter_steps: u64,
) -> u16 {
    let is_rounded = !delta(activations).is_exact();
    if objective == Objective::Softmax && placement.cuts(BRANCHES) && is_rounded {
        BRANCHES.min(u16::try_from(chapter_steps).unwrap_or(u16::MAX)).max(1)
    } else {
        1
    }
}

/// The encoding of what a chapter changes: a byte a number, which loses no accuracy (docs/RESULTS.md),
/// except where layers are computed again after a chapter.
pub(super) fn delta(activations: ActivationKind) -> Delta {
    if activations == ActivationKind::Refreshed { Delta::F32 } else { Delta::U8 }
}

#[cfg(test)]
mod tests {
    use super::{branches, chapter_steps};
    use crate::{
        ff::Objective,
        spec::{ActivationKind, Placement},
    };

    #[test]
    fn only_what_bears_it_is_cut() {
        let (online, refreshed) = (ActivationKind::Online, ActivationKind::Refreshed);
        let all = |steps| branches(Objective::Softmax, Placement::AllLayers, online, steps);
        assert_eq!([all(200), all(3), all(0)], [4, 3, 1]);
        assert_eq!(branches(Objective::Softmax, Placement::AllLayers, refreshed, 200), 1);
        assert_eq!(branches(Objective::Goodness, Placement::AllLayers, online, 200), 1);
        assert_eq!(branches(Objective::Softmax, Placement::SingleLayer, online, 200), 1);
    }

    #[test]
    fn chapters_divide_an_epoch_where_they_can() {
        assert_eq!(chapter_steps(600, 100), 200);
        assert_eq!(chapter_steps(937, 64), 312);
        assert_eq!(chapter_steps(4, 100), 4);
        assert_eq!(chapter_steps(500, 100), 125);
        assert_eq!(chapter_steps(601, 100), 200);
        assert_eq!(chapter_steps(3, 20_000), 1);
    }
}
