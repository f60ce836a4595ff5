//! Errors of reading, writing and assembling a model.

use crate::{backbone::FeaturesError, ff::NetworkError, spec::ForeignSpecError};

/// A model cannot be read, written or assembled.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ModelError {
    /// A shard's last checkpoint is missing.
    #[error(
        "shard {shard} (layer {layer}, part {index}) is missing: its last chapter is not trained yet \
         or nobody here holds it; let the run finish"
    )]
    Missing {
        /// The shard.
        shard: u16,
        /// Its layer.
        layer: usize,
        /// Its index in the layer.
        index: usize,
    },
    /// A shard's checkpoint does not match the spec.
    #[error("shard {shard}: {reason}")]
    Shard {
        /// The shard.
        shard: u16,
        /// The problem.
        reason: String,
    },
    /// The shards do not make a network.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// The file cannot be read or written.
    #[error("{path}: {source}")]
    Io {
        /// The file.
        path: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// The file is not a model of this program.
    #[error("{path}: not a model written by ffp2p: {reason}")]
    File {
        /// The file.
        path: String,
        /// The problem.
        reason: String,
    },
    /// The file's format can only be written.
    #[error(
        "{path}: ffp2p writes {form} for other programs and reads safetensors only; give the file that this one was \
         made from, or write one with `ffp2p export --out model.safetensors`"
    )]
    Form {
        /// The file.
        path: String,
        /// The format.
        form: &'static str,
    },
    /// The file is not this model's record of trainers.
    #[error(
        "--trained-by {path}: this is not what `ffp2p export --trained-by` wrote for this model: {reason}"
    )]
    TrainedBy {
        /// The file.
        path: String,
        /// The problem.
        reason: String,
    },
    /// This program cannot run the file's spec.
    #[error(transparent)]
    Spec(#[from] ForeignSpecError),
    /// The file must contain the backbone, which is not on this machine.
    #[error(transparent)]
    Features(#[from] FeaturesError),
    /// The result of a tuning may be its quick model, which is not in the cache.
    #[error(
        "this run needs its quick model, which is not on this machine; wait if it is still being fitted, or else the command that began the run makes it again"
    )]
    NoQuickModel,
    /// The quick model of a tuning cannot be fitted on this machine.
    #[error(
        "the quick model could not be fitted here; free some memory and join again, or begin the run with --compare false"
    )]
    QuickFit,
    /// A run cannot begin with the file's model, whose layers differ.
    #[error(
        "{path}: its layers are {its}, those of this run {wanted}; give --layers and --image-size as there, or leave \
         them out"
    )]
    Start {
        /// The file.
        path: String,
        /// The file's layers.
        its: String,
        /// The run's layers.
        wanted: String,
    },
    /// The tensors do not match the hash in the metadata.
    #[error("{path}: the tensors have hash {found}, the file says {said}; it is damaged")]
    Hash {
        /// The file.
        path: String,
        /// The hash of the tensors.
        found: String,
        /// The hash in the metadata.
        said: String,
    },
}
