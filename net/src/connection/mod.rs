//! Listening, dialing, and the table of connected peers.
//!
//! `dialer` follows the schedules in `discovered_peers` and `static_addresses`. `connections`
//! checks greetings and maintains `peers`.

pub(crate) mod connections;
pub(crate) mod dialing;
pub(crate) mod fixed;
mod found;
pub(crate) mod listening;
mod pauses;
pub(crate) mod peers;
pub(crate) mod ports;
pub(crate) mod unreached;
