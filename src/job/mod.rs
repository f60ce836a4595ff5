//! A job: the way from settings to a model. Start with `preparation.rs`.
//!
//! Rule: the commands, the page and programs all start their runs here, so equal settings give one model.

mod alone;
mod checks;
mod error;
mod networks;
mod options;
mod preparation;
mod run;
#[cfg(feature = "cli")]
pub(crate) mod session;
mod shared;

pub(crate) use checks::check_out;
pub use error::JobError;
pub use options::Job;
pub(crate) use preparation::{Mode, PreparedJob, invite_helpers};
pub(crate) use run::prepare_with_best_weights;
