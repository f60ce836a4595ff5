//! The limits of a spec, and the errors that name them.

/// The widest layer and the widest input.
pub(crate) const MAX_WIDTH: usize = 1 << 16;
/// Values of one sample's map: 16 MiB.
pub(crate) const MAX_MAP: usize = 1 << 22;
/// Values of a mini-batch's maps: 1 GiB.
pub(crate) const MAX_BATCH_MAP: usize = 1 << 28;
pub(crate) const MAX_LAYERS: usize = 256;
pub(crate) const MAX_BATCH: usize = 1 << 16;
/// Samples whose answers a checkpoint holds.
pub(crate) const MAX_VALIDATED: usize = 1 << 12;
/// The classes that a label can name.
pub(crate) const LABEL_CLASSES: usize = 1 << u16::BITS;
/// The limit for goodness, which needs a pass for each class and stores its labels as bytes.
pub(crate) const BYTE_CLASSES: usize = 1 << u8::BITS;
pub(crate) const MAX_DROPOUT: f32 = 0.9;
/// The square of the label strength must be finite.
pub(crate) const MAX_LABEL_STRENGTH: f32 = 1e6;
/// Logits divided by the temperature must be finite.
pub(crate) const MIN_TEMPERATURE: f32 = 1e-6;
/// The maximum number of branches per chapter.
pub const MAX_BRANCHES: u16 = 64;
pub(crate) const MAX_SHIFT: usize = 64;
pub(crate) const MAX_CUTOUT: usize = 128;
/// Three shifts, each also mirrored.
pub(crate) const MAX_VIEWS: u8 = 6;

/// Why a spec cannot be trained.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SpecError {
    /// Too few or too many layers.
    #[error("a network has an input and 1 to {MAX_LAYERS} layers, not {0} widths")]
    Layers(usize),
    /// A width out of range.
    #[error("a layer has 1 to {MAX_WIDTH} units, not {0}")]
    Width(usize),
    /// A convolution on a flat input.
    #[error(
        "a convolution reads a map: write the input as channels x height x width (3x32x32), and dense \
         layers last"
    )]
    NoMap,
    /// Pooling of a map with a single row or column.
    #[error("a map of {0} x {1} positions is too small for p2; leave it out there")]
    Pooled(usize, usize),
    /// A map that is too large.
    #[error(
        "a map has at most {MAX_MAP} values, and {MAX_BATCH_MAP} for a mini-batch; choose fewer channels, \
         more pooling or a smaller batch"
    )]
    Map,
    /// Convolutions with the goodness objective.
    #[error(
        "convolutions learn next to nothing from a label in their input; choose the objective softmax, and add \
         --goodness-head to let them learn from goodness"
    )]
    MapOfGoodness,
    /// A normalisation that does not suit the layers or the objective.
    #[error("{0}")]
    Norm(&'static str),
    /// Too few or too many classes.
    #[error(
        "there are at least 2 classes, and with goodness at most {BYTE_CLASSES}, not {0}; the objective softmax takes more"
    )]
    Classes(usize),
    /// No room for the label.
    #[error("an input of {input} values has no room for {classes} label slots")]
    LabelSlots {
        /// Width of the input.
        input: usize,
        /// Number of classes.
        classes: usize,
    },
    /// A width that is not a multiple of the number of shards.
    #[error("a layer of {width} units does not split into {shards} equal shards")]
    Shards {
        /// Width of the layer.
        width: usize,
        /// Number of shards.
        shards: usize,
    },
    /// An empty or a huge mini-batch.
    #[error("a mini-batch has 1 to {MAX_BATCH} samples, not {0}")]
    BatchSize(usize),
    /// A run or an epoch without steps.
    #[error("a run and its epochs have at least one step")]
    Steps,
    /// No branch, or too many.
    #[error("a chapter has 1 to {MAX_BRANCHES} branches, not {0}")]
    Branches(u16),
    /// Several branches with adaptive negatives.
    #[error(
        "with adaptive negatives a chapter has one branch: the labels that they are drawn from have no \
         mean"
    )]
    BranchesOfLabels,
    /// A shift that is too large.
    #[error("images are shifted by 0 to {MAX_SHIFT} pixels, not {0}")]
    Shift(usize),
    /// A cutout that is too large.
    #[error("squares of 0 to {MAX_CUTOUT} pixels a side are left out of images, not {0}")]
    Cutout(usize),
    /// A dropout rate that is too high.
    #[error("a share of 0 to {MAX_DROPOUT} of the units is left out, no more")]
    Dropout,
    /// A label strength that is too high.
    #[error("label_strength is 0 to {MAX_LABEL_STRENGTH}, no more")]
    LabelStrength,
    /// A setting's name, and the condition that it violates.
    #[error("{1}")]
    Alone(&'static str, &'static str),
    /// A number that is negative, infinite or NaN.
    #[error("{0} is a finite number, not below zero")]
    Number(&'static str),
    /// The goodness objective without wrong labels.
    #[error("the goodness objective needs negatives: choose adaptive, random or fixed")]
    NoNegatives,
    /// A temperature that is invalid or unused.
    #[error(
        "a temperature is a finite number of {MIN_TEMPERATURE} or more, and only adaptive negatives have one"
    )]
    Temperature,
    /// The goodness objective without labels.
    #[error("the goodness objective needs labels in its input: choose overlay or append")]
    NoLabels,
    /// A setting that the objective does not use.
    #[error("the softmax objective has no use for {0}; leave it out")]
    Unused(&'static str),
}

impl SpecError {
    /// Fails with the first violated row of a table of setting, advice and violation.
    pub(crate) fn check_all(rows: &[(&'static str, &'static str, bool)]) -> Result<(), Self> {
        match rows.iter().find(|(.., is_wrong)| *is_wrong) {
            Some((name, advice, _)) => Err(Self::Alone(name, advice)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LabelEmbedding, Negatives, NetworkSpec, Objective, Optimizer};

    #[test]
    fn settings_must_suit_the_objective() {
        let goodness = NetworkSpec::hinton(vec![20, 8], 4);
        let without = NetworkSpec { negatives: Negatives::None, ..goodness.clone() };
        assert_eq!(without.check(), Err(SpecError::NoNegatives));
        let without = NetworkSpec { label_embedding: LabelEmbedding::None, ..goodness.clone() };
        assert_eq!(without.check(), Err(SpecError::NoLabels));
        let append = LabelEmbedding::Append;
        let narrow = NetworkSpec { label_embedding: append, layers: [3, 8].into(), ..goodness };
        assert_eq!(narrow.check(), Ok(()), "appended slots replace no pixels");
        let softmax = NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, vec![3, 8], 4);
        assert_eq!(softmax.check(), Ok(()), "no label slots, so three pixels are enough");
        let bad = [
            NetworkSpec { negatives: Negatives::Random, ..softmax.clone() },
            NetworkSpec { label_embedding: LabelEmbedding::Append, ..softmax.clone() },
            NetworkSpec { label_strength: 1.0, ..softmax.clone() },
            NetworkSpec { peer_normalization: 0.03, ..softmax.clone() },
        ];
        assert!(bad.iter().all(|spec| matches!(spec.check(), Err(SpecError::Unused(_)))));
    }

    #[test]
    fn a_bad_spec_is_refused() {
        let good = NetworkSpec::hinton(vec![20, 8, 6], 4);
        let adaptive = NetworkSpec { negatives: Negatives::Adaptive, ..good.clone() };
        let warm = NetworkSpec { negative_temperature: 2.0, ..adaptive.clone() };
        assert_eq!(warm.check(), Ok(()));
        let bad = [
            NetworkSpec { layers: [20].into(), ..good.clone() },
            NetworkSpec { layers: [20, 0].into(), ..good.clone() },
            NetworkSpec { layers: [3, 8].into(), ..good.clone() },
            NetworkSpec { layers: [20, usize::MAX].into(), ..good.clone() },
            NetworkSpec { classes: 1, ..good.clone() },
            NetworkSpec { classes: 257, ..good.clone() },
            NetworkSpec { shards_per_layer: 0, ..good.clone() },
            NetworkSpec { shards_per_layer: 4, ..good.clone() },
            NetworkSpec { batch_size: 0, ..good.clone() },
            NetworkSpec { steps: 0, ..good.clone() },
            NetworkSpec { steps_per_epoch: 0, ..good.clone() },
            NetworkSpec { lr: f32::NAN, ..good.clone() },
            NetworkSpec { label_strength: -1.0, ..good.clone() },
            NetworkSpec { branches: 0, ..good.clone() },
            NetworkSpec { branches: 65, ..good.clone() },
            NetworkSpec { branches: 2, ..adaptive.clone() },
            NetworkSpec { shift: 65, ..good.clone() },
            NetworkSpec { cutout: 129, ..good.clone() },
            NetworkSpec { whiten: true, ..good.clone() },
            NetworkSpec { views: 2, ..good.clone() },
            NetworkSpec { negative_temperature: 2.0, ..good.clone() },
            NetworkSpec { negative_temperature: 0.0, ..adaptive.clone() },
            NetworkSpec { negative_temperature: f32::NAN, ..adaptive.clone() },
            NetworkSpec { negative_temperature: 1e-40, ..adaptive.clone() },
            NetworkSpec { label_strength: 1e30, ..good.clone() },
            NetworkSpec { head_lr: f32::INFINITY, ..good.clone() },
            NetworkSpec { peer_normalization: f32::NAN, ..good.clone() },
            NetworkSpec { dropout: 0.95, ..good.clone() },
        ];
        assert!(bad.iter().all(|spec| spec.check().is_err()));
    }
}
