//! Errors of building or decoding a spec.

use ffp2p_proto::MAX_SHARDS;

use super::bounds::{
    MAX_EPOCH_STEPS, MAX_EPOCHS, MAX_EXTRA_LAG, MAX_SPEC_BYTES, MAX_WEIGHTS, SPEC_FORMAT,
};
use crate::{data::MAX_CLASSES, ff, ff::LinearProbe, text::megabytes};

/// An invalid setting.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{setting}{}{value}: {problem}", if value.is_empty() { "" } else { " " })]
pub struct SpecError {
    /// The setting, by the name of its method in [`SpecBuilder`](super::SpecBuilder), or `data`.
    pub setting: &'static str,
    /// Its value; empty if none was given.
    pub value: String,
    /// The problem.
    pub problem: Problem,
}

/// Why a setting is invalid.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// No epoch, or too many.
    #[error("choose 1 to {MAX_EPOCHS}")]
    Epochs,
    /// An empty mini-batch, or one larger than the training set.
    #[error("choose 1 to {samples} (the number of training samples)")]
    BatchSize {
        /// Size of the training set.
        samples: u32,
    },
    /// `epoch_steps` in a run that is not federated.
    #[error(
        "an epoch is a pass over the training samples, unless the placement is federated; leave it out"
    )]
    EpochStepsUnused,
    /// An epoch without steps, or with too many.
    #[error("choose 1 to {MAX_EPOCH_STEPS}")]
    EpochSteps,
    /// A chapter without steps, or longer than an epoch.
    #[error("choose 1 to {steps_per_epoch}, the steps of an epoch")]
    ChapterSteps {
        /// Steps per epoch.
        steps_per_epoch: u64,
    },
    /// More branches than a chapter has steps.
    #[error("choose 1 to {steps}, the steps of a chapter, or longer chapters with --chapter-steps")]
    BranchSteps {
        /// Steps per chapter.
        steps: u64,
    },
    /// Branches with a placement that does not support them.
    #[error(
        "only the placements all-layers and federated cut chapters into branches; choose one of them"
    )]
    BranchPlacement,
    /// Rounded changes with refreshed activations, in a placement by shards.
    #[error("refreshed activations need f32, or the placement all-layers")]
    RefreshedDelta,
    /// Fewer classes than the data have, or too many.
    #[error("choose {least} to {MAX_CLASSES}: the data have {least} classes")]
    Classes {
        /// The classes of the data.
        least: usize,
    },
    /// An input layer that does not match the data.
    #[error("they must begin with {input}, the shape of a sample, or with `auto`")]
    Input {
        /// The width or shape of a sample, as it is typed.
        input: String,
    },
    /// A shift that moves images out of sight.
    #[error("choose less than {side}, the smaller side of an image")]
    Shift {
        /// The smaller side of an image, pixels.
        side: usize,
    },
    /// A cutout that covers the whole image.
    #[error("choose less than {side}, the smaller side of an image")]
    Cutout {
        /// The smaller side of an image, pixels.
        side: usize,
    },
    /// Too many shards in all.
    #[error(
        "{found} shards (layers times shards of a layer, plus one with adaptive negatives) are more than {MAX_SHARDS}"
    )]
    Shards {
        /// Shards in all.
        found: usize,
    },
    /// Too many weights.
    #[error("more than {MAX_WEIGHTS} weights")]
    Weights,
    /// A network that cannot be trained.
    #[error(transparent)]
    Network(#[from] ff::SpecError),
    /// A classifier that the objective does not train.
    #[error("the softmax objective and hybrids have no goodness classifier; leave it out")]
    NoGoodness,
    /// Adaptive negatives in a federated run.
    #[error(
        "the network's answer for each sample would have to go to the peers that train later \
         chapters, and nothing about a sample leaves a peer; choose random or fixed"
    )]
    PrivateNegatives,
    /// Online activations in a federated run that does not merge chapters.
    #[error(
        "a peer that takes over computes the activations again, from its own data; choose refreshed, or --delta u8"
    )]
    PrivateActivations,
    /// A spec too long to be sent.
    #[error(
        "the names of its classes, columns and categories take more than {} MiB; shorten them, or use fewer columns",
        MAX_SPEC_BYTES >> 20
    )]
    ClassNames,
    /// Two settings that contradict each other.
    #[error("--contrast-normalization removes the brightness; give only one of the two")]
    Brightness,
    /// A set of pixels where features were asked for, or the reverse.
    #[error(
        "the data set does not match this; `features::extract` computes the features of images"
    )]
    Features,
    /// `tune` does not match the data set.
    #[error(
        "the data set does not match this; `RunConfig::check` prepares photos and pretrained weights"
    )]
    Tune,
    /// The photos were not prepared as `crop` asks.
    #[error(
        "only photos for a pretrained network can be used whole; leave it out, or add --features resnet18"
    )]
    Crop,
    /// Columns to ignore that are inputs, or data without columns.
    #[error("it needs a table that is read anew, so neither images nor --init; leave it out")]
    Ignore,
    /// A setting of tuning in another run.
    #[error("it needs --tune")]
    NeedsTune,
    /// Other layers than those of the pretrained network.
    #[error(
        "--tune trains a whole pretrained network; leave it out, or write 3x{side}x{side},64r,128r,256r,512r for ResNet-18, or a transformer's width three times as in 384g or five times as in 384d"
    )]
    TunedLayers {
        /// The side of the photos.
        side: usize,
    },
    /// A setting for pixels in a run on features.
    #[error("this setting is for training on pixels; leave it out, or write --features none")]
    Pixels,
    /// A setting for images in a run on a table, or on other rows of numbers.
    #[error("this setting is for images, and these samples are rows of numbers; leave it out")]
    Rows,
    /// Batch normalisation of a single value.
    #[error(
        "--norm batch turns the values of a single sample into zeros, so nothing is learnt; choose 2 or more"
    )]
    BatchOfOne,
    /// Contrast normalisation of one or two values.
    #[error("it erases samples of one or two values; leave it out")]
    FewInputs,
    /// A label that covers every input.
    #[error("the label would cover every input; choose append")]
    HiddenInputs,
    /// A goodness classifier for a network that sees no label.
    #[error("the goodness classifier needs to see the label; choose more than 0")]
    NoLabel,
    /// A checkpoint or a change that no peer can fetch.
    #[error(
        "a checkpoint would have {}, and peers can fetch at most {}; {}, or train alone with `ffp2p train`",
        megabytes(*bytes),
        megabytes(*limit),
        shards.map_or_else(
            || "choose narrower layers, or ones that --shards can split".to_owned(),
            |shards| format!("split the layers with --shards {shards}")
        )
    )]
    LargeShard {
        /// Its length in bytes.
        bytes: u64,
        /// The most that a peer fetches.
        limit: u64,
        /// The least number of shards a layer that would do, if any.
        shards: Option<usize>,
    },
    /// An activation batch that no peer can fetch.
    #[error(
        "a layer's outputs for a batch would have {}, and peers can fetch at most {}; choose less, or more --shards",
        megabytes(*bytes),
        megabytes(*limit)
    )]
    LargeBatch {
        /// Its length in bytes.
        bytes: u64,
        /// The most that a peer fetches.
        limit: u64,
    },
    /// A first chapter with fewer steps than branches, or more than half a chapter.
    #[error("choose {least} (a step for each branch) to {most} (half a chapter)")]
    FirstChapterSteps {
        /// The branches.
        least: u64,
        /// Half the steps of a chapter.
        most: u64,
    },
    /// A short first chapter, where no chapter can be cut in two.
    #[error("the chapters are too short to be cut; leave it out, or raise --chapter-steps")]
    ChaptersTooShort,
    /// A lag without adaptive negatives.
    #[error("only adaptive negatives lag; leave it out, or add --negatives adaptive")]
    LagUnused,
    /// Too long a lag.
    #[error("choose 0 to {MAX_EXTRA_LAG}")]
    ExtraLag,
    /// Logit adjustment where it has no effect.
    #[error(
        "it needs --objective softmax, and neither --balance nor --placement federated; leave it out"
    )]
    AdjustLogits,
    /// A resolution that no network of the run has.
    #[error(
        "it needs photos and a transformer; choose a multiple of its patch size (14 for DINOv2, usually 16 for others) from 32 to 448, or leave it out"
    )]
    Resolution,
    /// The network cannot start from a linear probe.
    #[error(
        "it needs one unsharded layer on features, with three units a class and at most 4096, --norm batch and a linear head, and cannot be federated; leave it out"
    )]
    ProbeInit,
    /// No fit for the probe, or too many.
    #[error("choose 1 to {}", LinearProbe::MAX_FITS)]
    ProbeFits,
    /// A limit that leaves no training sample, or none of some class.
    #[error("choose 1 or more, and at least as many as there are classes")]
    Limit,
    /// A variant of Forward-Forward for a pretrained network.
    #[error("a tuning learns by its heads, not by goodness; leave out this flag or --tune")]
    TunedVariant,
    /// The data were read for another task.
    #[error("the data were read for another task; read them with this one")]
    Task,
    /// Several label columns, for another task than several labels.
    #[error(
        "several --target columns are for --task multilabel; name one column, or choose that task"
    )]
    SeveralTargets,
    /// A setting that only classification has.
    #[error(
        "it is for classes, and the task is {task}; leave it out, or give --task classification"
    )]
    #[non_exhaustive]
    ForClasses {
        /// As `--task` names it.
        task: String,
    },
}

/// Why bytes are not a spec that this program can run.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ForeignSpecError {
    /// Not a spec at all.
    #[error("its spec is unknown to this version of ffp2p: {0}")]
    Syntax(String),
    /// Unknown settings, or bytes that are not canonical.
    #[error(
        "its spec has settings that this version of ffp2p does not know: use the version that wrote it"
    )]
    Unknown,
    /// Another version of the mathematics.
    #[error("its spec has format {0}, this program knows {SPEC_FORMAT}; use the same version")]
    Format(u32),
    /// A network that cannot be trained.
    #[error(transparent)]
    Network(#[from] ff::SpecError),
    /// Branches or rounded changes that the placement or the chapter length does not allow.
    #[error(
        "the placement does not cut chapters into that many branches, or does not round what they change"
    )]
    Branches,
    /// A classifier that the objective does not train.
    #[error("the softmax objective has no goodness classifier")]
    Classifier,
    /// Settings that would reveal something about private samples.
    #[error(
        "with the federated placement, data are private, negatives not adaptive and, without branches, activations refreshed; no other placement has private data"
    )]
    Private,
    /// Numbers that do not fit together.
    #[error("the spec's epochs, chapters, shards, weights, images or classes are out of range")]
    Range,
}

/// Why a data set does not match a spec.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum UnfitError {
    /// The ids differ.
    #[error(
        "the run trains on another data set ({wanted}) than this one ({given}); name the same files, with the same --test-share. \
         To add other photos to a project, its host presses Invite others first"
    )]
    Data {
        /// The id of the data set.
        given: String,
        /// The id that the spec names.
        wanted: String,
    },
    /// The spec's settings are invalid for this data set.
    #[error("its data set does not fit: {0}")]
    Spec(SpecError),
    /// The spec describes its data set incorrectly.
    #[error("its spec does not match its data set")]
    Form,
}
