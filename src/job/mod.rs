//! A job: the way from settings to a model. Start with `preparation.rs`.
//!
//! Rule: the commands, the page and programs all start their runs here, so equal settings give one model.

mod alone;
mod earlier_sweeps;
#[cfg(feature = "cli")]
mod kept_comparison;
mod networks;
mod options;
mod preparation;
mod run;
#[cfg(feature = "cli")]
pub(crate) mod session;
mod shared;
mod sweep;
mod sweep_grid;
mod sweep_notes;
mod unfinished;

use crate::{
    node::{JoinError, NodeError},
    train::TrainError,
};

#[cfg(feature = "cli")]
pub(crate) use kept_comparison::{compare_named, count_kept};
pub use options::Job;
#[cfg(feature = "cli")]
pub(crate) use preparation::check_out_room;
pub(crate) use preparation::{Mode, PreparedJob, check_out, invite_helpers};
pub(crate) use run::prepare_with_best_weights;
pub use sweep::Sweep;
#[cfg(feature = "cli")]
pub(crate) use sweep::{Ended, NO_TEST_SAMPLES, Venue};
#[cfg(feature = "cli")]
pub(crate) use sweep_grid::fit_grid;

/// Why a [`Job`] gave no model. Messages name the flags of the program.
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
    Start(JoinError),
    /// The training failed.
    #[error(transparent)]
    Train(TrainError),
    /// A [`JobControl`](crate::JobControl) or `ffp2p stop` has ended the job.
    #[error("{}", NodeError::Cancelled)]
    Cancelled,
}

impl From<JoinError> for JobError {
    fn from(error: JoinError) -> Self {
        if error.is_cancelled() { Self::Cancelled } else { Self::Start(error) }
    }
}

impl From<TrainError> for JobError {
    fn from(error: TrainError) -> Self {
        if matches!(error, TrainError::Interrupted) { Self::Cancelled } else { Self::Train(error) }
    }
}
