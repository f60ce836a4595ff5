//! The endpoint's I/O: the libp2p swarm, the event queue and background work. Duties borrow [`Io`] per call.

pub(crate) mod behaviour;
pub(crate) mod counters;
pub(crate) mod limit;
pub(crate) mod outbox;
pub(crate) mod ticker;
pub(crate) mod transport;

use std::sync::Arc;

use libp2p::request_response::{OutboundRequestId, ResponseChannel};
use libp2p::{Multiaddr, PeerId, Swarm};
use tokio::task::JoinSet;

use crate::event::Event;
use crate::wire::frames::direct::{Frame, Note};
use crate::wire::frames::{Answer, Envelope, Request};
use crate::wire::node_id::Slot;
use behaviour::Behaviour;
use counters::Counters;
use outbox::Outbox;

/// Peers drop a greeting of more than 4 kB, which the addresses of a host with many containers exceed. libp2p keeps 20.
const MAX_ADVERTISED: usize = 20;

/// The result of background work.
pub(crate) enum WorkResult {
    /// The answer to a blob request.
    Answer(ResponseChannel<Answer>, Answer),
    /// Events that were expensive to build.
    Events(Slot, Vec<Event>),
    /// A static address's index, and the result of resolving it.
    Resolved(usize, Result<Vec<Multiaddr>, String>),
    /// The result of saving the address book.
    Saved(std::io::Result<()>),
    /// A frame that was expensive to build.
    Tell(PeerId, Frame),
    Room(RoomWork),
}

/// Background work on the room that has ended.
pub(crate) enum RoomWork {
    /// This new code was checked.
    Adopted(String),
    Followed,
    Saved,
}

pub(crate) struct Io {
    pub(crate) swarm: Swarm<Behaviour>,
    pub(crate) outbox: Outbox,
    /// File access, name resolution and hashing.
    pub(crate) work: JoinSet<WorkResult>,
}

impl Io {
    pub(crate) fn new(swarm: Swarm<Behaviour>, outbox: Outbox) -> Self {
        Self { swarm, outbox, work: JoinSet::new() }
    }

    /// Queues an event for all nodes.
    pub(crate) fn emit(&mut self, event: Event) {
        self.outbox.push(event);
    }

    /// Tells present and future peers our addresses, which are given with the likeliest first.
    pub(crate) fn advertise(&mut self, addresses: impl Iterator<Item = Multiaddr>) {
        let earlier: Vec<_> = self.swarm.external_addresses().cloned().collect();
        for at in &earlier {
            self.swarm.remove_external_address(at);
        }
        for at in addresses.take(MAX_ADVERTISED) {
            self.swarm.add_external_address(at);
        }

        let peers: Vec<_> = self.swarm.connected_peers().copied().collect();
        self.swarm.behaviour_mut().identify.push(peers);
    }

    /// Returns false if the frame is dropped.
    pub(crate) fn send(&self, to: &PeerId, frame: Frame) -> bool {
        self.swarm.behaviour().direct.send(to, frame)
    }

    /// Sends a request; its answer or failure comes back with the same id.
    pub(crate) fn request(&mut self, to: &PeerId, request: Envelope) -> OutboundRequestId {
        self.swarm.behaviour_mut().requests.send_request(to, request)
    }

    /// Answers a peer's request.
    pub(crate) fn respond(&mut self, channel: ResponseChannel<Answer>, answer: Answer) {
        // An error means that the peer is gone.
        let _ = self.swarm.behaviour_mut().requests.send_response(channel, answer);
    }

    /// Closes every connection with a peer.
    pub(crate) fn disconnect(&mut self, peer: PeerId) {
        // An error means that they are closed already.
        let _ = self.swarm.disconnect_peer_id(peer);
    }

    pub(crate) fn disconnect_all(&mut self) {
        let connected: Vec<PeerId> = self.swarm.connected_peers().copied().collect();
        for peer in connected {
            self.disconnect(peer);
        }
    }

    /// An `Io` that does not listen, and its events.
    #[cfg(test)]
    pub(crate) fn for_tests() -> (Self, tokio::sync::mpsc::Receiver<Event>) {
        use crate::access::handshake::{Certified, Handshake};
        use crate::access::machine::Machine;
        let key = libp2p::identity::Keypair::generate_ed25519();
        let greeting = crate::wire::greeting::Greeting::new("node", "lab");
        let handshake =
            Handshake::new(&key, &Machine::new(), crate::Room::default(), Certified::default())
                .unwrap();
        let limit = limit::Limit::default();
        let swarm = behaviour::swarm(key, &greeting, handshake, &limit).unwrap();
        let (sender, events) = tokio::sync::mpsc::channel(outbox::EVENT_QUEUE);
        (Self::new(swarm, Outbox::new(sender)), events)
    }
}

/// Where a remote node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeAddress {
    pub(crate) peer: PeerId,
    pub(crate) slot: Slot,
}

/// The I/O that a node has to itself.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) slot: Slot,
    pub(crate) outbox: Outbox,
    pub(crate) counters: Arc<Counters>,
}

impl Port {
    pub(crate) fn on<'a>(&'a mut self, endpoint: &'a mut Io) -> NodeIo<'a> {
        NodeIo { endpoint, slot: self.slot, outbox: &mut self.outbox, counters: &self.counters }
    }

    /// A port and its events.
    pub(crate) fn new(slot: Slot) -> (Self, tokio::sync::mpsc::Receiver<Event>) {
        let (sender, events) = tokio::sync::mpsc::channel(outbox::EVENT_QUEUE);
        (Self { slot, outbox: Outbox::new(sender), counters: Arc::default() }, events)
    }
}

/// The endpoint's I/O, as one of its nodes uses it.
pub(crate) struct NodeIo<'a> {
    pub(crate) endpoint: &'a mut Io,
    pub(crate) slot: Slot,
    outbox: &'a mut Outbox,
    pub(crate) counters: &'a Arc<Counters>,
}

impl NodeIo<'_> {
    pub(crate) fn emit(&mut self, event: Event) {
        self.outbox.push(event);
    }

    /// Emits what `work` returns, which runs off the event loop.
    pub(crate) fn emit_later(&mut self, work: impl FnOnce() -> Vec<Event> + Send + 'static) {
        let slot = self.slot;
        self.endpoint.work.spawn_blocking(move || WorkResult::Events(slot, work()));
    }

    /// Returns false if the note is dropped.
    pub(crate) fn tell(&self, to: &NodeAddress, note: Note) -> bool {
        self.endpoint.send(&to.peer, Frame::Note { from: self.slot, to: to.slot, note })
    }

    /// Sends a request; its answer or failure comes back with the same id.
    pub(crate) fn request(&mut self, to: &NodeAddress, request: Request) -> OutboundRequestId {
        self.endpoint.request(&to.peer, Envelope { from: self.slot, to: to.slot, request })
    }
}
