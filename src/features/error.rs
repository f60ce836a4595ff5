//! Errors of loading a backbone and of computing features.

use std::path::PathBuf;

use crate::{
    data::{BackboneId, DataError},
    text::shown_path,
};

/// Why there are no features.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FeaturesError {
    /// The photos cannot be read.
    #[error(transparent)]
    Data(#[from] DataError),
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
    #[error("--features is for images, and these samples are rows of numbers; leave it out")]
    NotImages,
    /// An image size was given.
    #[error(
        "--image-size: the pretrained network has its own size; leave it out, or add --features none"
    )]
    ImageSize,
    /// The initial model reads other features.
    #[error("--features: the model of --init determines the features; leave it out")]
    Inherited,
    /// A photo disappeared or changed between listing and reading.
    #[error("{}: a photo changed while it was read; run the command again", shown_path(.0))]
    Changed(PathBuf),
}
