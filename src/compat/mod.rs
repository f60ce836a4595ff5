//! What exists only for earlier versions.

#[cfg(feature = "net")]
pub(crate) mod earlier_runs;
