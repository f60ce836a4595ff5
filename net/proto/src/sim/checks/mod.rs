//! Invariants, checked after every event and at the end.

pub(crate) mod claims;
pub(crate) mod facts;
pub(crate) mod final_checks;
pub(crate) mod findings;
pub(crate) mod watch;
