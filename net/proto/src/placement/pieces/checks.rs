//! Who computes a helper's results again, and when they count.
//!
//! The owner audits its percentage of them, as far as that takes at most half of its time. Helpers that have passed the
//! owner's audit check the rest for one another.
//!
//! Rule: only the owner's own result convicts a helper. A check that its checker leaves undone falls to the owner.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::{Hash, NodeId, Time};

/// The owner's audits take at most one in so many parts of its time, once they have used up [`GRACE_MS`].
const TIME_PARTS: u64 = 2;
/// Short rounds, and the first deliveries of any, are audited by the owner alone.
const GRACE_MS: u64 = 2000;
/// However fast the helpers are, the owner keeps this many thousandths of its audits.
const MIN_OWN_PERMILLE: u64 = 100;
/// A check is handed out in a piece that is not full, once so many results of its maker wait for it.
const HURRY_RESULTS: usize = 24;
/// A check falls to the owner once so many results of its maker wait for it.
const MAX_HELD_RESULTS: usize = 96;
/// A checker has at most so many pieces' worth of checks.
const MAX_CHECKER_PIECES: usize = 3;

/// A photo or a text, with what a helper has computed of it.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    /// Names the claim, uniquely within a round.
    pub key: Hash,
    /// What a checker gets.
    pub input: &'a [u8],
    /// The helper's result.
    pub row: &'a [u8],
}

/// The rows of a piece, by their keys.
type Rows = Vec<(Hash, Vec<u8>)>;

#[derive(Debug)]
struct Check {
    maker: NodeId,
    input: Vec<u8>,
    claimed: Hash,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It waits for a piece of this checker.
    Assigned(NodeId),
    Leased(NodeId),
    /// The owner computes it. A checker may have disputed it with another row.
    Own(Option<(NodeId, Hash)>),
}

impl Stage {
    fn checker(self) -> Option<NodeId> {
        match self {
            Self::Assigned(checker) | Self::Leased(checker) => Some(checker),
            Self::Own(_) => None,
        }
    }
}

#[derive(Debug, Default)]
struct Helper {
    /// The results that do not count yet, the oldest first, each with the keys that are checked.
    held: VecDeque<(Rows, Vec<Hash>)>,
    /// Whether a row of it has matched the owner's.
    is_verified: bool,
    is_present: bool,
}

/// The checks of one round. Times count from its beginning.
#[derive(Debug)]
pub struct PieceChecks {
    audit_percent: u64,
    helpers: BTreeMap<NodeId, Helper>,
    open: BTreeMap<Hash, Check>,
    /// The owner's checks that it has not begun.
    own: Vec<Hash>,
    delivered_photos: u64,
    audited_photos: u64,
    audit_us: u64,
}

impl PieceChecks {
    pub(super) fn new(audit_percent: u64) -> Self {
        Self {
            audit_percent: audit_percent.min(100),
            helpers: BTreeMap::new(),
            open: BTreeMap::new(),
            own: Vec::new(),
            delivered_photos: 0,
            audited_photos: 0,
            audit_us: 0,
        }
    }

    /// Holds a result until its checks have passed. `audited` are the claims that the owner has drawn.
    pub fn submit(&mut self, maker: NodeId, claims: &[Claim<'_>], audited: &[usize], now: Time) {
        self.delivered_photos += claims.len() as u64;
        let helper = self.helpers.entry(maker).or_default();
        helper.is_present = true;
        let own_permille = if helper.is_verified { self.own_permille(now) } else { 1000 };

        let mut checked = Vec::new();
        for &Claim { key, input, row } in audited.iter().filter_map(|at| claims.get(*at)) {
            let is_own = key.head() % 1000 < own_permille;
            let checker = if is_own { None } else { self.checker(maker, claims.len()) };
            let stage = checker.map_or(Stage::Own(None), Stage::Assigned);
            self.open
                .insert(key, Check { maker, input: input.into(), claimed: Hash::of(row), stage });
            if checker.is_none() {
                self.own.push(key);
            }
            checked.push(key);
        }

        let held = &mut self.helpers.entry(maker).or_default().held;
        held.push_back((
            claims.iter().map(|claim| (claim.key, claim.row.into())).collect(),
            checked,
        ));
        let overdue = Vec::from_iter(checks_behind(held, MAX_HELD_RESULTS));
        self.recall(overdue);
    }

    /// The thousandths of its audits that the owner has time for. They follow the whole round, so that a burst of
    /// deliveries cannot slip past it.
    fn own_permille(&self, now: Time) -> u64 {
        if self.audit_percent == 100 {
            return 1000;
        }
        let drawn = u128::from(self.delivered_photos) * u128::from(self.audit_percent);
        let wanted_us =
            (drawn * u128::from(self.audit_us)).checked_div(100 * u128::from(self.audited_photos));
        let allowed_us = 1000 * u128::from(GRACE_MS + now.0 / TIME_PARTS);
        let permille = wanted_us.and_then(|wanted_us| (1000 * allowed_us).checked_div(wanted_us));
        permille.map_or(1000, |permille| permille.clamp(MIN_OWN_PERMILLE.into(), 1000) as u64)
    }

    /// The helper that checks a claim of `maker`: the least busy one. `None` if all are behind.
    fn checker(&self, maker: NodeId, piece_len: usize) -> Option<NodeId> {
        let load = |node| self.open.values().filter(|it| it.stage.checker() == Some(node)).count();
        let others = self.helpers.iter().filter(|(node, _)| **node != maker);
        let checkers = others.filter(|(_, helper)| helper.is_verified && helper.is_present);
        let (load, checker) = checkers.map(|(node, _)| (load(*node), *node)).min()?;
        (load < MAX_CHECKER_PIECES * piece_len).then_some(checker)
    }

    /// Gives these checks to the owner, as far as helpers have them.
    pub fn recall(&mut self, keys: impl IntoIterator<Item = Hash>) {
        for key in keys {
            if let Some(check) = self.open.get_mut(&key)
                && check.stage.checker().is_some()
            {
                check.stage = Stage::Own(None);
                self.own.push(key);
            }
        }
    }

    /// Recalls the checks of helpers that have left. Their results go on waiting for theirs.
    pub fn set_present(&mut self, present: &BTreeSet<NodeId>) {
        for (node, helper) in &mut self.helpers {
            helper.is_present = present.contains(node);
        }
        self.recall_from(|checker| !present.contains(&checker));
    }

    /// Gives the owner the checks of these checkers.
    pub fn recall_from(&mut self, is_meant: impl Fn(NodeId) -> bool) {
        let lost =
            self.open.iter().filter(|(_, check)| check.stage.checker().is_some_and(&is_meant));
        self.recall(Vec::from_iter(lost.map(|(key, _)| *key)));
    }

    /// The checks that wait for a piece, with their inputs, by checker.
    pub fn assigned(&self) -> BTreeMap<NodeId, Vec<(Hash, &[u8])>> {
        let mut assigned = BTreeMap::<_, Vec<_>>::new();
        for (key, check) in &self.open {
            if let Stage::Assigned(checker) = check.stage {
                assigned.entry(checker).or_default().push((*key, &check.input[..]));
            }
        }
        assigned
    }

    /// Whether so many results wait for this check that it should not wait for a full piece.
    pub fn is_urgent(&self, key: Hash) -> bool {
        let maker = self.open.get(&key).and_then(|check| self.helpers.get(&check.maker));
        maker.is_some_and(|maker| checks_behind(&maker.held, HURRY_RESULTS).any(|late| late == key))
    }

    /// Learns that its checker has got this check.
    pub fn on_leased(&mut self, key: Hash) {
        if let Some(check) = self.open.get_mut(&key)
            && let Stage::Assigned(checker) = check.stage
        {
            check.stage = Stage::Leased(checker);
        }
    }

    /// Takes a checker's row. Returns whether it confirms the maker's.
    pub fn on_checked(&mut self, checker: NodeId, key: Hash, row: &[u8]) -> bool {
        let leased = self.open.get_mut(&key).filter(|check| check.stage == Stage::Leased(checker));
        let Some(check) = leased else { return false };
        let row = Hash::of(row);
        if row == check.claimed {
            return self.open.remove(&key).is_some();
        }
        check.stage = Stage::Own(Some((checker, row)));
        self.own.push(key);
        false
    }

    /// The keys and inputs that the owner is to compute. Each must end in [`Self::on_audited`].
    pub fn take_own(&mut self) -> Vec<(Hash, Vec<u8>)> {
        self.own
            .drain(..)
            .filter_map(|key| Some((key, std::mem::take(&mut self.open.get_mut(&key)?.input))))
            .collect()
    }

    /// Takes the owner's row, and the microseconds that it took. Returns the helpers that have lied.
    pub fn on_audited(&mut self, key: Hash, row: &[u8], took_us: u64) -> Vec<NodeId> {
        self.audited_photos += 1;
        self.audit_us += took_us;
        let Some(Check { maker, claimed, stage, .. }) = self.open.remove(&key) else {
            return Vec::new();
        };
        let truth = Hash::of(row);
        if let Some(helper) = self.helpers.get_mut(&maker) {
            helper.is_verified |= claimed == truth;
        }
        let dispute = if let Stage::Own(dispute) = stage { dispute } else { None };
        let wrong = [(maker, claimed)].into_iter().chain(dispute).filter(|(_, row)| *row != truth);
        let liars = Vec::from_iter(wrong.map(|(node, _)| node));
        for liar in &liars {
            self.expel(*liar);
        }
        liars
    }

    /// Drops what a liar has delivered. Its checks fall to the owner.
    pub fn expel(&mut self, liar: NodeId) {
        self.helpers.remove(&liar);
        // A dispute still has to show whether its checker has lied, too.
        self.open
            .retain(|_, check| check.maker != liar || matches!(check.stage, Stage::Own(Some(_))));
        self.recall_from(|checker| checker == liar);
    }

    /// The results that count from now on. A helper's do so in the order of their delivery.
    pub fn take_passed(&mut self) -> Vec<(NodeId, Rows)> {
        let mut passed = Vec::new();
        for (node, helper) in &mut self.helpers {
            while let Some((_, checked)) = helper.held.front()
                && !checked.iter().any(|key| self.open.contains_key(key))
                && let Some((rows, _)) = helper.held.pop_front()
            {
                passed.push((*node, rows));
            }
        }
        passed
    }

    /// Whether any check is undone.
    pub fn is_open(&self) -> bool {
        !self.open.is_empty()
    }
}

/// The checked keys of the results behind which at least `count` others wait.
fn checks_behind(held: &VecDeque<(Rows, Vec<Hash>)>, count: usize) -> impl Iterator<Item = Hash> {
    held.iter().rev().skip(count).flat_map(|(_, checked)| checked).copied()
}

#[cfg(test)]
#[path = "checks_tests.rs"]
mod tests;
