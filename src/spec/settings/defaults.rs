//! The defaults that depend on other settings or on the data.
//!
//! [`NetworkSpec::default_for`] has those that follow from objective, optimiser and layers.

use super::builder::{DEFAULT, SpecBuilder};
use crate::{
    data::BYTE_CLASSES,
    ff::{Architecture, Contrast, Delta, NetworkSpec, Objective, Precision, Rounding},
    spec::{ActivationKind, SampleForm, Spec, bounds::SPEC_FORMAT},
};

/// Widths of the layers after the input.
const LAYERS: [usize; 4] = [500; 4];

/// Maximum samples per chapter. Checkpoints then cost 3 % of the training time at any layer width
/// (docs/reference/RECOVERY.md). Longer chapters would make a newcomer wait longer for work.
const CHAPTER_SAMPLES: u64 = 20_000;

/// Averaging this many branches loses little accuracy (docs/reference/RESULTS.md).
pub(crate) const BRANCHES: u16 = 4;

/// Dense layers with fewer steps need all of them in a row, so they get one branch (docs/reference/RESULTS.md).
const LONG_RUN_STEPS: u64 = 12_000;

/// Convolutions with fewer epochs get one branch, too. The `images` recipe never chooses fewer.
pub(super) const LONG_RUN_EPOCHS: u64 = 14;

impl SpecBuilder {
    /// The unchecked spec for `samples` training samples of `input` values. It names no data set yet.
    pub(in crate::spec) fn with_defaults(
        &self,
        input: usize,
        classes: usize,
        samples: u32,
    ) -> Spec {
        let has_byte_labels = self.classes.unwrap_or(classes) <= BYTE_CLASSES;
        let objective = self.objective.unwrap_or(if has_byte_labels && !self.has_goodness_head() {
            DEFAULT.objective
        } else {
            Objective::Softmax
        });
        let optimizer = self.optimizer.unwrap_or(DEFAULT.optimizer);
        let layers = self.layers.clone().unwrap_or_else(|| layers(input));
        let layers = layers.with_contrast(self.contrast());
        let mut network = NetworkSpec::default_for(objective, optimizer, layers, classes);
        self.write_to(&mut network);
        network.objective = objective;
        if let Some(tuned) = self.tuned {
            network.layers = network.layers.with_pretrained(tuned);
        }

        // The plain recipe has no quantization.
        let is_plain = self.recipe == Some(crate::spec::Preset::Digits) && self.tune != Some(true);
        let is_dense = !network.layers.is_convolutional();
        let usual = if is_plain || is_dense { Precision::F32 } else { Precision::I8 };
        network.layers = network.layers.bare().with_products(self.products.unwrap_or(usual));
        network.layers = network.layers.with_factored_moments(self.factored_moments == Some(true));
        network.layers = network.layers.with_contrast(self.contrast());

        network.batch_size = self.batch_size_or(DEFAULT.batch_size, samples);
        let batch_size = network.batch_size.max(1) as u64;
        if self.epoch_steps.is_none() && !self.is_federated() {
            network.steps_per_epoch = u64::from(samples) / batch_size;
        }

        let epochs = self.epochs.unwrap_or(DEFAULT.epochs);
        network.steps = epochs.saturating_mul(network.steps_per_epoch);
        let chapter_steps = self
            .chapter_steps
            .unwrap_or_else(|| chapter_steps(network.steps_per_epoch, batch_size));

        let activations = self.activations_for(objective);
        let (mut branches, mut delta) = self.sharing(objective, chapter_steps);
        // Federated runs need a branch for each machine, however short they are.
        if objective == Objective::Softmax && !self.is_federated() {
            let is_short =
                if is_dense { network.steps < LONG_RUN_STEPS } else { epochs < LONG_RUN_EPOCHS };
            if is_short {
                branches = 1;
            }
            // With one branch little travels, and half a byte costs 0.1 to 0.2 points in short runs.
            let is_merged = self.branches.unwrap_or(branches) > 1;
            if delta == Delta::U8 && is_dense && is_merged {
                delta = Delta::U4;
            }
        }

        network.branches = self.branches.unwrap_or(branches);
        network.delta = self.delta.unwrap_or(delta);
        network.lr = self.lr.unwrap_or(network.lr * network.lr_scale(network.branches));
        Spec {
            format: SPEC_FORMAT,
            data: String::new(),
            form: SampleForm::default(),
            placement: self.placement.unwrap_or(DEFAULT.placement),
            activations,
            classifier: self.classifier.unwrap_or(DEFAULT.classifier),
            epochs,
            chapter_steps,
            network,
            rounding: Rounding::USUAL,
            start: None,
        }
    }

    pub(in crate::spec) fn contrast(&self) -> Contrast {
        let mut contrast = Contrast::default();
        contrast.goodness = self.goodness.unwrap_or(contrast.goodness);
        contrast.loss = self.loss.unwrap_or(contrast.loss);
        contrast.threshold = self.threshold.unwrap_or(contrast.threshold);
        contrast.scale = self.goodness_scale.unwrap_or(contrast.scale);
        contrast.negative_data = self.negative_data.unwrap_or(contrast.negative_data);
        contrast.goodness_head = self.has_goodness_head();
        contrast
    }

    /// Which settings of the goodness objective's variants are given, in the order of [`Contrast`]'s fields.
    pub(crate) fn given_variant(&self) -> [bool; 5] {
        let [given @ .., _goodness_head] = self.variant_settings().map(|(_, is_set)| is_set);
        given
    }

    /// Federated peers must agree on a spec, so their numbers of samples do not cap the default.
    pub(super) fn batch_size_or(&self, usual: usize, samples: u32) -> usize {
        let default = if self.is_federated() { usual } else { usual.min(samples as usize) };
        self.batch_size.unwrap_or(default)
    }

    /// A federated peer may take over in mid-chapter, and then recomputes the activations from its own
    /// data. With softmax it trains whole branches instead.
    fn activations_for(&self, objective: Objective) -> ActivationKind {
        let recomputes = self.is_federated() && objective != Objective::Softmax;
        let default = if recomputes { ActivationKind::Refreshed } else { ActivationKind::Online };
        self.activations.unwrap_or(default)
    }

    /// The branches and the encoding of changes for a run of any length and layers. Version 0.1.0 always used them.
    pub(super) fn sharing(&self, objective: Objective, chapter_steps: u64) -> (u16, Delta) {
        let is_refreshed = self.activations_for(objective) == ActivationKind::Refreshed;
        (
            self.branches_for(objective, chapter_steps),
            if is_refreshed { Delta::F32 } else { Delta::U8 },
        )
    }

    /// Goodness loses too much accuracy by averaging, and refreshed activations send uncompressed changes.
    pub(super) fn branches_for(&self, objective: Objective, chapter_steps: u64) -> u16 {
        let splits = objective == Objective::Softmax
            && self.placement.unwrap_or(DEFAULT.placement).cuts(BRANCHES)
            && self.activations_for(objective) == ActivationKind::Online;
        let default = if splits { chapter_steps.clamp(1, BRANCHES.into()) as u16 } else { 1 };
        self.branches.unwrap_or(default)
    }
}

pub(super) fn layers(input: usize) -> Architecture {
    [&[input], &LAYERS[..]].concat().into()
}

/// The largest divisor of an epoch within [`CHAPTER_SAMPLES`], unless that is less than a third of them.
fn chapter_steps(steps_per_epoch: u64, batch_size: u64) -> u64 {
    let most = (CHAPTER_SAMPLES / batch_size).clamp(1, steps_per_epoch.max(1));
    (1..=most)
        .rev()
        .find(|steps| steps_per_epoch.is_multiple_of(*steps))
        .filter(|&steps| steps * 3 >= most)
        .unwrap_or(most)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Placement;

    #[test]
    fn only_online_softmax_has_several_branches() {
        let plain = Spec::builder;
        let softmax =
            |settings: SpecBuilder, steps| settings.branches_for(Objective::Softmax, steps);
        assert_eq!([200, 3, 0].map(|steps| softmax(plain(), steps)), [4, 3, 1]);
        assert_eq!(softmax(plain().activations(ActivationKind::Refreshed), 200), 1);
        assert_eq!(softmax(plain().placement(Placement::SingleLayer), 200), 1);
        assert_eq!(plain().branches_for(Objective::Goodness, 200), 1);
    }

    #[test]
    fn short_runs_have_one_branch() {
        let sharing = |settings: SpecBuilder| {
            let network =
                settings.objective(Objective::Softmax).with_defaults(784, 10, 60_000).network;
            (network.branches, network.delta)
        };
        let epochs = |epochs| Spec::builder().epochs(epochs);
        assert_eq!([19, 20].map(epochs).map(sharing), [(1, Delta::U8), (4, Delta::U4)]);
        assert_eq!(sharing(epochs(1).branches(2).delta(Delta::U8)), (2, Delta::U8));
        assert_eq!(sharing(epochs(1).placement(Placement::Federated)), (4, Delta::U8));
        let convolutions: Architecture = "1x28x28,8c3".parse().unwrap();
        let convolutions =
            [13, 14].map(|count| sharing(epochs(count).layers(convolutions.clone())));
        assert_eq!(convolutions, [(1, Delta::U8), (4, Delta::U8)]);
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
