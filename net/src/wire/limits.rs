//! Size limits for everything received from peers.

/// Bytes of an encoded direct message.
pub(crate) const MAX_MESSAGE: usize = 64 * 1024;

/// Bytes of an encoded broadcast, without its audience; smaller, because gossip may repeat it on every link.
pub(crate) const MAX_BROADCAST: usize = 15 * 1024;

/// Endpoints in the audience of a broadcast: one for each connection.
pub(crate) const MAX_AUDIENCE: usize = 256;

/// Bytes of an endpoint in an audience: the start of its key.
pub(crate) const KEY_HEAD: usize = 8;

/// Bytes that gossip adds to a broadcast: source, key, signature, number and topic.
const GOSSIP_ENVELOPE: usize = 1024;

/// Bytes of one gossip frame: the largest broadcast, its audience and its envelope.
const MAX_GOSSIP_FRAME: usize = MAX_BROADCAST + MAX_AUDIENCE * KEY_HEAD + GOSSIP_ENVELOPE;

/// The limit that gossipsub gets. Version 0.50 applies it to its whole read buffer, which holds a frame and up to
/// 8 KiB of the next ones, and after one excess it never hears that peer again.
pub(crate) const MAX_GOSSIP_BUFFER: usize = 2 * MAX_GOSSIP_FRAME;

/// Bytes of a gossip message id: its source in base 58, a sequence number and framing.
const GOSSIP_NAME: usize = 80;

/// Message ids per IHAVE frame. With the default of 5,000, about 200 messages in two seconds
/// overflow the frame, and the receiver never gets the sender's gossip again.
pub(crate) const MAX_GOSSIP_NAMES: usize = 128;

const _: () = assert!(MAX_GOSSIP_NAMES * GOSSIP_NAME + GOSSIP_ENVELOPE <= MAX_GOSSIP_FRAME);

/// Bytes of one part of a blob, and of all parts in one answer.
pub const MAX_CHUNK: usize = 1024 * 1024;

/// Parts of blobs in one request.
pub(crate) const MAX_PARTS: usize = 32;

/// Bytes of a run's spec, with the names of all its classes and columns.
pub const MAX_SPEC: usize = 8 * 1024 * 1024;

/// Bytes of an encoded presence. The requests for all its runs fit.
pub(crate) const MAX_PRESENCE: usize = 512 * 1024;

/// Nodes of one endpoint at a time.
pub(crate) const MAX_NODES: usize = 32;

/// Runs whose requests come with one presence.
pub(crate) const MAX_PRESENCE_RUNS: usize = 128;

/// Bytes of a node's bulletin.
pub const MAX_BULLETIN: usize = 128 * 1024;

/// Bytes of an encoded [`About`](crate::wire::about::About).
pub(crate) const MAX_ABOUT: usize = 1024;

/// Peers per peer exchange answer.
pub(crate) const MAX_PEERS_LISTED: usize = 32;

/// Addresses listed or stored per peer.
pub(crate) const MAX_ADDRESSES: usize = 8;

/// Bytes of one address, more than any TCP address needs.
pub(crate) const MAX_ADDRESS_BYTES: usize = 128;

const _: () =
    assert!(MAX_PEERS_LISTED * (MAX_ADDRESSES * (MAX_ADDRESS_BYTES + 2) + 64) <= MAX_MESSAGE);
