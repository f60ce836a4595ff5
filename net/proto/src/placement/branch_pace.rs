//! Limits on the peers that take branches, and on how many each takes at once, when speeds differ.
//!
//! A slow peer takes part while its help outweighs the delay. Faster peers work ahead of it, but never
//! ahead of their equals, which would only change the order.

use super::assignment::time;
use super::candidates::Candidate;
use super::finish_time::branch_work;
use crate::known::Known;
use crate::turn::place;
use crate::{NodeId, RunPlan, Task};

/// Peers count as equally fast down to this many quarters of the speed.
const EQUAL_QUARTERS: u64 = 3;

/// The fewest peers that give the most chapters per round, if none works ahead. Chapters finish in order, so an
/// extra peer must add more than it slows the others.
pub(super) fn in_turn(costs: &[u64], candidates: &[Candidate]) -> usize {
    let Some(fastest) = candidates.first() else { return 0 };
    let all = costs.iter().sum::<u64>();
    let largest = costs.iter().copied().max().unwrap_or(0);
    let rest = time(all.saturating_sub(largest), fastest.speed);

    let mut begin = 0u64;
    let mut best_count = 0u64;
    let mut best_round = u64::MAX;
    for (candidate, count) in candidates.iter().zip(1u64..) {
        // A peer begins once its predecessors finish the first shard. The fastest begins its next round
        // so that its last shard follows this peer's.
        let alone = time(all, candidate.speed);
        let round = alone.max(begin.saturating_add(alone).saturating_sub(rest));
        // Compares chapters per round by cross-multiplying.
        if u128::from(count) * u128::from(best_round) > u128::from(best_count) * u128::from(round) {
            best_count = count;
            best_round = round;
        }
        begin = begin.saturating_add(time(largest, candidate.speed));
    }
    best_count as usize
}

/// Branches of the run that are not done.
fn left(known: &Known) -> u64 {
    let plan = known.plan();
    let near = known.near_chapters();
    let far = (plan.chapters() - near.end).saturating_mul(u64::from(plan.branches));
    let tasks = near.flat_map(|chapter| plan.tasks_of(chapter));
    far + tasks.filter(|task| !known.is_done(*task)).count() as u64
}

/// How many `candidates`, fastest first, would finish a branch before the faster ones finish the run.
pub(super) fn in_time_count(known: &Known, candidates: &[Candidate]) -> usize {
    let work = branch_work(known.plan());
    let other_work = work.saturating_mul(left(known).saturating_sub(1));
    let mut faster = 0u64;
    let in_time = candidates.iter().take_while(|candidate| {
        let rest = time(other_work, faster).saturating_add(time(work, candidates[0].speed));
        faster = faster.saturating_add(candidate.speed);
        time(work, candidate.speed) <= rest
    });
    in_time.count()
}

/// An extra branch for a blocked peer: from the lowest chapter, or a later one if it waits for a slower
/// peer. Peers pick different entries to avoid collisions.
pub(super) fn extra_branch(
    known: &Known,
    takeable: &[Task],
    candidates: &[Candidate],
) -> Option<Task> {
    let jobs = known.own().jobs().count() as u64;
    let start = known.open_chapters().start;
    let mut list = takeable.to_vec();
    list.retain(|task| task.in_chapter() == Some(start));
    if list.is_empty()
        && jobs < share(known, candidates, known.me())
        && waits_for_slower(known, candidates)
        && is_in_time(known, jobs + 1, candidates)
    {
        list = takeable.to_vec();
    }

    let before = place(known.me(), known.workers().map(|(id, _)| id)) as usize;
    list.get(before.checked_rem(list.len())?).copied()
}

/// Whether this peer would finish `jobs` branches before the others finish the run.
fn is_in_time(known: &Known, jobs: u64, candidates: &[Candidate]) -> bool {
    let all = known.plan().step_cost();
    let mine = speed_of(candidates, known.me()).unwrap_or(0);
    let together =
        candidates.iter().fold(0, |sum: u64, candidate| sum.saturating_add(candidate.speed));
    let rest = time(all.saturating_mul(left(known)), together);
    time(all.saturating_mul(jobs), mine) <= rest.saturating_add(time(all, mine))
}

/// The branches that can be in progress at once.
pub(super) fn max_open_branches(plan: &RunPlan) -> u64 {
    let chapters = plan.feedback_lag().unwrap_or(u64::MAX).min(plan.shard_count() as u64);
    chapters.saturating_mul(u64::from(plan.branches))
}

/// A peer's share of the branches that can be in progress at once, at least 1.
pub(super) fn share(known: &Known, candidates: &[Candidate], id: NodeId) -> u64 {
    let all: u64 = candidates.iter().fold(0, |sum, candidate| sum.saturating_add(candidate.speed));
    let branches = max_open_branches(known.plan());
    let speed = speed_of(candidates, id).unwrap_or(0);
    branches.saturating_mul(speed).checked_div(all).unwrap_or(0).max(1)
}

fn speed_of(candidates: &[Candidate], id: NodeId) -> Option<u64> {
    candidates.iter().find(|candidate| candidate.id == id).map(|candidate| candidate.speed)
}

pub(super) fn is_much_slower(speed: u64, than: u64) -> bool {
    speed.saturating_mul(4) < than.saturating_mul(EQUAL_QUARTERS)
}

/// Whether a peer much slower than this one owns a branch that is not done and below all of this peer's.
fn waits_for_slower(known: &Known, candidates: &[Candidate]) -> bool {
    let lowest = known.own().jobs().filter_map(|job| job.task.in_chapter()).min().unwrap_or(0);
    let mine = speed_of(candidates, known.me()).unwrap_or(0);
    let mut below =
        (known.open_chapters().start..lowest).flat_map(|chapter| known.plan().tasks_of(chapter));
    below.any(|task| {
        let Some(owner) = known.leases().owner(task) else { return false };
        !known.is_done(task)
            && speed_of(candidates, owner).is_none_or(|speed| is_much_slower(speed, mine))
    })
}
