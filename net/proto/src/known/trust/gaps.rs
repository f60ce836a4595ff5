//! Chapters that this peer has missed, and so could not check.
//!
//! A verified peer passes on a stranger's result while it is still checking it. Whoever has the chapter's start checks
//! it too. Whoever lacks the start can only wait for that peer's verdict.
//!
//! Rule: a peer that has missed a chapter reports no model that a verified holder may still correct.

use crate::Checkpoint;
use crate::known::Known;

/// The longest wait for the verdicts of other peers, ms. A verified peer could claim to check for ever.
const MAX_WAIT_MS: u64 = 600_000;

impl Known {
    /// `checkpoint` is about to be accepted from another peer.
    pub(in crate::known) fn note_gap(&mut self, checkpoint: &Checkpoint) {
        let start = self.plan.chapter_start(self.plan.chapter_ending(checkpoint.step));
        self.trust.has_gap |= self.checkpoints.latest_step(checkpoint.shard) < start;
    }

    /// Whether the final `model` may rest on a missed result that one of its holders is still checking.
    pub(crate) fn awaits_verdicts(&self, model: &[Checkpoint]) -> bool {
        let has_waited = self.own.complete.is_some_and(|at| self.now.since(at) >= MAX_WAIT_MS);
        if !self.trust.has_gap || !self.checks_others() || has_waited {
            return false;
        }

        let entries = model.iter().filter_map(|end| self.checkpoints.at(end.shard, end.step));
        let holders = Vec::from_iter(entries.flat_map(|entry| entry.holders.iter().copied()));
        self.workers()
            .any(|(id, member)| !member.complete && self.is_verified(id) && holders.contains(&id))
    }
}
