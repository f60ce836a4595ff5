//! What witnesses say about the first results that they have recomputed, and which of them this peer believes.
//!
//! One believed witness clears a peer. Asking for two would cost an attacker only one more honest layer, and any
//! missing attestation would break the chain.
//!
//! Rule: keys are free, so no number of witnesses proves anything. A witness is believed only if this peer has verified
//! it, or if a believed witness attests it.

use std::collections::{BTreeSet, VecDeque};

use crate::known::Known;
use crate::message::Attestation;
use crate::recent::Recent;
use crate::{Change, NodeId};

/// Attestations in a heartbeat, and so for each witness. A peer whose attestation drops out is checked again by latecomers.
const MAX_ATTESTATIONS: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Attestations {
    /// This peer's attestations, the oldest first.
    own: VecDeque<Attestation>,
    /// The attestations of others, by witness. They stay when it leaves, because a chain may lead through it.
    heard: Recent<NodeId, Vec<Attestation>>,
    /// Counts the changes of `heard`.
    updates: u64,
}

impl Known {
    /// Adds a finding of this peer to its heartbeats.
    pub(crate) fn attest(&mut self, attestation: Attestation) {
        let own = &mut self.trust.attestations.own;
        own.retain(|earlier| earlier.peer != attestation.peer);
        if own.len() == MAX_ATTESTATIONS {
            let of_departed = own.iter().position(|earlier| !self.members.contains(earlier.peer));
            own.remove(of_departed.unwrap_or(0));
        }
        own.push_back(attestation);
    }

    pub(in crate::known) fn listed_attestations(&self) -> impl Iterator<Item = Change> + '_ {
        self.trust.attestations.own.iter().map(Attestation::listed)
    }

    /// Takes the attestations out of the changes in a heartbeat of `witness`.
    pub(in crate::known) fn learn_attestations(
        &mut self,
        witness: NodeId,
        changes: &mut Vec<Change>,
    ) {
        let mut listed = Vec::new();
        changes.retain(|entry| {
            let attestation = Attestation::from_listed(entry);
            listed.extend(attestation);
            attestation.is_none()
        });
        listed.retain(|attestation| attestation.peer != witness);
        listed.truncate(MAX_ATTESTATIONS);

        if self.attestations_of(witness) != listed {
            *self.trust.attestations.heard.entry(witness) = listed;
            self.trust.attestations.updates += 1;
        }
    }

    pub(crate) fn attestations_of(&self, witness: NodeId) -> &[Attestation] {
        self.trust.attestations.heard.get(&witness).map_or(&[], Vec::as_slice)
    }

    pub(in crate::known) fn attestation_updates(&self) -> u64 {
        self.trust.attestations.updates
    }

    /// The attestations of all believed witnesses.
    pub(crate) fn believed_attestations(&self) -> Vec<Attestation> {
        let witnesses = self.trust.attestations.heard.iter().map(|(witness, _)| *witness);
        let mut open: Vec<NodeId> = witnesses.filter(|id| self.is_verified(*id)).collect();
        let mut reached: BTreeSet<NodeId> = open.iter().copied().collect();
        let mut believed = Vec::new();
        while let Some(witness) = open.pop() {
            if self.has_failed(witness) || self.trust.is_excluded(witness) {
                continue;
            }
            for attestation in self.attestations_of(witness) {
                believed.push(*attestation);
                if reached.insert(attestation.peer) {
                    open.push(attestation.peer);
                }
            }
        }
        believed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Heartbeat;
    use crate::testing::{A, B, C, Scene, attestation, chain, heartbeat, merged};

    fn attests(scene: &mut Scene, witness: NodeId, peers: &[NodeId]) {
        let changes = peers.iter().map(|peer| attestation(*peer, 0, 0).listed()).collect();
        scene.hear(witness, Heartbeat { changes, ..heartbeat() });
    }

    fn believed(scene: &Scene) -> BTreeSet<NodeId> {
        scene.known.believed_attestations().iter().map(|attestation| attestation.peer).collect()
    }

    #[test]
    fn witnesses_count_only_through_a_chain_from_a_verified_peer() {
        let mut scene = Scene::new(merged(chain(2, 40, 10), 2));
        attests(&mut scene, B, &[B, C]);
        attests(&mut scene, C, &[B]);
        attests(&mut scene, A, &[B]);
        assert_eq!(believed(&scene), [].into());
        assert_eq!(scene.blamed(), []);

        scene.known.note_verdict(A, true);
        assert_eq!(believed(&scene), [B, C].into());

        scene.known.note_verdict(B, false);
        assert_eq!(believed(&scene), [B].into(), "the chain ends at a peer that has failed");

        scene.known.convict(A, "a lie", &mut scene.out);
        assert_eq!(believed(&scene), [].into());
    }

    #[test]
    fn lists_of_attestations_are_bounded() {
        let mut scene = Scene::new(merged(chain(2, 40, 10), 2));
        let strangers = Vec::from_iter((10..40).map(|byte| NodeId([byte; 32])));
        attests(&mut scene, A, &strangers);
        assert_eq!(scene.known.attestations_of(A).len(), MAX_ATTESTATIONS);

        for peer in [A].into_iter().chain(strangers) {
            scene.known.attest(attestation(peer, 0, 0));
        }
        let own = scene.known.heartbeat(1).changes;
        assert_eq!((own.len(), own[0].by), (MAX_ATTESTATIONS, A), "members are kept longest");
    }
}
