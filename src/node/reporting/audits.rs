//! Reports audit coverage. A node vouches only for its own audits; peers' counts are unverified.

use ffp2p_proto::{Audits, Snapshot};

use super::Reporter;
use crate::events::{Event, NoteKind};

impl Reporter {
    /// Reports the counts of the nodes that have checked something since the last time.
    pub(super) fn audits(&mut self, snapshot: &Snapshot) {
        let before = std::mem::take(&mut self.audits);
        for peer in &snapshot.peers {
            let audits = peer.audits;
            self.audits.insert(peer.id, audits);
            if before.get(&peer.id).copied().unwrap_or_default() != audits {
                self.sink.on_event(&Event::Audits {
                    peer: peer.id.to_string(),
                    checked: audits.checked,
                    unchecked: audits.unchecked,
                    probed: audits.probed,
                });
            }
        }
    }

    /// Reports whether the last chapter was verified, unless this node was always alone.
    pub(in crate::node) fn final_check(&mut self, snapshot: &Snapshot) {
        self.audits(snapshot);
        if !std::mem::take(&mut self.had_peers) {
            return;
        }
        // Scripts for 0.2.0 expect this event, and the nodes of one `up` may have checked nothing.
        if let Some(own) = snapshot.peers.first().filter(|own| own.audits == Audits::default()) {
            let peer = own.id.to_string();
            self.sink.on_event(&Event::Audits { peer, checked: 0, unchecked: 0, probed: 0 });
        }
        let message = if snapshot.peers.first().is_some_and(|own| own.audits.last) {
            "the last chapter was checked here by training it again"
        } else if self.plan.is_private() {
            return self.note(
                "the model was not checked: no machine can repeat training on another's data",
            );
        } else if snapshot.peers.iter().any(|peer| peer.audits.last) {
            "another node reports that it checked the last chapter"
        } else {
            "the last chapter was not checked here; `ffp2p verify FILE` checks the whole model"
        };
        self.sink.on_note(NoteKind::Routine, message);
    }
}
