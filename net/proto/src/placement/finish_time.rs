//! Estimates how long a chapter takes a team.
//!
//! Three times bound it: the team's joint training, the slowest member's latency for a shard, and the busiest link. They
//! overlap only in part, so the estimate is their Euclidean norm. The weights are fitted to simulated teams.

use super::assignment::time;
use crate::RunPlan;

/// What sending, merging and fetching add to the latency, as a percentage of a single transfer.
const TRANSFERS_PERCENT: u64 = 270;
/// The slowest member has no branch in some chapters, so its latency counts only in part.
const LATENCY_PERCENT: u64 = 85;
/// With one branch, no merge waits for the slowest member either, so its latency counts less.
const SINGLE_BRANCH_LATENCY_PERCENT: u64 = 65;

/// A peer's speed, and its times for a branch in the unit of [`time`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) speed: u64,
    pub(super) training: u64,
    /// The time to send or receive its results once.
    pub(super) transfer: u64,
    pub(super) is_wireless: bool,
}

impl Times {
    /// The time from the previous chapter's results until the next chapter has the results of this peer.
    pub(super) fn latency(self) -> u64 {
        self.training.saturating_add(percent(self.transfer, TRANSFERS_PERCENT))
    }
}

/// The work of a whole branch, in thousands of multiply-accumulates. Divided by a speed, it gives milliseconds.
pub(super) fn branch_work(plan: &RunPlan) -> u64 {
    plan.step_cost().saturating_mul(plan.chapter_steps.div_ceil(plan.branches.max(1).into()))
}

pub(super) fn chapter_work(plan: &RunPlan) -> u64 {
    branch_work(plan).saturating_mul(plan.branches.into())
}

/// The chapter times of the first peer, of the first two, and so on. The lowest latencies must come first.
pub(super) fn chapter_times(plan: &RunPlan, peers: &[Times]) -> Vec<u64> {
    let largest_percent =
        plan.costs().max().unwrap_or(0).saturating_mul(100) / plan.step_cost().max(1);
    let work = chapter_work(plan);
    let latency_percent =
        if plan.branches > 1 { LATENCY_PERCENT } else { SINGLE_BRANCH_LATENCY_PERCENT };

    let mut speed = 0u64;
    let mut longest_transfer = 0;
    let mut wireless_transfers = 0u64;
    let mut times = Vec::new();
    for peer in peers {
        speed = speed.saturating_add(peer.speed);
        // Every member has to receive every chapter's result.
        longest_transfer = peer.transfer.max(longest_transfer);
        if peer.is_wireless {
            wireless_transfers = wireless_transfers.saturating_add(peer.transfer);
        }

        let channel = channel_time(plan, wireless_transfers, times.len() as u64 + 1);
        let training = time(work, speed);
        let latency = percent(percent(peer.latency(), largest_percent), latency_percent);
        let is_alone = times.is_empty();
        let mut together = norm([training, latency, longest_transfer.max(channel)]);
        if plan.shard_count() == 1 && times.len() + 1 == usize::from(plan.branches) {
            // Each trains one cell, all at once. The norm would count that time twice.
            let transfers = longest_transfer.saturating_mul(plan.branches.into());
            together = together.min(peer.latency().saturating_add(transfers));
        }
        times.push(if is_alone { training } else { together });
    }
    times
}

/// How long a chapter of a team of `size` occupies the Wi-Fi, given the sum of its wireless members' transfers.
fn channel_time(plan: &RunPlan, transfers: u64, size: u64) -> u64 {
    // A member receives each mean, and its share of the branches goes to their merger. A single branch is its own mean.
    let branches = if plan.branches > 1 { u64::from(plan.branches) } else { 0 };
    let all = transfers.saturating_mul(size + branches) / size;
    // What a member merges itself does not travel.
    all - all / size
}

pub(super) fn percent(time: u64, percent: u64) -> u64 {
    time.saturating_mul(percent) / 100
}

fn norm(times: [u64; 3]) -> u64 {
    let squares = times.into_iter().map(|time| u128::from(time).pow(2));
    squares.fold(0, u128::saturating_add).isqrt() as u64
}
