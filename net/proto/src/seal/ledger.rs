//! One peer's record of who has trained, and of all receipts.
//!
//! Rule: a checkpoint is accepted only once the ledger covers it, and the ledger is stored first. So whoever has a
//! model knows all the machines that made it, and needs no memory of how the run went.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::duty::Duty;
use super::receipt::{Claim, Comparison, MAX_MAKERS, Outcome, OwnWork, Receipt, Scope, Signer};
use super::tally::{ALL, Account, Cause, Discard, Tally};
use super::verdicts::{Verdicts, Vote};
use crate::{Hash, MAX_MEMBERS, NodeId, RunPlan, ShardId};

/// Receipts in one message.
pub(crate) const MAX_PAGE: usize = 32;

/// Receipts that a run may have besides a few for each branch.
const MAX_EXTRA_RECEIPTS: u64 = 1 << 14;

/// A tally and receipts, as they are sent and stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Who has trained.
    pub tally: Tally,
    /// The receipts, those of each machine in order.
    pub receipts: Vec<Receipt>,
}

impl Page {
    /// Adds a later page of the same ledger.
    pub fn append(&mut self, later: Self) {
        self.tally = later.tally;
        self.receipts.extend(later.receipts);
    }
}

#[derive(Debug)]
pub(crate) struct Ledger {
    pub(super) plan: RunPlan,
    tally: Tally,
    receipts: Vec<Receipt>,
    /// The number of each machine's receipts.
    counts: BTreeMap<NodeId, u32>,
    /// The positions of the receipts that found equal bytes, by chapter; under `None` if they span several.
    passed: BTreeMap<Option<u64>, Vec<usize>>,
    verdicts: Verdicts,
    receipts_digest: u64,
    /// Grows with every change.
    version: u64,
    /// The earliest chapter that was discarded since [`Self::take_discarded`].
    discarded: Option<u64>,
    /// The open duties, as of this version.
    pub(super) duties: (u64, Vec<Duty>),
    /// No earlier chapter has an open sample.
    pub(super) sampled: u64,
}

impl Ledger {
    pub(crate) fn new(plan: RunPlan) -> Self {
        Self {
            tally: Tally { covered: vec![0; plan.shard_count()], ..Tally::default() },
            plan,
            receipts: Vec::new(),
            counts: BTreeMap::new(),
            passed: BTreeMap::new(),
            verdicts: Verdicts::default(),
            receipts_digest: 0,
            version: 0,
            discarded: None,
            duties: (0, Vec::new()),
            sampled: 0,
        }
    }

    pub(crate) fn tally(&self) -> &Tally {
        &self.tally
    }

    pub(crate) fn finished_chapters(&self) -> u64 {
        self.tally.finished_chapters(&self.plan)
    }

    pub(crate) fn receipts(&self) -> &[Receipt] {
        &self.receipts
    }

    pub(crate) fn counts(&self) -> &BTreeMap<NodeId, u32> {
        &self.counts
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn is_faulty(&self, machine: NodeId) -> bool {
        self.faulty().contains(&machine)
    }

    pub(crate) fn faulty(&self) -> &BTreeSet<NodeId> {
        self.verdicts.faulty()
    }

    /// The tally, and the receipts from this position on.
    pub(crate) fn page_from(&self, position: usize) -> Page {
        let receipts = self.receipts.iter().skip(position).cloned().collect();
        Page { tally: self.tally.clone(), receipts }
    }

    /// Differs between peers whose open duties differ. Latest results change all the time, so they count only at the end.
    pub(crate) fn digest(&self) -> u64 {
        let is_complete = self.tally.is_complete(&self.plan);
        let mut numbers =
            vec![self.receipts_digest, self.tally.basis(u64::MAX), self.tally.inherited];
        numbers.extend(self.tally.rates.iter().flat_map(|(percent, since)| [*percent, *since]));
        for Account { machine, first, last } in &self.tally.accounts {
            numbers.push(machine.head());
            for scope in [first].into_iter().chain(is_complete.then_some(last)) {
                let branch = scope.branch.map_or(u64::MAX, u64::from);
                numbers.extend([scope.chapter, scope.since, scope.depth as u64, branch]);
            }
        }
        Hash::of(&Vec::from_iter(numbers.into_iter().flat_map(u64::to_le_bytes))).head()
    }

    /// `machine` has made a result. Returns false if no account can be opened for it.
    pub(crate) fn note_result(&mut self, machine: NodeId, scope: Scope) -> bool {
        self.add_account(Account { machine, first: scope, last: scope })
    }

    fn add_account(&mut self, account: Account) -> bool {
        let mut is_changed = self.tally.add(account);
        if is_changed.is_none() {
            let settled = self.tally.accounts.iter().filter(|old| self.is_settled(old));
            let oldest = settled.min_by_key(|old| old.last.chapter).map(|old| old.machine);
            self.tally.accounts.retain(|old| Some(old.machine) != oldest);
            is_changed = self.tally.add(account);
        }
        self.version += u64::from(is_changed == Some(true));
        is_changed.is_some()
    }

    /// All makers of `shard` up to `step` have an account.
    pub(crate) fn cover(&mut self, shard: ShardId, step: u64) {
        if let Some(covered) = self.tally.covered.get_mut(shard.index())
            && *covered < step
        {
            *covered = step;
            self.version += 1;
        }
    }

    /// A store has a checkpoint that no ledger covers.
    pub(crate) fn inherit(&mut self, shard: ShardId, step: u64) {
        self.tally.inherited = self.tally.inherited.max(step);
        self.cover(shard, step);
    }

    /// A member wants `percent` of the chapters checked, from chapter `since` on.
    pub(crate) fn raise(&mut self, percent: u64, since: u64) {
        let percent = percent.min(ALL);
        if self.tally.percent(since) < percent {
            self.tally.rates.insert(percent, since);
            self.sampled = self.sampled.min(since);
            self.version += 1;
        }
    }

    /// The next receipt of `checker`, unsigned, for equal bytes in `scope`. It settles the duties that it `confirms`.
    pub(super) fn next_receipt(
        &self,
        checker: NodeId,
        scope: Scope,
        own_work: OwnWork,
        confirms: impl Fn(&Duty) -> bool,
    ) -> Receipt {
        let settled = self.duties().iter().filter(|it| scope.includes(it.scope) && confirms(it));
        Receipt {
            checker,
            machine: checker.0,
            number: self.counts.get(&checker).copied().unwrap_or(0),
            scope,
            basis: self.tally.basis(scope.chapter),
            outcome: Outcome::Equal,
            comparison: None,
            makers: settled.filter_map(|it| Some(it.maker()?.head())).take(MAX_MAKERS).collect(),
            own_work,
            signature: Vec::new(),
        }
    }

    /// Adds a receipt, if it is the next of its machine and rightly signed.
    pub(crate) fn add(&mut self, receipt: Receipt, signer: &dyn Signer) {
        let count = self.counts.get(&receipt.checker).copied().unwrap_or(0);
        let branches = self.plan.chapters().saturating_mul(self.plan.branches.into());
        let has_room = (count > 0 || self.counts.len() < MAX_MEMBERS)
            && (self.receipts.len() as u64).saturating_sub(MAX_EXTRA_RECEIPTS) / 4 < branches;
        if receipt.number != count || !has_room || !receipt.scope.is_valid(&self.plan) {
            return;
        }
        let statement = receipt.statement(self.plan.run);
        if !signer.verify(receipt.machine, statement, &receipt.signature) {
            return;
        }

        self.counts.insert(receipt.checker, count + 1);
        self.receipts_digest ^= statement.head();
        self.version += 1;
        let faulty = self.faulty().len();
        let Scope { chapter, since, .. } = receipt.scope;
        if receipt.outcome == Outcome::Equal {
            let key = (since == chapter).then_some(chapter);
            self.passed.entry(key).or_default().push(self.receipts.len());
        }
        for discard in self.verdicts.add(&receipt) {
            self.discard(discard);
        }
        self.receipts.push(receipt);

        if self.faulty().len() > faulty {
            // The checks of a faulty machine no longer count.
            self.sampled = 0;
            self.discard_faulty_work();
        }
    }

    /// Merges a page of another ledger.
    pub(crate) fn merge(&mut self, Page { tally, receipts }: Page, signer: &dyn Signer) {
        for receipt in receipts {
            self.add(receipt, signer);
        }
        if !tally.is_valid(&self.plan) {
            return;
        }
        for (&percent, &since) in &tally.rates {
            self.raise(percent, since);
        }
        for &discard in &tally.discards {
            if matches!(discard.cause, Cause::Machine(machine) if self.is_faulty(machine)) {
                self.discard(discard);
            }
        }
        if tally.discards != self.tally.discards {
            return;
        }

        let mut has_all = true;
        for account in tally.accounts {
            has_all &= self.add_account(account);
        }
        if has_all {
            if tally.inherited > self.tally.inherited {
                self.tally.inherited = tally.inherited;
                self.version += 1;
            }
            for (shard, step) in self.plan.shards().zip(tally.covered) {
                self.cover(shard, step);
            }
        }
        self.discard_faulty_work();
    }

    fn discard_faulty_work(&mut self) {
        for Account { machine, first, .. } in self.tally.accounts.clone() {
            if self.is_faulty(machine) {
                self.discard(Discard { chapter: first.chapter, cause: Cause::Machine(machine) });
            }
        }
    }

    fn discard(&mut self, discard: Discard) {
        if self.tally.discard(discard, &self.plan) {
            self.discarded = Some(self.discarded.unwrap_or(u64::MAX).min(discard.chapter));
            self.sampled = 0;
            self.version += 1;
        }
    }

    /// The chapter from which work was discarded since the last call.
    pub(crate) fn take_discarded(&mut self) -> Option<u64> {
        self.discarded.take()
    }

    /// The receipts that found equal bytes in `chapter`, or in several chapters, and still count.
    pub(super) fn passed(&self, chapter: u64) -> impl Iterator<Item = &Receipt> {
        let lists = [Some(chapter), None].into_iter().filter_map(|key| self.passed.get(&key));
        lists.flatten().map(|at| &self.receipts[*at]).filter(|receipt| self.counts_still(receipt))
    }

    pub(super) fn counts_still(&self, receipt: &Receipt) -> bool {
        !self.is_faulty(receipt.checker) && receipt.basis == self.tally.basis(receipt.scope.chapter)
    }

    /// The undecided disputes about results that have not been discarded.
    pub(super) fn disputes(&self) -> impl Iterator<Item = (Scope, Comparison)> + '_ {
        self.verdicts.open().filter_map(|(basis, scope, comparison)| {
            (basis == self.tally.basis(scope.chapter)).then_some((scope, comparison))
        })
    }

    /// The recomputations of a disputed result of `chapter`.
    pub(super) fn votes(&self, chapter: u64, claim: Claim) -> impl Iterator<Item = &Vote> {
        self.verdicts.votes((chapter, self.tally.basis(chapter), claim))
    }
}
