//! Sets the pace of multicast queries over IPv4.
//!
//! Every node answers every query to all, so one node asks for all that it is connected with, and rarely if they are many.
//! A newcomer does not wait for that: libp2p asks at its start, and on each new interface.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use tokio::time::Instant;

use crate::discovery::multicast::{GROUP_4, PORT, QUERY};

const MIN_PAUSE: Duration = Duration::from_secs(5);

const PAUSE_PER_PEER: Duration = Duration::from_millis(500);

/// Shorter than libp2p's own interval, which each answer restarts. That one is for when the asking node is on another network.
const MAX_PAUSE: Duration = Duration::from_secs(15);

const MAX_INTERFACES: usize = 128;

/// The pause between the multicasts of a node with this many peers.
pub(super) fn pause_among(peers: usize) -> Duration {
    PAUSE_PER_PEER.saturating_mul(peers as u32).clamp(MIN_PAUSE, MAX_PAUSE)
}

#[derive(Debug)]
pub(super) struct Querier {
    asked: Instant,
}

impl Querier {
    pub(super) fn new(now: Instant) -> Self {
        Self { asked: now }
    }

    /// Asks on every interface, unless the last query was within `pause`.
    pub(super) fn ask(&mut self, pause: Duration, now: Instant) {
        if now < self.asked + pause {
            return;
        }
        self.asked = now;
        let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let own = interfaces.iter().filter_map(|interface| match &interface.addr {
            if_addrs::IfAddr::V4(address) => Some(address.ip).filter(|ip| !ip.is_loopback()),
            if_addrs::IfAddr::V6(_) => None,
        });
        for ip in own.take(MAX_INTERFACES) {
            if let Err(error) = ask_from(ip) {
                tracing::debug!(%ip, "no multicast query is sent: {error}");
            }
        }
    }
}

/// The answers go to the group, where libp2p reads them.
fn ask_from(ip: Ipv4Addr) -> io::Result<()> {
    let socket = UdpSocket::bind((ip, 0))?;
    socket.set_nonblocking(true)?;
    socket.send_to(QUERY, (GROUP_4, PORT)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::behaviour::USUAL_QUERIES;

    #[test]
    fn a_larger_room_asks_less_often_but_before_each_node_would() {
        assert_eq!([0, 10, 20, 256].map(|peers| pause_among(peers).as_secs()), [5, 5, 10, 15]);
        let (interval, lifetime) = USUAL_QUERIES;
        assert!(MAX_PAUSE < interval && 2 * interval < lifetime);
    }
}
