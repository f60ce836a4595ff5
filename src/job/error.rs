//! Why a job gave no model.

use crate::{node::JoinError, train::TrainError};

/// Why a [`Job`](crate::Job) gave no model. Messages name the flags of the program.
///
/// ```
/// use ffp2p::{Event, Job, JobError};
///
/// let result = Job::new("no-such-folder").in_memory().train(|_: &Event| ());
/// assert!(matches!(result, Err(JobError::Start(_))));
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The data, a setting, the pretrained network, the store or the network cannot be used.
    #[error(transparent)]
    Start(#[from] JoinError),
    /// The training failed or was stopped.
    #[error(transparent)]
    Train(#[from] TrainError),
}
