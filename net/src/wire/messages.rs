//! Message encoding.
//!
//! Rule: decoding rejects oversized input, trailing bytes and overlong lists, so callers need no
//! further size checks.

use ffp2p_proto::seats::{Offer, Seats};
use ffp2p_proto::{Hash, MAX_SCORE_DETAILS, Message, NodeId};
use libp2p::Multiaddr;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::about::{About, Resources};
use super::heartbeats::{Audience, Numbered};
use super::limits::{
    MAX_ABOUT, MAX_ADDRESS_BYTES, MAX_ADDRESSES, MAX_BROADCAST, MAX_MESSAGE, MAX_NODES,
    MAX_PEERS_LISTED, MAX_PRESENCE, MAX_PRESENCE_RUNS,
};
use super::node_id::Slot;
use crate::room::code::MAX_CODE;
use crate::room::record::{MAX_FORMER, MAX_REMOVED, Renewal};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WireError {
    #[error("not a message of this version: {0}")]
    Malformed(String),
    #[error("{0} bytes follow the message")]
    Trailing(usize),
    /// A list is longer than any honest peer would make it.
    #[error("a list in the message is too long")]
    Unbounded,
    #[error("a text in it is too long, or contains invisible characters")]
    Unprintable,
    #[error("the message has {size} bytes, at most {max} may be sent")]
    TooLarge { size: usize, max: usize },
}

const FORMAT: bincode::config::Configuration<
    bincode::config::LittleEndian,
    bincode::config::Varint,
    bincode::config::Limit<MAX_MESSAGE>,
> = bincode::config::standard().with_limit::<MAX_MESSAGE>();

fn to_bytes<T: Serialize>(value: &T, max: usize) -> Result<Vec<u8>, WireError> {
    let bytes = bincode::serde::encode_to_vec(value, FORMAT)
        .map_err(|error| WireError::Malformed(error.to_string()))?;
    if bytes.len() > max {
        return Err(WireError::TooLarge { size: bytes.len(), max });
    }
    Ok(bytes)
}

fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireError> {
    from_bytes_within::<T, MAX_MESSAGE>(bytes)
}

fn from_bytes_within<T: DeserializeOwned, const MAX: usize>(bytes: &[u8]) -> Result<T, WireError> {
    if bytes.len() > MAX {
        return Err(WireError::TooLarge { size: bytes.len(), max: MAX });
    }
    let (value, used) = bincode::serde::decode_from_slice(bytes, FORMAT.with_limit::<MAX>())
        .map_err(|error| WireError::Malformed(error.to_string()))?;
    match bytes.len() - used {
        0 => Ok(value),
        rest => Err(WireError::Trailing(rest)),
    }
}

/// The details of a [`ScorePart`](ffp2p_proto::ScorePart); empty if they do not fit.
pub fn encode_details(details: &impl Serialize) -> Vec<u8> {
    to_bytes(details, MAX_SCORE_DETAILS).unwrap_or_default()
}

/// `None` unless these untrusted bytes are such details.
pub fn decode_details<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    // The limit counts decoded bytes, and one encoded byte may stand for eight.
    from_bytes_within::<T, { 8 * MAX_SCORE_DETAILS }>(bytes).ok()
}

pub(crate) fn encode(message: &Message, max: usize) -> Result<Vec<u8>, WireError> {
    to_bytes(message, max)
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Message, WireError> {
    from_bytes(bytes).and_then(bounded)
}

fn bounded(message: Message) -> Result<Message, WireError> {
    if message.is_bounded() { Ok(message) } else { Err(WireError::Unbounded) }
}

pub(crate) fn encode_broadcast(numbered: &Numbered) -> Result<Vec<u8>, WireError> {
    to_bytes(numbered, MAX_BROADCAST + numbered.audience.as_ref().map_or(0, Audience::bytes))
}

pub(crate) fn decode_broadcast(bytes: &[u8]) -> Result<Numbered, WireError> {
    let numbered: Numbered = from_bytes(bytes)?;
    if numbered.is_bounded() { Ok(numbered) } else { Err(WireError::Unbounded) }
}

/// A peer and the addresses at which it can be dialed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerAddresses {
    pub(crate) node: NodeId,
    pub(crate) addresses: Vec<Multiaddr>,
}

/// The wire form of [`PeerAddresses`]. Addresses are raw bytes, so that an invalid one can be skipped.
type RawPeers = Vec<(NodeId, Vec<Vec<u8>>)>;

pub(crate) fn encode_peers(peers: &[PeerAddresses]) -> Result<Vec<u8>, WireError> {
    let raw = peers.iter().take(MAX_PEERS_LISTED).map(|peer| {
        let addresses = peer.addresses.iter().take(MAX_ADDRESSES).map(Multiaddr::to_vec);
        (peer.node, addresses.collect())
    });
    to_bytes(&raw.collect::<RawPeers>(), MAX_MESSAGE)
}

pub(crate) fn decode_peers(bytes: &[u8]) -> Result<Vec<PeerAddresses>, WireError> {
    let raw: RawPeers = from_bytes(bytes)?;
    if raw.len() > MAX_PEERS_LISTED || raw.iter().any(|(_, list)| list.len() > MAX_ADDRESSES) {
        return Err(WireError::Unbounded);
    }

    let peers = raw.into_iter().map(|(node, list)| {
        let short = list.into_iter().filter(|raw| raw.len() <= MAX_ADDRESS_BYTES);
        let addresses = short.filter_map(|raw| Multiaddr::try_from(raw).ok()).collect();
        PeerAddresses { node, addresses }
    });
    Ok(peers.collect())
}

pub(crate) fn encode_presence(presence: &Presence) -> Result<Vec<u8>, WireError> {
    to_bytes(presence, MAX_PRESENCE)
}

pub(crate) fn decode_presence(bytes: &[u8]) -> Result<Presence, WireError> {
    let presence: Presence = from_bytes_within::<_, MAX_PRESENCE>(bytes)?;
    let is_bounded =
        presence.nodes.len() <= MAX_NODES && presence.records.len() <= MAX_PRESENCE_RUNS;
    if is_bounded { Ok(presence) } else { Err(WireError::Unbounded) }
}

pub(crate) fn encode_renewal(renewal: &Renewal) -> Result<Vec<u8>, WireError> {
    to_bytes(renewal, MAX_MESSAGE)
}

pub(crate) fn decode_renewal(bytes: &[u8]) -> Result<Renewal, WireError> {
    let renewal: Renewal = from_bytes(bytes)?;
    let is_bounded = renewal.code.len() <= MAX_CODE
        && renewal.former.len() <= MAX_FORMER
        && renewal.removed.len() <= MAX_REMOVED;
    if is_bounded { Ok(renewal) } else { Err(WireError::Unbounded) }
}

pub(crate) fn encode_resources(resources: Resources) -> Result<Vec<u8>, WireError> {
    to_bytes(&resources, MAX_MESSAGE)
}

pub(crate) fn decode_resources(bytes: &[u8]) -> Result<Resources, WireError> {
    from_bytes(bytes)
}

pub(crate) fn encode_about(about: &About) -> Result<Vec<u8>, WireError> {
    to_bytes(about, MAX_ABOUT)
}

/// Rejects text that is unsafe to print.
pub(crate) fn decode_about(bytes: &[u8]) -> Result<About, WireError> {
    let about: About = from_bytes(bytes)?;
    if about.is_printable() { Ok(about) } else { Err(WireError::Unprintable) }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedNode {
    pub(crate) slot: Slot,
    /// `None` while it looks for a run.
    pub(crate) run: Option<Hash>,
    /// Whether it only looks or fetches.
    pub(crate) visits: bool,
    /// The seats of its run. Only helpers outside that run are told.
    pub(crate) seats: Option<Seats>,
}

/// What an endpoint tells a peer about its nodes, whenever that changes.
///
/// Rule: a node comes together with the requests for its run. So a peer knows that a run is stopped before it joins it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Presence {
    /// Grows with each presence, so that one that was overtaken is ignored.
    pub(crate) number: u64,
    pub(crate) nodes: Vec<ListedNode>,
    /// `None` unless the endpoint helps with any run.
    pub(crate) offer: Option<Offer>,
    /// Signed requests, by run.
    pub(crate) records: Vec<(Hash, Vec<u8>)>,
}

#[cfg(test)]
#[path = "messages_tests.rs"]
mod tests;
