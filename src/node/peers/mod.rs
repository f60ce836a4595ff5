//! Peer handling outside the state machine: a full run, joining machines, and other runs.

pub(super) mod capacity;
pub(super) mod joiners;
pub(super) mod other_runs;
