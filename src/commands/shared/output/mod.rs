//! The event sinks of commands, and the notes that they add.

pub(crate) mod download_notes;
pub(crate) mod event_sinks;
pub(crate) mod pixel_notes;
pub(crate) mod progress_notes;
pub(crate) mod recipe_notes;
pub(crate) mod run_notes;
pub(crate) mod tuning_notes;
