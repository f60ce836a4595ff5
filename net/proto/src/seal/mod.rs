//! No model without a seal: the evidence that the machines which trained it computed rightly.
//!
//! Each peer keeps a [ledger](ledger::Ledger) of who trained, and of the signed receipts for recomputed results. The
//! ledger says which [checks](open_checks) are open, and peers take them in [turns]. A machine that is proved wrong loses all its work.
//!
//! Members mean well. One that cheats with care is found only if every result is checked, and one that forges receipts
//! only by a training of the whole run.

pub(crate) mod checker;
pub(crate) mod claims;
pub(crate) mod duty;
mod judgement;
pub(crate) mod ledger;
mod open_checks;
pub(crate) mod receipt;
pub(crate) mod solo;
pub(crate) mod sync;
pub(crate) mod tally;
#[cfg(test)]
mod tests;
mod turns;
mod verdicts;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Hash, NodeId, RunPlan};
use ledger::{Ledger, Page};
use receipt::Signer;

/// The ledger of a finished model, in which no check is open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    /// The final checkpoints, by shard.
    pub ends: Vec<Hash>,
    /// Who trained, and what was recomputed.
    pub ledger: Page,
    /// The machines of a federated run that left with a check open. Nobody else has their data.
    pub departed: BTreeSet<NodeId>,
}

impl Seal {
    /// The seal of a run that is not federated.
    pub fn new(ends: Vec<Hash>, ledger: Page) -> Self {
        Self { ends, ledger, departed: BTreeSet::new() }
    }

    /// Whether its signed receipts suffice for the model of these final checkpoints.
    pub fn holds(&self, plan: &RunPlan, ends: &[Hash], signer: &dyn Signer) -> bool {
        let mut ledger = Ledger::new(plan.clone());
        ledger.merge(self.ledger.clone(), signer);
        ledger.update_duties();
        let is_excused = |machine| plan.is_private() && self.departed.contains(&machine);
        self.ends == ends
            && ledger.tally().is_complete(plan)
            && ledger.duties().iter().all(|duty| duty.maker().is_some_and(is_excused))
    }
}

/// Adds the next input (`None` for an initial state) to the digest of what a result was made from.
pub(crate) fn parents_digest(before: u64, next: Option<Hash>) -> u64 {
    let next = next.map_or([0; 32], |hash| hash.0);
    Hash::of(&[&before.to_le_bytes()[..], &next].concat()).head()
}

/// The digest of a shard's start, and of the senders of the batches that it read, in their order.
pub(crate) fn stream_digest(start: Option<Hash>, senders: impl Iterator<Item = NodeId>) -> u64 {
    senders.fold(parents_digest(0, start), |before, id| parents_digest(before, Some(Hash(id.0))))
}
