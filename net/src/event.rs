//! Network events for the application.
//!
//! Rule: a sender is identified by its key, never by a message's content. Every fetch ends in
//! exactly one [`Event::Fetched`] or [`Event::FetchFailed`].

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash, Message, NodeId};

use crate::access::refusal::Refusal;
use crate::access::refusal::Rejection;
use crate::discovery::report::Report;
use crate::error::FetchError;

/// A network event.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "most events are messages")]
pub enum Event {
    /// The listen addresses, most likely reachable first; loopback only if there is no other.
    /// Emitted at startup and on every change.
    Listening(Vec<SocketAddr>),
    /// A peer of this swarm sent its greeting. Precedes [`Event::Connected`] and [`Event::OtherRun`].
    Greeted {
        /// The peer.
        peer: NodeId,
        /// Its name, which need not be unique.
        name: String,
    },
    /// A peer of this run has connected.
    Connected(NodeId),
    /// A peer of this run has disconnected.
    Disconnected(NodeId),
    /// A peer of the same run sent a message.
    Received {
        /// The peer, authenticated.
        from: NodeId,
        /// The message, with its list lengths checked.
        message: Message,
    },
    /// A blob has arrived; its hash and size are verified.
    Fetched {
        /// Its hash and size.
        blob: BlobRef,
        /// Its bytes.
        bytes: Bytes,
    },
    /// A fetch has failed.
    FetchFailed {
        /// The blob's hash.
        hash: Hash,
        /// The peer that was asked.
        from: NodeId,
        /// The cause.
        reason: FetchError,
    },
    /// A peer of the same swarm trains another run; nothing else is exchanged with it.
    OtherRun {
        /// The peer.
        peer: NodeId,
        /// Its run.
        run: Hash,
        /// The version of its program.
        version: String,
    },
    /// A configured peer address is unreachable and will be retried. Emitted once per cause.
    NotReached {
        /// The address as it was given.
        address: String,
        /// The cause.
        why: String,
    },
    /// A peer was refused.
    Refused {
        /// The peer.
        peer: NodeId,
        /// The cause.
        reason: Refusal,
    },
    /// Either side rejected a handshake. Emitted once per address and cause.
    KeptOut {
        /// The remote address, with its port if it was dialed.
        at: String,
        /// The cause.
        why: Rejection,
    },
    /// Another machine has this machine's identity. Emitted once per address.
    CopiedIdentity {
        /// The remote address.
        at: IpAddr,
    },
    /// No peer of this run has been found. Emitted once each time the node is alone.
    Alone(Box<Report>),
}
