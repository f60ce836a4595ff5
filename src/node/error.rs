//! Errors that stop a node.

use crate::{
    data::{BatchSizeError, LostSampleError},
    model::ModelError,
    store::StoreError,
    train::diverged::Diverged,
};

/// Maximum nodes that train one run.
pub(crate) const MAX_MACHINES: usize = 64;

/// The reason why a node failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The network cannot be used.
    #[error(transparent)]
    Network(#[from] ffp2p_net::StartError),
    /// The data set and the spec do not fit.
    #[error(transparent)]
    Schedule(#[from] BatchSizeError),
    /// A sample cannot be read.
    #[error(transparent)]
    Sample(#[from] LostSampleError),
    /// The store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The trained model cannot be assembled or written.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// Training diverged.
    #[error(transparent)]
    Diverged(#[from] Diverged),
    /// The run is complete, but its model is in no file, no store and no other node.
    #[error(
        "the trained model is kept nowhere: no folder could be written; train again with --out FILE"
    )]
    Nowhere,
    /// The run has reached its node limit.
    #[error(
        "this run is full: it takes up to {MAX_MACHINES} machines; join when one has left, or get its model with `ffp2p export --wait --out FILE`"
    )]
    Full,
    /// The trainer thread could not be spawned.
    #[error("no thread to train on: {0}")]
    NoThread(#[source] std::io::Error),
    /// A part of the node stopped working.
    #[error("the {0} stopped; start the node again")]
    Stopped(&'static str),
    /// A thread or a task of the node panicked.
    #[error("the {0} failed, which is a bug in ffp2p; start the node again")]
    Panicked(&'static str),
    /// Peers cannot share a run of this spec.
    #[error(transparent)]
    Spec(crate::spec::SpecError),
    /// The job was cancelled before it had a model.
    #[error("the job was cancelled; start it again to resume it")]
    Cancelled,
}
