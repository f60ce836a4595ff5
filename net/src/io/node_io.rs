//! The endpoint's I/O, as one of its nodes uses it.

use std::sync::Arc;

use libp2p::PeerId;
use libp2p::request_response::OutboundRequestId;

use crate::event::Event;
use crate::io::counters::Counters;
use crate::io::outbox::Outbox;
use crate::io::{Io, WorkResult};
use crate::wire::frames::direct::{Frame, Note};
use crate::wire::frames::{Envelope, Request};
use crate::wire::node_id::Slot;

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
        let (sender, events) = tokio::sync::mpsc::channel(crate::io::outbox::EVENT_QUEUE);
        (Self { slot, outbox: Outbox::new(sender), counters: Arc::default() }, events)
    }
}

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
