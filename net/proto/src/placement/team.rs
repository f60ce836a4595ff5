//! Chooses the peers that take branches: those with which the run is expected to finish first.
//!
//! A peer's time for a branch is that of its training and of its transfers. A peer that trains alone has no transfers.
//!
//! The transfers of all wireless peers add up on one channel, which limits the team. Wireless trainers keep their
//! places unless another peer is clearly faster. To replace a lone trainer, the remaining chapters must also make up
//! for fetching the model. If the lag of the tables leaves no chapter to spare, peers are chosen as without merging.

use std::cmp::Reverse;

use super::assignment::time;
use super::branch_pace;
use super::candidates::{Candidate, Candidates};
use super::finish_time::{self, Times, branch_work, chapter_times, chapter_work, percent};
use crate::NodeId;
use crate::known::Known;

/// The estimate for a team is rough, so it must be below this share of the time that one peer takes alone.
const MAX_TEAM_TIME_PERCENT: u64 = 90;
/// The measured speeds of equal machines often differ by this much, so a peer needs this lead to take a run over.
const ENTRY_LEAD_PERCENT: u64 = 25;
/// The run stands still while it moves. The longer that takes, the surer the gain must be.
const MOVE_MS_PER_PERCENT: u64 = 50;
const MAX_MOVE_LEAD_PERCENT: u64 = 75;

/// A wireless peer that measures this many times less than the best one has a weak signal, and not just a busy channel.
const WEAK_SIGNAL_FACTOR: u64 = 4;

/// The messages, fetches and waiting that a team spends on each result of a branch, however small that is, ms.
const RESULT_MS: u64 = 3;
/// For this long after its listening, a newcomer takes part regardless. Peers verify each other by those results.
const INTRODUCTION_MS: u64 = 1_000;

/// What a chapter costs a team besides training and transfers.
fn overhead(known: &Known) -> u64 {
    let ages = known.workers().map(|(_, worker)| known.now().since(worker.since));
    let is_settled = ages.min() >= Some(known.config().listen_ms.saturating_add(INTRODUCTION_MS));
    let results = known.plan().shard_count() as u64 * u64::from(known.plan().branches);
    if is_settled && known.own().link.is_some() { time(RESULT_MS * results, 1) } else { 0 }
}

/// The bytes of a branch's results. Shards without a result yet count as the mean of the others.
fn branch_bytes(known: &Known) -> u64 {
    let sizes = known.plan().model_shards().filter_map(|shard| {
        known
            .changes()
            .size(shard)
            .or_else(|| Some(known.checkpoints().latest(shard)?.checkpoint.blob.size))
    });
    let (sum, count) =
        sizes.fold((0u64, 0), |(sum, count), size| (sum.saturating_add(size), count + 1));
    sum.saturating_mul(known.plan().model_shards().count() as u64)
        .checked_div(count)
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
    // An unmeasured link is assumed to be as fast as the best measured one.
    let best_link = candidates.iter().filter_map(|candidate| known.link_of(candidate.id)).max();
    let wireless = candidates.iter().filter(|candidate| known.is_wireless(candidate.id));
    let channel = wireless.filter_map(|candidate| known.link_of(candidate.id)).max().unwrap_or(0);

    let mut all = Vec::new();
    for &Candidate { id, speed } in candidates {
        let is_wireless = known.is_wireless(id);
        // The estimate counts the waiting for the channel, which a measured rate includes already.
        let link = known.link_of(id).or(best_link).map(|link| {
            let is_usual = is_wireless && link >= channel / WEAK_SIGNAL_FACTOR;
            if is_usual { channel.max(link) } else { link }
        });
        let transfer = link.map_or(0, |link| time(bytes, link));
        let times = Times { speed, training: time(work, speed), transfer, is_wireless };
        let speed = if transfer > 0 { time(work, times.latency()).clamp(1, speed) } else { speed };
        all.push((Candidate { id, speed }, times));
    }

    all.sort_by_cached_key(|(candidate, times)| {
        // A change of trainers on Wi-Fi holds everybody up, while the new one fetches the model.
        let keeps_place = times.is_wireless && is_training(known, candidate.id);
        let lead = if keeps_place { ENTRY_LEAD_PERCENT } else { 0 };
        (Reverse(percent(candidate.speed, 100 + lead)), candidate.id)
    });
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
    branch_pace::in_turn(&Vec::from_iter(plan.costs()), all)
}

/// Whether `id` has a lease, or has made the latest result of a shard. A backup does that without a lease.
pub(crate) fn is_training(known: &Known, id: NodeId) -> bool {
    let mut latest =
        known.plan().model_shards().filter_map(|shard| known.checkpoints().latest(shard));
    known.leases().of(id).next().is_some() || latest.any(|entry| entry.checkpoint.by == id)
}

/// Whether the other trainers can have all work that runs at the same time. In a small team, single speeds matter more.
pub(crate) fn has_trainers_to_spare(known: &Known) -> bool {
    const LARGE_TEAM: u64 = 8;
    let plan = known.plan();
    let costs = || plan.model_shards().map(|shard| plan.cost(shard));
    let per_round = costs().sum::<u64>().saturating_mul(plan.branches.into());
    let busy = per_round / costs().max().unwrap_or(0).max(1);
    let others = known.workers().filter(|(id, _)| is_training(known, *id));
    others.count() as u64 >= busy.max(LARGE_TEAM)
}

/// A peer's time for a chapter if it trains alone, with a surcharge for moving the run to it.
fn time_alone(known: &Known, candidate: &Candidate) -> u64 {
    let training = time(chapter_work(known.plan()), candidate.speed);
    let open = known.open_chapters();
    if open.start == 0 {
        return training;
    }
    let move_ms = known.catch_up_ms(candidate.id);
    let entry_lead = if is_training(known, candidate.id) { 0 } else { ENTRY_LEAD_PERCENT };
    let move_lead = (move_ms / MOVE_MS_PER_PERCENT).min(MAX_MOVE_LEAD_PERCENT);
    percent(training, 100 + entry_lead + move_lead)
        .saturating_add(time(move_ms, open.end - open.start))
}

/// The peer that would finish first alone. Against a team, only those that train now compete.
fn best_alone(known: &Known, candidates: &[Candidate], has_team: bool) -> Option<Candidate> {
    let is_start = known.open_chapters().start == 0;
    let able = candidates
        .iter()
        .filter(|candidate| is_start || !has_team || is_training(known, candidate.id));
    able.min_by_key(|candidate| {
        (time_alone(known, candidate), !is_training(known, candidate.id), candidate.id)
    })
    .copied()
}

/// Whether this peer should take branches.
pub(crate) fn is_in_team(known: &Known) -> bool {
    Team::new(known, &Candidates::of(known).list).has(known.me())
}

pub(crate) fn trains_alone(known: &Known) -> bool {
    let team = Team::new(known, &Candidates::of(known).list);
    known.plan().is_by_chapter()
        && !known.plan().is_private()
        && team.members.len() == 1
        && team.has(known.me())
}

/// The candidates, and the ones among them that should take branches.
pub(super) struct Team {
    all: Vec<Candidate>,
    /// The candidates whose transfers take more than half as long as their training, or would overload the Wi-Fi.
    on_slow_links: Vec<NodeId>,
    members: Vec<Candidate>,
}

impl Team {
    pub(super) fn new(known: &Known, candidates: &[Candidate]) -> Self {
        let plan = known.plan();
        let (all, times) = with_transfers(known, candidates);
        let chapter_times = chapter_times(plan, &times);
        let count = best_count(known, &all, &chapter_times);
        let together = chapter_times[..count]
            .last()
            .map_or(u64::MAX, |time| time.saturating_add(overhead(known)));

        let work = chapter_work(plan);
        let members = match best_alone(known, candidates, count > 1) {
            Some(alone)
                if count == 1
                    || percent(time(work, alone.speed), MAX_TEAM_TIME_PERCENT) <= together =>
            {
                vec![alone]
            }
            _ => all[..count].to_vec(),
        };

        let is_channel_full = times.iter().any(|times| times.is_wireless) && {
            let wired =
                Vec::from_iter(times.iter().map(|times| Times { is_wireless: false, ..*times }));
            best_count(known, &all, &finish_time::chapter_times(plan, &wired)) > count
        };
        let slowed = all.iter().zip(times).filter(|(_, times)| {
            times.latency() / 3 > times.training / 2 || (times.is_wireless && is_channel_full)
        });
        let on_slow_links = slowed.map(|(peer, _)| peer.id).collect();
        Self { all, on_slow_links, members }
    }

    /// The peers that should take branches, the fastest first.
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

    /// The peers that take branches now. Members with long side work step aside unless all have some, and spare peers
    /// that are about as fast take their places. The fit rules a branch out.
    pub(super) fn available(&self, known: &Known) -> Vec<Candidate> {
        let mut free = self.without_side_work(known);
        if free.is_empty() {
            free.clone_from(&self.members);
        }
        free.retain(|member| !known.is_fitting(member.id));
        free
    }

    /// The members, and the spare peers that stand in for some of them.
    pub(super) fn with_stand_ins(&self, known: &Known) -> Vec<Candidate> {
        let stand_ins = self.without_side_work(known).into_iter().filter(|peer| !self.has(peer.id));
        self.members.iter().copied().chain(stand_ins).collect()
    }

    pub(super) fn is_stand_in(&self, peer: NodeId, known: &Known) -> bool {
        !self.has(peer) && self.without_side_work(known).iter().any(|free| free.id == peer)
    }

    /// The members without long side work, and their stand-ins. A lone trainer is not replaced, because moving its run
    /// costs more than that saves.
    fn without_side_work(&self, known: &Known) -> Vec<Candidate> {
        let [_, .., slowest] = self.members[..] else { return Vec::new() };
        let present = self.ranking().filter(|peer| !known.has_long_side_work(peer.id));
        let keep_up =
            present.filter(|peer| !branch_pace::is_much_slower(peer.speed, slowest.speed));
        keep_up.take(self.members.len()).copied().collect()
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
            scene.meet(id, Heartbeat { speed, link, ..heartbeat() });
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
