//! The ledger of a run that one machine at a time trains, as in a sweep.
//!
//! Rule: each machine checks its own work, as a lone node does. Its first check takes in what the turn before has left open.

use super::ledger::{Ledger, Page};
use super::receipt::{Depth, OwnWork, Scope, Signer};
use crate::{NodeId, RunPlan};

/// One machine's turn at such a run.
#[derive(Debug)]
pub struct SoloLedger {
    ledger: Ledger,
    me: NodeId,
    /// Whether a check of this turn has passed. An earlier turn of this machine may have ended with a fault.
    has_passed: bool,
}

impl SoloLedger {
    /// Goes on at `step`, and has `percent` of the chapters checked.
    pub fn new(
        plan: RunPlan,
        me: NodeId,
        earlier: Option<Page>,
        step: u64,
        percent: u64,
        signer: &dyn Signer,
    ) -> Self {
        let mut ledger = Ledger::new(plan.clone());
        ledger.merge(earlier.unwrap_or_default(), signer);
        let chapter = plan.chapter_of(step);
        for shard in plan.shards() {
            if ledger.tally().covered(shard) < plan.chapter_start(chapter) {
                ledger.inherit(shard, plan.chapter_start(chapter));
            }
        }
        ledger.raise(percent, chapter);
        Self { ledger, me, has_passed: false }
    }

    /// The work to recompute after `chapter`, which this machine is about to train.
    pub fn due(&mut self, chapter: u64, is_last: bool) -> Option<Scope> {
        let mut open = self.ledger.open_parts(chapter);
        if !self.has_passed {
            self.ledger.update_duties();
            let scopes = self.ledger.duties().iter().map(|duty| duty.scope);
            open.extend(scopes.filter(|scope| scope.chapter <= chapter));
        } else if open.is_empty() && !is_last {
            return None;
        }

        Some(open.into_iter().fold(self.result(chapter), |all, next| Scope {
            chapter,
            since: all.since.min(next.since),
            depth: all.depth.max(next.depth),
            branch: None,
        }))
    }

    /// The least work that recomputes the end of `chapter`.
    fn result(&self, chapter: u64) -> Scope {
        let plan = &self.ledger.plan;
        let branch = plan.merged.then(|| plan.branches_of(chapter) - 1);
        Scope { chapter, since: chapter, depth: Depth::FirstLayer, branch }
    }

    /// This machine has trained up to `step`.
    pub fn trained(&mut self, step: u64) {
        let plan = self.ledger.plan.clone();
        self.ledger.note_result(self.me, self.result(plan.chapter_ending(step)));
        if plan.is_boundary(step) {
            plan.shards().for_each(|shard| self.ledger.cover(shard, step));
        }
    }

    /// It has recomputed `scope` with equal bytes, and got the known answer right.
    pub fn passed(&mut self, scope: Scope, signer: &dyn Signer) {
        self.ledger.update_duties();
        let receipt = self.ledger.next_receipt(self.me, scope, OwnWork::Alone, |_| true);
        self.ledger.add(receipt.signed(self.ledger.plan.run, signer), signer);
        self.has_passed = true;
    }

    /// The whole ledger.
    pub fn page(&self) -> Page {
        self.ledger.page_from(0)
    }
}
