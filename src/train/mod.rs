//! Training on one machine: from settings to a run, from a run to a model, and how long that takes.

#[cfg(feature = "net")]
pub(crate) mod advice;
mod alone;
pub mod bench;
mod checkpointer;
#[cfg(feature = "net")]
pub mod config;
pub mod diverged;
#[cfg(feature = "net")]
pub(crate) mod fault;
#[cfg(feature = "net")]
pub(crate) mod memory;
#[cfg(feature = "net")]
pub(crate) mod prepare;
pub(crate) mod random_starts;
#[cfg(feature = "net")]
pub(crate) mod recompute;
pub mod schedule;
pub mod sequential;
pub mod sim;

pub use alone::{TrainError, TrainOptions, train};
pub(crate) use alone::{train_and_store, train_in};
