//! Who takes which piece of side work.
//!
//! A peer's lease is the [`Piece`] that its heartbeats name. It ends when that peer
//! falls silent. With each turn, one more peer takes the piece as a backup. A lease makes the turns much longer.
//!
//! A worker without side work has the first turn: for a costly score a spare one, else the one that has the inputs,
//! else the least busy. Spare workers on Wi-Fi are not preferred for scores.

use std::cmp::Reverse;

use super::round_chapters;
use crate::known::Known;
use crate::message::Piece;
use crate::placement::assignment::time;
use crate::placement::team::is_training;
use crate::turn::{Turns, place};
use crate::{Hash, NodeId, ShardId, Task};

/// Another peer's lease on a score lasts at least this many times `score_ms`.
pub(super) const LEASE_TURNS: u64 = 10;

/// Pieces whose inputs exist, and whose result does not.
#[derive(Debug, Default)]
pub(super) struct Queue(Turns<Piece>);

impl Queue {
    pub(super) fn set(&mut self, pieces: impl IntoIterator<Item = Piece>, known: &Known) {
        self.0.track(pieces, known.now());
    }

    /// The pieces without another peer's lease, or whose lease has expired.
    pub(super) fn unleased(&self, known: &Known) -> impl Iterator<Item = Piece> {
        self.0.waiting().filter(|&piece| !is_respected(piece, known) || self.turn(piece, known) > 0)
    }

    /// The unleased pieces that it is this peer's turn to take.
    pub(super) fn due(&self, known: &Known) -> impl Iterator<Item = Piece> {
        self.unleased(known).filter(|&piece| own_place(known, piece) <= self.turn(piece, known))
    }

    fn turn(&self, piece: Piece, known: &Known) -> u64 {
        let is_respected = is_respected(piece, known);
        let turn_ms = if is_respected { lease_ms(known) } else { known.config().score_ms };
        self.0.turn(piece, known.now(), turn_ms)
    }
}

/// Whether a piece has a lease that counts. None does on the pieces that the user waits for at the end.
fn is_respected(piece: Piece, known: &Known) -> bool {
    is_interim_score(piece, known) && is_leased(piece, known)
}

/// Whether a piece is the score of an epoch before the last.
fn is_interim_score(piece: Piece, known: &Known) -> bool {
    matches!(piece, Piece::Score(epoch) if epoch < known.plan().epochs())
}

/// Beside branches, a score may first wait for pauses for a round of the pipeline.
fn lease_ms(known: &Known) -> u64 {
    let round_ms = known.chapter_ms().unwrap_or(0).saturating_mul(round_chapters(known));
    known.config().score_ms.saturating_mul(LEASE_TURNS).saturating_add(round_ms)
}

pub(super) fn is_leased(piece: Piece, known: &Known) -> bool {
    known.workers().any(|(_, worker)| worker.works_on(piece))
}

/// Orders peers by when they would finish a piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// 0 if it works on this piece, 1 if on none, and 2 if on another.
    readiness: u8,
    /// A spare peer holds up nobody, which is worth a short fetch if scores are costly.
    delays_training: bool,
    lacks_inputs: bool,
    /// How long its share of a step takes.
    load: u64,
    speed: Reverse<u64>,
    tie_breaker: Hash,
}

fn rank(known: &Known, piece: Piece, id: NodeId, speed: u64, leased: Option<Piece>) -> Rank {
    let plan = known.plan();
    let has_inputs = if let Piece::Score(epoch) = piece {
        let end = plan.epoch_end(epoch);
        let trained = known
            .checkpoints()
            .at(ShardId(0), end)
            .map(|entry| entry.checkpoint)
            .filter(|end| end.from != 0 && plan.is_by_chapter());
        known.leases().owner(Task::chapter(plan.chapter_ending(end))).or(trained.map(|end| end.by))
            == Some(id)
    } else {
        known.fit_files_of(id).inputs.is_some()
    };
    let is_interim = is_interim_score(piece, known);
    let work = if is_interim { known.work_of(id, &known.open_chapters()) } else { 0 };
    let is_costly = is_interim && plan.is_by_chapter() && known.score_parts().is_some();
    Rank {
        readiness: if leased == Some(piece) { 0 } else { 1 + u8::from(leased.is_some()) },
        delays_training: is_costly && !is_spare(known, id),
        lacks_inputs: !has_inputs,
        load: time(work, speed),
        speed: Reverse(speed),
        tie_breaker: ShardId(piece.number() as u16).rank_of(id),
    }
}

/// Whether a peer trains nothing, and could soon have the model.
fn is_spare(known: &Known, id: NodeId) -> bool {
    // On Wi-Fi, one more peer that follows the run takes as much of the channel as one more trainer.
    !is_training(known, id)
        && !known.is_wireless(id)
        && known.catch_up_ms(id) <= known.config().score_ms
}

fn other_ranks(known: &Known, piece: Piece) -> impl Iterator<Item = (Rank, NodeId)> {
    known
        .workers()
        .map(move |(id, worker)| (rank(known, piece, id, worker.speed, worker.side_work.piece), id))
}

fn own_place(known: &Known, piece: Piece) -> u64 {
    let mine = rank(known, piece, known.me(), known.own().speed, known.fit_or_audit());
    place((mine, known.me()), other_ranks(known, piece))
}

/// The first peer in the order for the unscored epoch that ends at `step`.
pub(crate) fn scorer_at(known: &Known, step: u64) -> Option<NodeId> {
    let epoch =
        known.plan().epochs_ending(step).find(|epoch| !known.scores().contains_key(epoch))?;
    let piece = Piece::Score(epoch);
    let mine = rank(known, piece, known.me(), known.own().speed, known.own_piece());
    other_ranks(known, piece).chain([(mine, known.me())]).min().map(|(_, id)| id)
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
        for shard in 0..4 {
            scene.lease(&[shard_lease(shard, 1, owner(shard), 0)]);
        }
        scene.work((0..me).map(|shard| job(shard, 0)));
        scene
    }

    /// How many come before this peer, and who comes first.
    fn order(scene: &Scene, epoch: u64) -> (u64, Option<NodeId>) {
        let end = scene.known.plan().epoch_end(epoch);
        (own_place(&scene.known, Piece::Score(epoch)), scorer_at(&scene.known, end))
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
        scene.hear(B, Heartbeat { side_work: crate::testing::scoring(1), ..heartbeat() });
        assert_eq!(order(&scene, 1), (1, Some(B)));
        let scoring = ScoringView { evaluating: Some(Piece::Score(2)), ..ScoringView::default() };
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
    fn a_costly_score_goes_to_a_spare_peer() {
        let plan = by_chapter(RunPlan { epoch_steps: 10, ..chain(2, 100, 10) });
        let mut scene = Scene::new(plan.clone());
        scene.known.share_last_score();
        scene.meet_all(&[A]);
        scene.lease(&[chapter_lease(&plan, 0, 1, A), chapter_lease(&plan, 1, 1, A)]);
        assert_eq!(order(&scene, 1), (0, Some(ME)));
    }

    #[test]
    fn a_finished_scorer_is_free_at_once() {
        let plan = by_chapter(RunPlan { epoch_steps: 10, ..chain(2, 100, 10) });
        let mut scene = Scene::new(plan.clone());
        scene.meet_all(&[A]);
        scene.lease(&[chapter_lease(&plan, 1, 1, B)]);
        scene.hear(B, Heartbeat { side_work: crate::testing::scoring(1), ..heartbeat() });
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
