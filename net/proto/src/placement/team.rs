//! Chooses the peers that take branches: those with which the run is expected to finish first.
//!
//! A peer's time for a branch is that of its training and of its transfers. A peer that trains alone has no transfers.

use std::cmp::Reverse;

use super::assignment::time;
use super::branch_pace;
use super::candidates::Candidate;
use crate::known::Known;
use crate::{NodeId, RunPlan};

/// For each own branch, a link carries about this many results: those of the chapters in between, and replicas.
const TRANSFERS: u64 = 5;

/// The work of a whole branch, in thousands of multiply-accumulates. Divided by a speed, it gives milliseconds.
pub(super) fn branch_work(plan: &RunPlan) -> u64 {
    let step: u64 = plan.shards().map(|shard| plan.cost(shard)).sum();
    step.saturating_mul(plan.chapter_steps.div_ceil(plan.branches.max(1).into()))
}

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
    sum.saturating_mul(shards().count() as u64) / shards().filter_map(size).count().max(1) as u64
}

/// The candidates with the speeds that they reach together with others, the fastest first.
fn with_transfers(known: &Known, candidates: &[Candidate]) -> Vec<Candidate> {
    let work = branch_work(known.plan());
    let bytes = branch_bytes(known).saturating_mul(TRANSFERS);
    let slowed = |candidate: &Candidate| {
        let training = time(work, candidate.speed);
        // Most transfers run beside the training.
        let transfers = known.link_of(candidate.id).map_or(0, |link| time(bytes, link));
        let speed =
            if transfers > training { time(work, transfers).max(1) } else { candidate.speed };
        Candidate { speed, ..*candidate }
    };
    let mut all: Vec<Candidate> = candidates.iter().map(slowed).collect();
    all.sort_by_key(|candidate| (Reverse(candidate.speed), candidate.id));
    all
}

/// The candidates, and those of them that should take branches.
pub(super) struct Team {
    all: Vec<Candidate>,
    members: Vec<Candidate>,
}

impl Team {
    pub(super) fn new(known: &Known, candidates: &[Candidate]) -> Self {
        let all = with_transfers(known, candidates);
        let best = &all[..branch_pace::worthwhile(known, &all)];
        let together = branch_pace::joint_speed(known.plan(), best);
        // Only a present owner can go on without a transfer.
        let owners =
            candidates.iter().filter(|candidate| known.leases().of(candidate.id).next().is_some());
        let members = match owners.max_by_key(|owner| (owner.speed, Reverse(owner.id))) {
            Some(alone) if alone.speed > together => vec![*alone],
            _ => best.to_vec(),
        };
        Self { all, members }
    }

    /// The fastest first.
    pub(super) fn members(&self) -> &[Candidate] {
        &self.members
    }

    pub(super) fn has(&self, id: NodeId) -> bool {
        self.members.iter().any(|member| member.id == id)
    }

    /// A candidate, with its speed capped by its link.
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
