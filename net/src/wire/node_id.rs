//! Converts between [`NodeId`] and libp2p's `PeerId`, which hold the same Ed25519 public key, and names an endpoint's nodes.
//!
//! A node's id is the key for slot 0, and otherwise BLAKE3 of the key and the slot. Requests and messages name both
//! slots, and gossip names the sender's.

use ffp2p_proto::{Hash, NodeId};
use libp2p::PeerId;
use libp2p::identity::{PublicKey, ed25519};
use serde::{Deserialize, Serialize};

/// The multihash code of an identity that carries its key in full.
const IDENTITY: u64 = 0;

/// The number of a node on its endpoint. It is never used again, so a machine that returns to a run is a new member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Slot(pub(crate) u32);

impl Slot {
    /// The node's id. Only the holder of the endpoint's `key` can speak under it.
    pub(crate) fn node(self, key: NodeId) -> NodeId {
        match self.0 {
            0 => key,
            number => NodeId(Hash::of(&[&key.0[..], &number.to_be_bytes()].concat()).0),
        }
    }
}

/// `None` if the key is not Ed25519.
pub(crate) fn node_id(peer: &PeerId) -> Option<NodeId> {
    let hash = peer.as_ref();
    if hash.code() != IDENTITY {
        return None;
    }
    let key = PublicKey::try_decode_protobuf(hash.digest()).ok()?;
    key.try_into_ed25519().ok().map(|key| NodeId(key.to_bytes()))
}

/// `None` if the bytes are not a public key.
pub(crate) fn peer_id(node: NodeId) -> Option<PeerId> {
    let key = ed25519::PublicKey::try_from_bytes(&node.0).ok()?;
    Some(PublicKey::from(key).to_peer_id())
}

#[cfg(test)]
mod tests {
    use libp2p::identity::Keypair;

    use super::*;

    #[test]
    fn ids_round_trip() {
        let peer = Keypair::generate_ed25519().public().to_peer_id();
        let node = node_id(&peer).unwrap();
        assert_eq!(peer_id(node), Some(peer));
    }

    #[test]
    fn the_node_id_is_the_public_key() {
        let key = ed25519::Keypair::generate();
        let peer = PublicKey::from(key.public()).to_peer_id();
        assert_eq!(node_id(&peer), Some(NodeId(key.public().to_bytes())));
    }

    #[test]
    fn a_hashed_key_has_no_node_id() {
        assert_eq!(node_id(&PeerId::random()), None);
    }

    #[test]
    fn an_invalid_key_has_no_peer_id() {
        let refused = (0..=255).filter(|&byte| peer_id(NodeId([byte; 32])).is_none()).count();
        assert!(refused > 0);
    }
}
