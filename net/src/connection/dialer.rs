//! Dials discovered peers and static addresses. The latest errors are kept for the search report.

use std::net::{IpAddr, SocketAddr};

use libp2p::core::transport::TransportError;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::access::refusal::{Rejection, rejection_in};
use crate::address::{self, Target};
use crate::connection::discovered_peers::DiscoveredPeers;
use crate::connection::peers::Peers;
use crate::connection::static_addresses::StaticAddresses;
use crate::connection::unreachable::{UnreachablePeer, Via};
use crate::error::unreached;
use crate::event::Event;
use crate::io::{Io, WorkResult};
use crate::paths::interfaces::Interfaces;

#[derive(Debug)]
pub(crate) struct Dialer {
    discovered: DiscoveredPeers,
    statics: StaticAddresses,
}

impl Dialer {
    pub(crate) fn new(own: PeerId) -> Self {
        Self { discovered: DiscoveredPeers::new(own), statics: StaticAddresses::new(own) }
    }

    /// Postpones dialing discovered peers until `begin`.
    pub(crate) fn begin_at(&mut self, begin: Instant) {
        self.discovered.begin_at(begin);
    }

    /// Adds an address that the user gave.
    pub(crate) fn add_given(&mut self, text: String, target: Target, now: Instant) {
        self.statics.add(text, target, false, now);
    }

    /// Adds an address that gets only a few attempts.
    pub(crate) fn add_remembered(&mut self, text: String, target: Target, now: Instant) {
        self.statics.add(text, target, true, now);
    }

    pub(crate) fn add_discovered(
        &mut self,
        peer: PeerId,
        via: Via,
        addresses: impl IntoIterator<Item = Multiaddr>,
        now: Instant,
    ) {
        self.discovered.add(peer, via, addresses, now);
    }

    /// Handles the expiry of an mDNS record.
    pub(crate) fn expired(&mut self, peer: &PeerId, address: Multiaddr) {
        self.discovered.expired(peer, address);
    }

    pub(crate) fn listening(&mut self, own_addresses: Vec<Multiaddr>) {
        self.discovered.listening(own_addresses);
        self.discovered.set_interfaces(Interfaces::read());
    }

    /// Blocks a refused peer. Returns false if it was already blocked.
    pub(crate) fn block(&mut self, peer: PeerId, why: &str, now: Instant) -> bool {
        self.statics.block(peer, why, now);
        self.discovered.block(peer)
    }

    /// Schedules a redial after a disconnect, unless the peer has left for good.
    pub(crate) fn gone(&mut self, peer: &PeerId, has_left: bool, now: Instant) {
        if has_left {
            self.discovered.forget(peer);
        } else {
            self.discovered.lost(peer, now);
        }
    }

    /// Starts every dial that is due.
    pub(crate) fn dial_due(&mut self, io: &mut Io, peers: &Peers, now: Instant) {
        for (id, _) in peers.greeted().filter(|(_, peer)| peer.presence().is_some()) {
            self.discovered.answered(id);
        }

        for (peer, addresses) in self.discovered.due(now, |peer| peers.contains(peer)) {
            let options = DialOpts::peer_id(peer)
                .condition(PeerCondition::DisconnectedAndNotDialing)
                .addresses(addresses)
                .build();
            if let Err(error) = io.swarm.dial(options) {
                tracing::debug!(%peer, "not dialed: {error}");
            }
        }

        for (index, target) in self.statics.due(now, |peer| peers.contains(peer)) {
            match target {
                Target::Address(address) => self.dial_static(io, peers, index, address),
                Target::Name(name) => {
                    let resolve =
                        async move { WorkResult::Resolved(index, address::resolve(&name).await) };
                    io.work.spawn(resolve);
                }
            }
        }
    }

    pub(crate) fn on_resolved(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        index: usize,
        addresses: Result<Vec<Multiaddr>, String>,
    ) {
        match addresses {
            Ok(addresses) => {
                if let Some(address) = self.statics.choose(index, &addresses) {
                    self.dial_static(io, peers, index, address);
                }
            }
            Err(error) => self.mark_failed(io, index, error),
        }
    }

    fn dial_static(&mut self, io: &mut Io, peers: &Peers, index: usize, address: Multiaddr) {
        let known = address
            .iter()
            .find_map(|part| if let Protocol::P2p(id) = part { Some(id) } else { None });

        // A peer would take a second connection as a sign that its first one is dead.
        let listener = known.or_else(|| {
            peers.iter().find(|(_, peer)| peer.addresses().contains(&address)).map(|(id, _)| *id)
        });
        if let Some(id) = listener
            && peers.contains(&id)
        {
            return self.statics.reached(index, id, Instant::now());
        }

        let options = match known {
            Some(id) => DialOpts::peer_id(id)
                .condition(PeerCondition::Always)
                .addresses(vec![address])
                .build(),
            None => DialOpts::unknown_peer_id().address(address).build(),
        };
        let connection = options.connection_id();
        self.statics.begun(connection, index);
        if let Err(error) = io.swarm.dial(options) {
            self.on_failed(io, peers, connection, known, &error);
        }
    }

    /// Records an inbound or outbound connection.
    pub(crate) fn on_established(&mut self, peer: PeerId, connection: ConnectionId, now: Instant) {
        if let Some(index) = self.statics.ended(connection) {
            self.statics.reached(index, peer, now);
        }
        self.discovered.connected(&peer);
    }

    /// Records a failed dial. Returns the peer if it was a discovered one and is not connected.
    pub(crate) fn on_failed(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        connection: ConnectionId,
        peer: Option<PeerId>,
        error: &DialError,
    ) -> Option<PeerId> {
        if let Some(index) = self.statics.ended(connection) {
            // The address is this node's own.
            if matches!(error, DialError::LocalPeerId { .. } | DialError::NoAddresses) {
                self.statics.mark_self(index);
            } else {
                self.mark_failed(io, index, cause(error));
            }
            return None;
        }

        let peer = peer.filter(|peer| !peers.contains(peer))?;
        tracing::debug!(%peer, "not reached: {}", cause(error));
        if let DialError::Transport(tried) = error {
            let why = tried.iter().map(|(at, error)| (at.clone(), unreached(error)));
            self.discovered.failed(&peer, why.collect());
        } else if let DialError::WrongPeerId { address, .. } = error {
            self.discovered.remove_address(&peer, address.clone());
        }
        Some(peer)
    }

    fn mark_failed(&mut self, io: &mut Io, index: usize, why: String) {
        if let Some(address) = self.statics.mark_failed(index, why.clone(), Instant::now()) {
            io.emit(Event::NotReached { address, why });
        }
    }

    pub(crate) fn given(&self) -> Vec<(String, Option<String>)> {
        self.statics.given()
    }

    pub(crate) fn remembered(&self) -> usize {
        self.statics.remembered()
    }

    pub(crate) fn unreached(&self) -> Vec<UnreachablePeer> {
        self.discovered.unreached()
    }

    pub(crate) fn ips_of(&self, peer: &PeerId) -> Vec<IpAddr> {
        self.discovered.ips_of(peer)
    }

    /// Dials a peer only rarely after a rejected handshake. It may yet be given the code.
    pub(crate) fn set_aside(&mut self, peer: PeerId, now: Instant) {
        self.discovered.set_aside(&peer, now);
    }

    /// Ends all pauses, because the room's code has changed.
    pub(crate) fn retry_now(&mut self, now: Instant) {
        self.discovered.retry_now(now);
        self.statics.retry_now(now);
    }
}

/// The address and reason, if the dial was rejected during the handshake.
pub(crate) fn rejection_at(error: &DialError) -> Option<(SocketAddr, Rejection)> {
    let DialError::Transport(tried) = error else { return None };
    tried.iter().find_map(|(at, error)| {
        let TransportError::Other(error) = error else { return None };
        Some((address::socket(at)?, rejection_in(error)?))
    })
}

/// The root cause of a failed dial, for the user.
fn cause(error: &DialError) -> String {
    if let DialError::WrongPeerId { obtained, .. } = error {
        return format!("another node is there now ({obtained}); leave /p2p/ID out");
    }
    if let DialError::Transport(tried) = error
        && let Some((_, last)) = tried.last()
    {
        return unreached(last);
    }
    unreached(error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::greeting::Greeting;

    fn address() -> Multiaddr {
        "/ip4/127.0.0.1/tcp/9".parse().unwrap()
    }

    #[tokio::test]
    async fn an_unreachable_peer_is_reported_and_a_stale_address_dropped() {
        let (mut io, _events) = Io::for_tests();
        let peer = PeerId::random();
        let now = Instant::now();
        let peers = Peers::new(Greeting::new("own", "lab"));
        let mut dialer = Dialer::new(PeerId::random());
        dialer.add_discovered(peer, Via::Mdns, [address()], now);
        let connection = ConnectionId::new_unchecked(7);
        let mut fail = |dialer: &mut Dialer, error| {
            dialer.on_failed(&mut io, &peers, connection, Some(peer), &error)
        };
        assert_eq!(fail(&mut dialer, DialError::Aborted), Some(peer));
        let elsewhere = DialError::WrongPeerId { obtained: PeerId::random(), address: address() };
        assert_eq!(fail(&mut dialer, elsewhere), Some(peer));
        dialer.add_discovered(peer, Via::Peer, [address()], now);
        assert!(dialer.unreached().is_empty());
    }

    #[tokio::test]
    async fn a_name_that_cannot_be_looked_up_is_reported_once() {
        let (mut io, mut events) = Io::for_tests();
        let peers = Peers::new(Greeting::new("own", "lab"));
        let mut dialer = Dialer::new(PeerId::random());
        dialer.add_given("lab:1".to_owned(), Target::Name("lab:1".to_owned()), Instant::now());
        for _ in 0..2 {
            dialer.on_resolved(&mut io, &peers, 0, Err("no such name".to_owned()));
        }
        let address = "lab:1".to_owned();
        let why = "no such name".to_owned();
        assert_eq!(events.try_recv(), Ok(Event::NotReached { address, why }));
        assert!(events.try_recv().is_err());
        assert_eq!(dialer.given()[0].1.as_deref(), Some("no such name"));
    }

    #[test]
    fn a_peer_id_mismatch_comes_with_advice() {
        let error = DialError::WrongPeerId { obtained: PeerId::random(), address: address() };
        assert!(cause(&error).contains("leave /p2p/ID out"));
    }
}
