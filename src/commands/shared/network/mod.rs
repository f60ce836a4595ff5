//! How commands reach peers and find their runs.

pub(crate) mod access;
pub(crate) mod config;
pub(crate) mod defaults;
pub(crate) mod http;
pub(crate) mod observer;
pub(crate) mod rendezvous;
pub(crate) mod run_discovery;
pub(crate) mod run_search;
pub(crate) mod runtime;
