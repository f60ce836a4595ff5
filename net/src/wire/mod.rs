//! The wire formats.
//!
//! Rule: all input is untrusted. Decoders check lengths before allocating and return only validated values.

pub(crate) mod about;
pub(crate) mod frames;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub(crate) mod greeting;
pub(crate) mod heartbeats;
pub(crate) mod limits;
pub(crate) mod messages;
pub(crate) mod node_id;
#[cfg(test)]
pub(crate) mod pinned;
