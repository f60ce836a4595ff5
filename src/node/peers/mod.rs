//! Peer handling outside the state machine: announcements, a full run, joining machines, and other runs.

pub(super) mod announcement;
pub(super) mod bulletins;
pub(super) mod bundles;
pub(super) mod capacity;
pub(super) mod departure;
pub(super) mod other_runs;
pub(super) mod own_request;
