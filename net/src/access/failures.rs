//! Reports failed handshakes and copied identities, once per address and cause.

use std::net::IpAddr;

use libp2p::core::ConnectedPoint;
use libp2p::core::transport::TransportError;
use libp2p::swarm::{ConnectionId, DialError, ListenError};
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use crate::access::refusal::Refusal;
use crate::access::rejection::{Rejection, rejection_in};
use crate::address;
use crate::connection::dialer::rejection_at;
use crate::dispatch::Duties;
use crate::event::Event;

impl Duties {
    pub(crate) fn on_dial_failed(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        error: &DialError,
    ) {
        let peers = self.connections.peers();
        let failed = self.dialer.on_failed(&mut self.io, peers, connection, peer, error);
        failed.into_iter().for_each(|peer| self.discovery.unreachable(peer));
        let Some((at, why)) = rejection_at(error) else { return };
        match failed {
            Some(peer) => {
                let ips = self.dialer.ips_of(&peer);
                self.dialer.give_up(peer);
                self.on_rejected(&[&ips[..], &[at.ip()]].concat(), at.to_string(), why);
            }
            // A `--peer` address: the dialer has already reported it.
            None => drop(self.search.refused(&[at.ip()], at.to_string(), &Refusal::Handshake(why))),
        }
    }

    fn on_rejected(&mut self, ips: &[IpAddr], at: String, why: Rejection) {
        if self.search.refused(ips, at.clone(), &Refusal::Handshake(why)) {
            tracing::info!(at, "kept out: {why}");
            self.io.emit(Event::KeptOut { at, why });
        }
    }

    pub(crate) fn on_incoming_failed(&mut self, from: &Multiaddr, error: &ListenError) {
        if let ListenError::Transport(TransportError::Other(error)) = error
            && let Some(why) = rejection_in(error)
            && let Some(ip) = address::socket(from).map(|at| at.ip())
        {
            if why == Rejection::HungUp {
                self.aborted.add(ip, Instant::now());
            } else {
                self.on_rejected(&[ip], ip.to_string(), why);
            }
        }
    }

    /// Reports nodes that aborted a handshake and have not connected since.
    pub(crate) fn report_aborted(&mut self, now: Instant) {
        for ip in self.aborted.take_due(now) {
            if !self.connections.peers().any_at(&ip) {
                self.on_rejected(&[ip], ip.to_string(), Rejection::HungUp);
            }
        }
    }

    /// Reports a node on another machine that has our identity.
    pub(crate) fn detect_copied_identity(&mut self, id: &PeerId, at: &ConnectedPoint) {
        let here = |ip: IpAddr| {
            let mut own = self.io.swarm.listeners().filter_map(address::socket);
            ip.is_loopback() || own.any(|own| own.ip() == ip)
        };
        let remote = address::socket(at.get_remote_address()).map(|at| at.ip());
        if self.certified.machine_of(id) == Some(self.nodes.machine())
            && let Some(at) = remote.filter(|ip| !here(*ip))
            && self.search.copied(at)
        {
            self.io.emit(Event::CopiedIdentity { at });
        }
    }
}
