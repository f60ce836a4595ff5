//! The commands that concern all of this user's work on this machine.

mod forget;
mod kept_files;
mod pause;
mod remove_runs;

pub(super) use forget::forget;
pub(super) use kept_files::report_kept;
pub(super) use pause::pause;
pub(super) use remove_runs::remove_runs;
