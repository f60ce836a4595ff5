//! Claims leases on vacant shards. The assigned peer has the first turn.
//!
//! A shard is vacant if it has steps left to train or recompute, and no live, trusted owner. Peers may see different
//! members, and so disagree on the assignment; the turn therefore passes on. A peer whose run has stalled for long also
//! takes over the shards of peers that have finished.

use std::collections::BTreeSet;

use super::assignment::Assigned;
use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::turn::{Turns, place};
use crate::{Lease, Message, NodeId, ShardId, Task, Time};

/// After listening, a peer waits at most this long for everyone's speed, ms.
const SPEEDS_MS: u64 = 4_000;

/// The shards that need training or recomputing and have no live owner.
pub(crate) fn vacant(known: &Known) -> BTreeSet<ShardId> {
    known.plan().shards().filter(|&shard| is_vacant(known, shard)).collect()
}

fn is_vacant(known: &Known, shard: ShardId) -> bool {
    let plan = known.plan();
    match known.owner(shard) {
        Some(owner) if owner == known.me() => {
            // The feedback shard ends without a last checkpoint, and is reopened by starvation alone.
            let is_model = plan.feedback_shard() != Some(shard);
            let lacks_end = known.checkpoints().at(shard, plan.steps).is_none();
            is_model && lacks_end && known.own().job(shard).is_none()
        }
        Some(owner) if known.members().contains(owner) && !is_lost(known, shard, owner) => false,
        _ => known.start(shard) < plan.steps,
    }
}

/// Whether a live owner is of no use: it is not trusted, or is unreachable and supplies no batches.
fn is_lost(known: &Known, shard: ShardId, owner: NodeId) -> bool {
    let ended = known.position(shard) >= known.plan().steps;
    let standing = known.standing(owner);
    !standing.is_trusted()
        || (!standing.is_reachable() && (ended || known.is_suspect(shard, owner)))
}

#[derive(Debug, Default)]
pub(crate) struct ShardClaims {
    turns: Turns<ShardId>,
    /// When the first lease was known.
    begun: Option<Time>,
}

impl ShardClaims {
    /// Claims the vacant shards that the assignment gives to this peer. Returns whether there are any.
    pub(crate) fn settle<'a>(
        &mut self,
        known: &Known,
        assigned: impl FnOnce() -> &'a Assigned,
        out: &mut Outbox,
    ) -> bool {
        let now = known.now();
        if self.begun.is_none() && known.leases().iter().next().is_some() {
            self.begun = Some(now);
        }

        // No turn is missed before the run may begin.
        let listens = known.only_listens() || self.awaits_speeds(known);
        let vacant = if listens { BTreeSet::new() } else { vacant(known) };
        self.turns.track(vacant.iter().copied(), now);
        if vacant.is_empty() || !known.takes_work() {
            return false;
        }

        let assigned = assigned();
        let mut mine = Vec::new();
        for shard in vacant {
            let Some(named) = assigned.owner(shard) else { continue };
            if named == known.me() || (!assigned.is_sidelined() && self.is_overdue(shard, known)) {
                let task = Task::Shard(shard);
                let term = known.leases().next_term(task);
                mine.push(Lease { task, term, owner: known.me(), from: known.start(shard) });
            }
        }

        let claims = !mine.is_empty();
        if claims {
            out.signal(Signal::Leases(mine.clone()));
            out.broadcast(Message::Leases(mine));
        }
        claims
    }

    /// Whether the turn for a shard that was assigned elsewhere has passed to this peer.
    fn is_overdue(&self, shard: ShardId, known: &Known) -> bool {
        let others = known.workers().map(|(id, _)| shard.rank_of(id));
        // Place 0 is the assigned peer's.
        let mine = 1 + place(shard.rank_of(known.me()), others);
        mine <= self.turns.turn(shard, known.now(), known.config().silent_ms)
    }

    /// Whether the run is just starting and a speed is unknown. A peer's claims can arrive before its speed.
    fn awaits_speeds(&self, known: &Known) -> bool {
        let begun =
            self.begun.is_some_and(|at| known.now().since(at) >= known.heartbeat_interval_ms());
        let patience = known.config().listen_ms.saturating_add(SPEEDS_MS);
        !begun && known.speeds().any(|(_, speed)| speed == 0) && known.age_ms() < patience
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::assignment::Assignment;
    use crate::testing::*;
    use crate::{Config, Heartbeat, Output, Role, RunPlan};

    /// The leases claimed now, as announced.
    fn claims(claiming: &mut ShardClaims, scene: &mut Scene) -> Vec<Lease> {
        scene.update();
        let mut assignment = Assignment::default();
        let Scene { known, out, .. } = scene;
        let claims = claiming.settle(known, || assignment.current(known, 10), out);
        let (outputs, signals) = out.drain();
        let told = outputs.into_iter().find_map(|output| {
            let Output::Broadcast(Message::Leases(leases)) = output else { return None };
            Some(leases)
        });
        let took = signals.into_iter().find_map(|signal| {
            if let Signal::Leases(leases) = signal { Some(leases) } else { None }
        });
        assert!(told == took && claims == told.is_some());
        told.unwrap_or_default()
    }

    fn shards(leases: &[Lease]) -> Vec<u16> {
        leases.iter().filter_map(|lease| lease.task.shard()).map(|shard| shard.0).collect()
    }

    /// The shards claimed at the first turn.
    fn claimed(scene: &mut Scene) -> Vec<u16> {
        shards(&claims(&mut ShardClaims::default(), scene))
    }

    fn scene_of(role: Role, layers: usize) -> Scene {
        Scene::with(role, chain(layers, 40, 10), Config::default())
    }

    #[test]
    fn the_assigned_peer_claims_a_vacant_shard() {
        let mut scene = scene_of(Role::Worker, 4);
        assert_eq!(claimed(&mut scene), [0, 1, 2, 3], "nobody else is here");
        scene.meet(A, heartbeat());
        assert_eq!(claimed(&mut scene), [0, 1]);
        scene.meet(A, Heartbeat { role: Role::Observer, ..heartbeat() });
        assert_eq!(claimed(&mut scene), [0, 1, 2, 3]);
    }

    #[test]
    fn a_claim_fences_the_old_owner_and_resumes_from_the_furthest_checkpoint() {
        let mut scene = scene_of(Role::Worker, 1);
        scene.meet(A, heartbeat());
        scene.lease(&[shard_lease(0, 7, A, 0)]);
        scene.hold([checkpoint(0, 10), checkpoint(0, 20)]);
        assert!(claimed(&mut scene).is_empty(), "its owner is here");
        scene.known.depart(A);
        let claims = claims(&mut ShardClaims::default(), &mut scene);
        assert_eq!(claims, [shard_lease(0, 8, ME, 20)]);
    }

    #[test]
    fn listening_observing_and_leaving_peers_claim_nothing() {
        for role in [Role::Observer, Role::Onlooker] {
            assert!(claimed(&mut scene_of(role, 2)).is_empty());
        }
        let mut scene = scene_of(Role::Worker, 2);
        scene.at(scene.known.config().listen_ms - 1);
        assert!(claimed(&mut scene).is_empty());
        scene.wait(1);
        assert_eq!(claimed(&mut scene), [0, 1]);
        scene.known.leave();
        assert!(claimed(&mut scene).is_empty());
    }

    #[test]
    fn the_first_claims_wait_until_all_know_how_fast_they_are_but_not_for_long() {
        let mut scene = scene_of(Role::Worker, 2);
        let patience = scene.known.config().listen_ms + SPEEDS_MS;
        scene.at(patience - 1);
        scene.meet(A, Heartbeat { speed: 0, ..heartbeat() });
        assert!(claimed(&mut scene).is_empty());
        scene.wait(1);
        assert_eq!(claimed(&mut scene), [0]);
        scene.at(patience - 1);
        scene.meet(A, heartbeat());
        assert_eq!(claimed(&mut scene), [0]);
    }

    #[test]
    fn once_others_have_owned_something_for_a_while_nobody_waits_for_speeds() {
        let mut scene = scene_of(Role::Worker, 2);
        scene.at(2_000);
        scene.meet(A, Heartbeat { speed: 0, ..heartbeat() });
        scene.lease(&[shard_lease(1, 1, A, 0)]);
        let mut claiming = ShardClaims::default();
        assert!(claims(&mut claiming, &mut scene).is_empty(), "more may have been taken");
        scene.wait(scene.known.heartbeat_interval_ms());
        assert_eq!(shards(&claims(&mut claiming, &mut scene)), [0]);
    }

    #[test]
    fn a_shard_that_the_named_peer_does_not_take_falls_to_the_next_in_order() {
        let mut scene = scene_of(Role::Worker, 4);
        scene.meet(A, heartbeat());
        scene.lease(&[shard_lease(0, 1, ME, 0), shard_lease(1, 1, ME, 0)]);
        scene.work([job(0, 0), job(1, 0)]);
        let mut claiming = ShardClaims::default();
        let silent_ms = scene.known.config().silent_ms;
        let is_first = |shard: &u16| ShardId(*shard).rank_of(ME) < ShardId(*shard).rank_of(A);
        let (first, second): (Vec<u16>, Vec<u16>) = (2..4).partition(is_first);
        let at = |scene: &mut Scene, claiming: &mut ShardClaims, ms| {
            scene.wait(ms);
            scene.hear(A, heartbeat());
            shards(&claims(claiming, scene))
        };
        assert!(at(&mut scene, &mut claiming, 0).is_empty());
        assert!(at(&mut scene, &mut claiming, silent_ms - 1).is_empty());
        assert_eq!(at(&mut scene, &mut claiming, 1), first);
        let all = [first, second].concat().into_iter().collect::<BTreeSet<_>>();
        assert_eq!(BTreeSet::from_iter(at(&mut scene, &mut claiming, silent_ms)), all);
    }

    #[test]
    fn a_sidelined_peer_claims_nothing_however_late_it_is() {
        let mut scene = scene_of(Role::Worker, 2);
        let says = || Heartbeat { avoids: vec![ME], ..heartbeat() };
        for peer in [A, B] {
            scene.meet(peer, says());
        }
        let mut claiming = ShardClaims::default();
        for _ in 0..20 {
            assert!(claims(&mut claiming, &mut scene).is_empty());
            scene.wait(1_000);
            for peer in [A, B] {
                scene.hear(peer, says());
            }
        }
    }

    #[test]
    fn a_shard_is_vacant_while_it_needs_training_and_nobody_living_has_it() {
        let mut scene = scene_of(Role::Worker, 3);
        let is_vacant = |scene: &mut Scene| {
            scene.update();
            vacant(&scene.known).into_iter().map(|shard| shard.0).collect::<Vec<_>>()
        };
        scene.meet(A, heartbeat());
        scene.lease(&[shard_lease(0, 1, ME, 0), shard_lease(1, 1, A, 0)]);
        assert_eq!(is_vacant(&mut scene), [0, 2], "this peer owns one and does not work on it");
        scene.work([job(0, 0)]);
        assert_eq!(is_vacant(&mut scene), [2]);
        scene.hold([checkpoint(2, 40)]);
        assert!(is_vacant(&mut scene).is_empty(), "it is trained to its end");
        scene.known.depart(A);
        assert_eq!(is_vacant(&mut scene), [1]);
        scene.work([]);
        scene.hold([checkpoint(0, 40), checkpoint(1, 40)]);
        assert!(is_vacant(&mut scene).is_empty());
    }

    #[test]
    fn the_owner_of_the_feedback_shard_ends_without_a_last_checkpoint() {
        let mut scene = Scene::new(with_feedback(chain(3, 40, 10)));
        scene.lease(&[0, 1, 2].map(|shard| shard_lease(shard, 1, ME, 0)));
        scene.update();
        let vacant: Vec<u16> = vacant(&scene.known).into_iter().map(|shard| shard.0).collect();
        assert_eq!(vacant, [0, 1]);
    }

    #[test]
    fn a_stalled_owner_loses_its_shards() {
        let mut scene = scene_of(Role::Worker, 3);
        scene.meet(A, Heartbeat { speed: 1_000 * SPEED, ..heartbeat() });
        scene.lease(&[0, 1, 2].map(|shard| shard_lease(shard, 1, A, 0)));
        let mut claiming = ShardClaims::default();
        for _ in 0..100 {
            assert!(claims(&mut claiming, &mut scene).is_empty());
            scene.wait(100);
            scene.hear(A, Heartbeat { speed: 1_000 * SPEED, ..heartbeat() });
        }
        scene.wait(9_000);
        scene.hear(A, Heartbeat { speed: 1_000 * SPEED, ..heartbeat() });
        assert_eq!(shards(&claims(&mut claiming, &mut scene)), [0, 1, 2]);
        scene.lease(&[0, 1, 2].map(|shard| shard_lease(shard, 2, ME, 0)));
        scene.lease(&[shard_lease(0, 3, A, 0)]);
        assert_eq!(scene.known.owner(ShardId(0)), Some(ME), "it cannot take them back");
    }

    #[test]
    fn the_shard_of_an_unreachable_owner_is_vacant_without_its_batches() {
        let mut scene = Scene::new(RunPlan::example(&[1, 1], 40, 10));
        let says = |done| Heartbeat {
            progress: vec![(ShardId(0), done)],
            batches: vec![run_of(0, 0, 40)],
            ..heartbeat()
        };
        scene.hear(A, says(20));
        scene.lease(&[shard_lease(0, 1, A, 0), shard_lease(1, 1, ME, 0)]);
        scene.work([job(1, 5)]);
        scene.update();
        scene.wait(6_000);
        scene.hear(A, says(20));
        scene.update();
        assert!(!scene.known.standing(A).is_reachable());
        assert!(vacant(&scene.known).is_empty(), "it may come back into reach");
        scene.known.suspect_holders(ShardId(0), 5);
        assert_eq!(vacant(&scene.known), BTreeSet::from([ShardId(0)]));
        scene.known.announces(A, |_| true);
        assert!(vacant(&scene.known).is_empty());
        scene.known.note_progress(ShardId(0), 40);
        assert_eq!(vacant(&scene.known).len(), 1, "it has finished and will not hear of it");
    }
}
