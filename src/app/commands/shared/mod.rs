//! Helpers that several commands use.

pub(crate) mod access;
pub(super) mod backbone;
pub(super) mod best_model;
pub(super) mod checks;
pub(crate) mod dry_run;
pub(crate) mod error;
pub(crate) mod event_sinks;
pub(crate) mod job;
pub(crate) mod kernel;
pub(crate) mod named_files;
pub(crate) mod network;
pub(crate) mod page;
pub(crate) mod run_notes;
pub(crate) mod signals;
pub(super) mod start_checks;
