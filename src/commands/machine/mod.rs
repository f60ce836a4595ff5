//! The commands that concern all of this user's work on this machine.

mod forget;
mod pause;

pub(super) use forget::forget;
pub(super) use pause::pause;
