//! Training on one machine: from settings to a run, from a run to a model, and how long that takes.

#[cfg(feature = "net")]
pub(crate) mod advice;
mod alone;
#[cfg(feature = "net")]
mod baseline;
pub mod bench;
mod checkpointer;
#[cfg(feature = "net")]
pub mod config;
#[cfg(feature = "net")]
pub(crate) mod cross_validation;
pub mod diverged;
pub(crate) mod random_starts;
#[cfg(feature = "net")]
pub(crate) mod reading;
pub mod schedule;
#[cfg(feature = "net")]
mod selection;
pub mod sequential;
pub mod sim;

pub(crate) use alone::train_and_store;
pub use alone::{TrainError, TrainOptions, train};
