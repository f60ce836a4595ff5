//! Listening, dialing, and the table of connected peers.
//!
//! `dialer` follows the schedules in `discovered_peers` and `static_addresses`. `connections`
//! checks greetings and maintains `peers`.

mod backoff;
pub(crate) mod connections;
pub(crate) mod dialer;
mod discovered_peers;
pub(crate) mod listening;
pub(crate) mod peers;
pub(crate) mod ports;
pub(crate) mod remote_nodes;
pub(crate) mod static_addresses;
pub(crate) mod unreachable;
