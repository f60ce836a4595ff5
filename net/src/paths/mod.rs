//! Keeps each connection on the fastest link, as when a cable is plugged in during a run.
//!
//! Links of 1 Gbit/s and more count as equal.
//!
//! Rule: the new connection is authenticated and open before the old one closes, so the peer never leaves the run.
//! Two machines with one link each measure nothing.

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
use interfaces::Interfaces;
use probe::{Outcome, compare};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A machine with one LAN reads its interfaces this often, and when its addresses change. Reading takes 25 system calls.
const READ_INTERVAL: Duration = Duration::from_secs(10);

/// Delay of a measurement for the peer with the smaller id.
const FIRST_DELAY: Duration = Duration::from_secs(2);

/// Delay of a measurement for the peer with the larger id: both must not move at once.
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
    /// The running probe. There is one at a time, or they would measure each other.
    probe: JoinSet<Probed>,
}

impl Paths {
    /// Records a connection. Returns true if there are several links to the peer, which may be migrating.
    pub(crate) fn opened(&mut self, peer: PeerId, id: ConnectionId, at: &ConnectedPoint) -> bool {
        let Some(ip) = address::ip(at.get_remote_address()) else { return false };
        if ip.is_loopback() {
            return false;
        }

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

            if let Some(Probed { peer: probed, from, to, outcome }) = probed
                && probed == id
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

/// Maximum migrations per peer.
const MAX_MOVES: u32 = 8;

/// The first pause before an unreachable address is tried again.
const FIRST_RETRY: Duration = Duration::from_secs(4);

/// The longest pause before an unreachable address is tried again.
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// Times that differ by less than this, plus a quarter, count as equal.
const NOISE: Duration = Duration::from_millis(2);

#[derive(Debug)]
struct Path {
    /// When the path is probed next; `None` once it is compared with the current path.
    due: Option<Instant>,
    is_new: bool,
    failures: u32,
    /// Its best time so far. A path in use looks slower than it is.
    best: Duration,
}

/// Chooses which of a peer's addresses to probe, and whether to migrate there. Performs no I/O.
///
/// A link plugged in during the run wins unless it is slower. Any other link must be clearly faster.
#[derive(Debug, Default)]
struct Choice {
    paths: BTreeMap<SocketAddr, Path>,
    current: Option<IpAddr>,
    moves: u32,
}

impl Choice {
    /// Sets the peer's LAN addresses and the current one. Changes are probed after `due`.
    fn update(&mut self, addresses: &[SocketAddr], current: IpAddr, due: Instant) {
        let before = self.current.replace(current);
        let due = Some(due);
        self.paths.retain(|at, _| addresses.contains(at));
        for at in addresses {
            let path = self.paths.entry(*at).or_insert(Path {
                due,
                is_new: true,
                failures: 0,
                best: Duration::MAX,
            });
            if before != self.current {
                path.due = due;
                path.is_new = false;
            }
        }
    }

    /// Whether the peer has several IPv4 addresses in our LANs, as with Wi-Fi and a cable to one router.
    fn has_second_adapter(&self) -> bool {
        self.paths.keys().filter(|at| at.is_ipv4()).count() > 1
    }

    /// The address in use, and the one to compare it with now.
    fn due(&self, now: Instant) -> Option<(SocketAddr, SocketAddr)> {
        if self.moves >= MAX_MOVES {
            return None;
        }
        let current = self.current?;
        let due = self
            .paths
            .iter()
            .filter(|(at, path)| at.ip() != current && path.due.is_some_and(|due| due <= now));
        let (other, _) = due.min_by_key(|(_, path)| (path.failures, !path.is_new))?;
        Some((SocketAddr::new(current, other.port()), *other))
    }

    /// Records a probe's result. Returns whether to migrate.
    fn should_move(
        &mut self,
        (from, to): (SocketAddr, SocketAddr),
        outcome: Outcome,
        now: Instant,
    ) -> bool {
        if self.current != Some(from.ip()) {
            return false;
        }
        let Some(path) = self.paths.get_mut(&to) else { return false };

        path.due = None;
        if outcome == Outcome::Unreachable {
            // The peer's cable may be plugged in later.
            path.is_new = true;
            path.failures = path.failures.saturating_add(1);
            path.due = Some(now + FIRST_RETRY.saturating_mul(path.failures).min(LONGEST_RETRY));
        }

        let Outcome::Times { current, other } = outcome else { return false };
        let is_new = path.is_new;
        let current = self.best(from, current);
        let other = self.best(to, other);
        let wins = if is_new { !beats(current, other) } else { beats(other, current) };
        self.moves += u32::from(wins);
        wins
    }

    fn best(&mut self, at: SocketAddr, time: Duration) -> Duration {
        let Some(path) = self.paths.get_mut(&at) else { return time };
        path.best = path.best.min(time);
        path.best
    }
}

/// Whether `one` is clearly the shorter time.
fn beats(one: Duration, other: Duration) -> bool {
    one + one / 4 + NOISE < other
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses() -> [SocketAddr; 2] {
        ["10.0.1.2:1", "10.0.2.2:1"].map(|at| at.parse().unwrap())
    }

    fn times(current: u64, other: u64) -> Outcome {
        let [current, other] = [current, other].map(Duration::from_millis);
        Outcome::Times { current, other }
    }

    #[test]
    fn a_new_link_wins_a_tie_and_a_slower_one_never() {
        let all = addresses();
        let now = Instant::now();
        for (known, other, moves) in [(1, 21, true), (1, 40, false), (2, 19, false), (2, 5, true)] {
            let mut choice = Choice::default();
            choice.update(&all[..known], all[0].ip(), now);
            choice.update(&all, all[0].ip(), now);
            let pair = choice.due(now).unwrap();
            assert_eq!(choice.should_move(pair, times(20, other), now), moves, "{known} {other}");
            assert_eq!(choice.due(now + LONGEST_RETRY), None);
        }
    }

    #[test]
    fn a_dead_link_is_tried_again_and_load_does_not_undo_a_move() {
        let all = addresses();
        let now = Instant::now();
        let mut choice = Choice::default();
        choice.update(&all, all[0].ip(), now);
        assert!(!choice.should_move(all.into(), Outcome::Unreachable, now));
        assert_eq!((choice.due(now), choice.due(now + FIRST_RETRY)), (None, Some(all.into())));
        assert!(choice.should_move(all.into(), times(20, 5), now));
        choice.update(&all, all[1].ip(), now);
        assert!(!choice.should_move(choice.due(now).unwrap(), times(90, 20), now));
    }
}
