//! The end of a node's run: completion and shutdown.

pub(crate) mod completion;
pub(crate) mod shutdown;
