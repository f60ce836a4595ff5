//! A machine's way from run to run, and the end of each: completion and shutdown.

pub(crate) mod completion;
#[doc(hidden)]
pub mod delivery;
#[cfg(test)]
mod office_tests;
#[doc(hidden)]
pub mod phases;
#[cfg(test)]
mod phases_tests;
#[doc(hidden)]
pub mod queue;
#[doc(hidden)]
pub mod requests;
#[doc(hidden)]
pub mod seats;
#[doc(hidden)]
pub mod selection;
pub(crate) mod shutdown;
#[doc(hidden)]
pub mod sweep;
#[doc(hidden)]
mod view;
