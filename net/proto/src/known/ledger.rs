//! Enters results into the ledger, and tells what it means for this peer.
//!
//! Rule: a member's result is accepted if its basis agrees, its maker is not faulty, and the ledger covers it.

use super::Known;
use crate::outbox::{Outbox, Signal};
use crate::seal::claims::Claims;
use crate::seal::duty::{Duty, Reason};
use crate::seal::ledger::Ledger;
use crate::seal::tally::ALL;
use crate::{
    Change, Checkpoint, Claim, Depth, NodeId, Page, Receipt, Role, Scope, Seal, ShardId, Signer,
};

/// Announced checkpoints that wait until the ledger covers them.
const MAX_UNCOVERED: usize = 256;

/// Finished chapters whose starting checkpoints are kept for idle machines, at most.
const MAX_HISTORY: u64 = 8;

/// The byte limit for the kept starts of finished chapters. One chapter's are always kept.
const HISTORY_BYTES: u64 = 64 << 20;

impl Known {
    pub(crate) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    pub(crate) fn ledger_digest(&self) -> u64 {
        self.ledger_digest.1
    }

    pub(crate) fn claims(&self) -> &Claims {
        &self.claims
    }

    /// The basis of the results that end at `step`.
    pub(crate) fn basis_at(&self, step: u64) -> u64 {
        self.ledger.tally().basis(self.plan.chapter_ending(step))
    }

    /// The digest of all discarded work.
    pub(crate) fn basis(&self) -> u64 {
        self.basis
    }

    /// The duties that the seal waits for. Only a federated machine itself can check its results, so its duties leave with it.
    pub(crate) fn open_duties(&self) -> impl Iterator<Item = Duty> + '_ {
        let duties = self.ledger.duties().iter().copied().filter(|duty| !self.has_lapsed(duty));
        duties.chain(self.rivalry())
    }

    /// Groups that trained apart may each have passed their checks. If they end differently, a whole training decides.
    fn rivalry(&self) -> Option<Duty> {
        let last = self.plan.chapters() - 1;
        let is_needed = self.ledger.duties().is_empty()
            && !self.plan.is_private()
            && self.claims.has_rivals(last);
        is_needed.then_some(Duty {
            reason: Reason::Own,
            scope: Scope { since: 0, ..Scope::whole(last) },
        })
    }

    fn has_lapsed(&self, duty: &Duty) -> bool {
        let Some(maker) = duty.maker().filter(|_| self.plan.is_private()) else { return false };
        if maker == self.me {
            return !self.takes_work();
        }
        !self.only_listens() && !self.workers().any(|(id, _)| id == maker)
    }

    pub(crate) fn is_checking(&self, peer: NodeId) -> bool {
        self.members.get(peer).is_some_and(|member| member.is_checking)
    }

    /// Whether the run may rest on a result that a check under way could prove wrong.
    pub(crate) fn awaits_verdict(&self) -> bool {
        self.open_duties().any(|duty| match duty.reason {
            Reason::Dispute(_) => true,
            Reason::First(_) => duty.scope.depth == Depth::FirstLayer,
            Reason::Own | Reason::Last(_) | Reason::Sample | Reason::Idle => false,
        })
    }

    /// The seal of the model that this peer holds, once no check is open.
    pub(crate) fn seal(&self) -> Option<Seal> {
        self.own.sealed?;
        let ends = self.held_at(self.plan.steps)?.iter().map(|end| end.blob.hash).collect();
        let departed = self.ledger.duties().iter().filter_map(Duty::maker).collect();
        Some(Seal { ends, ledger: self.ledger.page_from(0), departed })
    }

    /// Whether activation batches of `shard` are read from `peer`. Only a trainer's faults would be found.
    pub(crate) fn accepts_batches(&self, shard: ShardId, peer: NodeId) -> bool {
        peer == self.me
            || self.owner(shard) == Some(peer)
            || self.ledger.tally().account(peer).is_some()
    }

    /// Steps for which a used checkpoint is kept, so that idle machines can check what followed it.
    pub(crate) fn history_steps(&self) -> u64 {
        if self.config.audit_percent == 0 || self.plan.is_private() || self.own.sealed.is_some() {
            return 0;
        }
        let chapter = self.plan.most_bytes.saturating_mul(self.plan.shard_count() as u64);
        let chapters = HISTORY_BYTES / chapter.max(1);
        chapters.clamp(1, MAX_HISTORY).saturating_mul(self.plan.chapter_steps)
    }

    /// Adds this peer's wish for checks, which reaches back only if it wants all. Derives the open duties.
    pub(super) fn update_ledger(&mut self) {
        if self.takes_work() && self.config.audit_percent >= ALL {
            self.ledger.raise(ALL, 0);
        } else if self.takes_work() && !self.only_listens() && self.own.complete.is_none() {
            let since = self.ledger.finished_chapters();
            self.ledger.raise(self.config.audit_percent, since);
        }
        if self.ledger_digest.0 != self.ledger.version() {
            self.ledger.update_duties();
            self.ledger_digest = (self.ledger.version(), self.ledger.digest());
        }
    }

    pub(crate) fn learn_receipt(&mut self, receipt: Receipt, signer: &dyn Signer) {
        self.ledger.add(receipt, signer);
    }

    pub(crate) fn learn_page(&mut self, page: Page, signer: &dyn Signer) {
        self.ledger.merge(page, signer);
    }

    /// Forgets the work that the ledger has just discarded. Returns its first chapter.
    pub(crate) fn follow_discards(&mut self, out: &mut Outbox) -> Option<u64> {
        let chapter = self.ledger.take_discarded()?;
        self.basis = self.ledger.tally().basis(u64::MAX);
        self.claims.forget_from(chapter);
        // A result on record shortens the check of a machine whose last one is discarded.
        for (machine, since) in self.claims.latest() {
            let last = self.ledger.tally().account(machine).map(|account| account.last);
            if let Some(last) = last.filter(|last| (last.since..=last.chapter).contains(&since)) {
                self.ledger.note_result(machine, Scope { since, ..last });
            }
        }
        self.forget_from(chapter, out);
        self.own_version += 1;
        Some(chapter)
    }

    /// Enters a branch's change. Returns whether it may be accepted.
    pub(super) fn enter_change(&mut self, change: &Change, out: &mut Outbox) -> bool {
        let Change { shard, chapter, branch, by, from, blob, .. } = *change;
        if branch.is_none() {
            return !self.ledger.is_faulty(by);
        }
        self.enter(chapter, Claim { shard, branch, by, from, hash: blob.hash }, true, out)
    }

    /// Enters a checkpoint, if the makers of all work before it are on record. Returns whether it did.
    pub(super) fn enter_checkpoint(&mut self, checkpoint: &Checkpoint, out: &mut Outbox) -> bool {
        let Checkpoint { shard, step, by, from, blob, .. } = *checkpoint;
        let chapter = self.plan.chapter_ending(step);
        let covered = self.ledger.tally().covered(shard);
        let is_merge = self.plan.merges(shard) && from == 0;
        let mut parts =
            (0..self.plan.branches_of(chapter)).map(|at| self.claims.of(chapter, Some(at), shard));
        let follows = covered == self.plan.chapter_start(chapter)
            && (!is_merge || parts.all(|versions| !versions.is_empty()));
        if covered < step && !follows {
            return false;
        }

        // A whole chapter is expensive to check, so a merge counts only outside the chapters in which its maker trained.
        let account = self.ledger.tally().account(by);
        let is_trainer = is_merge
            && account.is_some_and(|it| (it.first.chapter..=it.last.chapter).contains(&chapter));
        let is_inherited = step <= self.ledger.tally().inherited;
        let claim = Claim { shard, branch: None, by, from, hash: blob.hash };
        if !self.enter(chapter, claim, !is_trainer && !is_inherited, out) {
            return false;
        }
        self.ledger.cover(shard, step);
        true
    }

    fn enter(&mut self, chapter: u64, claim: Claim, counts: bool, out: &mut Outbox) -> bool {
        // No check could refute a federated result of a member that does not train.
        let only_looks = self.plan.is_private()
            && self.members.get(claim.by).is_some_and(|maker| {
                !maker.heard || matches!(maker.role, Role::Observer | Role::Onlooker)
            });
        if only_looks || self.ledger.is_faulty(claim.by) {
            return false;
        }
        let versions = self.claims.of(chapter, claim.branch, claim.shard);
        if versions.iter().any(|known| (known.by, known.hash) == (claim.by, claim.hash)) {
            return true;
        }
        let scope = Scope::of(chapter, claim.shard, claim.branch, &self.plan);
        if counts && !self.ledger.note_result(claim.by, scope) {
            return false;
        }

        self.trust.note_work(claim.by);
        let is_rival = self.claims.add(chapter, claim);
        let is_wanted = if self.plan.is_private() {
            counts && claim.by == self.me && claim.shard.0 == 0 && self.ledger.is_drawn(chapter)
        } else {
            is_rival
        };
        if is_wanted {
            out.signal(Signal::Recompute(scope));
        }
        true
    }

    /// Keeps a checkpoint that the ledger does not cover, and asks its holder for the missing accounts.
    pub(super) fn postpone(&mut self, checkpoint: Checkpoint, holder: NodeId, out: &mut Outbox) {
        if !self.uncovered.contains(&(checkpoint, holder)) {
            if self.uncovered.len() >= MAX_UNCOVERED {
                self.uncovered.remove(0);
            }
            self.uncovered.push((checkpoint, holder));
        }
        out.signal(Signal::Uncovered(holder));
    }

    /// Accepts the postponed checkpoints that the ledger covers by now.
    pub(crate) fn retry_uncovered(&mut self, out: &mut Outbox) {
        let mut waiting = std::mem::take(&mut self.uncovered);
        waiting.sort_by_key(|(checkpoint, _)| checkpoint.step);
        for (checkpoint, holder) in waiting {
            if self.members.contains(holder) && self.offer(checkpoint, holder, out).is_none() {
                self.uncovered.push((checkpoint, holder));
            }
        }
    }
}
