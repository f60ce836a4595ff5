//! Why a request of the page fails, and how that is answered.

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use ffp2p_net::RoomError;
use serde_json::Value;
use tokio::task::spawn_blocking;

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
    /// A guest's link belongs to no open invitation.
    #[error("{0}")]
    Gone(String),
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

impl From<RoomError> for PageError {
    fn from(error: RoomError) -> Self {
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
        let kind = if matches!(error, JoinError::Features(_) | JoinError::Input(_)) {
            Self::Usage
        } else {
            Self::Failed
        };
        kind(error.to_string())
    }
}

/// The answer for an error.
pub(super) struct Refusal(PageError);

impl<E: Into<PageError>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = match self.0 {
            PageError::Usage(_) => StatusCode::BAD_REQUEST,
            PageError::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
            PageError::Gone(_) => StatusCode::GONE,
        };
        (status, format!("{}\n", self.0)).into_response()
    }
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, PageError> + Send + 'static,
) -> Result<T, Refusal> {
    Ok(spawn_blocking(work).await.map_err(failed)??)
}

pub(super) fn refused<T>(text: impl Into<String>) -> Result<T, PageError> {
    Err(PageError::Usage(text.into()))
}

pub(super) fn failed(error: impl ToString) -> PageError {
    PageError::Failed(error.to_string())
}

pub(super) fn as_json(value: &Value) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], value.to_string()).into_response()
}
