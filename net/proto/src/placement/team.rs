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

/// For this long after its start, a peer passes over those whose links are not known yet, ms.
const MEASURING_MS: u64 = 6_000;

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

/// A candidate's speeds, with the time of its transfers.
struct Paced {
    /// Its speed if the transfers run beside its training.
    overlapped: Candidate,
    /// Its speed as the next chapter sees it, which waits for both.
    serial: u64,
}

/// The candidates, with those that hold a chapter up least first.
fn paced(known: &Known, candidates: &[Candidate]) -> Vec<Paced> {
    let work = branch_work(known.plan());
    let bytes = branch_bytes(known).saturating_mul(TRANSFERS);
    let pace = |candidate: &Candidate| {
        let training = time(work, candidate.speed);
        let transfers = known.link_of(candidate.id).map_or(0, |link| time(bytes, link));
        let speed_with = |ms: u64| match ms > training {
            true => time(work, ms).max(1),
            false => candidate.speed,
        };
        Paced {
            overlapped: Candidate { speed: speed_with(transfers), ..*candidate },
            serial: speed_with(training.saturating_add(transfers)),
        }
    };
    let mut all: Vec<Paced> = candidates.iter().map(pace).collect();
    all.sort_by_key(|paced| (Reverse(paced.serial), paced.overlapped.id));
    all
}

/// The candidates with the speeds that they reach together with others, the best first.
pub(super) fn with_transfers(known: &Known, candidates: &[Candidate]) -> Vec<Candidate> {
    paced(known, candidates).iter().map(|paced| paced.overlapped).collect()
}

/// The candidates that should take branches, the best first.
pub(super) fn team(known: &Known, candidates: &[Candidate]) -> Vec<Candidate> {
    let mut all = paced(known, candidates);
    // The peers with weak links are the last to have measured them.
    let is_measured = |paced: &Paced| known.link_of(paced.overlapped.id).is_some();
    if known.age_ms() < MEASURING_MS && all.iter().any(is_measured) {
        all.retain(is_measured);
    }
    let mut team: Vec<Candidate> = all.iter().map(|paced| paced.overlapped).collect();
    let joint_speed = |count: usize| {
        branch_pace::joint_speed(known.plan(), &team[..count], all[count - 1].serial)
    };
    let counts = 1..=branch_pace::worthwhile(known, &team);
    let best = counts.map(|count| (joint_speed(count), Reverse(count))).max();
    let (together, Reverse(count)) = best.unwrap_or_default();
    team.truncate(count);
    // Only a present owner can go on without a transfer.
    let owners =
        candidates.iter().filter(|candidate| known.leases().of(candidate.id).next().is_some());
    match owners.max_by_key(|owner| (owner.speed, Reverse(owner.id))) {
        Some(alone) if alone.speed > together => vec![*alone],
        _ => team,
    }
}
