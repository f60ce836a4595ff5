//! What a user is told about a new run: its settings, its time, and what else to try.

pub(crate) mod pixels;
pub(crate) mod recipe;
