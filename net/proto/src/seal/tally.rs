//! Who has trained a run so far, and which of its work was discarded.
//!
//! Rule: work built on a wrong result is wrong. So every result carries its *basis*, the digest of the discards up to
//! its chapter, and counts only if that matches.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::receipt::Scope;
use crate::{Hash, MAX_SHARDS, NodeId, RunPlan, ShardId};

/// Accounts of a run, at most. All of them fit into one message.
pub(crate) const MAX_ACCOUNTS: usize = 512;

/// Discards of a run, at most. A run that needs more gets no seal.
const MAX_DISCARDS: usize = 128;

/// The percentage at which every result is checked.
pub(crate) const ALL: u64 = 100;

/// The first and the latest result of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The machine.
    pub machine: NodeId,
    /// The work that recomputes its first result.
    pub first: Scope,
    /// The work that recomputes its latest result.
    pub last: Scope,
}

/// Why work was discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Cause {
    /// This machine was proved wrong.
    Machine(NodeId),
    /// The result with this digest was wrong, but perhaps from a wrong input.
    Result(u64),
}

/// The order to train a chapter, and all later ones, again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Discard {
    /// The first chapter.
    pub chapter: u64,
    /// The reason.
    pub cause: Cause,
}

/// A ledger without its receipts. Tallies of one basis merge in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The machines that have trained, in the order of their keys.
    pub accounts: Vec<Account>,
    /// For each shard, the steps whose makers all have an account.
    pub covered: Vec<u64>,
    /// The steps that come from a store without a ledger. Their makers are unknown.
    pub inherited: u64,
    /// For each percentage of chapters that a member wants checked, the chapter from which it does.
    pub rates: BTreeMap<u64, u64>,
    /// The work that was discarded.
    pub discards: BTreeSet<Discard>,
}

impl Tally {
    pub(crate) fn is_bounded(&self) -> bool {
        self.accounts.len() <= MAX_ACCOUNTS
            && self.covered.len() <= MAX_SHARDS
            && self.rates.keys().all(|percent| *percent <= ALL)
            && self.discards.len() <= MAX_DISCARDS
    }

    pub(super) fn is_valid(&self, plan: &RunPlan) -> bool {
        let mut scopes = self.accounts.iter().flat_map(|account| [account.first, account.last]);
        self.is_bounded()
            && self.covered.len() == plan.shard_count()
            && self.covered.iter().all(|step| *step <= plan.steps && plan.is_boundary(*step))
            && self.inherited <= plan.steps
            && scopes.all(|scope| scope.is_valid(plan))
            && self.discards.iter().all(|discard| discard.chapter < plan.chapters())
    }

    pub(crate) fn account(&self, machine: NodeId) -> Option<&Account> {
        self.accounts.get(self.position(machine).ok()?)
    }

    fn position(&self, machine: NodeId) -> Result<usize, usize> {
        self.accounts.binary_search_by_key(&machine, |account| account.machine)
    }

    pub(crate) fn covered(&self, shard: ShardId) -> u64 {
        self.covered.get(shard.index()).copied().unwrap_or(0)
    }

    /// The chapters that are covered in all shards of the model.
    pub(crate) fn finished_chapters(&self, plan: &RunPlan) -> u64 {
        let step = plan.model_shards().map(|shard| self.covered(shard)).min().unwrap_or(0);
        if step == plan.steps { plan.chapters() } else { plan.chapter_of(step) }
    }

    pub(crate) fn is_complete(&self, plan: &RunPlan) -> bool {
        self.finished_chapters(plan) == plan.chapters()
    }

    /// The percentage of checks that holds for `chapter`.
    pub fn percent(&self, chapter: u64) -> u64 {
        let highest = self.rates.iter().rfind(|(_, since)| **since <= chapter);
        highest.map_or(0, |(percent, _)| *percent)
    }

    /// The digest of the discards up to `chapter`; 0 for none.
    pub fn basis(&self, chapter: u64) -> u64 {
        let mut basis = 0_u64;
        for discard in self.discards.iter().take_while(|discard| discard.chapter <= chapter) {
            let cause = match discard.cause {
                Cause::Machine(machine) => machine.head(),
                Cause::Result(digest) => digest,
            };
            let numbers = [basis, discard.chapter, cause].map(u64::to_le_bytes);
            basis = Hash::of(numbers.as_flattened()).head().max(1);
        }
        basis
    }

    /// Merges an account. Returns whether that has changed anything; `None` if there is no room for it.
    pub(super) fn add(&mut self, new: Account) -> Option<bool> {
        let at = match self.position(new.machine) {
            Ok(at) => at,
            Err(_) if self.accounts.len() >= MAX_ACCOUNTS => return None,
            Err(at) => {
                self.accounts.insert(at, new);
                return Some(true);
            }
        };

        // Of two results in one chapter, the one that is cheaper to check counts.
        let cost = |scope: &Scope| (scope.depth, scope.branch.is_none());
        let old = self.accounts[at];
        let first = std::cmp::min_by_key(old.first, new.first, |scope| {
            (scope.chapter, cost(scope), scope.branch)
        });
        let last = std::cmp::max_by_key(old.last, new.last, |scope| {
            (scope.chapter, scope.since, Reverse(cost(scope)), scope.branch)
        });
        self.accounts[at] = Account { first, last, ..old };
        Some(self.accounts[at] != old)
    }

    /// Adds a discard, and forgets the results that it voids. Returns whether it is new.
    pub(super) fn discard(&mut self, discard: Discard, plan: &RunPlan) -> bool {
        if self.discards.len() >= MAX_DISCARDS || !self.discards.insert(discard) {
            return false;
        }

        let chapter = discard.chapter;
        for step in self.covered.iter_mut().chain([&mut self.inherited]) {
            *step = plan.chapter_start(chapter).min(*step);
        }
        self.accounts.retain(|account| account.first.chapter < chapter);
        for account in self.accounts.iter_mut().filter(|account| account.last.chapter >= chapter) {
            // Its last surviving result is unknown. So the check reaches back to one that is known.
            account.last = Scope { since: account.first.chapter, ..Scope::whole(chapter - 1) };
        }
        true
    }
}
