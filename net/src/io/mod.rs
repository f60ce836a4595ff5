//! The endpoint's I/O: the libp2p swarm, the event queue and background work. Duties borrow [`Io`] per call.

pub(crate) mod behaviour;
pub(crate) mod coalesced;
pub(crate) mod counters;
pub(crate) mod gossip;
pub(crate) mod limit;
pub(crate) mod node_io;
pub(crate) mod outbox;
pub(crate) mod ticker;
pub(crate) mod transport;

use libp2p::request_response::{OutboundRequestId, ResponseChannel};
use libp2p::{Multiaddr, PeerId, Swarm};
use tokio::task::JoinSet;

use crate::event::Event;
use crate::io::behaviour::Behaviour;
use crate::wire::node_id::Slot;

use crate::io::outbox::Outbox;
use crate::wire::frames::direct::Frame;
use crate::wire::frames::{Answer, Envelope};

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
        earlier.iter().for_each(|at| self.swarm.remove_external_address(at));
        addresses.take(MAX_ADVERTISED).for_each(|at| self.swarm.add_external_address(at));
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
        connected.into_iter().for_each(|peer| self.disconnect(peer));
    }

    /// An `Io` that does not listen, and its events.
    #[cfg(test)]
    pub(crate) fn for_tests() -> (Self, tokio::sync::mpsc::Receiver<Event>) {
        use crate::access::{certified::Certified, handshake::Handshake, machine::Machine};
        let key = libp2p::identity::Keypair::generate_ed25519();
        let greeting = crate::wire::greeting::Greeting::new("node", "lab");
        let handshake =
            Handshake::new(&key, &Machine::new(), None, None, Certified::default()).unwrap();
        let limit = limit::Limit::default();
        let swarm = behaviour::swarm(key, &greeting, handshake, &limit).unwrap();
        let (sender, events) = tokio::sync::mpsc::channel(outbox::EVENT_QUEUE);
        (Self::new(swarm, Outbox::new(sender)), events)
    }
}
