//! The peers that can be given work, with their speeds.
//!
//! Rule: of two owners of shards that cannot work together, all peers leave out the same one. Owners of
//! chapters stay in, because replicas bridge the cut.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::known::Known;
use crate::{NodeId, Placement};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    /// Work per second, any unit, at least 1.
    pub(crate) speed: u64,
}

#[derive(Debug)]
pub(crate) struct Candidates {
    /// Sorted by key.
    pub(crate) list: Vec<Candidate>,
    /// Whether this peer could work and is left out.
    pub(crate) sidelined: bool,
}

impl Candidates {
    /// The workers that can be given work now. An unknown speed counts as the average of the others.
    pub(crate) fn of(known: &Known) -> Self {
        let workers = known.workers().filter(|(id, _)| known.standing(*id).gets_work());
        let mut list: Vec<_> =
            workers.map(|(id, member)| Candidate { id, speed: member.speed }).collect();
        let me = known.me();
        if known.takes_work() {
            list.push(Candidate { id: me, speed: known.own().speed });
        }

        let speeds: Vec<u64> =
            list.iter().map(|candidate| candidate.speed).filter(|&speed| speed > 0).collect();
        let mean = speeds.iter().sum::<u64>().checked_div(speeds.len() as u64);
        let mean = mean.unwrap_or(1).max(1);
        for candidate in list.iter_mut().filter(|candidate| candidate.speed == 0) {
            candidate.speed = mean;
        }

        list.sort_by_key(|candidate| candidate.id);
        if known.plan().is_by_chapter() {
            list.retain(|candidate| !known.is_fitting(candidate.id) || may_wait_for_fit(known));
            return Self { list, sidelined: false };
        }

        let here = list.len();
        let mut list = able(known, list);
        let sidelined = list.len() < here && !list.iter().any(|candidate| candidate.id == me);
        if known.plan().placement == Placement::Sequential {
            leave_one(known, &mut list);
        }
        Self { list, sidelined }
    }
}

/// Whether the run may still wait for the peer that fits the quick model. If that peer is best off alone, the others leave
/// the run to it: moving it back over a weak link would cost more than their head start gains. A fit takes about a tenth
/// of the training, so a false claim ends too.
fn may_wait_for_fit(known: &Known) -> bool {
    const MAX_SHARE: u64 = 5;
    let run_ms = known.chapter_ms().map(|ms| ms.saturating_mul(known.plan().chapters()));
    known.open_chapters().start == 0 && run_ms.is_none_or(|ms| known.age_ms() < ms / MAX_SHARE)
}

/// Keeps only the peer with the most shards, or else the fastest.
fn leave_one(known: &Known, candidates: &mut Vec<Candidate>) {
    let best = candidates
        .iter()
        .max_by_key(|candidate| {
            (known.leases().of(candidate.id).count(), candidate.speed, candidate.id)
        })
        .copied();
    candidates.retain(|candidate| Some(candidate.id) == best.map(|best| best.id));
}

/// The candidates, except any that are sidelined because another one avoids them.
fn able(known: &Known, mut candidates: Vec<Candidate>) -> Vec<Candidate> {
    let others = known.members().iter().map(|(id, member)| (id, member.avoids.clone()));
    let said: Vec<_> = others.chain([(known.me(), known.avoids())]).collect();
    let mut pairs = pairs(&said, &candidates);
    while let Some(out) = worst(&pairs, &candidates) {
        candidates.retain(|candidate| candidate.id != out);
        pairs.retain(|(by, other)| *by != out && *other != out);
    }
    candidates
}

/// The pairs whose first peer avoids the second. A peer that avoids most others is ignored.
fn pairs(said: &[(NodeId, Vec<NodeId>)], candidates: &[Candidate]) -> Vec<(NodeId, NodeId)> {
    let is_here = |id: NodeId| candidates.iter().any(|candidate| candidate.id == id);
    let mut pairs = Vec::new();
    for (by, avoided) in said {
        let avoided: BTreeSet<NodeId> = avoided.iter().copied().filter(|id| is_here(*id)).collect();
        let others = candidates.iter().filter(|candidate| candidate.id != *by).count();
        if is_here(*by) && 2 * avoided.len() <= others {
            pairs.extend(avoided.into_iter().map(|other| (*by, other)));
        }
    }
    pairs
}

/// The next peer to sideline: the most avoided, then the slowest.
fn worst(pairs: &[(NodeId, NodeId)], candidates: &[Candidate]) -> Option<NodeId> {
    let paired = candidates.iter().filter(|candidate| {
        pairs.iter().any(|&(by, other)| by == candidate.id || other == candidate.id)
    });
    let worst = paired.max_by_key(|candidate| {
        let votes = pairs.iter().filter(|(_, other)| *other == candidate.id).count();
        (votes, Reverse(candidate.speed), candidate.id)
    })?;
    Some(worst.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, B, C, ME, SPEED, Scene, by_chapter, chain, heartbeat, shard_lease};
    use crate::{Heartbeat, Role, RunPlan};

    /// The candidates with their speeds, and whether this peer is sidelined.
    fn found(scene: &Scene) -> (Vec<(NodeId, u64)>, bool) {
        let Candidates { list, sidelined } = Candidates::of(&scene.known);
        (list.into_iter().map(|candidate| (candidate.id, candidate.speed)).collect(), sidelined)
    }

    fn candidate_ids(scene: &Scene) -> Vec<NodeId> {
        found(scene).0.into_iter().map(|(id, _)| id).collect()
    }

    fn avoiding(avoids: &[NodeId]) -> Heartbeat {
        Heartbeat { avoids: avoids.to_vec(), ..heartbeat() }
    }

    fn id(byte: u8) -> NodeId {
        NodeId([byte; 32])
    }

    fn four() -> Vec<Candidate> {
        (1..=4).map(|byte| Candidate { id: id(byte), speed: 10 }).collect()
    }

    #[test]
    fn one_of_two_that_avoid_each_other_is_sidelined() {
        let said = [(id(1), vec![id(2)]), (id(2), vec![id(1)]), (id(3), vec![])];
        let pairs = pairs(&said, &four());
        assert_eq!(pairs.len(), 2);
        assert_eq!(worst(&pairs, &four()), Some(id(2)));
    }

    #[test]
    fn the_most_avoided_peer_is_sidelined_and_avoiding_all_is_ignored() {
        let said = [
            (id(1), vec![id(3)]),
            (id(2), vec![id(3)]),
            (id(3), vec![id(1), id(2), id(4)]),
            (id(9), vec![id(1)]),
        ];
        let pairs = pairs(&said, &four());
        assert_eq!(pairs, [(id(1), id(3)), (id(2), id(3))]);
        assert_eq!(worst(&pairs, &four()), Some(id(3)));
        assert_eq!(worst(&[], &four()), None);
    }

    #[test]
    fn workers_are_candidates_and_unknown_speeds_are_average() {
        let mut scene = Scene::new(chain(4, 40, 10));
        scene.meet(B, Heartbeat { speed: 40, ..heartbeat() });
        scene.meet(A, Heartbeat { speed: 0, ..heartbeat() });
        scene.meet(C, Heartbeat { leaving: true, ..heartbeat() });
        scene.meet(id(9), Heartbeat { role: Role::Onlooker, ..heartbeat() });
        assert_eq!(found(&scene), (vec![(ME, SPEED), (A, 25), (B, 40)], false));
        scene.known.leave();
        assert_eq!(found(&scene), (vec![(A, 40), (B, 40)], false));
        let mut nobody = Scene::with(Role::Observer, chain(4, 40, 10), crate::Config::default());
        assert!(found(&nobody).0.is_empty());
        nobody.meet(A, Heartbeat { speed: 0, ..heartbeat() });
        assert_eq!(found(&nobody).0, [(A, 1)], "nobody knows");
    }

    #[test]
    fn all_peers_sideline_the_same_one_of_a_cut_pair() {
        let mut scene = Scene::new(chain(4, 40, 10));
        scene.meet(A, avoiding(&[B]));
        scene.meet(B, avoiding(&[A]));
        assert_eq!(found(&scene).0, [(ME, SPEED), (A, SPEED)]);
        scene.meet(B, Heartbeat { speed: 2 * SPEED, ..avoiding(&[A]) });
        assert_eq!(candidate_ids(&scene), [ME, B], "the slower one");
        scene.meet(C, avoiding(&[B]));
        assert_eq!(candidate_ids(&scene), [ME, A, C], "the one that two avoid");
    }

    #[test]
    fn a_peer_that_others_avoid_knows_that_it_is_sidelined() {
        let mut scene = Scene::new(chain(4, 40, 10));
        scene.meet(A, avoiding(&[ME]));
        assert!(!found(&scene).1, "one of two is alone with that opinion");
        scene.meet(B, avoiding(&[ME]));
        assert_eq!(found(&scene), (vec![(A, SPEED), (B, SPEED)], true));
        scene.known.leave();
        assert!(!found(&scene).1, "it is no candidate anyhow");
    }

    #[test]
    fn where_peers_own_chapters_nobody_is_sidelined() {
        let mut scene = Scene::new(by_chapter(chain(4, 40, 10)));
        for peer in [A, B] {
            scene.meet(peer, avoiding(&[ME]));
        }
        assert_eq!((candidate_ids(&scene), found(&scene).1), (vec![ME, A, B], false));
    }

    #[test]
    fn the_sequential_owner_stays_or_else_the_fastest_is_chosen() {
        let plan = RunPlan { placement: Placement::Sequential, ..chain(3, 40, 10) };
        let mut scene = Scene::new(plan);
        assert_eq!(candidate_ids(&scene), [ME]);
        scene.meet(A, Heartbeat { speed: 2 * SPEED, ..heartbeat() });
        scene.meet(B, Heartbeat { speed: 2 * SPEED, ..heartbeat() });
        assert_eq!(candidate_ids(&scene), [B], "equally fast, by the larger key");
        scene.lease(&[shard_lease(0, 1, ME, 0)]);
        assert_eq!(found(&scene), (vec![(ME, SPEED)], false));
    }
}
