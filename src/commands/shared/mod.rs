//! Helpers that several commands use.

pub(crate) mod checks;
pub(crate) mod error;
pub(crate) mod naming;
pub(crate) mod network;
pub(crate) mod output;
pub(crate) mod protocol_config;
pub(crate) mod run_choice;
pub(crate) mod signals;
pub(crate) mod storage;
