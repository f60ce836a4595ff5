//! The order in which peers score epochs. The least busy goes first, since the busiest sets the pace.

use std::cmp::Reverse;

use crate::known::Known;
use crate::placement::assignment::time;
use crate::placement::pace::{Idle, Pace, paces};
use crate::turn;
use crate::{Hash, NodeId, ShardId, Task};

/// An epoch's training is about as much work as this many scores.
const EPOCH_TO_SCORE_COST: u64 = 12;

/// How well a long score suits a peer, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Suitability {
    /// Its score takes no time from the training.
    Spare,
    Usual,
    /// It has less than half the top speed, so its score might arrive after the next one.
    Slow,
}

/// A peer's rank for scoring an epoch; the smallest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    /// 0 if it is scoring this epoch, 1 if none, 2 if another, or if it is auditing.
    readiness: u8,
    suitability: Suitability,
    /// Whether it has to fetch the checkpoints.
    fetches: bool,
    /// How long its share of a step takes.
    busy: u64,
    speed: Reverse<u64>,
    rank: Hash,
}

/// This peer's place in the order for `epoch`.
pub(crate) fn own_place(known: &Known, epoch: u64) -> u64 {
    let place = places(known, epoch);
    let mine = place(known.me(), known.own().speed, known.auditing());
    let others = known.workers();
    let others = others.map(|(id, worker)| place(id, worker.speed, worker.evaluating));
    turn::place(mine, others)
}

/// The first peer in the order for the unscored epoch that ends at `step`.
pub(crate) fn scorer_at(known: &Known, step: u64) -> Option<NodeId> {
    let mut epochs = known.plan().epochs_ending(step);
    let epoch = epochs.find(|epoch| !known.scores().contains_key(epoch))?;
    let place = places(known, epoch);
    let own = known.own();
    let scores = known.evaluating();
    let mine = (place(known.me(), own.speed, scores), known.me());
    let others = known.workers();
    let others = others.map(|(id, worker)| (place(id, worker.speed, worker.evaluating), id));
    others.chain([mine]).min().map(|(_, id)| id)
}

/// Ranks a peer by its id, its speed and the epoch that it is scoring (0 for none).
fn places(known: &Known, epoch: u64) -> impl Fn(NodeId, u64, u64) -> Place {
    let plan = known.plan();
    let is_last = epoch == plan.epochs();
    let open = known.open_chapters();
    let chapter = plan.chapter_of(plan.epoch_end(epoch).saturating_sub(1));
    let maker = known.leases().owner(Task::chapter(chapter));
    let is_long = known.score_parts().is_some() && plan.is_by_chapter();
    // The last score is shared, and would overtake a slow one just before it.
    let may_take_time = is_long && epoch + 1 < plan.epochs();
    let spare = if may_take_time { spare_peers(known) } else { Vec::new() };
    let top_speed =
        known.workers().map(|(_, worker)| worker.speed).fold(known.own().speed, u64::max);
    move |id, speed, scores| {
        let readiness = match scores {
            at if at == epoch => 0,
            0 => 1,
            _ => 2,
        };
        let busy = if is_last { 0 } else { time(known.work_of(id, &open), speed) };
        let rank = ShardId(epoch as u16).rank_of(id);
        let suitability = if busy == 0 && spare.contains(&id) {
            Suitability::Spare
        } else if is_long && speed < top_speed / 2 {
            Suitability::Slow
        } else {
            Suitability::Usual
        };
        Place {
            readiness,
            suitability,
            fetches: maker != Some(id),
            busy,
            speed: Reverse(speed),
            rank,
        }
    }
}

/// The peers without branches that can keep up with long scores.
fn spare_peers(known: &Known) -> Vec<NodeId> {
    let paces = paces(known);
    let training = paces.iter().filter(|pace| pace.idle.is_none());
    let joint_speed = training.map(|pace| pace.speed).fold(0, u64::saturating_add);
    let keeps_up =
        |pace: &&Pace| pace.link.is_some() && pace.speed >= joint_speed / EPOCH_TO_SCORE_COST;
    let spare = paces.iter().filter(|pace| pace.idle == Some(Idle::NotNeeded));
    spare.filter(keeps_up).map(|pace| pace.peer).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known::own::ScoringView;
    use crate::testing::{
        A, B, ME, SPEED, Scene, by_chapter, chain, chapter_lease, heartbeat, job, score,
        shard_lease,
    };
    use crate::{Heartbeat, RunPlan};

    fn plan() -> RunPlan {
        RunPlan { epoch_steps: 10, ..RunPlan::example(&[4], 100, 10) }
    }

    /// Of four shards, ME owns `me`, A owns `a`, and B the rest.
    fn owners(me: u16, a: u16) -> Scene {
        let mut scene = Scene::new(plan());
        scene.meet_all(&[A, B]);
        let owner = |shard| match shard {
            _ if shard < me => ME,
            _ if shard < me + a => A,
            _ => B,
        };
        (0..4).for_each(|shard| scene.lease(&[shard_lease(shard, 1, owner(shard), 0)]));
        scene.work((0..me).map(|shard| job(shard, 0)));
        scene
    }

    /// How many come before this peer, and who comes first.
    fn order(scene: &Scene, epoch: u64) -> (u64, Option<NodeId>) {
        let end = scene.known.plan().epoch_end(epoch);
        (own_place(&scene.known, epoch), scorer_at(&scene.known, end))
    }

    #[test]
    fn the_peer_with_least_to_do_scores() {
        assert_eq!(order(&owners(2, 1), 1), (2, Some(B)), "A and B have one shard each");
        assert_eq!(order(&owners(0, 2), 1), (0, Some(ME)));
        let mut scene = owners(2, 1);
        scene.hear(B, Heartbeat { speed: SPEED / 4, ..heartbeat() });
        assert_eq!(order(&scene, 1), (1, Some(A)), "B is so slow that its shard takes longer");
    }

    #[test]
    fn the_last_epoch_is_scored_by_the_fastest() {
        let mut scene = owners(2, 1);
        scene.hear(A, Heartbeat { speed: SPEED + 1, ..heartbeat() });
        assert_eq!(order(&scene, 10).1, Some(A));
        scene.known.set_speed(3 * SPEED);
        assert_eq!(order(&scene, 10), (0, Some(ME)));
    }

    #[test]
    fn the_current_scorer_ranks_first_and_a_busy_scorer_last() {
        let mut scene = owners(0, 2);
        scene.hear(B, Heartbeat { evaluating: 1, ..heartbeat() });
        assert_eq!(order(&scene, 1), (1, Some(B)));
        let scoring = ScoringView { evaluating: Some(2), under_way: false, waiting: 0 };
        scene.known.publish_scoring(scoring);
        scene.hear(B, heartbeat());
        assert!(matches!(order(&scene, 1).1, Some(A | B)), "this peer scores the second");
        assert_eq!(order(&scene, 2).1, Some(ME));
    }

    #[test]
    fn the_peer_that_trained_the_chapter_has_nothing_to_fetch() {
        let plan = by_chapter(RunPlan { epoch_steps: 10, ..chain(2, 100, 10) });
        let mut scene = Scene::new(plan.clone());
        scene.meet_all(&[A, B]);
        let chapters = [chapter_lease(&plan, 0, 1, B), chapter_lease(&plan, 1, 1, B)];
        scene.lease(&chapters);
        assert_eq!(order(&scene, 1).1, Some(B), "though it has another chapter to do");
        scene.lease(&[chapter_lease(&plan, 0, 2, A)]);
        assert_eq!(order(&scene, 1).1, Some(A));
    }

    #[test]
    fn a_spare_peer_scores_if_it_can_keep_up() {
        let plan = by_chapter(RunPlan { epoch_steps: 10, ..chain(2, 100, 10) });
        let scorer = |epoch, speed, link| {
            let mut scene = Scene::new(plan.clone());
            scene.known.share_last_score();
            scene.known.set_speed(100);
            scene.meet(A, Heartbeat { speed: Heartbeat::pack_speeds(speed, link), ..heartbeat() });
            scene.lease(&[chapter_lease(&plan, 0, 1, ME)]);
            order(&scene, epoch).1
        };
        assert_eq!(scorer(1, 15, Some(10_000)), Some(A));
        assert_eq!(scorer(9, 15, Some(10_000)), Some(ME), "the last score follows");
        assert_eq!(scorer(1, 5, Some(10_000)), Some(ME), "A would fall behind");
        assert_eq!(scorer(1, 15, None), Some(ME), "its link may be weak");
    }

    #[test]
    fn a_finished_scorer_is_free_at_once() {
        let plan = by_chapter(RunPlan { epoch_steps: 10, ..chain(2, 100, 10) });
        let mut scene = Scene::new(plan.clone());
        scene.meet_all(&[A]);
        scene.lease(&[chapter_lease(&plan, 1, 1, B)]);
        scene.hear(B, Heartbeat { evaluating: 1, ..heartbeat() });
        assert_ne!(order(&scene, 2).1, Some(B));
        scene.known.learn_score(score(1), &mut scene.out);
        assert_eq!(order(&scene, 2).1, Some(B), "its next heartbeat is still to come");
    }

    #[test]
    fn of_peers_alike_each_epoch_has_another_first() {
        let mut scene = Scene::new(plan());
        scene.meet_all(&[A, B]);
        let first: Vec<_> = (1..10).map(|epoch| order(&scene, epoch).1).collect();
        assert!([ME, A, B].iter().all(|id| first.contains(&Some(*id))), "{first:?}");
    }

    #[test]
    fn nobody_scores_where_no_epoch_ends_or_the_score_is_here() {
        let mut scene = owners(0, 2);
        assert_eq!(scorer_at(&scene.known, 15), None);
        assert_eq!(scorer_at(&scene.known, 10), Some(ME));
        scene.known.learn_score(score(1), &mut scene.out);
        assert_eq!(scorer_at(&scene.known, 10), None);
    }
}
