//! Routes commands and network events to the node's duties.
//!
//! Each duty owns its state and gets anything else as arguments. Peers' requests go to [`Inbound`];
//! our requests and their answers go to [`Outbound`].

use std::collections::BTreeSet;
use std::time::Duration;

use ffp2p_proto::{Hash, NodeId};
use libp2p::core::ConnectedPoint;
use libp2p::swarm::{ConnectionId, SwarmEvent};
use libp2p::{Multiaddr, PeerId, gossipsub, identify, mdns, request_response};
use tokio::task::JoinError;
use tokio::time::Instant;

use crate::access::aborted_handshakes::AbortedHandshakes;
use crate::access::same_identity::SameIdentity;
use crate::address::{self, is_dialable};
use crate::connection::connections::{Connections, Introduction};
use crate::connection::dialer::Dialer;
use crate::connection::listening::{self, Listening};
use crate::connection::peers::Peer;
use crate::connection::unreachable::Via;
use crate::discovery::Discovery;
use crate::discovery::multicast::with_echo;
use crate::discovery::rendezvous::Entry;
use crate::discovery::report::Report;
use crate::discovery::search_log::SearchLog;
use crate::error::FetchError;
use crate::event::Event;
use crate::exchange::broadcasts::Broadcasts;
use crate::exchange::inbound::Inbound;
use crate::exchange::outbound::Outbound;
use crate::exchange::request_relay::RequestRelay;
use crate::handle::Command;
use crate::io::behaviour::BehaviourEvent;
use crate::io::ticker::TICK;
use crate::io::{Io, WorkResult};
use crate::paths::Paths;
use crate::wire::frames::{Answer, Request, RequestKind};
use crate::wire::messages::PeerAddresses;
use crate::wire::node_id::peer_id;

/// Interval of peer exchange.
const ASK_FOR_PEERS: Duration = Duration::from_secs(3);

/// Interval of saving the address book.
const SAVE_ADDRESSES: Duration = Duration::from_secs(10);

pub(crate) struct Duties {
    pub(crate) io: Io,
    pub(crate) listening: Listening,
    pub(crate) connections: Connections,
    pub(crate) dialer: Dialer,
    pub(crate) discovery: Discovery,
    pub(crate) search: SearchLog,
    pub(crate) same_identity: SameIdentity,
    pub(crate) aborted: AbortedHandshakes,
    pub(crate) paths: Paths,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) inbound: Inbound,
    pub(crate) outbound: Outbound,
    pub(crate) relay: RequestRelay,
}

impl Duties {
    /// Executes commands, batching the blob requests to each peer.
    pub(crate) fn on_commands(&mut self, batch: &mut Vec<Command>) {
        let mut sources = BTreeSet::new();
        for command in batch.drain(..) {
            if let Command::Fetch(_, from) = command {
                sources.insert(from);
            }
            self.on_command(command);
        }
        for from in sources {
            self.outbound.request_parts(&mut self.io, self.connections.peers(), from);
        }
    }

    fn on_command(&mut self, command: Command) {
        let io = &mut self.io;
        let peers = self.connections.peers();
        match command {
            Command::Broadcast(message) => self.broadcasts.publish(io, peers, &message),
            Command::Send(to, message) => self.outbound.send(io, peers, to, &message),
            Command::Fetch(blob, from) => self.outbound.fetch(io, peers, blob, from),
            Command::FetchSpec(from, run, reply) => {
                self.outbound.fetch_spec(io, peers, from, run, reply);
            }
            Command::AskAboutFile(from, kind, reply) => {
                self.outbound.ask_about_file(io, peers, from, kind, reply);
            }
            Command::ListPeers(reply) => drop(reply.send(peers.runs())),
            Command::ShareRequests(requests) => self.relay.share(requests),
            Command::SetArchive(archive) => self.inbound.set_archive(archive),
            Command::Disconnect(node) => {
                peer_id(node).into_iter().for_each(|id| self.close(id));
            }
            Command::Describe(progress) => self.inbound.describe(progress),
            Command::SetContribution(own) => self.inbound.set_contribution(own),
            Command::FetchContribution(from, reply) => {
                self.outbound.fetch_contribution(io, peers, from, reply);
            }
            Command::Post(bulletin) => self.inbound.post(bulletin),
            Command::FetchBulletin(from, to) => self.outbound.fetch_bulletin(io, peers, from, to),
            Command::Report(reply) => {
                let report = self.report();
                self.io.work.spawn_blocking(move || {
                    // The caller may have stopped waiting.
                    drop(reply.send(with_echo(report)));
                    WorkResult::Events(Vec::new())
                });
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "libp2p may add events at any time")]
    pub(crate) fn on_swarm(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour(event),
            SwarmEvent::NewListenAddr { .. } | SwarmEvent::ExpiredListenAddr { .. } => {
                self.on_listening();
            }
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.on_established(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, num_established, .. } => {
                self.paths.closed(connection_id);
                if num_established == 0 {
                    self.on_gone(&peer_id);
                }
            }
            SwarmEvent::OutgoingConnectionError { connection_id, peer_id, error } => {
                self.on_dial_failed(connection_id, peer_id, &error);
            }
            SwarmEvent::IncomingConnectionError { send_back_addr, error, .. } => {
                self.on_incoming_failed(&send_back_addr, &error);
            }
            SwarmEvent::ListenerError { error, .. } => {
                tracing::warn!("a listening socket reports: {error}");
            }
            SwarmEvent::ListenerClosed { addresses, reason: Err(error), .. } => {
                tracing::error!(?addresses, "no longer listening: {error}; start the node again");
                self.on_listening();
            }
            _ => {}
        }
    }

    fn on_behaviour(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Requests(event) => self.on_requests(event),
            BehaviourEvent::Gossip(event) => self.on_gossip(event),
            BehaviourEvent::Identify(identify::Event::Received { peer_id, info, .. }) => {
                self.on_identified(peer_id, &info);
            }
            BehaviourEvent::Mdns4(mdns::Event::Discovered(found))
            | BehaviourEvent::Mdns6(mdns::Event::Discovered(found)) => self.on_heard(found),
            BehaviourEvent::Mdns4(mdns::Event::Expired(gone))
            | BehaviourEvent::Mdns6(mdns::Event::Expired(gone)) => {
                gone.into_iter().for_each(|(peer, at)| self.dialer.expired(&peer, at));
            }
            BehaviourEvent::Ping(ping) => {
                if self.connections.is_dead(&ping) {
                    self.close(ping.peer);
                } else if let Some(peer) = self.connections.peers().get(&ping.peer) {
                    self.io.counters.note_host(peer.is_local());
                    let _ = ping.result.map(|after| self.io.counters.answered(peer.node(), after));
                }
            }
            BehaviourEvent::Identify(_) => {}
            BehaviourEvent::Limits(never) => match never {},
        }
    }

    fn on_requests(&mut self, event: request_response::Event<Request, Answer>) {
        use request_response::{Event, Message};
        if let Event::Message { peer, .. } = &event {
            self.connections.heard(peer, Instant::now());
        }
        let io = &mut self.io;
        let peers = self.connections.peers();
        match event {
            Event::Message { peer, message: Message::Request { request, channel, .. }, .. } => {
                if let RequestKind::RunRequests(records) = &request.kind {
                    self.relay.on_records(request.run, records);
                }
                self.inbound.on_request(io, peers, &peer, request, channel);
            }
            Event::Message { message: Message::Response { request_id, response }, .. } => {
                let listed = self.outbound.on_answer(io, peers, request_id, response);
                self.on_peers_listed(listed);
            }
            Event::OutboundFailure { request_id, error, .. } => {
                self.outbound.on_failure(io, peers, request_id, &error);
            }
            Event::InboundFailure { peer, error, .. } => {
                tracing::debug!(%peer, "a request was not answered: {error}");
            }
            Event::ResponseSent { .. } => {}
        }
    }

    fn on_gossip(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message { propagation_source, message_id, message } => {
                self.connections.heard(&propagation_source, Instant::now());
                let io = &mut self.io;
                let peers = self.connections.peers();
                self.broadcasts.on_message(io, peers, &propagation_source, &message_id, &message);
            }
            gossipsub::Event::Subscribed { peer_id, .. } => {
                self.connections.subscribed(&peer_id);
                self.announce(&peer_id, Instant::now());
            }
            gossipsub::Event::Unsubscribed { .. }
            | gossipsub::Event::GossipsubNotSupported { .. }
            | gossipsub::Event::SlowPeer { .. } => {}
        }
    }

    fn on_established(&mut self, id: PeerId, connection: ConnectionId, at: &ConnectedPoint) {
        self.detect_copied_identity(&id, at);
        if self.paths.opened(id, connection, at) {
            self.connections.may_move(&id);
        }
        if !self.connections.on_established(&mut self.dialer, id, connection, at) {
            self.close(id);
        }
    }

    fn on_identified(&mut self, id: PeerId, info: &identify::Info) {
        match self.connections.on_identified(&mut self.io, &mut self.dialer, id, info) {
            Introduction::Member => {
                self.announce(&id, Instant::now());
                self.outbound.ask_for_peers(&mut self.io, &id);
            }
            Introduction::OtherRun(run) => self.search.other_run(run),
            Introduction::Refused(why) => {
                if let Some(ip) = self.connections.peers().get(&id).and_then(Peer::ip) {
                    self.search.refused(&[ip], ip.to_string(), &why);
                }
                self.close(id);
            }
            Introduction::Other => {}
        }
        self.relay.send_news(&mut self.io, self.connections.peers(), Instant::now());
    }

    fn announce(&mut self, id: &PeerId, now: Instant) {
        if self.connections.announce(&mut self.io, id, now) {
            self.search.found();
        }
    }

    /// Disconnects a peer and treats it as gone at once: closing a dead link can take long.
    fn close(&mut self, id: PeerId) {
        self.io.disconnect(id);
        self.on_gone(&id);
    }

    fn on_gone(&mut self, id: &PeerId) {
        let now = Instant::now();
        let was_silent = self.connections.peers().is_silent(id, now);
        let Some(peer) = self.connections.remove(id) else { return };
        self.aborted.forget(|ip| peer.is_at(ip));
        self.io.counters.gone(peer.node());
        // A visitor that falls silent has not left: its machine may be asleep.
        self.dialer.gone(id, peer.is_visitor() && !was_silent, now);
        self.outbound.on_gone(&mut self.io, id, peer.node());
        self.relay.on_gone(id);
        if peer.is_announced() {
            tracing::info!(peer = %peer.node(), "disconnected");
            self.io.emit(Event::Disconnected(peer.node()));
            if !self.connections.peers().any_announced() {
                self.search.lost_all(now);
            }
        }
    }

    /// Publishes new or changed listen addresses.
    pub(crate) fn on_listening(&mut self) {
        let here: Vec<_> = self.io.swarm.listeners().cloned().collect();
        self.paths.addresses_changed();
        self.dialer.listening(here.clone());
        self.discovery.listening(here);
        let addresses = listening::addresses(&self.io.swarm);
        let loopback = self.io.swarm.listeners().filter_map(address::socket);
        let loopback = loopback.filter(|at| at.ip().is_loopback() && !addresses.contains(at));
        let all: Vec<_> = loopback.chain(addresses.iter().copied()).collect();
        self.io.advertise(all.into_iter().map(address::tcp));
        tracing::info!(?addresses, "listening");
        self.io.emit(Event::Listening(addresses));
    }

    fn on_heard(&mut self, found: Vec<(PeerId, Multiaddr)>) {
        let now = Instant::now();
        for (peer, address) in found {
            self.search.heard(peer);
            self.dialer.add_discovered(peer, Via::Mdns, Some(address).filter(is_dialable), now);
        }
        self.dial_due(now);
    }

    /// Handles a scan of the rendezvous folder.
    pub(crate) fn on_neighbours(&mut self, entries: Vec<Entry>) {
        let now = Instant::now();
        let swarm = &self.connections.peers().own().swarm;
        self.search.neighbours(entries.len());
        for entry in entries.into_iter().filter(|entry| entry.swarm == *swarm) {
            self.dialer.add_discovered(entry.peer, Via::Rendezvous, entry.nearest(), now);
        }
        self.dial_due(now);
    }

    fn on_peers_listed(&mut self, listed: Vec<PeerAddresses>) {
        let now = Instant::now();
        for PeerAddresses { node, addresses } in listed {
            if let Some(id) = peer_id(node) {
                let addresses = addresses.into_iter().filter(is_dialable);
                self.dialer.add_discovered(id, Via::Peer, addresses, now);
            }
        }
    }

    fn dial_due(&mut self, now: Instant) {
        self.dialer.dial_due(&mut self.io, self.connections.peers(), now);
    }

    fn report(&self) -> Report {
        let addresses = listening::addresses(&self.io.swarm);
        let peers = self.connections.peers();
        let everywhere = self.listening.is_everywhere();
        let report = self.search.report(peers.own(), addresses, everywhere, &self.dialer);
        let met = |id: PeerId| peers.get(&id)?.met(self.search.has_heard(&id));
        Report { met: peers.ids().into_iter().filter_map(met).collect(), ..report }
    }

    /// Reports fetches that were never started.
    pub(crate) fn on_lost_fetches(&mut self, lost: impl IntoIterator<Item = (Hash, NodeId)>) {
        for (hash, from) in lost {
            self.io.emit(Event::FetchFailed { hash, from, reason: FetchError::Busy });
        }
    }

    /// Handles the result of background work.
    pub(crate) fn on_done(&mut self, done: Result<WorkResult, JoinError>) {
        match done {
            Ok(WorkResult::Answer(to, channel, answer)) => self.io.respond(to, channel, answer),
            Ok(WorkResult::Events(events)) => {
                events.into_iter().for_each(|event| self.io.emit(event))
            }
            Ok(WorkResult::Resolved(index, addresses)) => {
                let peers = self.connections.peers();
                self.dialer.on_resolved(&mut self.io, peers, index, addresses);
            }
            Ok(WorkResult::Saved(Ok(()))) => {}
            Ok(WorkResult::Saved(Err(error))) => {
                tracing::warn!("the addresses of peers cannot be saved: {error}");
            }
            // A blob source panicked: the peer that asked sees a failed request.
            Err(error) => tracing::error!("work outside the event loop failed: {error}"),
        }
    }

    /// Runs the periodic work.
    pub(crate) fn on_tick(&mut self, ticks: u32, now: Instant) {
        for id in self.connections.peers().ids() {
            self.announce(&id, now);
        }
        for id in self.connections.peers().without_subscription(now) {
            tracing::warn!(peer = %id, "its gossip subscription was lost; connecting again");
            self.close(id);
        }
        self.relay.send_news(&mut self.io, self.connections.peers(), now);
        self.report_aborted(now);
        self.paths.on_tick(&mut self.io, self.connections.peers(), now);
        self.dial_due(now);
        self.discovery.announce(self.io.swarm.listeners(), now);
        if let Some(round) = round(ticks, ASK_FOR_PEERS) {
            let peers = self.connections.peers();
            self.outbound.ask_next_for_peers(&mut self.io, peers, round);
        }
        if round(ticks, SAVE_ADDRESSES).is_some() {
            self.save_addresses();
        }
        if self.search.should_report_alone(now) {
            let report = self.report();
            self.io.work.spawn_blocking(move || {
                WorkResult::Events(vec![Event::Alone(Box::new(with_echo(report)))])
            });
        }
    }

    pub(crate) fn save_addresses(&mut self) {
        if let Some(save) = self.discovery.save_addresses(self.connections.peers()) {
            self.io.work.spawn_blocking(move || WorkResult::Saved(save()));
        }
    }
}

/// The round number, if this tick starts a new `interval`.
fn round(ticks: u32, interval: Duration) -> Option<u32> {
    let each = u32::try_from(interval.as_millis() / TICK.as_millis()).unwrap_or(u32::MAX);
    ticks.is_multiple_of(each).then_some(ticks / each)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_follow_each_other_by_their_interval() {
        let begun: Vec<_> = (1..=8).filter_map(|ticks| round(ticks, 4 * TICK)).collect();
        assert_eq!(begun, [1, 2]);
        assert!((1..=3).all(|ticks| round(ticks, 4 * TICK).is_none()));
    }
}
