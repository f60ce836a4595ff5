//! Attempts to connect that came to nothing, in either direction, and nodes that are not what they say.
//!
//! Rule: each cause is told once for each address, and kept for the report.

use std::net::IpAddr;

use libp2p::core::ConnectedPoint;
use libp2p::core::transport::TransportError;
use libp2p::swarm::{ConnectionId, DialError, ListenError};
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::address;
use crate::connection::dialing::kept_out_at;
use crate::dispatch::Duties;
use crate::door::kept_out::{KeptOut, kept_out};
use crate::door::refusal::Refusal;
use crate::event::Event;

impl Duties {
    /// Takes in the end of an attempt of ours.
    pub(crate) fn on_dial_failed(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        error: &DialError,
    ) {
        let peers = self.connections.peers();
        let failed = self.dialer.on_failed(&mut self.io, peers, connection, peer, error);
        failed.into_iter().for_each(|peer| self.discovery.unreachable(peer));
        let Some((at, why)) = kept_out_at(error) else { return };
        match failed {
            Some(peer) => {
                let ips = self.dialer.ips_of(&peer);
                self.dialer.give_up(peer);
                self.on_kept_out(&[&ips[..], &[at.ip()]].concat(), at.to_string(), why);
            }
            // The user gave the address, and was told.
            None => drop(self.search.refused(&[at.ip()], at.to_string(), &Refusal::Door(why))),
        }
    }

    /// Notes that a node and this one do not let each other in.
    fn on_kept_out(&mut self, ips: &[IpAddr], at: String, why: KeptOut) {
        if self.search.refused(ips, at.clone(), &Refusal::Door(why)) {
            tracing::info!(at, "kept out: {why}");
            self.io.emit(Event::KeptOut { at, why });
        }
    }

    /// Takes in the end of an attempt of somebody else's.
    pub(crate) fn on_incoming_failed(&mut self, from: &Multiaddr, error: &ListenError) {
        if let ListenError::Transport(TransportError::Other(error)) = error
            && let Some(why) = kept_out(error)
            && let Some(ip) = address::socket(from).map(|at| at.ip())
        {
            if why == KeptOut::HungUp {
                self.dropped.add(ip, Instant::now());
            } else {
                self.on_kept_out(&[ip], ip.to_string(), why);
            }
        }
    }

    /// Reports the nodes that dropped a connection and have not made another.
    pub(crate) fn report_dropped(&mut self, now: Instant) {
        for ip in self.dropped.take_due(now) {
            if !self.connections.peers().any_at(&ip) {
                self.on_kept_out(&[ip], ip.to_string(), KeptOut::HungUp);
            }
        }
    }

    /// Notes a node that has this machine's identity and is elsewhere.
    pub(crate) fn look_for_copy(&mut self, id: &PeerId, at: &ConnectedPoint) {
        let here = |ip: IpAddr| {
            let mut own = self.io.swarm.listeners().filter_map(address::socket);
            ip.is_loopback() || own.any(|own| own.ip() == ip)
        };
        let remote = address::socket(at.get_remote_address()).map(|at| at.ip());
        if self.siblings.take(id)
            && let Some(at) = remote.filter(|ip| !here(*ip))
            && self.search.copied(at)
        {
            self.io.emit(Event::CopiedIdentity { at });
        }
    }
}
