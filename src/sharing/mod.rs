//! Shares data sets between peers, so that a new machine needs only the program.
//!
//! A set's id is the hash of its manifest, which lists the hashes of its pieces. Both are fetched
//! as ordinary blobs and cached.
//!
//! Rule: private data is never served. A fetched set is used only when it is complete and verified.

mod cache;
mod error;
mod fetch_log;
mod fetching;
mod model_file;
mod pieces;
mod read_cache;
mod run_files;
pub(crate) mod seen;
mod serving;

pub use cache::{Cache, CachedSet};
pub use error::SharingError;
pub(crate) use fetch_log::{FetchLog, Fetched};
pub(crate) use fetching::{Wanted, fetch};
pub(crate) use model_file::fetch_model;
#[cfg(feature = "net")]
pub(crate) use read_cache::forget_sets;
pub(crate) use read_cache::{read, read_photos, read_previews};
pub(crate) use run_files::{read_for, read_unseen, read_with_hints};
pub(crate) use serving::{Demand, Serving, manifest};
