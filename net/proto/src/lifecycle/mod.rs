//! A machine's way from run to run, and the end of each: completion and shutdown.

pub(crate) mod completion;
pub mod delivery;
#[cfg(test)]
mod office_tests;
pub mod phases;
#[cfg(test)]
mod phases_tests;
pub mod queue;
pub mod requests;
pub mod seats;
pub mod selection;
pub(crate) mod shutdown;
pub mod sweep;
mod view;
