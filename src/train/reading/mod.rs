//! Reads a run's data from the user's files, through the caches.

mod run_files;
mod sources;

pub(crate) use run_files::{read_for, read_unseen, read_with_hints, record_seen};
pub(crate) use sources::{read, read_photos, read_previews};
