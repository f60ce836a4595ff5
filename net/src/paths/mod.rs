//! Keeps each connection on the fastest link, as when a cable is plugged in during a run.
//!
//! Rule: the new connection is authenticated and open before the old one closes, so the peer never leaves the run.
//! Two machines with one link each measure nothing.

mod choice;
pub(crate) mod interfaces;
pub(crate) mod probe;
pub(crate) mod wireless;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ffp2p_proto::Hash;
use libp2p::PeerId;
use libp2p::core::ConnectedPoint;
use libp2p::swarm::ConnectionId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::address;
use crate::connection::peers::Peers;
use crate::io::Io;
use crate::io::transport::DIAL_TIMEOUT;
use choice::Choice;
use interfaces::Interfaces;
use probe::{Outcome, compare};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A machine with one LAN reads its interfaces this often, and when its addresses change. Reading takes 25 system calls.
const READ_INTERVAL: Duration = Duration::from_secs(10);

/// Delay of a measurement for the peer with the smaller id.
const FIRST_DELAY: Duration = Duration::from_secs(2);

/// The same for the other peer: both must not move at once.
const SECOND_DELAY: Duration = Duration::from_secs(9);

/// The stage of a move.
#[derive(Clone, Copy, Debug)]
enum Move {
    Decided(SocketAddr),
    /// The new connection, and when both sides have it or never will.
    Dialed(ConnectionId, Instant),
}

#[derive(Clone, Copy, Debug)]
struct Connection {
    id: ConnectionId,
    remote: IpAddr,
}

/// A finished comparison of two addresses of a peer.
#[derive(Clone, Copy, Debug)]
struct Probed {
    peer: PeerId,
    /// The address in use.
    from: SocketAddr,
    to: SocketAddr,
    outcome: Outcome,
}

/// The connections with one peer.
#[derive(Debug, Default)]
struct Route {
    /// The newest last.
    open: Vec<Connection>,
    choice: Choice,
    moving: Option<Move>,
}

impl Route {
    /// Takes the next step of a move.
    fn advance(&mut self, io: &mut Io, peer: PeerId, now: Instant) {
        match self.moving {
            // A third connection would be refused.
            Some(Move::Decided(_)) if self.open.len() > 1 => self.keep_only(io, self.open[0].id),
            Some(Move::Decided(to)) => {
                let dial = DialOpts::peer_id(peer)
                    .condition(PeerCondition::Always)
                    .addresses(vec![address::tcp(to)])
                    .build();
                let dialed = Move::Dialed(dial.connection_id(), now + DIAL_TIMEOUT);
                self.moving = io.swarm.dial(dial).ok().map(|()| dialed);
            }
            Some(Move::Dialed(new, settled)) if now >= settled => {
                self.keep_only(io, new);
                self.moving = None;
            }
            Some(Move::Dialed(..)) | None => {}
        }
    }

    /// Closes the other connections, if this one is open.
    fn keep_only(&self, io: &mut Io, kept: ConnectionId) {
        if self.open.iter().any(|open| open.id == kept) {
            for other in self.open.iter().filter(|open| open.id != kept) {
                io.swarm.close_connection(other.id);
            }
        }
    }
}

/// The routes to connected peers on other machines; bounded by the limit on connections.
#[derive(Debug, Default)]
pub(crate) struct Paths {
    routes: BTreeMap<PeerId, Route>,
    interfaces: Interfaces,
    /// When the interfaces were read; `None` if they have changed since.
    read: Option<Instant>,
    polled: Option<Instant>,
    /// One at a time, or they would measure each other.
    probe: JoinSet<Probed>,
}

impl Paths {
    /// Records a connection. Returns true if there are several links to the peer, which may be migrating.
    pub(crate) fn opened(&mut self, peer: PeerId, id: ConnectionId, at: &ConnectedPoint) -> bool {
        let ip = address::socket(at.get_remote_address()).map(|at| at.ip());
        let Some(ip) = ip.filter(|ip| !ip.is_loopback()) else { return false };
        let route = self.routes.entry(peer).or_default();
        route.open.push(Connection { id, remote: ip });
        self.interfaces.has_several_lans() || route.choice.has_second_adapter()
    }

    /// Whether this connection was dialed to move to another link.
    pub(crate) fn is_move(&self, peer: &PeerId, id: ConnectionId) -> bool {
        let moving = self.routes.get(peer).and_then(|route| route.moving);
        matches!(moving, Some(Move::Dialed(dialed, _)) if dialed == id)
    }

    pub(crate) fn closed(&mut self, id: ConnectionId) {
        self.routes.retain(|_, route| {
            route.open.retain(|open| open.id != id);
            !route.open.is_empty()
        });
    }

    pub(crate) fn addresses_changed(&mut self) {
        self.read = None;
    }

    /// Runs the probes and migrations that are due.
    /// Only the links within these `runs` are worth measuring.
    pub(crate) fn on_tick(&mut self, io: &mut Io, peers: &Peers, runs: &[Hash], now: Instant) {
        if self.routes.is_empty() || self.polled.is_some_and(|at| now < at + POLL_INTERVAL) {
            return;
        }
        self.polled = Some(now);
        let is_fresh = self.read.is_some_and(|at| now < at + READ_INTERVAL);
        if !is_fresh || self.interfaces.has_several_lans() {
            self.interfaces = Interfaces::read();
            self.read = Some(now);
        }
        let probed = self.probe.try_join_next().and_then(Result::ok);
        for (&id, peer) in peers.greeted() {
            let Some(route) = self.routes.get_mut(&id) else { continue };
            let Some(current) = route.open.last().map(|open| open.remote) else { continue };
            let all = peer.addresses().iter().filter_map(address::socket);
            let near: Vec<_> = all.filter(|at| self.interfaces.is_neighbour(at.ip())).collect();
            let delay = if *io.swarm.local_peer_id() < id { FIRST_DELAY } else { SECOND_DELAY };
            route.choice.update(&near, current, now + delay);
            if let Some(Probed { from, to, outcome, .. }) =
                probed.filter(|probed| probed.peer == id)
            {
                let pair = (from, to);
                let moves = route.choice.should_move(pair, outcome, now);
                tracing::info!(peer = %peer.key(), ?pair, ?outcome, moves, "links compared");
                route.moving = moves.then_some(Move::Decided(to));
            }
            route.advance(io, id, now);
            let has_second = route.choice.has_second_adapter();
            // Visitors leave soon, and a transfer of theirs is not worth interrupting.
            let stays = runs.iter().any(|run| peer.stays_in(*run));
            let is_idle = self.probe.is_empty() && route.moving.is_none();
            if stays
                && is_idle
                && (has_second || self.interfaces.has_several_lans())
                && let Some((from, to)) = route.choice.due(now)
            {
                let interfaces = self.interfaces.clone();
                self.probe.spawn(async move {
                    let outcome = compare(from, to, &interfaces, has_second && to.is_ipv4()).await;
                    Probed { peer: id, from, to, outcome: outcome.unwrap_or(Outcome::Unreachable) }
                });
            }
        }
    }
}
