//! Chapters that this peer could not check.
//!
//! A verified peer passes on a stranger's result while it is still checking it. Whoever has the chapter's start checks
//! it too. A peer that lacks the start, was restarted or is paused can only wait for that peer's verdict.
//!
//! Rule: such a peer reports no model that a verified peer may still correct, or has corrected.

use crate::known::Known;
use crate::{Checkpoint, Role};

/// The longest wait for the verdicts of other peers, ms. A verified peer could claim to check for ever.
const MAX_WAIT_MS: u64 = 600_000;

impl Known {
    /// `checkpoint` is about to be accepted from another peer.
    pub(in crate::known) fn note_gap(&mut self, checkpoint: &Checkpoint) {
        let start = self.plan.chapter_start(self.plan.chapter_ending(checkpoint.step));
        self.trust.has_gap |= self.checkpoints.latest_step(checkpoint.shard) < start;
    }

    /// The store does not say which of its checkpoints were checked.
    pub(crate) fn note_restart(&mut self) {
        self.trust.has_gap = true;
    }

    /// Whether the final `model` may rest on an unchecked result whose verdict has not arrived here.
    pub(crate) fn awaits_verdicts(&self, model: &[Checkpoint]) -> bool {
        let has_waited = self.own.complete.is_some_and(|at| self.now.since(at) >= MAX_WAIT_MS);
        let could_check_all = !self.trust.has_gap && self.can_audit();
        if could_check_all || !self.checks_others() || has_waited {
            return false;
        }
        if self.own.audits.is_checking_correction {
            return true;
        }

        let entries = model.iter().filter_map(|end| self.checkpoints.at(end.shard, end.step));
        let holders = Vec::from_iter(entries.flat_map(|entry| entry.holders.iter().copied()));
        self.members.iter().any(|(id, member)| {
            let has_corrected = !self.corrections.includes(member.basis);
            let is_auditor = member.role == Role::Worker && member.heard && !member.leaving;
            // A complete peer has sent its corrections, and this one may have no use for them.
            let may_object = !member.complete && (has_corrected || holders.contains(&id));
            is_auditor && self.is_verified(id) && may_object
        })
    }
}
