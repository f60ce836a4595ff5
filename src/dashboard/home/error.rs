//! Why a request of the page fails.

use crate::{
    data::DataError, model::ModelError, node::JoinError, project::ProjectError,
    store::kept::KeptError,
};

#[derive(Debug, thiserror::Error)]
pub(crate) enum PageError {
    /// The request is at fault.
    #[error("{0}")]
    Usage(String),
    #[error("{0}")]
    Failed(String),
}

impl From<ProjectError> for PageError {
    fn from(error: ProjectError) -> Self {
        let kind =
            if matches!(error, ProjectError::Io { .. }) { Self::Failed } else { Self::Usage };
        kind(error.to_string())
    }
}

impl From<DataError> for PageError {
    fn from(error: DataError) -> Self {
        Self::Usage(error.to_string())
    }
}

impl From<KeptError> for PageError {
    fn from(error: KeptError) -> Self {
        Self::Usage(error.to_string())
    }
}

impl From<ModelError> for PageError {
    fn from(error: ModelError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<JoinError> for PageError {
    fn from(error: JoinError) -> Self {
        let kind = if matches!(error, JoinError::Features(_)) { Self::Usage } else { Self::Failed };
        kind(error.to_string())
    }
}
