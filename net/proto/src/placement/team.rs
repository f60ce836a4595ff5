//! Chooses the peers that take branches: those with which the run is expected to finish first.
//!
//! A peer's time for a branch is that of its training and of its transfers. A peer that trains alone has no transfers.

use std::cmp::Reverse;

use super::assignment::time;
use super::branch_pace;
use super::candidates::Candidate;
use super::finish_time::{Times, branch_work, chapter_times, chapter_work, percent};
use crate::NodeId;
use crate::known::Known;

/// The estimate for a team is rough, so it must be below this share of the time that one peer takes alone.
const MAX_TEAM_TIME_PERCENT: u64 = 90;

/// The bytes of a branch's results. Shards without a result yet count as the mean of the others.
fn branch_bytes(known: &Known) -> u64 {
    let size = |shard| {
        known
            .changes()
            .size(shard)
            .or_else(|| Some(known.checkpoints().latest(shard)?.checkpoint.blob.size))
    };
    let shards = || known.plan().model_shards();
    let sum = shards().filter_map(size).fold(0, u64::saturating_add);
    sum.saturating_mul(shards().count() as u64)
        .checked_div(shards().filter_map(size).count() as u64)
        .unwrap_or(known.own().expected_branch_bytes)
}

/// The bytes per ms at which this peer sends a branch's results as fast as it trains them.
pub(crate) fn result_rate(known: &Known) -> u64 {
    let training_ms = branch_work(known.plan()) / known.own().speed.max(1);
    branch_bytes(known) / training_ms.max(1)
}

/// The candidates with the speeds that they reach together with others, the fastest first.
fn with_transfers(known: &Known, candidates: &[Candidate]) -> (Vec<Candidate>, Vec<Times>) {
    let work = branch_work(known.plan());
    let bytes = branch_bytes(known);
    let slowed = |&Candidate { id, speed }: &Candidate| {
        let transfer = known.link_of(id).map_or(0, |link| time(bytes, link));
        let times = Times { speed, training: time(work, speed), transfer };
        let speed = if transfer > 0 { time(work, times.latency()).clamp(1, speed) } else { speed };
        (Candidate { id, speed }, times)
    };
    let mut all: Vec<_> = candidates.iter().map(slowed).collect();
    all.sort_by_key(|(candidate, _)| (Reverse(candidate.speed), candidate.id));
    all.into_iter().unzip()
}

/// How many of `all` should take branches, given the chapter time for each number.
fn best_count(known: &Known, all: &[Candidate], chapter_times: &[u64]) -> usize {
    let plan = known.plan();
    let most =
        branch_pace::in_time_count(known, all).min(plan.shard_count() * usize::from(plan.branches));
    let count = (1..=most).min_by_key(|count| chapter_times[count - 1]).unwrap_or(0);
    // Fast peers make up for a slow one by working ahead, which needs more open chapters than peers.
    let has_slack = plan.feedback_lag().is_none_or(|lag| lag > count as u64);
    if plan.merged && has_slack {
        return count;
    }
    branch_pace::in_turn(&Vec::from_iter(plan.shards().map(|shard| plan.cost(shard))), all)
}

/// The fastest candidate that can go on without a transfer: a present owner, once the run has begun.
fn fastest_alone(known: &Known, candidates: &[Candidate]) -> Option<Candidate> {
    let is_start = known.open_chapters().start == 0;
    let is_owner = |id| known.leases().of(id).next().is_some();
    let able = candidates.iter().filter(|candidate| is_start || is_owner(candidate.id));
    able.max_by_key(|candidate| (candidate.speed, is_owner(candidate.id), Reverse(candidate.id)))
        .copied()
}

/// The candidates, and those of them that should take branches.
pub(super) struct Team {
    all: Vec<Candidate>,
    /// Those to whose time transfers add more than half.
    on_slow_links: Vec<NodeId>,
    members: Vec<Candidate>,
}

impl Team {
    pub(super) fn new(known: &Known, candidates: &[Candidate]) -> Self {
        let plan = known.plan();
        let (all, times) = with_transfers(known, candidates);
        let chapter_times = chapter_times(plan, &times);
        let count = best_count(known, &all, &chapter_times);
        let together = chapter_times[..count].last().copied().unwrap_or(u64::MAX);
        let work = chapter_work(plan);
        let members = match fastest_alone(known, candidates) {
            Some(alone) if percent(time(work, alone.speed), MAX_TEAM_TIME_PERCENT) <= together => {
                vec![alone]
            }
            _ => all[..count].to_vec(),
        };
        let slowed =
            all.iter().zip(times).filter(|(_, times)| times.latency() / 3 > times.training / 2);
        let on_slow_links = slowed.map(|(peer, _)| peer.id).collect();
        Self { all, on_slow_links, members }
    }

    /// The fastest first.
    pub(super) fn members(&self) -> &[Candidate] {
        &self.members
    }

    pub(super) fn has(&self, id: NodeId) -> bool {
        self.members.iter().any(|member| member.id == id)
    }

    pub(super) fn is_out_for_its_link(&self, id: NodeId) -> bool {
        !self.has(id) && self.on_slow_links.contains(&id)
    }

    /// A candidate, with its speed lowered by its transfers.
    pub(super) fn candidate(&self, id: NodeId) -> Option<Candidate> {
        self.all.iter().find(|candidate| candidate.id == id).copied()
    }

    /// The members, and then the other candidates.
    pub(super) fn ranking(&self) -> impl Iterator<Item = &Candidate> {
        self.members.iter().chain(self.all.iter().filter(|other| !self.has(other.id)))
    }

    /// The members without a side task, or all if each has one. Beside a branch, such a task would slow down every
    /// chapter that follows.
    pub(super) fn available(&self, known: &Known) -> Vec<Candidate> {
        let mut free = self.members.clone();
        // Members that fill half of the pipeline often wait for each other, and do their side tasks meanwhile.
        if branch_pace::max_open_branches(known.plan()) > 2 * free.len() as u64 {
            free.retain(|member| !known.has_side_task(member.id));
        }
        if free.is_empty() { self.members.clone() } else { free }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Scene, heartbeat, merged};
    use crate::{Heartbeat, RunPlan};

    /// The members among peers with these speeds and links. At 100, both take equally long for a branch.
    fn members(branches: u16, chapters: u64, peers: &[(u64, Option<u64>)]) -> Vec<u8> {
        let plan = merged(RunPlan::example(&[1; 4], 12 * chapters, 12), branches);
        let mut scene = Scene::new(plan);
        scene.known.expect_branch_bytes(branch_work(scene.known.plan()));
        let mut candidates = Vec::new();
        for (&(speed, link), number) in peers.iter().zip(100..) {
            let id = NodeId([number; 32]);
            scene.meet(id, Heartbeat { speed: Heartbeat::pack_speeds(speed, link), ..heartbeat() });
            candidates.push(Candidate { id, speed });
        }
        let team = Team::new(&scene.known, &candidates);
        team.members().iter().map(|member| member.id.0[0] - 100).collect()
    }

    fn count(branches: u16, chapters: u64, speeds: &[u64]) -> usize {
        members(branches, chapters, &Vec::from_iter(speeds.iter().map(|speed| (*speed, None))))
            .len()
    }

    #[test]
    fn peers_take_branches_as_long_as_they_hold_up_nobody() {
        assert_eq!((count(4, 99, &[]), count(4, 99, &[1])), (0, 1));
        assert_eq!(count(4, 99, &[100; 4]), 4);
        assert_eq!(count(4, 99, &[100; 17]), 16, "a shard's branches follow each other");
        assert_eq!(count(4, 99, &[100, 100, 50, 35]), 4);
        assert_eq!(count(4, 99, &[100, 100, 50, 5]), 3, "the last one is too slow");
        assert_eq!(count(2, 99, &[100, 75, 50, 30]), 3, "merges would wait for the last one");
    }

    #[test]
    fn slow_peers_drop_out_near_the_end() {
        assert_eq!(count(4, 3, &[100, 100, 50, 35]), 4);
        assert_eq!(count(4, 1, &[100, 100, 50, 35]), 3);
    }

    #[test]
    fn a_fast_peer_on_a_weak_link_trains_alone_or_not_at_all() {
        let weak = (100, Some(20));
        let wired = |speed| (speed, Some(100_000));
        assert_eq!(members(2, 99, &[weak, wired(80), wired(70)]), [1, 2]);
        assert_eq!(members(2, 99, &[weak, wired(50), wired(40)]), [0]);
    }
}
