//! A machine's way from run to run, and the end of each: completion and shutdown.

pub(crate) mod completion;
#[doc(hidden)]
pub mod phases;
#[cfg(test)]
mod phases_tests;
pub(crate) mod shutdown;
