//! Errors of loading a backbone and of computing features.

use std::path::PathBuf;

use crate::{
    data::{BackboneId, DataError, MAX_PHOTO_SIDE, PHOTO_SIDE, Source},
    env::Cancelled,
    text::{megabytes, shown_path},
};

/// Why there are no features.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FeaturesError {
    /// The photos cannot be read.
    #[error(transparent)]
    Data(DataError),
    /// The backbone is not in the cache.
    #[error("the pretrained network is not on this machine; {advice}")]
    Missing {
        /// The backbone.
        id: BackboneId,
        /// Which file to copy where.
        advice: String,
    },
    /// The file is not a backbone, or cannot be cached.
    #[error("--features {}: {reason}", shown_path(path))]
    File {
        /// The file.
        path: PathBuf,
        /// The problem and its fix.
        reason: String,
    },
    /// The samples are not images.
    #[error(
        "--features and --tune are for images, and these samples are rows of numbers; leave them out, or name a text encoder for free text"
    )]
    NotImages,
    /// An image size was given.
    #[error(
        "--image-size: the pretrained network has its own size; leave it out, or add --features none"
    )]
    ImageSize,
    /// The initial model reads other features.
    #[error("--features: the model of --init determines the features; leave it out")]
    Inherited,
    /// The initial model is not of the kind that `--tune` says.
    #[error(
        "--tune: only a tuned model can be tuned further, and it stays one; leave --tune or --init out"
    )]
    TuningInherited,
    /// The initial model sees photos in another way.
    #[error("--crop: a model goes on seeing photos as it did; leave --crop or --init out")]
    CropInherited,
    /// Tuning was asked for without a pretrained network.
    #[error("--tune starts from a pretrained network; leave --features none out")]
    NothingToTune,
    /// Tuning was asked for with a network that only runs frozen.
    #[error(
        "--tune: these features cannot be tuned; choose --features dinov2 or resnet18, or leave --tune out"
    )]
    NotTunable,
    /// Tuning was asked for at an impossible size.
    #[error(
        "--image-size {side}: with --tune, choose {} to {PHOTO_SIDE} for ResNet-18, or up to {MAX_PHOTO_SIDE} for a transformer; DINOv2 needs at least 42",
        BackboneId::MIN_SIDE
    )]
    TuningSide {
        /// The size that was given.
        side: usize,
    },
    /// The reduced photos or their features cannot be written.
    #[error("the samples cannot be kept: {0}")]
    Disk(String),
    /// The quick model of a tuning cannot be written.
    #[error(
        "the quick model cannot be cached ({0}); name a writable folder in XDG_CACHE_HOME, or add --compare false"
    )]
    QuickModel(String),
    /// A project's photos and the features of its contributors make no data set.
    #[error("{}: too few examples to train and to test on; add more to at least two classes", shown_path(.0))]
    TooFew(PathBuf),
    /// A photo disappeared or changed between listing and reading.
    #[error("{}: photos changed while they were read; run the command again when nothing edits them, or use a copy", shown_path(.0))]
    Changed(PathBuf),
    /// The pretrained network does not fit this machine.
    #[error("the pretrained network needs about {} of memory, and this machine has {} for it; close other programs, or choose smaller --features", megabytes(*needed), megabytes(*room))]
    #[non_exhaustive]
    NoMemory {
        /// An estimate, in bytes.
        needed: u64,
        /// The bytes that are left.
        room: u64,
    },
    /// A text encoder was named for samples without free text.
    #[error(
        "--features: this network reads text, and these samples have none; name a column with --text, or leave --features out"
    )]
    NoTexts,
    /// Tuning was asked for on text.
    #[error(
        "--tune is not supported for text; try a larger encoder instead, such as --features sentence-transformers/all-MiniLM-L12-v2 or FacebookAI/roberta-base"
    )]
    TextNotTunable,
    /// Free text was asked for together with this flag.
    #[error(
        "free text cannot be chosen together with {0}; leave that out, or --text and --features"
    )]
    TextConflict(&'static str),
    /// The disk or the memory is too full to download or import the pretrained network.
    #[error("this machine has no room for the pretrained network: {0}")]
    Shortage(String),
    /// The job was cancelled.
    #[error("{}", Cancelled)]
    Cancelled,
}

impl From<Cancelled> for FeaturesError {
    fn from(_: Cancelled) -> Self {
        Self::Cancelled
    }
}

impl From<DataError> for FeaturesError {
    fn from(error: DataError) -> Self {
        if error.is_cancelled() { Self::Cancelled } else { Self::Data(error) }
    }
}

impl FeaturesError {
    /// Whether the job was cancelled. No fallback may accept such an error.
    pub(crate) fn is_cancelled(&self) -> bool {
        matches!(self, Self::Cancelled) || matches!(self, Self::Data(error) if error.is_cancelled())
    }

    pub(super) fn disk(error: std::io::Error) -> Self {
        Self::Disk(error.to_string())
    }

    /// For a photo that was not found again.
    pub(super) fn changed(source: Option<&Source>) -> Self {
        match source {
            Some(Source::Folder { path }) => Self::Changed(path.clone()),
            _ => Self::Disk("their file has changed; run the command again".to_owned()),
        }
    }
}
