//! Real nodes on the loopback interface.

#![allow(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod access;
mod discovery;
mod endpoint;
mod fetching;
mod gossip;
mod support;
