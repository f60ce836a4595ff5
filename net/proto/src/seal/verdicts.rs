//! Who is wrong, once two computations of a result differ.
//!
//! Rule: a verdict follows from the receipts alone, and no further receipt takes it back. So all peers reach the same
//! verdicts. One machine's word counts only against a result that nobody defends.

use std::collections::{BTreeMap, BTreeSet};

use super::receipt::{Claim, Comparison, Outcome, Receipt, Scope};
use super::tally::{Cause, Discard};
use crate::{Hash, MachineKey, NodeId};

/// Wrong results that a wrong input may excuse. One more convicts their maker.
const MAX_EXCUSES: usize = 1;

/// Dissents that a node may repeat against silent makers. Beyond that it is suspect itself, and another must agree.
const MAX_REPEATS: usize = 4;

/// One recomputation of a disputed result.
#[derive(Clone, Copy, Debug)]
pub(super) struct Vote {
    pub(super) checker: NodeId,
    machine: MachineKey,
    scope: Scope,
    pub(super) comparison: Comparison,
    /// Whether it can count against a result that no other machine has recomputed.
    counts_alone: bool,
}

impl Vote {
    /// The votes that found the same bytes, this one included.
    fn backing(self, votes: &[Self]) -> impl Iterator<Item = &Self> {
        votes.iter().filter(move |it| it.comparison.found == self.comparison.found)
    }

    /// Whether it was repeated while nobody defended the result. A checker repeats its dissent only after the maker's turn.
    fn is_unanswered(self, votes: &[Self]) -> bool {
        let repeats = self.backing(votes).filter(|it| it.counts_alone).filter(|it| {
            !self.comparison.is_direct || (it.checker, it.machine) == (self.checker, self.machine)
        });
        repeats.count() > 1
    }

    /// Whether another machine, or the maker itself, found the same bytes.
    fn is_seconded(self, votes: &[Self]) -> bool {
        self.backing(votes).any(|it| {
            (it.machine != self.machine && it.checker != self.checker)
                || it.checker == self.comparison.claim.by
        })
    }
}

/// A result, by chapter and basis.
type Subject = (u64, u64, Claim);

#[derive(Debug, Default)]
pub(super) struct Verdicts {
    votes: BTreeMap<Subject, Vec<Vote>>,
    /// Each machine's wrong results that could not be blamed on it, by their basis. One wrong input spoils all results
    /// until the next discard, so they count once.
    excused: BTreeMap<NodeId, BTreeSet<u64>>,
    /// The repeated dissents of each checker. Its receipts come in order, so all peers count alike.
    repeats: BTreeMap<NodeId, usize>,
    faulty: BTreeSet<NodeId>,
}

impl Verdicts {
    pub(super) fn faulty(&self) -> &BTreeSet<NodeId> {
        &self.faulty
    }

    /// Counts a receipt. Returns the work to discard because a result is wrong, whoever is at fault.
    pub(super) fn add(&mut self, receipt: &Receipt) -> Vec<Discard> {
        if receipt.outcome == Outcome::WrongAnswer {
            self.faulty.insert(receipt.checker);
        }
        let Receipt { checker, machine, scope, basis, comparison: Some(comparison), .. } = *receipt
        else {
            return Vec::new();
        };
        let claim = comparison.claim;
        let votes = self.votes.entry((scope.chapter, basis, claim)).or_default();
        let repeats = self.repeats.entry(checker).or_default();
        let counts_alone = !comparison.is_contested && *repeats < MAX_REPEATS;
        if counts_alone && votes.iter().any(|it| it.checker == checker) {
            *repeats += 1;
        }
        votes.push(Vote { checker, machine, scope, comparison, counts_alone });
        self.faulty.extend(outvoted(claim, votes));

        let name = [&claim.hash.0[..], &claim.by.0, &basis.to_le_bytes()].concat();
        let cause = Cause::Result(Hash::of(&name).head());
        let excused = self.excused.entry(claim.by).or_default();
        let mut discards = Vec::new();
        for dissent in votes.iter().filter(|vote| vote.comparison.differs()) {
            if dissent.backing(votes).count() < 2 {
                continue;
            }

            let Scope { chapter, since, .. } = dissent.scope;
            let is_unanswered = dissent.is_unanswered(votes);
            if !dissent.comparison.is_direct {
                discards.push(Discard { chapter: since, cause });
            } else if is_unanswered {
                // The maker has probably erred, and receipts do not tell where its work began.
                discards.push(Discard { chapter: 0, cause });
            }
            if since == chapter && (is_unanswered || dissent.is_seconded(votes)) {
                excused.insert(basis);
            }
        }

        if excused.len() > MAX_EXCUSES {
            self.faulty.insert(claim.by);
        }
        discards
    }

    /// The undecided disputes, each with its basis and the check that began it.
    pub(super) fn open(&self) -> impl Iterator<Item = (u64, Scope, Comparison)> + '_ {
        self.votes.iter().filter_map(|(&(_, basis, claim), votes)| {
            let is_refuted = |dissent: &Vote| {
                let mut confirming = votes.iter().filter(|vote| !vote.comparison.differs());
                !dissent.comparison.is_direct
                    && confirming.any(|vote| vote.scope.since <= dissent.scope.since)
            };
            let dissent = votes.iter().find(|vote| {
                vote.comparison.differs()
                    && !self.faulty.contains(&vote.checker)
                    && !is_refuted(vote)
            })?;
            (!self.faulty.contains(&claim.by)).then_some((basis, dissent.scope, dissent.comparison))
        })
    }

    pub(super) fn votes(&self, subject: Subject) -> impl Iterator<Item = &Vote> {
        self.votes.get(&subject).into_iter().flatten()
    }
}

/// The nodes that contradict themselves, or two other machines that agree. Among the nodes of one machine, two nodes suffice.
fn outvoted(claim: Claim, votes: &[Vote]) -> Vec<NodeId> {
    let votes = votes.iter().filter(|vote| vote.comparison.is_direct || !vote.comparison.differs());
    let results =
        BTreeSet::from_iter(votes.map(|it| (it.checker, it.machine, it.comparison.found)));

    // The maker's machine is unknown until it has signed a receipt, so its claim backs nothing.
    let all = results.iter().map(|&(node, machine, hash)| (node, Some(machine), hash));
    let mut losers = Vec::new();
    for (node, machine, hash) in all.chain([(claim.by, None, claim.hash)]) {
        for &(other, their_machine, rival) in results.iter().filter(|it| it.2 != hash) {
            let mut backers = results.iter().filter(|it| it.2 == rival && it.0 != other);
            let is_own_machine = machine == Some(their_machine);
            if other == node || backers.any(|it| it.1 != their_machine || is_own_machine) {
                losers.push(node);
            }
        }
    }
    losers
}
