//! Scores each epoch on one peer.
//!
//! The last score is cut into parts, so that peers share the work for which the user waits.
//!
//! Rule: nobody waits for another peer's part. Each takes parts that nobody has claimed, and then repeats the claimed ones.

use std::collections::BTreeSet;

use super::queue::Queue;
use super::{SCORE_ROUNDS, TimeShare};
use crate::known::Known;
use crate::known::own::ScoringView;
use crate::message::Piece;
use crate::outbox::{Outbox, Signal};
use crate::{Checkpoint, Hash, Message, Output, SCORE_PARTS, Score, ScorePart, Time, turn};

#[derive(Debug, Default)]
pub(crate) struct Scorer {
    /// What this peer is to score, from the moment its turn comes.
    evaluating: Option<Piece>,
    /// When this peer's turn to score came.
    claimed: Time,
    /// The checkpoints being scored, which are held.
    under_way: Option<Vec<Hash>>,
    time_share: TimeShare,
    is_hurried: bool,
    /// Whether a discard has invalidated the checkpoints being scored.
    is_void: bool,
    /// Epochs that this peer tried to score and could not.
    unscored: BTreeSet<u64>,
    /// The unscored epochs whose checkpoints all exist.
    scorable: Queue,
}

impl Scorer {
    /// Starts the next score that is this peer's turn.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        if !known.takes_work() {
            return;
        }
        self.note_scorable(known);

        if self.under_way.is_some() {
            self.time_share.update(self.view(known).is_behind(), known);
            if !self.is_hurried && self.time_share.takes_turns(known) {
                self.is_hurried = true;
                out.push(Output::HurryScore);
            }
            return;
        }
        if self.start_part(known, out) {
            return;
        }

        if self.evaluating.is_none() {
            self.evaluating = self.due(known);
            self.claimed = known.now();
        }
        let Some(Piece::Score(epoch)) = self.evaluating else { return };
        if known.scores().contains_key(&epoch) {
            self.evaluating = None;
            return;
        }
        if self.is_contested(epoch, known) {
            return;
        }

        let end = known.plan().epoch_end(epoch);
        if let Some(held) = known.held_at(end) {
            self.start(epoch, None, &held, known, out);
        } else if !known.has_model_at(end) {
            self.evaluating = None;
        }
    }

    /// Two peers may each think that they are first. Where scores are long, a claim is therefore announced before it is
    /// acted on, and the smaller key wins.
    fn is_contested(&mut self, epoch: u64, known: &Known) -> bool {
        let is_shared = known.score_parts().is_some() && known.workers().next().is_some();
        let is_fresh = known.now().since(self.claimed) < 2 * known.heartbeat_interval_ms();
        if !(is_shared && is_fresh) || known.own().complete.is_some() {
            return false;
        }
        if known
            .workers()
            .any(|(id, worker)| worker.works_on(Piece::Score(epoch)) && id < known.me())
        {
            self.evaluating = None;
        }
        true
    }

    fn start(
        &mut self,
        epoch: u64,
        part: Option<u8>,
        held: &[Checkpoint],
        known: &Known,
        out: &mut Outbox,
    ) {
        let checkpoints: Vec<Hash> = held.iter().map(|held| held.blob.hash).collect();
        out.hold_all(checkpoints.iter().copied());
        self.under_way = Some(checkpoints.clone());
        self.time_share = TimeShare::begin(SCORE_ROUNDS, known);
        self.time_share.update(self.view(known).is_behind(), known);
        self.is_hurried = false;
        self.is_void = false;
        out.push(Output::Evaluate { epoch, part, checkpoints });
    }

    /// Starts a part of the last score, unless an earlier epoch is due. Every peer fetches the last checkpoints.
    fn start_part(&mut self, known: &Known, out: &mut Outbox) -> bool {
        let last = known.plan().epochs();
        let is_due = self.scorable.unleased(known).any(|piece| piece == Piece::Score(last))
            && !self.unscored.contains(&last)
            && self
                .evaluating
                .or_else(|| self.due(known))
                .is_none_or(|it| it == Piece::Score(last));
        if !is_due {
            return false;
        }
        let Some(part) = next_part(known) else { return false };
        let Some(held) = known.held_at(known.plan().steps) else { return false };

        self.evaluating = Some(Piece::ScorePart(part));
        self.start(last, Some(part), &held, known, out);
        out.heartbeat(Vec::new());
        true
    }

    /// Finds the epochs without a score whose checkpoints all exist.
    fn note_scorable(&mut self, known: &Known) {
        let plan = known.plan();
        // A hot path: skips the epochs that are still to come.
        let latest = plan.model_shards().map(|shard| known.checkpoints().latest_step(shard));
        let furthest = latest.min().unwrap_or(0);
        let ended = (1..=plan.epochs()).take_while(|epoch| plan.epoch_end(*epoch) <= furthest);
        let scorable = ended.filter(|&epoch| {
            known.awaits_score(epoch) && known.has_model_at(plan.epoch_end(epoch))
        // The last score is that of the run's result, which may be the quick model.
        && (epoch < plan.epochs() || !known.own().fit.is_missing)
        });
        self.scorable.set(scorable.map(Piece::Score), known);
    }

    /// The first epoch that it is this peer's turn to score.
    fn due(&self, known: &Known) -> Option<Piece> {
        self.scorable.due(known).find(|piece| !self.unscored.contains(&piece.number()))
    }

    /// The number of scorable epochs that nobody is scoring.
    fn waiting(&self, known: &Known) -> usize {
        let mine = if self.under_way.is_some() { self.evaluating } else { None };
        self.scorable.unleased(known).filter(|piece| mine != Some(*piece)).count()
    }

    /// The scorer has answered; without samples when it could not do it.
    pub(crate) fn scored(
        &mut self,
        score: Score,
        details: Vec<u8>,
        known: &Known,
        out: &mut Outbox,
    ) {
        out.release_all(self.under_way.take().unwrap_or_default());
        let piece = self.evaluating.take();
        if std::mem::take(&mut self.is_void) {
            return;
        }
        if score.samples == 0 {
            // An epoch with a lost checkpoint is tried again later.
            if known.held_at(known.plan().epoch_end(score.epoch)).is_some() {
                self.unscored.insert(score.epoch);
            }
            return;
        }
        if let Some(Piece::ScorePart(number)) = piece {
            let part = ScorePart { number, score, details };
            out.signal(Signal::ScoredPart(part.clone()));
            out.broadcast(Message::ScorePart(part));
        } else {
            out.signal(Signal::Scored(score));
            out.broadcast(Message::Score(score));
        }
    }

    /// Voids the current score after a discard, because it may be false.
    pub(crate) fn roll_back(&mut self) {
        self.is_void = self.under_way.is_some();
        self.unscored.clear();
        self.scorable = Queue::default();
    }

    /// Releases a lost blob, and lets the epochs that end at `steps` be tried again.
    pub(crate) fn lost(&mut self, hash: Hash, steps: &[u64], known: &Known, out: &mut Outbox) {
        if let Some(reads) = &mut self.under_way {
            out.release_all(reads.extract_if(.., |read| *read == hash));
        }
        self.unscored.retain(|epoch| !steps.contains(&known.plan().epoch_end(*epoch)));
    }

    pub(crate) fn view(&self, known: &Known) -> ScoringView {
        ScoringView {
            evaluating: self.evaluating,
            under_way: self.under_way.is_some(),
            is_long: self.under_way.is_some() && self.time_share.is_long(),
            waiting: self.waiting(known),
        }
    }
}

/// The part that this peer scores next; `None` if it scores whole epochs only.
pub(super) fn next_part(known: &Known) -> Option<u8> {
    let done = known.score_parts()?;
    let peers = known.workers().count() as u64 + 1;
    if peers == 1 && done.is_empty() {
        return None;
    }

    let missing = (0..SCORE_PARTS).filter(|part| !done.contains_key(part));
    let claimed_speed = |part: &u8| {
        let claimants =
            known.workers().filter(|(_, worker)| worker.works_on(Piece::ScorePart(*part)));
        claimants.map(|(_, worker)| worker.speed).max()
    };
    let free: Vec<u8> = missing.clone().filter(|part| claimed_speed(part).is_none()).collect();

    // Unlike speeds, keys give all peers the same order.
    let place = turn::place(known.me(), known.workers().map(|(id, _)| id));
    // Equal peers choose at the same moment, before they hear of each other's choice, so each has a fixed share.
    let own = free.iter().find(|part| u64::from(**part) * peers / u64::from(SCORE_PARTS) == place);
    let spare = free.get((place * free.len() as u64 / peers) as usize);
    own.or(spare).copied().or_else(|| missing.min_by_key(claimed_speed))
}

/// The score of `epoch` that these parts add up to.
pub(crate) fn total<'a>(epoch: u64, parts: impl Iterator<Item = &'a Score>) -> Score {
    let none = Score { epoch, samples: 0, softmax_correct: 0, other_correct: 0 };
    parts.fold(none, |sum, part| Score {
        epoch,
        samples: sum.samples.saturating_add(part.samples),
        softmax_correct: sum.softmax_correct.saturating_add(part.softmax_correct),
        other_correct: sum.other_correct.saturating_add(part.other_correct),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RunPlan;
    use crate::side_work::queue::LEASE_TURNS;
    use crate::testing::{A, B, SPEED, Scene, chain, checkpoint, heartbeat, score};
    use crate::{Config, Heartbeat, Notice, Role};

    const SCORE_MS: u64 = 30_000;

    fn plan() -> RunPlan {
        RunPlan { epoch_steps: 10, ..chain(2, 100, 10) }
    }

    /// ME is the fastest and A is here; nobody has shards.
    fn scene() -> (Scene, Scorer) {
        let config = Config { score_ms: SCORE_MS, ..Config::default() };
        let mut scene = Scene::with(Role::Worker, plan(), config);
        scene.meet(A, slow());
        scene.drain();
        (scene, Scorer::default())
    }

    fn slow() -> Heartbeat {
        Heartbeat { speed: SPEED / 2, ..heartbeat() }
    }

    /// The checkpoints of the model at the end of an epoch.
    fn model(epoch: u64) -> [Checkpoint; 2] {
        [0, 1].map(|shard| checkpoint(shard, 10 * epoch))
    }

    /// Runs the duty, and returns the epoch that it starts to score.
    fn asked(scene: &mut Scene, scoring: &mut Scorer) -> Option<u64> {
        scoring.settle(&scene.known, &mut scene.out);
        scene.known.publish_scoring(scoring.view(&scene.known));
        scene.outputs().into_iter().find_map(|output| {
            let Output::Evaluate { epoch, checkpoints, .. } = output else { return None };
            assert_eq!(checkpoints, model(epoch).map(|checkpoint| checkpoint.blob.hash));
            Some(epoch)
        })
    }

    #[test]
    fn an_epoch_is_scored_once_all_of_it_is_here_and_held_until_then() {
        let (mut scene, mut scoring) = scene();
        scene.hold([model(1)[0]]);
        assert_eq!(asked(&mut scene, &mut scoring), None);
        assert_eq!(scoring.view(&scene.known).evaluating, None, "it is not over yet");
        scene.learn(A, [model(1)[1]]);
        assert_eq!(asked(&mut scene, &mut scoring), None);
        assert_eq!(
            scoring.view(&scene.known).evaluating,
            Some(Piece::Score(1)),
            "it fetches the rest"
        );
        scene.hold([model(1)[1]]);
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
        assert!(scoring.view(&scene.known).under_way);
        scene.known.drop_checkpoint(model(1)[0].shard, 10, &mut scene.out);
        assert!(scene.out.holds(model(1)[0].blob.hash));
        scoring.scored(score(1), Vec::new(), &scene.known, &mut scene.out);
        let (outputs, signals) = scene.drain();
        assert_eq!(signals, [Signal::Scored(score(1))]);
        let told = Output::Broadcast(Message::Score(score(1)));
        assert_eq!(outputs, [Output::Drop(model(1)[0].blob.hash), told]);
        assert_eq!(scoring.view(&scene.known).evaluating, None);
    }

    #[test]
    fn a_peer_that_does_not_work_or_leaves_scores_nothing() {
        let mut observer = Scene::with(Role::Observer, plan(), Config::default());
        observer.hold(model(1));
        assert_eq!(asked(&mut observer, &mut Scorer::default()), None);
        let (mut scene, mut scoring) = scene();
        scene.hold(model(1));
        scene.known.leave();
        assert_eq!(asked(&mut scene, &mut scoring), None);
    }

    #[test]
    fn the_next_peer_scores_when_the_one_before_it_does_not_say_that_it_does() {
        let (mut scene, mut scoring) = scene();
        scene.hear(A, Heartbeat { speed: 2 * SPEED, ..heartbeat() });
        scene.hear(B, slow());
        scene.hold([model(1), model(10)].concat());
        scene.known.learn_score(score(10), &mut scene.out);
        scene.known.learn_score(score(2), &mut scene.out);
        assert_eq!(asked(&mut scene, &mut scoring), None, "A is faster");
        scene.wait(SCORE_MS - 1);
        assert_eq!(asked(&mut scene, &mut scoring), None);
        scene.wait(1);
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
    }

    #[test]
    fn a_slow_score_gets_one_backup_at_a_time() {
        let (mut scene, mut scoring) = scene();
        scene.meet(B, Heartbeat { speed: 2 * SPEED, ..heartbeat() });
        scene.hold(model(1));
        scene.hear(A, Heartbeat { side_work: crate::testing::scoring(1), ..slow() });
        assert_eq!(asked(&mut scene, &mut scoring), None);
        scene.wait(LEASE_TURNS * SCORE_MS);
        assert_eq!(asked(&mut scene, &mut scoring), None, "it is B's turn");
        scene.wait(LEASE_TURNS * SCORE_MS);
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
    }

    #[test]
    fn a_peer_that_says_that_it_scores_is_believed_for_a_while_but_not_at_the_end() {
        let (mut scene, mut scoring) = scene();
        scene.hold(model(1));
        scene.hear(A, Heartbeat { side_work: crate::testing::scoring(1), ..slow() });
        assert_eq!(asked(&mut scene, &mut scoring), None);
        scene.wait(LEASE_TURNS * SCORE_MS - 1);
        assert_eq!(asked(&mut scene, &mut scoring), None);
        scene.wait(1);
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
        let (mut scene, mut scoring) = self::scene();
        scene.hold(model(10));
        scene.hear(A, Heartbeat { side_work: crate::testing::scoring(10), ..slow() });
        assert_eq!(asked(&mut scene, &mut scoring), None, "it is A's turn");
        scene.wait(SCORE_MS);
        assert_eq!(asked(&mut scene, &mut scoring), Some(10), "the user waits");
    }

    #[test]
    fn a_score_that_somebody_else_found_or_a_checkpoint_that_is_gone_ends_it() {
        let (mut scene, mut scoring) = scene();
        scene.learn(A, model(1));
        assert_eq!(asked(&mut scene, &mut scoring), None);
        scene.known.learn_score(score(1), &mut scene.out);
        assert_eq!(asked(&mut scene, &mut scoring), None);
        assert_eq!(scoring.view(&scene.known).evaluating, None);
        scene.learn(A, model(2));
        asked(&mut scene, &mut scoring);
        assert_eq!(scoring.view(&scene.known).evaluating, Some(Piece::Score(2)));
        scene.known.forget_peer(A);
        asked(&mut scene, &mut scoring);
        assert_eq!(scoring.view(&scene.known).evaluating, None);
    }

    /// The scorer's answer when it could not do it.
    fn not_done(epoch: u64) -> Score {
        Score { samples: 0, softmax_correct: 0, other_correct: 0, ..score(epoch) }
    }

    #[test]
    fn an_epoch_that_could_not_be_scored_is_not_tried_again() {
        let (mut scene, mut scoring) = scene();
        scene.hold([model(1), model(2)].concat());
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
        scoring.scored(not_done(1), Vec::new(), &scene.known, &mut scene.out);
        assert_eq!(scene.signals(), [], "there is no score");
        assert_eq!(asked(&mut scene, &mut scoring), Some(2), "the others are");
        scoring.scored(score(2), Vec::new(), &scene.known, &mut scene.out);
        scene.known.learn_score(score(2), &mut scene.out);
        assert_eq!(asked(&mut scene, &mut scoring), None);
    }

    #[test]
    fn an_epoch_of_which_something_was_lost_is_scored_when_it_is_here_again() {
        let (mut scene, mut scoring) = scene();
        scene.hold(model(1));
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
        let lost = model(1)[1];
        let steps = scene.known.lost(lost.blob.hash, &mut scene.out);
        scoring.lost(lost.blob.hash, &steps, &scene.known, &mut scene.out);
        assert_eq!(scene.outputs(), [Output::Drop(lost.blob.hash)], "no reason is left");
        scoring.scored(not_done(1), Vec::new(), &scene.known, &mut scene.out);
        assert!(scene.out.holds(model(1)[0].blob.hash));
        scene.hold([lost]);
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
    }

    #[test]
    fn a_failed_score_is_retried_after_a_loss() {
        let (mut scene, mut scoring) = scene();
        scene.hold(model(1));
        asked(&mut scene, &mut scoring);
        scoring.scored(not_done(1), Vec::new(), &scene.known, &mut scene.out);
        scoring.lost(model(2)[0].blob.hash, &[20], &scene.known, &mut scene.out);
        assert_eq!(asked(&mut scene, &mut scoring), None);
        scoring.lost(model(1)[0].blob.hash, &[10], &scene.known, &mut scene.out);
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
    }

    #[test]
    fn a_score_is_hurried_once_when_scores_fall_behind() {
        let (mut scene, mut scoring) = scene();
        let hurries = |scene: &mut Scene, scoring: &mut Scorer| {
            scoring.settle(&scene.known, &mut scene.out);
            scene.outputs().contains(&Output::HurryScore)
        };
        scene.hold(model(1));
        assert_eq!(asked(&mut scene, &mut scoring), Some(1));
        scene.hold(model(2));
        scene.hear(A, Heartbeat { side_work: crate::testing::scoring(2), ..slow() });
        assert!(!hurries(&mut scene, &mut scoring), "A scores the second");
        assert_eq!(scoring.view(&scene.known).waiting, 0);
        scene.hold(model(3));
        assert!(!hurries(&mut scene, &mut scoring), "somebody may have taken the third");
        scene.hold(model(4));
        assert!(hurries(&mut scene, &mut scoring));
        assert!(!hurries(&mut scene, &mut scoring));
        scoring.scored(score(1), Vec::new(), &scene.known, &mut scene.out);
        scene.known.learn_score(score(1), &mut scene.out);
        scene.hear(A, slow());
        assert_eq!(asked(&mut scene, &mut scoring), Some(2));
        assert!(hurries(&mut scene, &mut scoring), "so is the next one");
    }

    #[test]
    fn a_peer_does_the_free_parts_and_then_that_of_the_slowest_claimant() {
        let mut scene = Scene::with(Role::Worker, chain(2, 40, 10), Config::default());
        let last = scene.known.plan().epochs();
        let claim = |part| crate::SideWork { piece: Some(Piece::ScorePart(part)), is_long: false };
        scene.known.share_last_score();
        assert_eq!(next_part(&scene.known), None, "alone");
        scene.meet(A, Heartbeat { side_work: claim(0), speed: 9, ..heartbeat() });
        scene.meet(B, Heartbeat { side_work: claim(5), speed: 2, ..heartbeat() });
        let mut order = Vec::new();
        scene.out.drain();
        while let Some(number) = next_part(&scene.known) {
            assert!(scene.known.scores().is_empty());
            order.push(number);
            for samples in [0, 10, 99] {
                let score = Score { samples, ..score(last) };
                let part = ScorePart { number, score, details: Vec::new() };
                scene.known.learn_score_part(part, &mut scene.out);
            }
        }
        assert_eq!(order[10..], [5, 0]);
        let all = Score { epoch: last, samples: 120, softmax_correct: 84, other_correct: 96 };
        assert_eq!(scene.out.drain().0, [Output::Notify(Notice::Score(all))]);
    }
}
