//! Peers that presented this machine's identity, passed from the handshake to the event loop.

use std::collections::BTreeSet;
use std::sync::Arc;

use libp2p::PeerId;
use parking_lot::Mutex;

/// Maximum peers between their handshake and their connection event.
const MAX_WAITING: usize = 256;

#[derive(Clone, Debug, Default)]
pub(crate) struct SameIdentity(Arc<Mutex<BTreeSet<PeerId>>>);

impl SameIdentity {
    pub(super) fn note(&self, peer: PeerId) {
        let mut waiting = self.0.lock();
        if waiting.len() >= MAX_WAITING {
            waiting.pop_first();
        }
        waiting.insert(peer);
    }

    /// Removes a peer. Returns whether it presented our identity.
    pub(crate) fn take(&self, peer: &PeerId) -> bool {
        self.0.lock().remove(peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_set_is_bounded_and_yields_each_peer_once() {
        let same_identity = SameIdentity::default();
        let peers: Vec<_> = (0..=MAX_WAITING).map(|_| PeerId::random()).collect();
        peers.iter().for_each(|peer| same_identity.note(*peer));
        assert_eq!(peers.iter().filter(|peer| same_identity.take(peer)).count(), MAX_WAITING);
        assert!(!peers.iter().any(|peer| same_identity.take(peer)));
    }
}
