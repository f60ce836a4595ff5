//! Invariants, checked after every event and at the end.

pub(crate) mod facts;
pub(crate) mod final_checks;
pub(crate) mod watch;
