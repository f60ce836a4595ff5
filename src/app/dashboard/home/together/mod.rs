//! Several people on one project: its invitation, the guests' server, and this machine as a helper of others.
//!
//! Rule: nothing listens for guests or announces a project until its owner presses Invite.

mod guest_limits;
mod guests;
pub(super) mod helper;
pub(super) mod inviting;
pub(super) mod joining;
pub(super) mod open_invitation;
mod watching;

pub(crate) use inviting::reopen;
pub(crate) use watching::watch;
