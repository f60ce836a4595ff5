//! How commands open stores and find saved runs.

pub(crate) mod run_inputs;
pub(crate) mod run_summary;
pub(crate) mod saved_runs;
pub(crate) mod store_choice;
pub(crate) mod upgrades;
