//! Routes commands and network events to the endpoint's duties, and to its [`Nodes`].
//!
//! Each duty owns its state and gets anything else as arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ffp2p_proto::Hash;
use libp2p::core::ConnectedPoint;
use libp2p::core::transport::TransportError;
use libp2p::gossipsub::MessageAcceptance;
use libp2p::swarm::{ConnectionId, DialError, ListenError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, gossipsub, identify, request_response};
use tokio::task::JoinError;
use tokio::time::Instant;

use crate::access::aborted_handshakes::AbortedHandshakes;
use crate::access::handshake::Certified;
use crate::access::refusal::{Refusal, Rejection, rejection_in};
use crate::address;
use crate::address::{Target, is_dialable};
use crate::connection::connections::Connections;
use crate::connection::dialer::{Dialer, rejection_at};
use crate::connection::listening;
use crate::connection::listening::Listening;
use crate::connection::peers::Origin;
use crate::connection::peers::Peer;
use crate::connection::unreachable::Via;
use crate::discovery::Discovery;
use crate::discovery::mdns::Sighting;
use crate::discovery::multicast::with_echo;
use crate::discovery::rendezvous::Entry;
use crate::discovery::report::Report;
use crate::discovery::search_log::SearchLog;
use crate::event::Event;
use crate::exchange::broadcasts;
use crate::exchange::broadcasts::Relayed;
use crate::exchange::inbound::Sender;
use crate::exchange::presence_sender::PresenceSender;
use crate::handle::Command;
use crate::io::behaviour::BehaviourEvent;
use crate::io::ticker::TICK;
use crate::io::{Io, WorkResult};
use crate::nodes::Nodes;
use crate::nodes::local_node::{LocalNode, Wakeup};
use crate::paths::Paths;
use crate::room::handover::Handover;
use crate::wire::about::Resources;
use crate::wire::frames::direct::Frame;
use crate::wire::frames::{Answer, Envelope, RequestKind};
use crate::wire::messages::{PeerAddresses, decode_presence, decode_resources, encode_resources};
use crate::wire::node_id::{Slot, peer_id};

/// Interval of peer exchange.
const ASK_FOR_PEERS: Duration = Duration::from_secs(3);

/// Interval of saving the address book.
const SAVE_ADDRESSES: Duration = Duration::from_secs(10);

/// Interval of reading the room's file, in which another process may have changed the code.
const FOLLOW_ROOM: Duration = Duration::from_secs(1);

/// A refused peer stays connected this long, so that it gets our greeting and can name the reason too.
const REFUSAL_DELAY: Duration = Duration::from_secs(1);

const MAX_OTHER_RUNS: usize = 16;

/// A node that is to start.
pub(crate) struct Arrival {
    pub(crate) node: LocalNode,
    /// Where it expects peers, each with its text.
    pub(crate) addresses: Vec<(String, Target)>,
}

pub(crate) struct Duties {
    pub(crate) io: Io,
    pub(crate) listening: Listening,
    pub(crate) connections: Connections,
    pub(crate) dialer: Dialer,
    pub(crate) discovery: Discovery,
    pub(crate) search: SearchLog,
    pub(crate) certified: Certified,
    pub(crate) handover: Handover,
    pub(crate) resources: fn() -> Resources,
    pub(crate) aborted: AbortedHandshakes,
    pub(crate) paths: Paths,
    pub(crate) nodes: Nodes,
    pub(crate) presence: PresenceSender,
    /// Connected peers that were refused, and when.
    pub(crate) refused: BTreeMap<PeerId, Instant>,
    /// The revision of the nodes at the last [`Duties::settle`]; `None` if a peer has changed since.
    pub(crate) settled: Option<u64>,
}

impl Duties {
    pub(crate) fn on_arrival(&mut self, Arrival { mut node, addresses }: Arrival) {
        node.emit(Event::Listening(listening::addresses(&self.io.swarm)));
        for (address, error) in self.dialer.given() {
            if let Some(why) = error {
                node.emit(Event::NotReached { address, why });
            }
        }
        for (text, target) in addresses {
            self.dialer.add_remembered(text, target, Instant::now());
        }

        self.nodes.add(&mut self.io, self.connections.peers(), node);
    }

    pub(crate) fn on_wakeup(&mut self, slot: Slot, wakeup: Wakeup) {
        let is_last = matches!(wakeup, Wakeup::LastCommands(_));
        let (Wakeup::Commands(batch) | Wakeup::LastCommands(batch)) = wakeup else { return };
        let Some(node) = self.nodes.get_mut(slot) else { return };

        for command in &batch {
            // The peer may be alive behind a broken link. The ping shows that, and the call is then relayed.
            if let Command::Broadcast(message) | Command::Send(_, message) = command {
                for id in broadcasts::called(node.remotes(), message) {
                    self.connections.ping(&self.io, &id, Instant::now());
                }
            }
        }

        let others = node.on_commands(&mut self.io, self.connections.peers(), batch);
        if is_last {
            node.begin_leaving(&mut self.io, self.connections.peers());
        }
        for command in others {
            self.on_command(slot, command);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the node has executed the others")]
    fn on_command(&mut self, slot: Slot, command: Command) {
        let Some(node) = self.nodes.get_mut(slot) else { return };
        match command {
            Command::SetArchive(archive) => self.nodes.set_archive(archive),
            Command::SetOffer(offer) => self.nodes.set_offer(offer),
            Command::SetSeats(seats) => self.nodes.set_seats(slot, seats),
            Command::Disconnect(remote) => {
                if let Some(at) = node.remotes().address(remote) {
                    self.close(at.peer);
                }
            }
            Command::Dismiss(machine) => {
                let peers = self.connections.peers().iter();
                for (id, _) in peers.filter(|(_, peer)| peer.machine() == machine) {
                    self.io.send(id, Frame::Removed);
                }
            }
            Command::Report(reply) => {
                let run = node.listed().run;
                let report = self.report(run);
                self.io.work.spawn_blocking(move || {
                    // The caller may have stopped waiting.
                    drop(reply.send(with_echo(report)));
                    WorkResult::Events(slot, Vec::new())
                });
            }
            _ => {}
        }
    }

    /// Tells nodes and peers what the last event has changed.
    pub(crate) fn settle(&mut self) {
        self.settle_room();
        if self.nodes.remove_departed(&mut self.io) {
            self.search.forget_refusals();
        }
        let revision = self.nodes.revision();
        if self.settled.replace(revision) != Some(revision) {
            self.nodes.update(&mut self.io, self.connections.peers());
            self.send_presence();
        }
    }

    fn settle_room(&mut self) {
        for outsider in self.handover.settle(&self.io, self.connections.peers()) {
            self.close(outsider);
        }

        // Those who lacked the former code may have this one.
        if self.handover.has_changed() {
            self.connections.forget_confirmations();
            self.search.forget_refusals();
            self.nodes.forget_problems();
            self.aborted.forget(|_| true);
            self.dialer.retry_now(Instant::now());
        }
    }

    fn send_presence(&mut self) {
        self.presence.send_news(&mut self.io, self.connections.peers(), &self.nodes);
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
                for node in self.nodes.iter_mut() {
                    node.start_over();
                }
                self.presence.start_over(&peer_id);
                if num_established == 0 {
                    self.on_gone(&peer_id);
                } else {
                    self.connections.closed(&peer_id, connection_id);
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
            BehaviourEvent::Direct((peer, frame)) => self.on_frame(peer, frame),
            BehaviourEvent::Requests(event) => self.on_requests(event),
            BehaviourEvent::Gossip(event) => self.on_gossip(event),
            BehaviourEvent::Identify(identify::Event::Received { peer_id, info, .. }) => {
                self.on_identified(peer_id, &info);
            }
            BehaviourEvent::Identify(_) => {}
            BehaviourEvent::Limits(never) => match never {},
        }
    }

    fn on_established(&mut self, id: PeerId, connection: ConnectionId, at: &ConnectedPoint) {
        self.detect_copied_identity(&id, at);
        if self.paths.opened(id, connection, at) {
            self.connections.may_move(&id);
        }
        self.presence.start_over(&id);
        self.settled = None;

        let proof = self.certified.proof_of(&id);
        let machine = proof.map(|proof| proof.machine);
        if !self.connections.on_established(&mut self.dialer, id, machine, connection, at) {
            return self.close(id);
        }

        if let Some(proof) = proof {
            self.handover.connected(id, proof.revision);
        }

        let origin = if at.is_listener() {
            Origin::Accepted
        } else if self.paths.is_move(&id, connection) {
            Origin::Move
        } else {
            Origin::Dialed
        };
        self.connections.opened(&id, connection, origin);
    }

    fn on_identified(&mut self, id: PeerId, info: &identify::Info) {
        self.settled = None;
        let is_new =
            self.connections.peers().get(&id).is_some_and(|peer| peer.greeting().is_none());
        if let Err(why) = self.connections.on_identified(&mut self.io, &mut self.dialer, id, info) {
            if let Some(ip) = self.connections.peers().get(&id).and_then(Peer::ip) {
                self.search.refused(&[ip], ip.to_string(), &why);
            }
            self.refused.entry(id).or_insert_with(Instant::now);
        } else if is_new {
            self.on_member(id);
        }
    }

    /// Handles a peer that has proved the code, and has our version and swarm.
    fn on_member(&mut self, id: PeerId) {
        let Some(peer) = self.connections.peers().get(&id) else { return };
        self.search.admitted(peer);
        self.handover.welcome(&self.io, &id);
        if let Some(greeting) = peer.greeting()
            && peer.machine() != self.nodes.machine()
            && self.handover.room().meet(peer.machine(), &greeting.name)
        {
            self.handover.save_met(&mut self.io);
        }

        if peer.is_visitor() {
            let measure = self.resources;
            self.io.work.spawn_blocking(move || {
                let bytes = encode_resources(measure()).unwrap_or_default();
                WorkResult::Tell(id, Frame::Resources(bytes.into()))
            });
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

        // A visitor that falls silent has not left: its machine may be asleep.
        self.dialer.gone(id, peer.is_visitor() && !was_silent, now);
        self.presence.start_over(id);
        self.refused.remove(id);
        self.handover.gone(id);
        self.settled = None;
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
        self.nodes.emit(Event::Listening(addresses));
    }

    pub(crate) fn on_heard(&mut self, found: Vec<Sighting>) {
        let now = Instant::now();
        for (peer, at) in found {
            self.search.heard(peer);
            let addresses = [address::tcp(at)].into_iter().filter(is_dialable);
            self.dialer.add_discovered(peer, Via::Mdns, addresses, now);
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
        let connected: BTreeSet<_> =
            self.connections.peers().iter().map(|(_, peer)| peer.key()).collect();
        for PeerAddresses { node, addresses } in listed {
            if !connected.contains(&node)
                && let Some(id) = peer_id(node)
            {
                let addresses = addresses.into_iter().filter(is_dialable);
                self.dialer.add_discovered(id, Via::Peer, addresses, now);
            }
        }
    }

    fn dial_due(&mut self, now: Instant) {
        self.dialer.dial_due(&mut self.io, self.connections.peers(), now);
    }

    fn report(&self, run: Option<Hash>) -> Report {
        let addresses = listening::addresses(&self.io.swarm);
        let peers = self.connections.peers();
        let everywhere = self.listening.is_everywhere();
        let report = self.search.report(peers.own(), addresses, everywhere, &self.dialer);
        let met =
            peers.iter().filter_map(|(id, peer)| peer.met(self.search.has_heard(id))).collect();
        let runs: BTreeSet<Hash> = peers.greeted().flat_map(|(_, peer)| peer.runs()).collect();
        let other_runs =
            runs.into_iter().filter(|other| Some(*other) != run).take(MAX_OTHER_RUNS).collect();
        Report { run, met, other_runs, ..report }
    }

    /// Handles the result of background work.
    pub(crate) fn on_done(&mut self, done: Result<WorkResult, JoinError>) {
        match done {
            Ok(WorkResult::Answer(channel, answer)) => self.io.respond(channel, answer),
            Ok(WorkResult::Events(slot, events)) => {
                if let Some(node) = self.nodes.get_mut(slot) {
                    for event in events {
                        node.emit(event);
                    }
                }
            }
            Ok(WorkResult::Resolved(index, addresses)) => {
                let peers = self.connections.peers();
                self.dialer.on_resolved(&mut self.io, peers, index, addresses);
            }
            Ok(WorkResult::Tell(id, frame)) => _ = self.io.send(&id, frame),
            Ok(WorkResult::Room(work)) => self.handover.on_done(work),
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
        let refused = self.refused.iter().filter(|(_, at)| now >= **at + REFUSAL_DELAY);
        let mut closing: Vec<PeerId> = refused.map(|(id, _)| *id).collect();

        // While the network is not read, no answer can arrive.
        if self.nodes.has_room() {
            closing.extend(self.connections.on_tick(&mut self.io, now));
        } else {
            self.connections.extend_pings(now);
        }

        let mut alone = Vec::new();
        for node in self.nodes.iter_mut() {
            if node.on_tick(&mut self.io, round(ticks, ASK_FOR_PEERS), now) {
                alone.push(node.listed());
            }
            if round(ticks, SAVE_ADDRESSES).is_some() {
                node.save_addresses(&mut self.io, self.connections.peers());
            }
            for id in node.remotes().without_subscription(now) {
                tracing::warn!(peer = %id, "its gossip subscription was lost; connecting again");
                closing.push(id);
            }
        }
        for id in closing {
            self.close(id);
        }

        if round(ticks, FOLLOW_ROOM).is_some() {
            self.handover.follow_file(&mut self.io);
        }
        self.presence.retry();
        self.send_presence();
        self.report_aborted(now);

        let staying = self.nodes.listed().into_iter().filter(|node| !node.visits);
        let runs: Vec<Hash> = staying.filter_map(|node| node.run).collect();
        self.paths.on_tick(&mut self.io, self.connections.peers(), &runs, now);
        self.dial_due(now);
        for (peer, at) in self.discovery.on_tick(self.connections.peers().count(), now) {
            self.dialer.expired(&peer, address::tcp(at));
        }

        for node in alone {
            let report = self.report(node.run);
            self.io.work.spawn_blocking(move || {
                WorkResult::Events(node.slot, vec![Event::Alone(Box::new(with_echo(report)))])
            });
        }
    }

    fn on_frame(&mut self, id: PeerId, frame: Frame) {
        let now = Instant::now();
        self.connections.heard(&id, now);
        match frame {
            Frame::Ping => _ = self.io.send(&id, Frame::Pong),
            Frame::Pong => {
                let Some(round_trip) = self.connections.on_pong(&id, now) else { return };
                for node in self.nodes.iter_mut() {
                    node.on_ping(&mut self.io, &id, round_trip);
                }
            }
            Frame::Resources(bytes) => {
                if let Ok(resources) = decode_resources(&bytes) {
                    self.connections.set_resources(&id, resources);
                }
            }
            // A peer that was cut off may still have frames under way.
            Frame::NewCode(_) | Frame::Removed if !self.connections.peers().contains(&id) => {}
            Frame::NewCode(bytes) => {
                if self.handover.on_new_code(&mut self.io, &bytes) {
                    self.connections.confirm_new_code(&id);
                }
            }
            Frame::Removed => self.handover.on_removal(&mut self.io),
            Frame::Note { from, to, note } => {
                let peers = self.connections.peers();
                if let Some(peer) = peers.get(&id)
                    && !self.refused.contains_key(&id)
                {
                    let sender = Sender { peer, slot: from };
                    self.nodes.on_note(&mut self.io, peers, id, sender, to, note);
                }
            }
        }
    }

    fn on_requests(&mut self, event: request_response::Event<Envelope, Answer>) {
        use request_response::{Event, Message};
        if let Event::Message { peer, .. } = &event {
            self.connections.heard(peer, Instant::now());
        }
        match event {
            Event::Message { peer, message: Message::Request { request, channel, .. }, .. } => {
                let peers = self.connections.peers();
                if let RequestKind::Presence(bytes) = &request.request.kind {
                    self.on_presence(&peer, bytes);
                    self.io.respond(channel, Answer::Ack);
                } else if !self.refused.contains_key(&peer)
                    && let Some(peer) = peers.get(&peer)
                {
                    self.nodes.on_request(&mut self.io, peers, peer, request, channel);
                }
            }
            Event::Message {
                peer, message: Message::Response { request_id, response }, ..
            } => {
                if self.presence.on_answer(&peer, request_id) {
                    self.send_presence();
                } else if let Some(node) = self.nodes.awaiting(request_id) {
                    let listed = node.on_answer(&mut self.io, request_id, response);
                    self.on_peers_listed(listed);
                }
            }
            Event::OutboundFailure { peer, request_id, error, .. } => {
                self.presence.on_failure(&peer, request_id);
                if let Some(node) = self.nodes.awaiting(request_id) {
                    node.on_failure(&mut self.io, request_id, &error);
                }
            }
            Event::InboundFailure { peer, error, .. } => {
                tracing::debug!(%peer, "a request was not answered: {error}");
            }
            Event::ResponseSent { .. } => {}
        }
    }

    fn on_presence(&mut self, id: &PeerId, bytes: &[u8]) {
        match decode_presence(bytes) {
            Ok(presence) => self.connections.set_presence(id, presence),
            Err(error) => return tracing::debug!(peer = %id, "its presence is refused: {error}"),
        }
        if let Some(peer) = self.connections.peers().get(id) {
            self.nodes.take_records(peer, |_| true);
        }
        self.settled = None;
    }

    fn on_gossip(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message { propagation_source: from, message_id, message } => {
                self.connections.heard(&from, Instant::now());
                let peers = self.connections.peers();
                let Relayed { acceptance, has_missed_us } = match peers.get(&from) {
                    Some(_) if !self.refused.contains_key(&from) => {
                        self.nodes.on_gossip(&mut self.io, peers, &message)
                    }
                    _ => Relayed::only(MessageAcceptance::Ignore),
                };

                let gossip = &mut self.io.swarm.behaviour_mut().gossip;
                gossip.report_message_validation_result(&message_id, &from, acceptance);
                if has_missed_us && let Some(source) = message.source {
                    self.connections.doubt(&self.io, &source, Instant::now());
                }
            }
            gossipsub::Event::Subscribed { peer_id, topic, .. } => {
                self.connections.set_subscribed(&peer_id, topic, true);
                self.settled = None;
            }
            gossipsub::Event::Unsubscribed { peer_id, topic } => {
                self.connections.set_subscribed(&peer_id, topic, false);
            }
            gossipsub::Event::GossipsubNotSupported { .. } | gossipsub::Event::SlowPeer { .. } => {}
        }
    }

    fn on_dial_failed(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        error: &DialError,
    ) {
        let peers = self.connections.peers();
        let failed = self.dialer.on_failed(&mut self.io, peers, connection, peer, error);
        if let Some(peer) = failed {
            self.discovery.unreachable(peer);
        }

        let Some((at, why)) = rejection_at(error) else { return };
        match failed {
            Some(peer) => {
                let ips = self.dialer.ips_of(&peer);
                self.dialer.set_aside(peer, Instant::now());
                // People know their machines by the IPv4 address.
                let shown =
                    std::iter::once(at.ip()).chain(ips.iter().copied()).find(IpAddr::is_ipv4);
                let shown = SocketAddr::new(shown.unwrap_or(at.ip()), at.port());
                self.on_rejected(&[&ips[..], &[at.ip()]].concat(), shown.to_string(), why);
            }
            // A `--peer` address: the dialer has already reported it.
            None => drop(self.search.refused(&[at.ip()], at.to_string(), &Refusal::Handshake(why))),
        }
    }

    /// Reports a rejected handshake, once per address and cause.
    fn on_rejected(&mut self, ips: &[IpAddr], at: String, why: Rejection) {
        if self.search.refused(ips, at.clone(), &Refusal::Handshake(why)) {
            tracing::info!(at, "kept out: {why}");
            self.io.emit(Event::KeptOut { at, why });
        }
    }

    fn on_incoming_failed(&mut self, from: &Multiaddr, error: &ListenError) {
        if let ListenError::Transport(TransportError::Other(error)) = error
            && let Some(why) = rejection_in(error)
            && let Some(ip) = address::ip(from)
        {
            if why == Rejection::HungUp {
                self.aborted.add(ip, Instant::now());
            } else {
                self.on_rejected(&[ip], ip.to_string(), why);
            }
        }
    }

    /// Reports nodes that aborted a handshake and have not connected since.
    fn report_aborted(&mut self, now: Instant) {
        for ip in self.aborted.take_due(now) {
            if !self.connections.peers().any_at(&ip) {
                self.on_rejected(&[ip], ip.to_string(), Rejection::HungUp);
            }
        }
    }

    /// Reports a node on another machine that has our identity.
    fn detect_copied_identity(&mut self, id: &PeerId, at: &ConnectedPoint) {
        if self.certified.machine_of(id) == Some(self.nodes.machine())
            && let Some(at) = address::ip(at.get_remote_address())
            && !at.is_loopback()
            && self.io.swarm.listeners().all(|own| address::ip(own) != Some(at))
            && self.search.copied(at)
        {
            self.io.emit(Event::CopiedIdentity { at });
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
