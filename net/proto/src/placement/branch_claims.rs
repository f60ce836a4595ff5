//! The peer that takes the next branch, where peers own branches of chapters.
//!
//! Rule: a branch is taken when its first cell can be computed, by a peer that has none, the
//! fastest first: so a slow peer takes fewer, and one that would only hold up those behind it takes
//! none. One whose branches all wait for what others merge takes another meanwhile. Where nothing is
//! merged, if all have one and the lowest is nobody's, the one that is furthest ahead does it, because
//! it waits for it. Where each trains on data of its own, the branches go round instead, so that all
//! data count alike. All who know the same name the same peer. Whoever lets its turn pass has none until it
//! takes a branch again: what a peer says of its speed is worth nothing if it does not work.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::assignment::time;
use super::branch_pace;
use super::candidates::{Candidate, Candidates};
use crate::known::Known;
use crate::outbox::{Fact, Outbox};
use crate::turn::Turns;
use crate::{Lease, Message, NodeId, Plan, Task};

/// Whose turn it is, and who let it pass.
#[derive(Debug, Default)]
pub(crate) struct ChapterOrder {
    /// The peer that is to take each branch, and since when.
    turns: Turns<(Task, NodeId)>,
    /// Peers that did not, each with the last branch that it had taken by then.
    passed: BTreeMap<NodeId, Option<Task>>,
}

impl ChapterOrder {
    /// Takes the branches that are this peer's to take.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        let takeable = known.takeable();
        self.pass_over(known);
        let named = takers_of(known, &takeable, |id| !self.passed.contains_key(&id));
        let named = takeable.iter().zip(named).filter_map(|(task, taker)| Some((*task, taker?)));
        self.turns.track(named, known.now());
        if known.only_listens() || !known.takes_work() {
            return;
        }
        let mine = self.turns.waiting().filter(|(_, taker)| *taker == known.me());
        let mut mine: Vec<Lease> = mine.map(|(task, _)| lease(known, task)).collect();
        if mine.is_empty() && !known.plan().is_private() {
            mine.extend(branch_pace::meanwhile(known, &takeable).map(|task| lease(known, task)));
        }
        if !mine.is_empty() {
            out.fact(Fact::Leases(mine.clone()));
            out.say(Message::Leases(mine));
        }
    }

    /// Notes who did not take what was its to take: because it does no work, or because it names somebody
    /// else, as peers may differ in whom they consider to be here.
    fn pass_over(&mut self, known: &Known) {
        let last = |id: NodeId| known.leases().of(id).next_back().map(|lease| lease.task);
        self.passed.retain(|id, before| known.members().contains(*id) && last(*id) <= *before);
        let is_late = |&(task, id): &(Task, NodeId)| {
            // Those who see first that nobody takes a branch do; the others learn from that.
            let is_others = known.leases().owner(task).is_some_and(|owner| owner != id);
            let patience = known.config().silent_ms / if is_others { 2 } else { 1 };
            id != known.me() && self.turns.turn((task, id), known.now(), patience) > 0
        };
        self.passed.extend(self.turns.waiting().filter(is_late).map(|(_, id)| (id, last(id))));
    }
}

/// The lease by which this peer takes a branch.
fn lease(known: &Known, task: Task) -> Lease {
    let from = known.plan().chapter_start(task.in_chapter().unwrap_or(0));
    Lease { task, term: known.leases().next_term(task), owner: known.me(), from }
}

/// The peer that shall take each of the branches, of those that `work`.
fn takers_of(
    known: &Known,
    takeable: &[Task],
    works: impl Fn(NodeId) -> bool,
) -> Vec<Option<NodeId>> {
    if takeable.is_empty() {
        return Vec::new();
    }
    let mut candidates = Candidates::of(known).list;
    candidates.retain(|it| works(it.id));
    if known.plan().is_private() {
        let roster: BTreeSet<NodeId> = candidates.iter().map(|it| it.id).collect();
        return in_round(known, &roster, takeable);
    }
    candidates.sort_by_key(|it| (Reverse(it.speed), it.id));
    candidates.truncate(worthwhile(known, &candidates));
    let open = known.open_chapters();
    let (busy, free): (Vec<Candidate>, Vec<Candidate>) =
        candidates.into_iter().partition(|it| known.has_branch(it.id, &open));
    let mut free = free.into_iter().map(|it| it.id);
    let last = |id: NodeId| known.leases().of(id).next_back().map(|lease| lease.task);
    let furthest = busy.iter().max_by_key(|it| last(it.id));
    let is_lowest = |task: Task| task.in_chapter() == Some(open.start);
    let stuck =
        |task: Task| furthest.filter(|_| is_lowest(task) && !known.plan().merged).map(|it| it.id);
    takeable.iter().map(|&task| free.next().or_else(|| stuck(task))).collect()
}

/// The peers whose turns the branches are in a round: of those who are here, the one after the owner of the
/// branch before. Where a chapter has several, one that has a branch which no later one waits for takes
/// its next turn when it is free, so that who joins meanwhile gets one.
fn in_round(known: &Known, roster: &BTreeSet<NodeId>, takeable: &[Task]) -> Vec<Option<NodeId>> {
    let mut turns: BTreeMap<Task, NodeId> = BTreeMap::new();
    let first = known.open_chapters().start;
    let turn = |&task: &Task| {
        let Task::Branch { chapter, .. } = task else { return None };
        let before = branch_before(known.plan(), task);
        let last =
            before.and_then(|it| turns.get(&it).copied().or_else(|| known.leases().owner(it)));
        let after = last.and_then(|last| roster.range((Excluded(last), Unbounded)).next());
        let next = after.or_else(|| roster.first()).copied()?;
        let is_busy = known.plan().merged
            && (known.has_branch(next, &(first..chapter + 1))
                || turns.values().any(|it| *it == next));
        turns.insert(task, next);
        (!is_busy).then_some(next)
    };
    takeable.iter().map(turn).collect()
}

/// The branch before one, perhaps the last of the chapter before.
fn branch_before(plan: &Plan, task: Task) -> Option<Task> {
    match task {
        Task::Branch { chapter, branch: 0 } => {
            let chapter = chapter.checked_sub(1)?;
            Some(Task::Branch { chapter, branch: plan.branches_of(chapter) - 1 })
        }
        Task::Branch { chapter, branch } => Some(Task::Branch { chapter, branch: branch - 1 }),
        Task::Shard(_) => None,
    }
}

/// How many of the `candidates`, the fastest first, should take branches.
fn worthwhile(known: &Known, candidates: &[Candidate]) -> usize {
    if known.plan().merged {
        return branch_pace::worthwhile(known, candidates);
    }
    let plan = known.plan();
    let costs: Vec<u64> = plan.shards().map(|shard| plan.cost(shard)).collect();
    in_turn(&costs, candidates)
}

/// Those who take whole chapters one after the other. Nobody overtakes anybody, so all go at the pace
/// of the slowest, and one more is worth having only if what it does is more than what the others do
/// less. Where equally many chapters come of it, fewer do them.
fn in_turn(costs: &[u64], candidates: &[Candidate]) -> usize {
    let Some(fastest) = candidates.first() else { return 0 };
    let (all, largest) = (costs.iter().sum::<u64>(), costs.iter().copied().max().unwrap_or(0));
    let rest = time(all.saturating_sub(largest), fastest.speed);
    let (mut begin, mut best) = (0u64, (0, u64::MAX));
    for (candidate, count) in candidates.iter().zip(1u64..) {
        // It begins when those before it are through with the first shard; the fastest begins again
        // so that its last shard follows on this one's.
        let alone = time(all, candidate.speed);
        let round = alone.max(begin.saturating_add(alone).saturating_sub(rest));
        // Chapters a round: counted crosswise, because rounds are integers.
        if u128::from(count) * u128::from(best.1) > u128::from(best.0) * u128::from(round) {
            best = (count, round);
        }
        begin = begin.saturating_add(time(largest, candidate.speed));
    }
    best.0 as usize
}

#[cfg(test)]
#[path = "tests/branch_claims.rs"]
mod tests;
