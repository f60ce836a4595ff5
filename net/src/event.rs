//! Events of the network for its owner.
//!
//! Rule: the sender of a message is known from its key, never from what the message claims; and every
//! fetch that was asked for ends in exactly one [`Event::Fetched`] or [`Event::FetchFailed`].

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash, Message, NodeId};

use crate::discovery::report::Report;
use crate::door::kept_out::Rejection;
use crate::door::refusal::Refusal;
use crate::error::FetchError;

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "most events are messages")]
pub enum Event {
    /// Other machines can reach the node at these addresses, the likeliest first; loopback only if
    /// there is nothing else. Said when the node is up, and again when it changes.
    Listening(Vec<SocketAddr>),
    /// A peer of the same swarm introduced itself; before the first [`Event::Connected`] and
    /// [`Event::OtherRun`] of a connection.
    Greeted {
        /// The peer.
        peer: NodeId,
        /// Its name; several may have the same.
        name: String,
    },
    /// A peer of the same run can be talked to.
    Connected(NodeId),
    /// It cannot any more.
    Disconnected(NodeId),
    /// A peer of the same run sent a message.
    Received {
        /// The peer, authenticated.
        from: NodeId,
        /// The message; every list in it keeps its bound.
        message: Message,
    },
    /// A blob is here; its hash and size are verified.
    Fetched {
        /// Its name.
        blob: BlobRef,
        /// Its bytes.
        bytes: Bytes,
    },
    /// A blob did not come.
    FetchFailed {
        /// Its name.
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
    /// A given address leads nowhere, and is still tried; said once for each cause.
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
    /// A node and this one do not let each other in; said once for each address and cause.
    KeptOut {
        /// Where it is: with its port, if it was dialed.
        at: String,
        /// The cause.
        why: Rejection,
    },
    /// A node elsewhere says that it runs on this machine: the identity was copied. Said once for each
    /// address.
    CopiedIdentity {
        /// Where it is.
        at: IpAddr,
    },
    /// No peer of the same run was found so far; said once each time the node is alone.
    Alone(Box<Report>),
}
