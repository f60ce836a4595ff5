//! Whether this peer audits, and how much history it keeps for that.

use crate::known::Known;
use crate::{AUDIT_ALL, Checkpoint, Correction, Role};

/// Finished chapters whose starting checkpoints are kept, at most.
const MAX_HISTORY: u64 = 8;

/// The byte limit for the kept starts of finished chapters. One chapter's are always kept.
const HISTORY_BYTES: u64 = 64 << 20;

impl Known {
    /// Whether results need more than their sender's word.
    pub(crate) fn audits_enabled(&self) -> bool {
        self.config.audit_percent > 0
    }

    pub(crate) fn checks_all(&self) -> bool {
        self.config.audit_percent == AUDIT_ALL
    }

    /// Whether a chapter can be recomputed from its starts alone, without private data or tables.
    pub(in crate::known) fn has_audits(&self) -> bool {
        let plan = &self.plan;
        plan.is_by_chapter() && !plan.is_private() && plan.feedback_shard().is_none()
    }

    /// Whether audits are both enabled and possible.
    pub(crate) fn checks_others(&self) -> bool {
        self.audits_enabled() && self.has_audits()
    }

    /// Whether this peer can recompute chapters. A machine that rounds differently is paused.
    pub(crate) fn can_audit(&self) -> bool {
        self.has_audits() && self.role == Role::Worker && !self.own.paused
    }

    /// Steps for which a used checkpoint is kept, in case its successor proves false.
    pub(crate) fn history_steps(&self) -> u64 {
        let is_over = self.own.complete.is_some() && !self.own.audits.is_open;
        if is_over || !self.checks_others() {
            return 0;
        }
        let chapter = self.plan.most_bytes.saturating_mul(self.plan.shard_count() as u64);
        let chapters = HISTORY_BYTES / chapter.max(1);
        chapters.clamp(1, MAX_HISTORY).saturating_mul(self.plan.chapter_steps)
    }

    /// Whether `claim` has the shards and steps of a chapter of this run.
    pub(crate) fn is_correction(&self, claim: &Correction) -> bool {
        let Correction { chapter, starts, ends, .. } = claim;
        if !self.has_audits() || *chapter >= self.plan.chapters() {
            return false;
        }
        let start = self.plan.chapter_start(*chapter);
        let end = self.plan.chapter_start(chapter + 1);
        let are_of = |list: &[Checkpoint], step| {
            let cells = self.plan.model_shards().map(|shard| (shard, step));
            cells.eq(list.iter().map(|checkpoint| (checkpoint.shard, checkpoint.step)))
        };
        let begins = if start == 0 { starts.is_empty() } else { are_of(starts, start) };
        begins && are_of(ends, end)
    }
}
