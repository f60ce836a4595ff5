//! Persistent checkpoints: stores, each locked by one process, and the user's state directory.
//!
//! Rule: a checkpoint counts as stored only once it would survive a power cut. Only its owner or
//! the user deletes it, apart from the bound in `kept::helped`.

#[cfg(feature = "net")]
mod audience;
mod database_file;
mod disk;
#[cfg(test)]
pub(crate) mod disk_tests;
mod error;
mod files;
#[cfg(feature = "net")]
pub(crate) mod kept;
pub(crate) mod ledger;
mod origin;
pub(crate) mod outputs;
pub(crate) mod quick_model;
pub(crate) mod seal;
mod state_dir;
mod writer;

#[cfg(feature = "net")]
pub(crate) use audience::Audience;
pub use disk::Disk;
pub use error::{Durability, StoreError};
#[cfg(feature = "cli")]
pub(crate) use files::check_store;
pub(crate) use files::read_blob;
#[cfg(feature = "net")]
pub(crate) use files::run_folder;
pub(crate) use origin::{Origin, Untrained, other_version};
pub use state_dir::{KeptRun, StateDir, StoreUser};
pub(crate) use writer::Writer;
