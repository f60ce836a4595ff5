//! Sends unsolicited mDNS responses where libp2p does not answer queries. It accepts responses that it never asked for.
//!
//! Over IPv6, libp2p's mDNS uses only the default interface, which may be a container bridge. Over IPv4, it is silent
//! if another program holds its port.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::time::Duration;

use libp2p::{Multiaddr, PeerId};
use socket2::{Domain, Socket, Type};
use tokio::time::Instant;

use crate::address;
use crate::discovery::multicast::{GROUP_4, GROUP_6, PORT, is_port_taken};
use crate::paths::interfaces::Interfaces;

/// First pause between announcements; it doubles up to the room's.
const FIRST_PAUSE: Duration = Duration::from_millis(500);

/// A record lives for this many of the room's pauses, so that it survives a few lost announcements.
const LIFETIME: u32 = 4;

const MAX_INTERFACES: usize = 16;

/// Maximum addresses announced per interface.
const MAX_ANNOUNCED: usize = 4;

/// libp2p's mDNS service name.
const SERVICE: [&str; 3] = ["_p2p", "_udp", "local"];

#[derive(Debug)]
pub(crate) struct Announcer {
    peer: PeerId,
    /// `None` if IPv6 is unavailable.
    socket: Option<Socket>,
    /// Whether another program held the port when the node began. libp2p does not try again.
    is_deaf: bool,
    /// Interfaces on which the group is joined, so that libp2p's sockets receive their packets.
    joined: BTreeSet<u32>,
    due: Instant,
    pause: Duration,
}

impl Announcer {
    pub(crate) fn open(peer: PeerId, now: Instant) -> Self {
        let socket = Socket::new(Domain::IPV6, Type::DGRAM, None).ok().filter(|socket| {
            socket.set_nonblocking(true).is_ok() && socket.set_multicast_hops_v6(255).is_ok()
        });
        let is_deaf = is_port_taken(Ipv4Addr::UNSPECIFIED.into());
        Self { peer, socket, is_deaf, joined: BTreeSet::new(), due: now, pause: FIRST_PAUSE }
    }

    /// Announces our listen addresses, if that is due.
    pub(crate) fn announce<'a>(
        &mut self,
        here: impl Iterator<Item = &'a Multiaddr>,
        longest_pause: Duration,
        now: Instant,
    ) {
        // A node that has lost its peers must not wait as if it had many.
        self.due = self.due.min(now + longest_pause);
        if now < self.due {
            return;
        }
        self.due = now + self.pause;
        self.pause = (2 * self.pause).min(longest_pause);
        let ttl = LIFETIME * longest_pause.as_secs() as u32;
        let here: Vec<_> = here.filter_map(address::socket).collect();
        for (index, own) in Interfaces::read().links().into_iter().take(MAX_INTERFACES) {
            let (ipv4, ipv6): (Vec<_>, Vec<_>) =
                here.iter().filter(|at| own.contains(&at.ip())).partition(|at| at.is_ipv4());
            let joins = own.iter().any(IpAddr::is_ipv6);
            let sent = if joins { self.announce_by_ipv6(index, &ipv6, ttl) } else { Ok(()) };
            if let Err(error) = sent.and(self.announce_by_ipv4(&ipv4, ttl)) {
                tracing::debug!(index, "not announced: {error}");
            }
        }
    }

    fn announce_by_ipv6(&mut self, index: u32, here: &[&SocketAddr], ttl: u32) -> io::Result<()> {
        let Some(socket) = &self.socket else { return Ok(()) };
        if self.joined.insert(index) {
            socket.join_multicast_v6(&GROUP_6, index)?;
        }
        if here.is_empty() {
            return Ok(());
        }
        let to = SocketAddrV6::new(GROUP_6, PORT, 0, index);
        let announced = &here[..here.len().min(MAX_ANNOUNCED)];
        socket.send_to(&packet(self.peer, announced, ttl), &to.into()).map(drop)
    }

    /// The receiver takes the sender's address for the announced one, so each needs a socket of its own.
    fn announce_by_ipv4(&self, here: &[&SocketAddr], ttl: u32) -> io::Result<()> {
        let Some(at) = here.first().filter(|_| self.is_deaf) else { return Ok(()) };
        let socket = UdpSocket::bind((at.ip(), 0))?;
        socket.set_nonblocking(true)?;
        socket.send_to(&packet(self.peer, &[at], ttl), (GROUP_4, PORT)).map(drop)
    }
}

/// An mDNS response: one PTR record, and a TXT record per address.
fn packet(peer: PeerId, announced: &[&SocketAddr], ttl: u32) -> Vec<u8> {
    let id = peer.to_base58();
    let own = name(&[&id]);
    let mut packet = vec![0, 0, 0x84, 0, 0, 0, 0, 1, 0, 0, 0];
    packet.push(announced.len() as u8);
    record(&mut packet, &name(&SERVICE), [0, 12, 0, 1], ttl, &own);
    for at in announced {
        let text = format!("dnsaddr={}/p2p/{id}", address::tcp(**at));
        let mut data = vec![text.len() as u8];
        data.extend_from_slice(text.as_bytes());
        record(&mut packet, &own, [0, 16, 0x80, 1], ttl, &data);
    }
    packet
}

/// Appends a record; `kind` is its type and class.
fn record(packet: &mut Vec<u8>, name: &[u8], kind: [u8; 4], ttl: u32, data: &[u8]) {
    packet.extend_from_slice(name);
    packet.extend_from_slice(&kind);
    packet.extend_from_slice(&ttl.to_be_bytes());
    packet.extend_from_slice(&(data.len() as u16).to_be_bytes());
    packet.extend_from_slice(data);
}

/// Encodes a DNS name as length-prefixed labels.
fn name(parts: &[&str]) -> Vec<u8> {
    let mut name = Vec::new();
    for part in parts {
        name.push(part.len() as u8);
        name.extend_from_slice(part.as_bytes());
    }
    name.push(0);
    name
}

#[cfg(test)]
mod tests {
    use libp2p::identity::Keypair;

    use super::*;
    use crate::wire::pinned;

    #[test]
    fn the_bytes_of_an_announcement_are_pinned() {
        let peer = Keypair::ed25519_from_bytes([1; 32]).unwrap().public().to_peer_id();
        let at: SocketAddr = "[fd00::1]:4477".parse().unwrap();
        pinned::check("announcements.txt", &[("announcement", packet(peer, &[&at], 20))]);
    }

    #[test]
    fn the_longest_announcement_keeps_the_bounds_of_dns() {
        let peer = PeerId::random();
        let at: SocketAddr = "[2001:db8:ffff:ffff:ffff:ffff:ffff:ffff]:65535".parse().unwrap();
        let text = format!("dnsaddr={}/p2p/{}", address::tcp(at), peer.to_base58());
        assert!(text.len() <= 255 && peer.to_base58().len() < 64);
        let packet = packet(peer, &[&at; MAX_ANNOUNCED], 20);
        // Fits the minimum IPv6 MTU.
        assert!(packet.len() <= 1232, "{}", packet.len());
    }
}
