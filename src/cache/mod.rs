//! The user's cache: files that can be made or fetched again.
//!
//! `files` says where each of them lies, and only `owned_files` deletes one that has been kept.

pub(crate) mod answers;
#[cfg(feature = "net")]
pub(crate) mod decoded;
pub(crate) mod features;
pub(crate) mod files;
mod journal_folder;
pub(crate) mod models;
pub(crate) mod outputs;
pub(crate) mod owned_files;
#[cfg(feature = "net")]
pub(crate) mod previews;
#[cfg(feature = "net")]
pub(crate) mod seen;
#[cfg(feature = "net")]
pub(crate) mod sets;

#[cfg(feature = "net")]
pub use sets::{Cache, CachedSet, SharingError};
