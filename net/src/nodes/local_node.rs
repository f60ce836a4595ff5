//! One of an endpoint's nodes: its part in a run, its requests and its events.

use std::sync::Arc;
use std::time::Duration;

use ffp2p_proto::seats::Seats;
use ffp2p_proto::{Message, NodeId};
use libp2p::request_response::{OutboundFailure, OutboundRequestId, ResponseChannel};
use libp2p::{PeerId, gossipsub};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::config::RunInfo;
use crate::connection::peers::Peers;
use crate::connection::remote_nodes::RemoteNodes;
use crate::discovery::address_book::AddressBook;
use crate::error::FetchError;
use crate::event::Event;
use crate::exchange::blob_serving::BlobSource;
use crate::exchange::broadcasts::{Broadcasts, Relayed, Room};
use crate::exchange::inbound::{Inbound, Sender};
use crate::exchange::outbound::Outbound;
use crate::handle::{Command, Commands};
use crate::io::{Io, NodeAddress, NodeIo, Port, WorkResult};
use crate::wire::frames::direct::Note;
use crate::wire::frames::{Answer, Request};
use crate::wire::heartbeats::Broadcast;
use crate::wire::limits::MAX_MESSAGE;
use crate::wire::messages;
use crate::wire::messages::ListedNode;
use crate::wire::messages::PeerAddresses;

/// Maximum commands per batch.
const MAX_COMMANDS: usize = 64;

/// How long a leaving node waits for its last messages to be acknowledged.
const FLUSH: Duration = Duration::from_millis(700);

/// In a crowd, only a new member that has connected within this time is asked for its peers at once. The others share our room.
const NEW_CONNECTION: Duration = Duration::from_secs(10);

/// What the application gives for a node.
pub(crate) struct NodeParts {
    pub(crate) run: Option<RunInfo>,
    pub(crate) visits: bool,
    pub(crate) blobs: Arc<dyn BlobSource>,
    pub(crate) address_book: Option<AddressBook>,
    pub(crate) port: Port,
    pub(crate) commands: Commands,
    /// Dropped with the node.
    pub(crate) alive: oneshot::Sender<()>,
}

/// What a node's handles, or its timer, ask of the event loop.
pub(crate) enum Wakeup {
    Commands(Vec<Command>),
    /// The node is to leave after these.
    LastCommands(Vec<Command>),
    Nothing,
}

pub(crate) struct LocalNode {
    listed: ListedNode,
    port: Port,
    commands: Commands,
    remotes: RemoteNodes,
    inbound: Inbound,
    outbound: Outbound,
    broadcasts: Broadcasts,
    address_book: Option<AddressBook>,
    leaves_by: Option<Instant>,
    _alive: oneshot::Sender<()>,
}

impl LocalNode {
    /// `part` is the maximum number of blob bytes per request.
    pub(crate) fn new(parts: NodeParts, key: NodeId, part: u64) -> Self {
        let run = parts.run.as_ref().map(|run| run.id);
        Self {
            listed: ListedNode { slot: parts.port.slot, run, visits: parts.visits, seats: None },
            port: parts.port,
            commands: parts.commands,
            remotes: RemoteNodes::new(run, Instant::now()),
            inbound: Inbound::new(parts.run, parts.blobs),
            outbound: Outbound::new(run, part),
            address_book: parts.address_book,
            broadcasts: Broadcasts::new(key),
            leaves_by: None,
            _alive: parts.alive,
        }
    }

    pub(crate) fn listed(&self) -> ListedNode {
        self.listed
    }

    /// Returns whether the seats have changed.
    pub(super) fn set_seats(&mut self, seats: Option<Seats>) -> bool {
        std::mem::replace(&mut self.listed.seats, seats) != seats
    }

    pub(crate) fn remotes(&self) -> &RemoteNodes {
        &self.remotes
    }

    pub(crate) fn emit(&mut self, event: Event) {
        self.port.outbox.push(event);
    }

    /// Whether the node can take more events. Nobody reads those of a leaving node.
    pub(super) fn has_room(&self) -> bool {
        self.leaves_by.is_some() || self.port.outbox.has_room()
    }

    /// Waits for commands, and delivers buffered events meanwhile. Cancel-safe.
    pub(super) async fn next_wakeup(&mut self) -> Wakeup {
        if let Some(deadline) = self.leaves_by {
            tokio::time::sleep_until(deadline).await;
            return Wakeup::Nothing;
        }

        let has_room = self.has_room();
        let Commands { queue, stop, shared } = &mut self.commands;
        let outbox = &mut self.port.outbox;
        let mut batch = Vec::new();
        tokio::select! {
            1.. = queue.recv_many(&mut batch, MAX_COMMANDS), if has_room => return Wakeup::Commands(batch),
            _ = stop.recv() => {
                let queued = std::iter::from_fn(|| queue.try_recv().ok());
                return Wakeup::LastCommands(queued.collect());
            }
            () = shared.some_lost(), if has_room => for (hash, from) in shared.take_lost() {
                outbox.push(Event::FetchFailed { hash, from, reason: FetchError::Busy });
            },
            () = outbox.deliver(), if !outbox.is_empty() => {}
        }
        Wakeup::Nothing
    }

    /// Executes commands, batching the blob requests to each peer. Returns those that concern the whole endpoint.
    pub(crate) fn on_commands(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        batch: Vec<Command>,
    ) -> Vec<Command> {
        let Self { port, remotes, inbound, outbound, broadcasts, .. } = self;
        let room = Room { remotes, peers, now: Instant::now() };
        let io = &mut port.on(io);
        let mut sources = std::collections::BTreeSet::new();
        let mut others = Vec::new();

        for command in batch {
            match command {
                Command::Broadcast(message) => broadcasts.send(io, room, Broadcast::Full(message)),
                Command::BroadcastBundle(all) => broadcasts.send(io, room, Broadcast::Bundle(all)),
                Command::SetLink(bytes_per_ms) => outbound.set_link(bytes_per_ms),
                Command::Send(to, message) => {
                    // A newcomer gets such a greeting, and lacks our last full heartbeat.
                    if matches!(message, Message::Heartbeat(_)) {
                        broadcasts.start_over();
                    }
                    send_message(io, remotes, to, &message)
                }
                Command::Fetch(blob, from) => {
                    sources.insert(from);
                    outbound.fetch(io, remotes, blob, from);
                }
                Command::FetchSpec(from, run, reply) => {
                    outbound.fetch_spec(io, remotes, from, run, reply)
                }
                Command::AskAboutFile(from, kind, reply) => {
                    outbound.ask_about_file(io, remotes, from, kind, reply)
                }
                Command::FetchContribution(from, reply) => {
                    outbound.fetch_contribution(io, remotes, from, reply)
                }
                Command::FetchBulletin(from, reply) => {
                    outbound.fetch_bulletin(io, remotes, from, reply)
                }
                Command::ListPeers(reply) => drop(reply.send(remotes.runs())),
                Command::ListEndpoints(reply) => {
                    drop(reply.send(peers.iter().filter_map(|(_, peer)| peer.info()).collect()))
                }
                Command::Describe(progress) => inbound.describe(progress),
                Command::SetContribution(own) => inbound.set_contribution(own),
                Command::Post(bulletin, own) => inbound.post(bulletin, own),
                Command::SetArchive(_)
                | Command::SetOffer(_)
                | Command::SetSeats(_)
                | Command::Disconnect(_)
                | Command::Dismiss(_)
                | Command::Report(_) => others.push(command),
            }
        }

        for from in sources {
            outbound.request_parts(io, remotes, from);
        }
        others
    }

    pub(super) fn on_request(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        sender: Sender<'_>,
        request: Request,
        channel: ResponseChannel<Answer>,
    ) {
        self.inbound.on_request(&mut self.port.on(io), peers, sender, request, channel);
    }

    pub(super) fn awaits(&self, request: OutboundRequestId) -> bool {
        self.outbound.awaits(request)
    }

    /// Returns any peers that the answer lists.
    pub(crate) fn on_answer(
        &mut self,
        io: &mut Io,
        request: OutboundRequestId,
        answer: Answer,
    ) -> Vec<PeerAddresses> {
        self.outbound.on_answer(&mut self.port.on(io), &self.remotes, request, answer)
    }

    pub(crate) fn on_failure(
        &mut self,
        io: &mut Io,
        request: OutboundRequestId,
        error: &OutboundFailure,
    ) {
        self.outbound.on_failure(&mut self.port.on(io), &self.remotes, request, error);
    }

    pub(super) fn on_note(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        id: PeerId,
        sender: Sender<'_>,
        note: Note,
    ) {
        if self.listed.run.is_none_or(|run| sender.is_stranger_to(run)) {
            return;
        }

        let io = &mut self.port.on(io);
        let room = Room { remotes: &self.remotes, peers, now: Instant::now() };
        let key = sender.peer.key();
        match note {
            Note::Message(bytes) => receive_message(io, sender.slot.node(key), &bytes),
            Note::Broadcast(bytes) => {
                let address = NodeAddress { peer: id, slot: sender.slot };
                self.broadcasts.on_direct(io, room, &address, key, &bytes);
            }
            Note::Relay(number) => self.broadcasts.on_relay_request(io, room, number),
        }
    }

    pub(super) fn on_gossip(
        &mut self,
        io: &mut Io,
        peers: &Peers,
        message: &gossipsub::Message,
    ) -> Relayed {
        let room = Room { remotes: &self.remotes, peers, now: Instant::now() };
        self.broadcasts.on_gossip(&mut self.port.on(io), room, message)
    }

    /// Makes the next broadcasts refer to no earlier one, because frames may have been lost with a connection.
    pub(crate) fn start_over(&mut self) {
        self.broadcasts.start_over();
    }

    pub(crate) fn on_ping(&mut self, io: &mut Io, peer: &PeerId, round_trip: Duration) {
        self.remotes.on_ping(&self.port.on(io), peer, round_trip);
    }

    pub(super) fn update(&mut self, io: &mut Io, peers: &Peers) {
        let io = &mut self.port.on(io);
        let now = Instant::now();
        let changes = self.remotes.update(io, peers, now);
        for node in changes.gone {
            self.outbound.on_gone(io, node);
        }
        self.broadcasts.forget_disconnected(&self.remotes);

        for member in &changes.new_members {
            self.broadcasts.start_over();
            let is_new = peers
                .get(&member.peer)
                .is_some_and(|peer| peer.connected_for(now) < NEW_CONNECTION);
            if !peers.is_crowd() || is_new {
                self.outbound.ask_for_peers(io, member);
            }
        }
    }

    /// Returns whether it is time to report that the node is alone.
    pub(crate) fn on_tick(
        &mut self,
        io: &mut Io,
        exchange_round: Option<u32>,
        now: Instant,
    ) -> bool {
        let io = &mut self.port.on(io);
        self.remotes.announce(io, now);
        if let Some(round) = exchange_round {
            self.outbound.ask_next_for_peers(io, &self.remotes, round);
        }
        self.remotes.should_report_alone(now)
    }

    pub(crate) fn save_addresses(&mut self, io: &mut Io, peers: &Peers) {
        let here = peers.greeted().flat_map(|(_, peer)| peer.addresses().iter().cloned());
        if let Some(save) = self.address_book.as_mut().and_then(|book| book.update(here.collect()))
        {
            io.work.spawn_blocking(move || WorkResult::Saved(save()));
        }
    }

    pub(crate) fn begin_leaving(&mut self, io: &mut Io, peers: &Peers) {
        self.save_addresses(io, peers);
        self.outbound.flush(&mut self.port.on(io), &self.remotes);
        self.leaves_by = Some(Instant::now() + FLUSH);
    }

    pub(super) fn has_left(&self) -> bool {
        self.leaves_by.is_some_and(|at| !self.outbound.is_flushing() || Instant::now() >= at)
    }
}

/// Sends a message to one member. It may be lost.
fn send_message(io: &NodeIo<'_>, remotes: &RemoteNodes, to: NodeId, message: &Message) {
    let Some(address) = remotes.member(to) else {
        return tracing::debug!(peer = %to, "a message is dropped: not connected");
    };
    let bytes = match messages::encode(message, MAX_MESSAGE) {
        Ok(bytes) => bytes,
        Err(error) => return tracing::error!(peer = %to, "a message is dropped: {error}"),
    };
    let len = bytes.len();
    if !io.tell(&address, Note::Message(bytes.into())) {
        return tracing::debug!(peer = %to, "a message is dropped: the peer is behind");
    }
    io.counters.add_to(to, len);
}

/// Emits a member's message, unless it is invalid.
fn receive_message(io: &mut NodeIo<'_>, from: NodeId, bytes: &[u8]) {
    match messages::decode(bytes) {
        Ok(message) => {
            io.counters.add_from(from, bytes.len());
            io.emit(Event::Received { from, message });
        }
        Err(error) => tracing::debug!(peer = %from, "a message is refused: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::node_id::Slot;

    #[tokio::test]
    async fn a_message_is_delivered_unless_it_cannot_be_read() {
        let (mut io, _) = Io::for_tests();
        let (mut port, mut events) = Port::new(Slot(0));
        let from = NodeId([1; 32]);
        for bytes in [b"?".to_vec(), messages::encode(&Message::Goodbye, MAX_MESSAGE).unwrap()] {
            receive_message(&mut port.on(&mut io), from, &bytes);
        }
        assert_eq!(events.try_recv(), Ok(Event::Received { from, message: Message::Goodbye }));
        assert!(events.try_recv().is_err());
    }
}
