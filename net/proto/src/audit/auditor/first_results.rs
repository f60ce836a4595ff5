//! The first results of unverified peers: each is recomputed here, or cleared on the word of a believed witness.

use super::Auditor;
use crate::audit::case::Case;
use crate::audit::witnesses::{Ring, Suspect};
use crate::known::Known;
use crate::outbox::Outbox;
use crate::{NodeId, ShardId};

impl Auditor {
    /// A result of an unverified peer was accepted. Undoing its earliest one undoes all later ones.
    pub(crate) fn unverified(
        &mut self,
        peer: NodeId,
        shard: ShardId,
        chapter: u64,
        known: &Known,
        out: &mut Outbox,
    ) {
        // A later result may verify an honest peer long before lost starts are rebuilt.
        let mut earlier = self.cases.range(..=chapter);
        if earlier.any(|(_, case)| case.suspects.contains_key(&peer) && !case.is_rebuilding) {
            return;
        }
        let case = self.case(chapter, known);
        case.suspects.entry(peer).or_insert_with(|| Suspect::new(peer, shard, chapter, known));
        case.gather(known, out);
    }

    /// Clears the suspects that are attested, and marks those that fall to this peer.
    pub(super) fn follow_witnesses(&mut self, known: &Known, out: &mut Outbox) {
        if !self.has_suspects() {
            return;
        }
        let believed = known.believed_attestations();
        let ring = Ring::of(known);
        for case in self.cases.values_mut() {
            case.clear_suspects(&believed, known, out);
            for (peer, suspect) in &mut case.suspects {
                let is_contradicted = believed
                    .iter()
                    .any(|said| suspect.is_contradicted_by(*peer, case.chapter, said));
                suspect.is_due |= is_contradicted || suspect.has_turn(*peer, &ring, known);
            }
        }

        let needless = self.cases.values().filter(|case| case.is_needless());
        for chapter in Vec::from_iter(needless.map(|case| case.chapter)) {
            if let Some(case) = self.cases.remove(&chapter) {
                case.release(out);
            }
        }
        self.choose_first_witness(&ring, known);
    }

    /// A peer that is nobody's witness has to verify one witness itself, from which the chain can begin.
    fn choose_first_witness(&mut self, ring: &Ring, known: &Known) {
        if self.cases.values().any(Case::has_due_suspects)
            || known.workers().any(|(id, _)| known.is_verified(id))
        {
            return;
        }
        let suspects = self.cases.values_mut().flat_map(|case| &mut case.suspects);
        let witnesses = suspects.filter(|(peer, _)| !known.attestations_of(**peer).is_empty());
        let cheapest = witnesses.min_by_key(|(peer, suspect)| {
            (suspect.branch.is_none(), suspect.shard, ring.place(**peer))
        });
        if let Some((_, suspect)) = cheapest {
            suspect.is_due = true;
        }
    }

    pub(super) fn has_suspects(&self) -> bool {
        self.cases.values().any(|case| !case.suspects.is_empty())
    }

    /// Whether the run rests on work of an unverified peer whose verdict is still to come.
    pub(crate) fn is_probing(&self, known: &Known) -> bool {
        self.cases.values().any(|case| case.is_probing(known))
    }
}
