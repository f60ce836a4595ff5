//! A node's part of the run's work, and how much faster the run advances than it would on this node alone.

use std::{collections::BTreeMap, time::Duration};

use ffp2p_net::{Activity, Contribution};
use ffp2p_proto::{MAX_MEMBERS, NodeId, RunPlan, ShardId};

/// A shorter time says little about speeds.
const MIN_MEASURED: Duration = Duration::from_secs(2);

/// The run's work at some time.
#[derive(Clone, Copy, Default)]
struct Progress {
    work: f64,
    at: Duration,
}

/// Work is counted in the costs of the plan. Times are those since the node started.
#[derive(Default)]
pub(super) struct Effort {
    /// Whether another worker has ever joined.
    pub(super) is_shared: bool,
    /// Nodes of one host share its cores, so none of them knows its speed alone.
    pub(super) spans_hosts: bool,
    /// The cost of a step, per shard.
    costs: Vec<f64>,
    steps: u64,
    /// The work done here, and the time that it took.
    own: f64,
    busy: Duration,
    /// The run's work as last seen, and the time when it was first seen.
    latest: Progress,
    /// The run's work when the first step here began.
    first: Option<Progress>,
    /// The time of each activity.
    pub(super) spent: Vec<Duration>,
    /// The peer that this node waits for, and since when.
    awaited: Option<(NodeId, Duration)>,
    /// The time spent waiting for each peer.
    waits: BTreeMap<NodeId, Duration>,
}

impl Effort {
    pub(super) fn new(plan: &RunPlan) -> Self {
        let costs = plan.shards().map(|shard| plan.cost(shard) as f64).collect();
        Self { costs, steps: plan.steps, ..Self::default() }
    }

    /// Notes the peer that this node waits for from now on.
    pub(super) fn awaits(&mut self, peer: Option<NodeId>, now: Duration) {
        let next = if self.first.is_some() { peer.map(|peer| (peer, now)) } else { None };
        let Some((peer, since)) = std::mem::replace(&mut self.awaited, next) else { return };
        if self.waits.len() < MAX_MEMBERS || self.waits.contains_key(&peer) {
            *self.waits.entry(peer).or_default() += now - since;
        }
    }

    /// Counts a step that has just ended here.
    pub(super) fn step(&mut self, shard: ShardId, took: Duration, now: Duration) {
        self.first.get_or_insert(Progress { work: self.latest.work, at: now.saturating_sub(took) });
        self.own += self.costs.get(usize::from(shard.0)).unwrap_or(&0.0);
        self.busy += took;
    }

    /// Notes the steps that the run has done, per shard.
    pub(super) fn progress(&mut self, done: &[u64], now: Duration) {
        let work = self.work(done.iter().copied());
        if work != self.latest.work {
            self.latest = Progress { work, at: now };
        }
    }

    fn work(&self, done: impl Iterator<Item = u64>) -> f64 {
        self.costs.iter().zip(done).map(|(cost, steps)| cost * steps as f64).sum()
    }

    /// How many times as fast the run has advanced since the first step here as it would on this node alone.
    fn speedup(&self) -> Option<f64> {
        if !self.spans_hosts {
            return None;
        }
        let first = self.first?;
        let time = self.latest.at.checked_sub(first.at).filter(|time| *time >= MIN_MEASURED)?;
        let speed_together = (self.latest.work - first.work) / time.as_secs_f64();
        let speedup = speed_together * self.busy.as_secs_f64() / self.own;
        speedup.is_finite().then_some(speedup)
    }

    pub(super) fn contribution(&self) -> Contribution {
        let share = self.own / self.work(std::iter::repeat(self.steps));
        let awaited = self.waits.iter().max_by_key(|(_, time)| **time).map(|(peer, _)| *peer);
        Contribution::new(share, self.speedup()).with_time(&self.spent, awaited)
    }
}

/// The share of a node's time for each activity, by name.
pub(crate) fn time_shares(contribution: Contribution) -> BTreeMap<String, f64> {
    Activity::ALL
        .iter()
        .map(|activity| (activity.name().to_owned(), contribution.time(*activity)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_latecomer_compares_only_the_time_that_it_saw() {
        let seconds = Duration::from_secs;
        let mut effort = Effort { costs: vec![3.0, 1.0], steps: 100, ..Effort::default() };
        effort.progress(&[50, 50], seconds(9));
        assert_eq!(effort.contribution(), Contribution::new(0.0, None));
        // A quarter of the second half, in 20 of its 25 seconds. Alone that half would take 80.
        (1..=50).for_each(|at| {
            effort.step(ShardId(1), seconds(20) / 50, seconds(10) + at * seconds(20) / 50)
        });
        effort.progress(&[100, 100], seconds(35));
        effort.progress(&[100, 100], seconds(90));
        assert_eq!(effort.contribution(), Contribution::new(0.125, None), "all on one host");
        effort.spans_hosts = true;
        assert_eq!(effort.contribution(), Contribution::new(0.125, Some(3.2)));
    }
}
