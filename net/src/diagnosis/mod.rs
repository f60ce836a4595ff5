//! The checks of `ffp2p doctor`: `examination` collects `facts`, and `findings` interprets them.

pub(crate) mod examination;
pub(crate) mod facts;
pub(crate) mod findings;
