//! Observations about this machine and nearby nodes.

use std::net::{IpAddr, SocketAddr};

use crate::address::is_link_local;
use crate::discovery::report::Met;

/// An address of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// The name of its interface.
    pub name: String,
    /// The address.
    pub ip: IpAddr,
    /// The subnet's prefix length.
    pub prefix: u8,
}

/// A node that connected during the examination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Neighbour {
    /// Its greeting, and how it connected.
    pub met: Met,
    /// The result of dialing its port; `None` if its address is unknown.
    pub port: Option<Result<(), String>>,
}

/// A node's listen address. Link-local addresses are skipped, because their interface is unknown.
pub(super) fn port_of(met: &Met) -> Option<SocketAddr> {
    met.listens.iter().copied().find(|at| !is_link_local(at.ip()))
}
