//! How this machine reaches its peers.

pub(crate) mod defaults;
pub(crate) mod endpoint;
pub(crate) mod runtime;
