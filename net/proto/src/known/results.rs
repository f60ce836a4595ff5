//! Accepts checkpoints and scores, and discards lost or false ones.
//!
//! Rule: each checkpoint that this peer holds has exactly one reference to its blob.

use std::collections::BTreeMap;

use super::Known;
use super::provenance::MAX_CELLS;
use crate::outbox::Outbox;
use crate::side_work::scores::total;
use crate::{
    Checkpoint, Hash, MAX_CHECKPOINTS_PER_SHARD, MAX_SHARDS, NodeId, Notice, Output, SCORE_PARTS,
    Score, ScorePart, ShardId, Span,
};

/// Needed tables of other peers to remember: one per layer, plus some in progress.
const MAX_TABLES: usize = 2 * MAX_SHARDS;

impl Known {
    /// `holder` says that it holds `checkpoint`.
    pub(crate) fn learn_from(&mut self, checkpoint: Checkpoint, holder: NodeId, out: &mut Outbox) {
        if !self.plan.has_checkpoint(checkpoint.shard, checkpoint.step) {
            return self.blame(holder, "a checkpoint of a cell that the run does not have", out);
        }
        if self.offer(checkpoint, holder, out).is_none() {
            self.postpone(checkpoint, holder, out);
        }
    }

    /// Returns whether the checkpoint was accepted; `None` if the ledger does not cover it yet.
    pub(super) fn offer(
        &mut self,
        checkpoint: Checkpoint,
        holder: NodeId,
        out: &mut Outbox,
    ) -> Option<bool> {
        let is_valid = checkpoint.basis == self.basis_at(checkpoint.step)
            && !self.ledger.is_faulty(checkpoint.by);
        if !is_valid {
            return Some(false);
        }
        if !self.enter_checkpoint(&checkpoint, out) {
            return None;
        }
        let is_reachable = self.standing(holder).is_reachable();
        if is_reachable {
            self.learn(checkpoint, holder, out);
        }
        Some(is_reachable)
    }

    fn learn(&mut self, checkpoint: Checkpoint, holder: NodeId, out: &mut Outbox) {
        self.remove_rival(&checkpoint, out);
        if self.checkpoints.learn(checkpoint, holder) {
            self.on_learned(checkpoint, out);
        }
    }

    /// Accepts a checkpoint found in the store at start, if it belongs to the run.
    pub(crate) fn restore(&mut self, checkpoint: Checkpoint, out: &mut Outbox) {
        let Checkpoint { shard, step, blob, .. } = checkpoint;
        out.hold(blob.hash);
        let is_valid =
            self.plan.has_checkpoint(shard, step) && checkpoint.basis == self.basis_at(step);
        if is_valid && !self.holds(shard, step) {
            if self.ledger.tally().covered(shard) < step {
                self.ledger.inherit(shard, step);
            }
            self.enter_checkpoint(&checkpoint, out);
            self.learn(checkpoint, self.me, out);
            let found = self.checkpoints.at(shard, step).map(|entry| entry.checkpoint.blob);
            if self.holds(shard, step) && found == Some(blob) {
                return;
            }
        }
        out.release(blob.hash);
    }

    /// Whether a new local checkpoint loses against a federated rival.
    pub(crate) fn gives_way(&self, checkpoint: &Checkpoint) -> bool {
        let known = self.checkpoints.at(checkpoint.shard, checkpoint.step);
        let is_other = known.is_some_and(|entry| entry.checkpoint.blob != checkpoint.blob);
        is_other && self.plan.is_private() && !self.checkpoints.unseats(checkpoint)
    }

    /// Accepts a new local checkpoint, whose blob is already held.
    pub(crate) fn made(&mut self, checkpoint: Checkpoint, out: &mut Outbox) {
        let Checkpoint { shard, step, blob, .. } = checkpoint;
        self.remove_rival(&checkpoint, out);
        // This peer may hold a replica of a different one.
        let before = self.held(shard, step).map(|held| held.blob.hash);
        self.is_newcomer &= checkpoint.by != self.me;
        self.enter_checkpoint(&checkpoint, out);

        if self.checkpoints.learn_own(checkpoint, self.me) {
            self.on_learned(checkpoint, out);
        }
        out.release_all(before);
        if before != Some(blob.hash) {
            out.push(Output::Keep(checkpoint));
        }
    }

    /// Makes this peer a holder of the checkpoints with this hash.
    pub(crate) fn fetched(&mut self, hash: Hash, out: &mut Outbox) {
        let lacking = self.checkpoints.with_hash(hash).filter(|it| !it.holders.contains(&self.me));
        let cells: Vec<Checkpoint> = lacking.map(|entry| entry.checkpoint).collect();
        for checkpoint in cells {
            out.hold(hash);
            self.learn(checkpoint, self.me, out);
            // Others learn of the copy from the next heartbeat; nobody waits for it.
            out.push(Output::Keep(checkpoint));
        }
    }

    /// Removes `holder` from the checkpoint that it failed to deliver.
    pub(crate) fn not_delivered(&mut self, hash: Hash, holder: NodeId) {
        let found = self.checkpoints.with_hash(hash).next().map(|entry| entry.checkpoint);
        if holder != self.me
            && let Some(Checkpoint { shard, step, .. }) = found
        {
            self.checkpoints.forget_copy(shard, step, holder);
        }
    }

    /// Rejects a checkpoint that did not decode. Nobody is blamed, because the culprit is unknown.
    pub(crate) fn unreadable(&mut self, shard: ShardId, step: u64, out: &mut Outbox) {
        let Some(entry) = self.checkpoints.at(shard, step).cloned() else { return };
        self.checkpoints.distrust(shard, step);
        self.claims.forget(entry.checkpoint.blob.hash);
        if entry.holders.contains(&self.me) {
            out.release(entry.checkpoint.blob.hash);
        }
    }

    /// After an overflow at `step`, rejects the last foreign checkpoint and its successors, so that
    /// they are recomputed here. Returns false if there is none, or no start to recompute it from.
    pub(crate) fn distrust_start(&mut self, step: u64, out: &mut Outbox) -> bool {
        if !self.plan.is_by_chapter() || self.plan.is_private() || self.plan.feedback {
            return false;
        }

        let start = self.plan.chapter_start(self.plan.chapter_ending(step));
        let all = self.plan.model_shards().flat_map(|shard| self.checkpoints.of(shard));
        let before: Vec<_> = all.filter(|entry| entry.checkpoint.step <= start).cloned().collect();
        let foreign = before.iter().filter(|entry| entry.announcer != self.me);
        let Some(from) = foreign.map(|entry| entry.checkpoint.step).max() else { return false };
        let begins = self.plan.chapter_start(self.plan.chapter_ending(from));
        if begins > 0 && !self.has_model_at(begins) {
            return false;
        }

        for entry in before.iter().filter(|entry| entry.checkpoint.step >= from) {
            self.unreadable(entry.checkpoint.shard, entry.checkpoint.step, out);
        }
        true
    }

    pub(crate) fn retry(&mut self, shard: ShardId) {
        self.checkpoints.forgive(shard);
    }

    /// Drops this peer's copy of a checkpoint.
    pub(crate) fn drop_checkpoint(&mut self, shard: ShardId, step: u64, out: &mut Outbox) {
        let hash = self.held(shard, step).map(|held| held.blob.hash);
        self.checkpoints.forget_copy(shard, step, self.me);
        out.release_all(hash);
    }

    /// Forgets the local copies of a lost blob. Returns their steps.
    pub(crate) fn lost(&mut self, hash: Hash, out: &mut Outbox) -> Vec<u64> {
        let held = self.checkpoints.held_by(self.me).filter(|held| held.blob.hash == hash);
        let cells: Vec<_> = held.map(|held| (held.shard, held.step)).collect();
        for &(shard, step) in &cells {
            self.drop_checkpoint(shard, step, out);
            self.revoke_completion(step);
        }
        cells.into_iter().map(|(_, step)| step).collect()
    }

    /// Revokes completion if a final checkpoint is gone.
    pub(crate) fn revoke_completion(&mut self, step: u64) {
        if step == self.plan.steps {
            self.own.complete = None;
            self.own.sealed = None;
        }
    }

    /// Removes the federated rival that `checkpoint` replaces.
    fn remove_rival(&mut self, checkpoint: &Checkpoint, out: &mut Outbox) {
        if !self.plan.is_private() {
            return;
        }
        if let Some(fallen) = self.checkpoints.unseat(checkpoint) {
            self.revoke_completion(checkpoint.step);
            if fallen.holders.contains(&self.me) {
                out.release(fallen.checkpoint.blob.hash);
            }
        }
    }

    fn on_learned(&mut self, checkpoint: Checkpoint, out: &mut Outbox) {
        let Checkpoint { shard, by, .. } = checkpoint;
        let chapter = self.plan.chapter_ending(checkpoint.step);
        if self.plan.is_private() {
            self.provenance.correct(shard, chapter, by);
        }
        if self.plan.feedback_shard() != Some(shard) && self.provenance.learn(shard, chapter, by) {
            out.notify(Notice::Chapter(checkpoint));
        }
        self.trim();
    }

    /// Bounds the table of other peers' checkpoints.
    pub(crate) fn trim(&mut self) {
        let history = self.history_steps();
        let Self { checkpoints, plan, scores, tables_from, starts, own, .. } = self;
        let feedback = plan.feedback_shard();
        // As many chapters as shards can be open, and each begins with a checkpoint of every shard.
        let over = plan.chapter_of(history) as usize;
        let open = if plan.is_by_chapter() { plan.shard_count() + 1 + over } else { 0 };

        let is_wanted = |shard: ShardId, step: u64| {
            if own.check_starts.contains(&(shard, step)) {
                return true;
            }
            if feedback == Some(shard) {
                return step >= *tables_from;
            }
            let start = starts.get(shard.index());
            let begins_chapter = plan.is_by_chapter()
                && start.is_some_and(|&start| start <= step.saturating_add(history));
            begins_chapter || plan.epochs_ending(step).any(|epoch| !scores.contains_key(&epoch))
        };
        checkpoints.trim(self.me, is_wanted, |shard| {
            let most = if feedback == Some(shard) {
                MAX_TABLES
            } else {
                open.max(MAX_CHECKPOINTS_PER_SHARD)
            };
            most + own.check_starts.range((shard, 0)..=(shard, u64::MAX)).count()
        });
    }

    pub(crate) fn share_last_score(&mut self) {
        self.score_parts.get_or_insert_default();
    }

    pub(crate) fn skip_scores(&mut self) {
        self.has_test_samples = false;
    }

    pub(crate) fn awaits_score(&self, epoch: u64) -> bool {
        self.has_test_samples && !self.scores.contains_key(&epoch)
    }

    pub(crate) fn score_parts(&self) -> Option<&BTreeMap<u8, ScorePart>> {
        self.score_parts.as_ref()
    }

    pub(crate) fn learn_score_part(&mut self, part: ScorePart, out: &mut Outbox) {
        let Some(parts) = &mut self.score_parts else { return };
        if part.number < SCORE_PARTS && is_plausible(part.score) {
            parts.entry(part.number).or_insert(part);
        }
        if parts.len() == SCORE_PARTS.into() {
            let whole = total(self.plan.epochs(), parts.values().map(|part| &part.score));
            self.learn_score(whole, out);
        }
    }

    /// The first plausible score of an epoch wins.
    pub(crate) fn learn_score(&mut self, score: Score, out: &mut Outbox) {
        if is_plausible(score)
            && (1..=self.plan.epochs()).contains(&score.epoch)
            && !self.scores.contains_key(&score.epoch)
        {
            self.scores.insert(score.epoch, score);
            self.members.scored(score.epoch);
            out.notify(Notice::Score(score));
        }
    }

    /// Forgets the results and scores of `chapter` and of all later ones.
    pub(super) fn forget_from(&mut self, chapter: u64, out: &mut Outbox) {
        let end = self.plan.chapter_start(chapter + 1);
        let held = self.checkpoints.forget_where(self.me, |checkpoint| checkpoint.step >= end);
        out.release_all(held);
        self.forget_changes_from(chapter, out);
        self.provenance.forget_from(chapter);

        if let Some(parts) = &mut self.score_parts {
            parts.clear();
        }
        self.scores.retain(|epoch, _| self.plan.epoch_end(*epoch) < end);
        for done in self.progress.values_mut() {
            *done = self.plan.chapter_start(chapter).min(*done);
        }
        self.revoke_completion(self.plan.steps);
    }

    /// Takes the word of `from` for the federated branches that it has merged, or may just have. Returns the other spans.
    pub(crate) fn learn_merged_branches(
        &mut self,
        mut spans: Vec<Span>,
        from: NodeId,
    ) -> Vec<Span> {
        if !self.plan.records_branches() {
            return spans;
        }

        spans.retain(|span| {
            let chapter = span.first / self.plan.recorded_parts();
            let is_merger = match self.provenance.maker(span.shard, chapter) {
                // A lost merge is made again, perhaps by another peer.
                Some(maker) => maker == from || !self.has_merge(span.shard, chapter),
                None => {
                    !self.is_newcomer
                        && self.plan.has(span.shard)
                        && self.near_chapters().contains(&chapter)
                }
            };
            let counts = is_merger && span.first == span.last;
            if counts {
                self.provenance.confirm_branch((span.shard, span.first), span.by);
            }
            !counts
        });
        spans
    }

    /// Adds another peer's record of trainers.
    pub(crate) fn learn_provenance(&mut self, spans: Vec<Span>) {
        // A record of future chapters would suppress their events.
        let sees_run = !self.is_newcomer && !self.plan.is_private();
        let end = if sees_run { self.open_chapters().start } else { u64::MAX };
        let mut room = MAX_CELLS as u64;
        for span in spans.into_iter().filter(|span| span.first < end) {
            let last = span.last.min(end - 1);
            let Some(left) = room.checked_sub(last.saturating_sub(span.first)) else { continue };
            room = left;
            self.provenance.learn_span(Span { last, ..span }, &self.plan);
        }
    }
}

#[cfg(test)]
#[path = "tests/results.rs"]
mod tests;

fn is_plausible(score: Score) -> bool {
    score.samples > 0 && score.softmax_correct.max(score.other_correct) <= score.samples
}
