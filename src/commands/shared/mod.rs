//! Helpers that several commands use.

pub(super) mod backbone;
pub(super) mod checks;
pub(crate) mod error;
pub(crate) mod kernel;
pub(crate) mod naming;
pub(crate) mod network;
pub(crate) mod output;
pub(crate) mod own_program;
pub(crate) mod pretrained;
pub(crate) mod protocol_config;
pub(crate) mod run_choice;
pub(crate) mod signals;
pub(crate) mod storage;
