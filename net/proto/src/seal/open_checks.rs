//! The checks that a ledger still lacks.
//!
//! Rule: they follow from the ledger alone. A seal needs each machine's first and last result, the sampled chapters,
//! and a decision in every dispute. No timeout ends a duty; only a federated machine takes its duties along when it leaves.

use std::collections::BTreeSet;

use super::duty::{Duty, Reason};
use super::ledger::Ledger;
use super::receipt::{Depth, Outcome, OwnWork, Receipt, Scope};
use super::tally::{ALL, Account};
use crate::{Hash, NodeId};

/// Sampled chapters that may wait for their check. Their starts are kept, so with more the training waits.
const MAX_BACKLOG: usize = 8;

/// One sampled chapter in this many is checked in all layers.
const DEEP_SAMPLES: u64 = 10;

impl Ledger {
    /// The open duties as of the last update, the most pressing first.
    pub(crate) fn duties(&self) -> &[Duty] {
        &self.duties.1
    }

    pub(crate) fn update_duties(&mut self) {
        if self.duties.0 == self.version() {
            return;
        }

        let mut duties = self.open_samples();
        for (scope, comparison) in self.disputes() {
            duties.push(Duty { reason: Reason::Dispute(comparison), scope });
        }
        for &Account { machine, first, last } in &self.tally().accounts {
            if !self.is_checked(machine, first) {
                duties.push(Duty { reason: Reason::First(machine), scope: first });
            }
            if last != first && !self.is_checked(machine, last) {
                duties.push(Duty { reason: Reason::Last(machine), scope: last });
            }
        }
        duties.sort_unstable();
        self.duties = (self.version(), duties);
    }

    /// Whether so many samples are open that no further chapter should begin.
    pub(crate) fn has_backlog(&self) -> bool {
        let samples = self.duties().iter().filter(|duty| duty.reason == Reason::Sample);
        BTreeSet::from_iter(samples.map(|duty| duty.scope.chapter)).len() > MAX_BACKLOG
    }

    /// Whether `chapter` must not begin yet. Shards may always catch up with the furthest one, because a checker that
    /// has missed earlier results can only compare all shards at a later step.
    pub(crate) fn holds_back(&self, chapter: u64) -> bool {
        self.plan
            .model_shards()
            .all(|shard| self.tally().covered(shard) <= self.plan.chapter_start(chapter))
            && self.has_backlog()
    }

    /// Whether the first result of `machine` was recomputed.
    pub(crate) fn is_proven(&self, machine: NodeId) -> bool {
        self.tally().account(machine).is_some_and(|account| self.is_checked(machine, account.first))
    }

    pub(super) fn is_settled(&self, account: &Account) -> bool {
        [account.first, account.last].iter().all(|scope| self.is_checked(account.machine, *scope))
    }

    fn is_checked(&self, maker: NodeId, scope: Scope) -> bool {
        if self.is_faulty(maker) {
            return false;
        }
        if self.plan.is_private() {
            let mut own = self.receipts().iter().rev().filter(|receipt| receipt.checker == maker);
            return own.any(|receipt| {
                receipt.outcome == Outcome::Equal
                    && receipt.scope.chapter >= scope.chapter
                    && self.counts_still(receipt)
            });
        }
        let mut naming = self.passes(scope).filter(|it| it.makers.contains(&maker.head()));
        naming.any(|receipt| receipt.checker != maker || receipt.own_work >= OwnWork::Unavoidable)
    }

    /// The receipts that found all of `scope` right.
    pub(super) fn passes(&self, scope: Scope) -> impl Iterator<Item = &Receipt> {
        self.passed(scope.chapter).filter(move |receipt| receipt.scope.includes(scope))
    }

    /// Whether the sample has `chapter`: one of each so many that follow each other. The user would wait for a check at
    /// the run's very end, where the last results are checked anyway.
    pub(crate) fn is_drawn(&self, chapter: u64) -> bool {
        let percent = self.tally().percent(chapter);
        let is_inherited = self.plan.chapter_start(chapter) < self.tally().inherited
            && self.tally().accounts.iter().all(|account| chapter < account.first.chapter);
        let is_at_end = self.plan.chapters() - chapter <= self.plan.layers.len() as u64;
        if percent == 0 || is_inherited || is_at_end {
            return percent == ALL;
        }

        let block = chapter.saturating_mul(percent) / ALL;
        let [first, end] = [block, block + 1].map(|at| at.saturating_mul(ALL).div_ceil(percent));
        let draw = Hash::of(&[&self.plan.run.0[..], &block.to_le_bytes()].concat()).head();
        chapter == first + draw % (end - first).max(1)
    }

    fn open_samples(&mut self) -> Vec<Duty> {
        // A federated machine draws among its own results.
        let end = if self.plan.is_private() { 0 } else { self.finished_chapters() };
        let mut scopes = Vec::new();
        let mut open_chapters = 0;
        for chapter in self.sampled..end {
            let open = self.open_parts(chapter);
            open_chapters += usize::from(!open.is_empty());
            scopes.extend(open);
            if open_chapters == 0 {
                self.sampled = chapter + 1;
            } else if open_chapters > 2 * MAX_BACKLOG {
                break;
            }
        }
        scopes.into_iter().map(|scope| Duty { reason: Reason::Sample, scope }).collect()
    }

    /// What is left to check of a sampled chapter. Branches go to different machines, unless the merge is checked too.
    pub(super) fn open_parts(&self, chapter: u64) -> Vec<Scope> {
        if !self.is_drawn(chapter) {
            return Vec::new();
        }

        let whole = Scope::whole(chapter);
        let percent = self.tally().percent(chapter);
        if percent == ALL {
            // Two machines that have both trained in it check each other.
            let first = self.passes(whole).next().map(|receipt| receipt.checker);
            let is_done = self.passes(whole).any(|receipt| {
                matches!(receipt.own_work, OwnWork::Absent | OwnWork::Alone)
                    || Some(receipt.checker) != first
            });
            return if is_done { Vec::new() } else { vec![whole] };
        }

        // A chapter's trainer does all its layers, so the first one tests it. A longer check would stall the pipeline.
        let number = chapter.saturating_mul(percent) / ALL + 1;
        let is_deep = !self.plan.is_by_chapter() || number.is_multiple_of(DEEP_SAMPLES);
        let depth = if is_deep { Depth::AllLayers } else { Depth::FirstLayer };
        let branches = (0..self.plan.branches_of(chapter)).map(|branch| Scope {
            branch: self.plan.merged.then_some(branch),
            depth,
            ..whole
        });
        branches.filter(|scope| self.passes(*scope).next().is_none()).collect()
    }
}
