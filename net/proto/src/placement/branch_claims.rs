//! Claims leases on the branches of chapters.
//!
//! - A branch that can begin goes to the fastest free peer. Peers that would delay the others get none.
//! - A peer with a long score or audit finishes that first, and a spare peer takes its place.
//! - A peer whose branches are all blocked takes another that no free peer is about to take.
//! - Without merging, if all are busy, the peer furthest ahead takes an orphaned lowest chapter.
//! - Federated branches rotate instead, so that all data count equally.
//! - A peer that misses its turn is skipped until it takes a branch.
//!
//! At most as many chapters are open at once as there are shards.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::branch_pace;
use super::candidates::{Candidate, Candidates};
use super::team::Team;
use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::turn::Turns;
use crate::{Lease, Message, NodeId, RunPlan, Task};

#[derive(Debug, Default)]
pub(crate) struct BranchClaims {
    /// Each free branch with the peer that should claim it.
    turns: Turns<(Task, NodeId)>,
    /// Peers that missed their turn, each with its last branch at that time.
    passed: BTreeMap<NodeId, Option<Task>>,
}

impl BranchClaims {
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        let takeable = known.takeable();
        self.pass_over(known);
        let named = takers_of(known, &takeable, |id| !self.passed.contains_key(&id));
        let named = takeable.iter().zip(named).filter_map(|(task, taker)| Some((*task, taker?)));
        self.turns.track(named, known.now());

        // Without its link, a peer cannot tell whether to leave the run to the one that fits.
        let awaits_link = known.own().is_testing_link
            && known.own().link.is_none()
            && known.workers().any(|(id, _)| known.is_fitting(id));
        if known.only_listens() || !known.takes_work() || awaits_link {
            return;
        }

        let mine = self.turns.waiting().filter(|(_, taker)| *taker == known.me());
        let mut mine: Vec<Lease> = mine.map(|(task, _)| lease(known, task)).collect();
        let is_stuck = known.own().jobs().next().is_some() && known.is_blocked();
        if mine.is_empty() && is_stuck && !known.plan().is_private() {
            // Winning the race for a free peer's branch would leave that peer idle.
            let mut spare = takeable;
            spare.retain(|task| self.turns.waiting().all(|(named, _)| named != *task));
            let team = Team::new(known, &Candidates::of(known).list);
            if team.available(known).iter().any(|member| member.id == known.me()) {
                let extra = branch_pace::extra_branch(known, &spare, &team.with_stand_ins(known));
                mine.extend(extra.map(|task| lease(known, task)));
            }
        }

        if !mine.is_empty() {
            out.signal(Signal::Leases(mine.clone()));
            out.broadcast(Message::Leases(mine));
        }
    }

    /// Notes missed turns. The peer may be faulty, or just see different members.
    fn pass_over(&mut self, known: &Known) {
        self.passed.retain(|&id, before| {
            known.members().contains(id) && known.leases().last_task(id) <= *before
        });
        for (task, id) in self.turns.waiting() {
            // Another peer has already given up waiting, so half the time is enough.
            let is_others = known.leases().owner(task).is_some_and(|owner| owner != id);
            let patience = known.config().silent_ms / if is_others { 2 } else { 1 };
            if id != known.me() && self.turns.turn((task, id), known.now(), patience) > 0 {
                self.passed.insert(id, known.leases().last_task(id));
            }
        }
    }
}

pub(crate) fn lease(known: &Known, task: Task) -> Lease {
    let from = known.plan().chapter_start(task.in_chapter().unwrap_or(0));
    Lease { task, term: known.leases().next_term(task), owner: known.me(), from }
}

/// The peer that should take each branch, among those for which `works` holds.
fn takers_of(
    known: &Known,
    takeable: &[Task],
    works: impl Fn(NodeId) -> bool,
) -> Vec<Option<NodeId>> {
    if takeable.is_empty() {
        return Vec::new();
    }
    let mut candidates = Candidates::of(known).list;
    candidates.retain(|candidate| works(candidate.id));
    if known.plan().is_private() {
        let roster: BTreeSet<NodeId> = candidates.iter().map(|candidate| candidate.id).collect();
        return in_round(known, &roster, takeable);
    }

    let candidates = Team::new(known, &candidates).available(known);
    // A lease far ahead cannot be worked on. If it made its owner busy, that peer would never miss a turn.
    let near = known.near_chapters();
    let (busy, free): (Vec<Candidate>, Vec<Candidate>) =
        candidates.into_iter().partition(|candidate| known.has_branch(candidate.id, &near));
    let furthest = busy.iter().max_by_key(|candidate| known.leases().last_task(candidate.id));
    let mut free = free.iter();
    takeable
        .iter()
        .map(|task| {
            let needs_taker = task.in_chapter() == Some(near.start) && !known.plan().merged;
            let taker = if needs_taker { free.next().or(furthest) } else { free.next() };
            taker.map(|candidate| candidate.id)
        })
        .collect()
}

/// Gives each branch to the peer after the previous branch's owner. In a merged run a busy peer claims
/// only once it is free, so that newcomers still get a turn.
fn in_round(known: &Known, roster: &BTreeSet<NodeId>, takeable: &[Task]) -> Vec<Option<NodeId>> {
    let mut turns: BTreeMap<Task, NodeId> = BTreeMap::new();
    let first = known.open_chapters().start;
    takeable
        .iter()
        .map(|&task| {
            let Task::Branch { chapter, .. } = task else { return None };
            let before = branch_before(known.plan(), task);
            let last = before.and_then(|before| {
                turns.get(&before).copied().or_else(|| known.leases().owner(before))
            });
            let after = last.and_then(|last| roster.range((Excluded(last), Unbounded)).next());
            let next = after.or_else(|| roster.first()).copied()?;
            let is_busy = known.plan().merged
                && (known.has_branch(next, &(first..chapter + 1))
                    || turns.values().any(|owner| *owner == next));
            turns.insert(task, next);
            (!is_busy).then_some(next)
        })
        .collect()
}

/// The previous branch, which may be in the previous chapter.
fn branch_before(plan: &RunPlan, task: Task) -> Option<Task> {
    match task {
        Task::Branch { chapter, branch: 0 } => {
            let chapter = chapter.checked_sub(1)?;
            Some(Task::Branch { chapter, branch: plan.branches_of(chapter) - 1 })
        }
        Task::Branch { chapter, branch } => Some(Task::Branch { chapter, branch: branch - 1 }),
        Task::Shard(_) => None,
    }
}

#[cfg(test)]
#[path = "tests/branch_claims.rs"]
mod tests;
