//! Reads a run's data from the user's files, through the caches.

mod read_cache;
mod run_files;
pub(crate) mod seen;

pub(crate) use read_cache::{forget_sets, read, read_photos, read_previews};
pub(crate) use run_files::{read_for, read_unseen, read_with_hints};
