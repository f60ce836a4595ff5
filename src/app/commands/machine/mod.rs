//! The commands that concern all of this user's work on this machine.

mod forget;
mod pause;
mod remove_runs;

pub(super) use forget::forget;
pub(super) use forget::report_kept;
pub(super) use pause::pause;
pub(super) use remove_runs::remove_runs;
