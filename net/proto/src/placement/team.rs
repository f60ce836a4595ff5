//! Chooses the peers that take branches: those with which the run is expected to finish first.
//!
//! A peer's time for a branch is that of its training and of its transfers. A peer that trains alone has no transfers.

use std::cmp::Reverse;

use super::assignment::time;
use super::branch_pace;
use super::candidates::Candidate;
use crate::RunPlan;
use crate::known::Known;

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
pub(super) fn with_transfers(known: &Known, candidates: &[Candidate]) -> Vec<Candidate> {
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

/// The candidates that should take branches, the fastest first.
pub(super) fn team(known: &Known, candidates: &[Candidate]) -> Vec<Candidate> {
    let mut team = with_transfers(known, candidates);
    team.truncate(branch_pace::worthwhile(known, &team));
    let together = branch_pace::joint_speed(known.plan(), &team);
    // Only a present owner can go on without a transfer.
    let owners =
        candidates.iter().filter(|candidate| known.leases().of(candidate.id).next().is_some());
    match owners.max_by_key(|owner| (owner.speed, Reverse(owner.id))) {
        Some(alone) if alone.speed > together => vec![*alone],
        _ => team,
    }
}
