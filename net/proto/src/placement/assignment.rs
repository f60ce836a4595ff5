//! Assigns contiguous shards to peers, so that the slowest peer's step is as short as possible.
//!
//! A move must gain more than 10 % by default.
//!
//! Rule: peers with the same knowledge compute the same assignment, even after some have claimed their
//! part of it.

use super::candidates::{Candidate, Candidates};
use crate::known::{Known, Version};
use crate::{NodeId, ShardId};

#[derive(Debug, Default)]
pub(crate) struct Assignment {
    /// The cache key: the version of the knowledge, and the margin in percent.
    of: Option<(Version, u64)>,
    found: Assigned,
}

#[derive(Debug, Default)]
pub(crate) struct Assigned {
    owners: Vec<NodeId>,
    sidelined: bool,
}

impl Assigned {
    /// The peer that should own a shard; `None` if no peer can take work.
    pub(crate) fn owner(&self, shard: ShardId) -> Option<NodeId> {
        self.owners.get(shard.index()).copied()
    }

    /// Whether this peer is left without work because another one avoids it.
    pub(crate) fn is_sidelined(&self) -> bool {
        self.sidelined
    }
}

impl Assignment {
    pub(crate) fn current(&mut self, known: &Known, margin_percent: u64) -> &Assigned {
        let of = Some((known.version(), margin_percent));
        if self.of != of {
            let plan = known.plan();
            let Candidates { list, sidelined } = Candidates::of(known);
            let costs: Vec<_> = plan.costs().collect();
            let owners: Vec<_> = plan.shards().map(|shard| known.owner(shard)).collect();
            let owners = assign(&costs, &owners, &list, margin_percent);
            self.of = of;
            self.found = Assigned { owners, sidelined };
        }
        &self.found
    }
}

/// Scale of predicted times, so that integer division loses little.
const SCALE: u64 = 1_000_000;

/// Initial speeds are brief, noisy measurements, so they must promise at least this gain.
const FIRST_MARGIN_PERCENT: u64 = 30;

/// Peers slower than the fastest by more than two to this power rank equally.
const MAX_HALVINGS: u32 = 16;

/// The peer for each shard; empty when there is nobody.
///
/// `costs` and `owners` have one entry per shard, bottom first; an owner that is not among
/// `candidates` counts as none. Present owners stay when the slowest peer's time would shrink by
/// no more than `margin_percent`.
fn assign(
    costs: &[u64],
    owners: &[Option<NodeId>],
    candidates: &[Candidate],
    margin_percent: u64,
) -> Vec<NodeId> {
    if candidates.is_empty() {
        return Vec::new();
    }
    if owners.contains(&None) {
        let first = first(costs, candidates);
        if owners.iter().zip(&first).all(|(owner, id)| owner.is_none_or(|owner| owner == *id)) {
            return first;
        }
    }

    let line = in_line(owners, candidates);
    let best = partition(costs, owners, &line);
    let present: Option<Vec<NodeId>> = owners
        .iter()
        .map(|owner| owner.filter(|id| line.iter().any(|candidate| candidate.id == *id)))
        .collect();
    if let Some(present) = present
        && slowest(costs, &present, &line) * 100
            <= slowest(costs, &best, &line) * (100 + margin_percent)
    {
        return present;
    }
    best
}

/// The initial assignment: equal pieces, unless unequal ones gain over [`FIRST_MARGIN_PERCENT`]. Slow
/// peers then get the highest shards, which cause the least traffic.
fn first(costs: &[u64], candidates: &[Candidate]) -> Vec<NodeId> {
    let nobody = vec![None; costs.len()];
    let line = in_line(&nobody, candidates);
    let alike: Vec<Candidate> =
        line.iter().map(|candidate| Candidate { speed: 1, ..*candidate }).collect();
    let equal = partition(costs, &nobody, &alike);

    let line = slowest_last(line);
    let best = partition(costs, &nobody, &line);
    let most = slowest(costs, &best, &line).saturating_mul(100 + FIRST_MARGIN_PERCENT);
    if slowest(costs, &equal, &line).saturating_mul(100) <= most { equal } else { best }
}

/// Sorts by speed, fastest first, keeping the order of similar speeds.
fn slowest_last(mut line: Vec<Candidate>) -> Vec<Candidate> {
    let fastest = line.iter().map(|candidate| candidate.speed).max().unwrap_or(1);
    line.sort_by_cached_key(|candidate| {
        // The binary logarithm of its slowdown, rounded.
        (0..MAX_HALVINGS)
            .find(|n| candidate.speed.saturating_mul(10 << n) >= fastest.saturating_mul(7))
            .unwrap_or(MAX_HALVINGS)
    });
    line
}

/// Orders the candidates by their lowest shard. Newcomers go in the centre, where fewer shards must move.
fn in_line(owners: &[Option<NodeId>], candidates: &[Candidate]) -> Vec<Candidate> {
    let first =
        |candidate: &Candidate| owners.iter().position(|owner| *owner == Some(candidate.id));
    let (mut line, mut newcomers): (Vec<Candidate>, Vec<Candidate>) =
        candidates.iter().partition(|candidate| first(candidate).is_some());
    line.sort_by_key(first);
    newcomers.sort_by_key(|candidate| candidate.id);
    let middle = line.len().div_ceil(2);
    line.splice(middle..middle, newcomers);
    line
}

/// Predicted time per step of the slowest peer, scaled.
fn slowest(costs: &[u64], assignment: &[NodeId], line: &[Candidate]) -> u64 {
    line.iter()
        .map(|candidate| {
            let own = costs.iter().zip(assignment).filter(|(_, id)| **id == candidate.id);
            time(own.map(|(cost, _)| cost).sum(), candidate.speed)
        })
        .max()
        .unwrap_or(0)
}

/// How long work takes at a speed, scaled.
pub(crate) fn time(cost: u64, speed: u64) -> u64 {
    cost.saturating_mul(SCALE) / speed.max(1)
}

/// The rating of a partition; the smaller is the better, by the fields in their order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rating {
    /// Predicted time per step of the slowest peer, scaled.
    slowest: u64,
    /// Shards that change their owner.
    moves: usize,
}

impl Rating {
    const IMPOSSIBLE: Self = Self { slowest: u64::MAX, moves: usize::MAX };
}

/// The best contiguous partition, by dynamic programming over (candidates, shards). Ties go to the
/// partition that moves the fewest shards.
fn partition(costs: &[u64], owners: &[Option<NodeId>], line: &[Candidate]) -> Vec<NodeId> {
    let shards = costs.len();
    // For each number of lowest shards, their best partition on the candidates so far.
    let mut best = vec![Rating::IMPOSSIBLE; shards + 1];
    best[0] = Rating { slowest: 0, moves: 0 };

    let mut cuts = Vec::with_capacity(line.len());
    for candidate in line {
        let mut next = vec![Rating::IMPOSSIBLE; shards + 1];
        let mut cut = vec![0; shards + 1];
        for end in 0..=shards {
            let mut cost = 0u64;
            let mut moves = 0;
            for start in (0..=end).rev() {
                if start < end {
                    cost = cost.saturating_add(costs[start]);
                    moves += usize::from(owners[start] != Some(candidate.id));
                }
                let before = best[start];
                if before.slowest == u64::MAX {
                    continue;
                }
                let option = Rating {
                    slowest: before.slowest.max(time(cost, candidate.speed)),
                    moves: before.moves + moves,
                };
                if option < next[end] {
                    next[end] = option;
                    cut[end] = start;
                }
            }
        }
        best = next;
        cuts.push(cut);
    }

    let mut assignment = vec![line[0].id; shards];
    let mut end = shards;
    for (candidate, cut) in line.iter().zip(&cuts).rev() {
        let start = cut[end];
        assignment[start..end].fill(candidate.id);
        end = start;
    }
    assignment
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: u8) -> NodeId {
        NodeId([n; 32])
    }

    fn candidates(speeds: &[u64]) -> Vec<Candidate> {
        let candidate = |(n, &speed)| Candidate { id: id(n as u8), speed };
        speeds.iter().enumerate().map(candidate).collect()
    }

    fn owner_numbers(assignment: &[NodeId]) -> Vec<u8> {
        assignment.iter().map(|id| id.0[0]).collect()
    }

    #[test]
    fn equal_peers_share_equally() {
        let found = assign(&[1; 8], &[None; 8], &candidates(&[5, 5, 5, 5]), 20);
        assert_eq!(owner_numbers(&found), [0, 0, 1, 1, 2, 2, 3, 3]);
        assert_eq!(owner_numbers(&assign(&[3], &[None], &candidates(&[1, 1]), 20)).len(), 1);
        assert!(assign(&[1], &[None], &[], 20).is_empty());
    }

    #[test]
    fn faster_peers_get_more() {
        let found = assign(&[1; 6], &[None; 6], &candidates(&[1, 2]), 20);
        assert_eq!(owner_numbers(&found), [1, 1, 1, 1, 0, 0]);
    }

    #[test]
    fn a_newcomer_in_the_middle_moves_few_shards() {
        let owners: Vec<_> = (0..20).map(|shard| Some(id(1 + shard / 5))).collect();
        let found = assign(&[1; 20], &owners, &candidates(&[1; 5]), 10);
        assert_eq!(
            owner_numbers(&found),
            [1, 1, 1, 1, 2, 2, 2, 2, 0, 0, 0, 0, 3, 3, 3, 3, 4, 4, 4, 4]
        );
        let moved = owners.iter().zip(&found).filter(|(old, new)| **old != Some(**new));
        assert_eq!(moved.count(), 6, "ten would move if it stood at an end");
    }

    #[test]
    fn a_newcomer_gets_upper_shards_of_one_owner() {
        let owners = [Some(id(1)); 4];
        let found = assign(&[1; 4], &owners, &candidates(&[1, 1]), 20);
        assert_eq!(owner_numbers(&found), [1, 1, 0, 0]);
    }

    #[test]
    fn a_lost_owners_shards_go_to_its_neighbours() {
        let owners = [Some(id(0)), Some(id(9)), Some(id(1))];
        let found = assign(&[1; 3], &owners, &candidates(&[1, 1]), 20);
        assert!(owner_numbers(&found)[0] == 0 && owner_numbers(&found)[2] == 1);
    }

    #[test]
    fn nothing_moves_for_a_small_gain() {
        let owners = [Some(id(0)), Some(id(0)), Some(id(1)), Some(id(1))];
        let kept = assign(&[10; 4], &owners, &candidates(&[10, 11]), 20);
        assert_eq!(owner_numbers(&kept), [0, 0, 1, 1]);
        let moved = assign(&[10; 4], &owners, &candidates(&[10, 40]), 20);
        assert_eq!(owner_numbers(&moved), [0, 1, 1, 1]);
    }

    #[test]
    fn the_first_assignment_survives_partial_claims() {
        let costs = [1, 1, 6, 6, 6, 6];
        let peers = candidates(&[3, 3, 3]);
        let first = assign(&costs, &[None; 6], &peers, 20);
        for claimed in 0..3u8 {
            let claims = |peer: &NodeId| (*peer == id(claimed)).then_some(*peer);
            let owners: Vec<_> = first.iter().map(claims).collect();
            assert_eq!(assign(&costs, &owners, &peers, 20), first);
        }
    }

    #[test]
    fn a_first_assignment_looks_past_small_differences() {
        let owners = [None; 12];
        assert_eq!(
            assign(&[1; 12], &owners, &candidates(&[100, 95, 104, 98]), 20),
            assign(&[1; 12], &owners, &candidates(&[1; 4]), 20)
        );
        let found = assign(&[1; 11], &[None; 11], &candidates(&[100, 100, 50, 25]), 20);
        assert_eq!(owner_numbers(&found), [0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 3]);
    }

    #[test]
    fn slow_peers_get_the_highest_shards() {
        let found = assign(&[1; 11], &[None; 11], &candidates(&[25, 90, 50, 100]), 20);
        assert_eq!(owner_numbers(&found), [1, 1, 1, 1, 3, 3, 3, 3, 2, 2, 0]);
    }

    #[test]
    fn more_peers_than_shards_leaves_some_idle() {
        let found = assign(&[1, 1], &[None; 2], &candidates(&[1, 9, 1, 9]), 20);
        assert_eq!(owner_numbers(&found), [1, 3]);
    }

    #[test]
    fn an_assignment_is_recomputed_when_its_inputs_change() {
        use crate::testing::{A, B, ME, Scene, chain, heartbeat, shard_lease};
        let mut scene = Scene::new(chain(4, 40, 10));
        let mut assignment = Assignment::default();
        let mut owners = |scene: &Scene, margin| {
            let assigned = assignment.current(&scene.known, margin);
            (0..4).map(|shard| assigned.owner(ShardId(shard))).collect::<Vec<_>>()
        };
        assert_eq!(owners(&scene, 10), [Some(ME); 4]);
        scene.meet(A, heartbeat());
        let halves = [ME, ME, A, A].map(Some);
        assert_eq!(owners(&scene, 10), halves);
        scene.lease(&[0, 1, 2].map(|shard| shard_lease(shard, 1, ME, 0)));
        scene.lease(&[shard_lease(3, 1, A, 0)]);
        assert_eq!(owners(&scene, 60), [ME, ME, ME, A].map(Some), "that gains a half");
        assert_eq!(owners(&scene, 40), halves);
        scene.meet(B, heartbeat());
        scene.known.leave();
        assert_eq!(owners(&scene, 40), [A, A, B, B].map(Some));
        assert_eq!(assignment.current(&scene.known, 40).owner(ShardId(9)), None);
    }

    #[test]
    fn nobody_owns_anything_where_nobody_can_be_given_work() {
        let mut scene = crate::testing::Scene::new(crate::testing::chain(2, 40, 10));
        scene.known.leave();
        let mut assignment = Assignment::default();
        let assigned = assignment.current(&scene.known, 10);
        assert!(assigned.owner(ShardId(0)).is_none() && !assigned.is_sidelined());
    }
}
