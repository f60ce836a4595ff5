//! Why a run cannot be chosen, or its model cannot be had.

use crate::{model::ModelError, store::error::StoreError};

#[derive(Debug, thiserror::Error)]
pub(crate) enum KeptError {
    /// The name or the id is wrong.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Several(String),
    #[error("{0}")]
    NoRun(String),
    #[error("{0}")]
    Unfinished(String),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Model(#[from] ModelError),
}
