//! Tests of accepting and dropping checkpoints and scores.

use super::MAX_TABLES;
use crate::testing::*;
use crate::{Checkpoint, MAX_CHECKPOINTS_PER_SHARD, Notice, Output, RunPlan, Score, ShardId, Span};

const S0: ShardId = ShardId(0);

fn scene() -> Scene {
    Scene::new(chain(2, 40, 10))
}

fn steps_known(scene: &Scene, shard: u16) -> Vec<u64> {
    scene.known.checkpoints().of(ShardId(shard)).map(|entry| entry.checkpoint.step).collect()
}

/// The accepted checkpoint of a cell.
fn accepted(scene: &Scene, shard: u16, step: u64) -> Option<Checkpoint> {
    scene.known.checkpoints().at(ShardId(shard), step).map(|entry| entry.checkpoint)
}

#[test]
fn a_checkpoint_of_a_cell_that_the_run_does_not_have_is_blamed_on_its_bearer() {
    for (shard, step) in [(0, 0), (0, 3), (0, 50), (0, u64::MAX), (2, 10), (u16::MAX, 10)] {
        let mut scene = scene();
        scene.learn(A, [checkpoint(shard, step)]);
        assert_eq!(scene.blamed(), [A], "shard {shard} step {step}");
        assert!(accepted(&scene, shard, step).is_none());
    }
}

#[test]
fn a_chapter_is_reported_once_and_a_table_never() {
    let mut scene = Scene::new(with_feedback(chain(3, 40, 10)));
    scene.learn(A, [checkpoint(0, 10), checkpoint(2, 10)]);
    scene.learn(B, [checkpoint(0, 10)]);
    assert_eq!(scene.outputs(), [Output::Notify(Notice::Chapter(checkpoint(0, 10)))]);
    let record = [Span { shard: S0, first: 0, last: 0, by: A }];
    assert_eq!(scene.known.provenance().spans(), record, "a table is no part of the model");
}

#[test]
fn a_conflicting_checkpoint_is_checked_and_ignored() {
    let mut scene = scene();
    scene.learn(A, [checkpoint(0, 10)]);
    scene.learn(B, [other_checkpoint(0, 10, ME)]);
    let scope = crate::Scope::of(0, S0, None, scene.known.plan());
    assert_eq!(scene.signals(), [crate::outbox::Signal::Recompute(scope)]);
    assert_eq!(accepted(&scene, 0, 10), Some(checkpoint(0, 10)));
}

#[test]
fn the_smaller_federated_trainer_wins_without_blame() {
    for order in [[A, B], [B, A]] {
        let mut scene = Scene::new(private(chain(2, 40, 10)));
        for by in order {
            scene.learn(by, [other_checkpoint(0, 10, by)]);
        }
        assert_eq!(accepted(&scene, 0, 10), Some(other_checkpoint(0, 10, A)));
        assert_eq!(scene.known.provenance().spans()[0].by, A, "the record follows");
        assert!(scene.blamed().is_empty());
    }
}

#[test]
fn a_replaced_federated_checkpoint_is_dropped_and_revokes_completion() {
    let mut scene = Scene::new(private(chain(1, 40, 10)));
    let fallen = other_checkpoint(0, 40, B);
    scene.hold([fallen]);
    scene.known.complete();
    scene.learn(A, [other_checkpoint(0, 40, A)]);
    assert!(scene.outputs().contains(&Output::Drop(fallen.blob.hash)));
    assert!(!scene.known.holds(S0, 40) && scene.known.own().complete.is_none());
}

#[test]
fn only_federated_results_give_way() {
    let smaller = other_checkpoint(0, 10, ME);
    let larger = other_checkpoint(0, 10, B);
    let mut common = scene();
    let mut alone = Scene::new(private(chain(2, 40, 10)));
    assert!(!alone.known.gives_way(&larger), "nothing stands there yet");
    for scene in [&mut common, &mut alone] {
        scene.learn(A, [checkpoint(0, 10)]);
        assert!(!scene.known.gives_way(&checkpoint(0, 10)) && !scene.known.gives_way(&smaller));
    }
    assert!(!common.known.gives_way(&larger) && alone.known.gives_way(&larger));
}

#[test]
fn a_local_result_replaces_an_announced_one() {
    let mut scene = scene();
    let forged = checkpoint(0, 10);
    let own = other_checkpoint(0, 10, ME);
    scene.hold([forged]);
    scene.outputs();
    scene.out.hold(own.blob.hash);
    scene.known.made(own, &mut scene.out);
    assert_eq!(scene.outputs(), [Output::Drop(forged.blob.hash), Output::Keep(own)]);
    assert!(scene.known.holds(S0, 10) && scene.out.holds(own.blob.hash));
    scene.out.hold(own.blob.hash);
    scene.known.made(own, &mut scene.out);
    assert!(scene.outputs().is_empty(), "it is kept already");
    scene.out.release(own.blob.hash);
    assert_eq!(scene.outputs(), [Output::Drop(own.blob.hash)], "it was held once");
}

#[test]
fn a_copy_that_comes_is_held_and_kept_in_each_cell_that_it_is() {
    let mut scene = scene();
    let same = Checkpoint { blob: checkpoint(0, 10).blob, ..checkpoint(1, 20) };
    scene.learn(A, [checkpoint(0, 10), same]);
    scene.outputs();
    let hash = same.blob.hash;
    scene.known.fetched(hash, &mut scene.out);
    assert_eq!(scene.outputs(), [Output::Keep(checkpoint(0, 10)), Output::Keep(same)]);
    scene.known.fetched(hash, &mut scene.out);
    assert!(scene.outputs().is_empty());
    scene.known.drop_checkpoint(S0, 10, &mut scene.out);
    assert!(scene.out.holds(hash), "the other cell still needs it");
    scene.known.drop_checkpoint(ShardId(1), 20, &mut scene.out);
    scene.known.drop_checkpoint(ShardId(1), 20, &mut scene.out);
    assert_eq!(scene.outputs(), [Output::Drop(hash)]);
}

#[test]
fn a_peer_that_does_not_deliver_is_no_holder() {
    let mut scene = scene();
    let hash = checkpoint(0, 10).blob.hash;
    for peer in [A, B] {
        scene.learn(peer, [checkpoint(0, 10)]);
    }
    scene.known.not_delivered(hash, A);
    let holders = |scene: &Scene| Some(scene.known.checkpoints().at(S0, 10)?.holders.len());
    assert_eq!(holders(&scene), Some(1));
    scene.known.not_delivered(hash, ME);
    scene.known.not_delivered(blob("unknown").hash, B);
    assert_eq!(holders(&scene), Some(1));
    scene.known.not_delivered(hash, B);
    assert_eq!(holders(&scene), None, "nobody has it");
}

#[test]
fn bytes_that_are_no_checkpoint_are_dropped_and_not_believed_until_they_may_be_tried_again() {
    let mut scene = scene();
    scene.hold([checkpoint(0, 10)]);
    scene.outputs();
    scene.known.unreadable(S0, 10, &mut scene.out);
    scene.known.unreadable(S0, 10, &mut scene.out);
    assert_eq!(scene.outputs(), [Output::Drop(checkpoint(0, 10).blob.hash)]);
    scene.learn(A, [checkpoint(0, 10)]);
    assert!(accepted(&scene, 0, 10).is_none() && scene.blamed().is_empty());
    scene.known.retry(ShardId(1));
    scene.learn(A, [checkpoint(0, 10)]);
    assert!(accepted(&scene, 0, 10).is_none(), "another shard was meant");
    scene.known.retry(S0);
    scene.learn(A, [checkpoint(0, 10)]);
    assert!(accepted(&scene, 0, 10).is_some());
}

#[test]
fn a_lost_blob_is_not_here_any_more_and_others_still_have_it() {
    let mut scene = scene();
    let hash = checkpoint(0, 10).blob.hash;
    scene.hold([checkpoint(0, 10), checkpoint(0, 20)]);
    scene.learn(A, [checkpoint(0, 10)]);
    scene.outputs();
    assert_eq!(scene.known.lost(hash, &mut scene.out), [10]);
    assert_eq!(scene.outputs(), [Output::Drop(hash)]);
    assert!(!scene.known.holds(S0, 10) && accepted(&scene, 0, 10).is_some());
    assert!(scene.known.lost(hash, &mut scene.out).is_empty(), "it was lost once");
}

#[test]
fn only_a_last_checkpoint_that_is_lost_makes_the_model_incomplete() {
    let mut scene = scene();
    scene.hold([checkpoint(0, 30), checkpoint(0, 40)]);
    scene.known.complete();
    scene.known.lost(checkpoint(0, 30).blob.hash, &mut scene.out);
    assert!(scene.known.own().complete.is_some());
    scene.known.lost(checkpoint(0, 40).blob.hash, &mut scene.out);
    assert!(scene.known.own().complete.is_none());
}

#[test]
fn a_stored_checkpoint_of_no_cell_or_of_a_cell_that_is_held_is_forgotten() {
    let mut scene = scene();
    scene.hold([checkpoint(0, 10)]);
    scene.outputs();
    for useless in [checkpoint(0, 3), checkpoint(7, 10), other_checkpoint(0, 10, A)] {
        scene.hold([useless]);
        assert_eq!(scene.outputs(), [Output::Drop(useless.blob.hash)]);
    }
    scene.hold([checkpoint(0, 10)]);
    assert!(scene.outputs().is_empty() && scene.known.holds(S0, 10));
}

#[test]
fn a_conflicting_stored_checkpoint_is_forgotten() {
    for plan in [chain(2, 40, 10), private(chain(2, 40, 10))] {
        let mut scene = Scene::new(plan);
        scene.learn(A, [checkpoint(0, 10)]);
        scene.hold([other_checkpoint(0, 10, B)]);
        let dropped = Output::Drop(other_checkpoint(0, 10, B).blob.hash);
        assert!(scene.outputs().contains(&dropped) && !scene.known.holds(S0, 10));
    }
}

#[test]
fn an_epochs_checkpoints_are_remembered_until_it_is_scored() {
    let mut scene = Scene::new(RunPlan { epoch_steps: 20, ..chain(1, 400, 1) });
    scene.learn(A, (1..=5).map(|step| checkpoint(0, step)));
    scene.learn(A, (19..=60).map(|step| checkpoint(0, step)));
    let left = steps_known(&scene, 0);
    assert_eq!(left.len(), MAX_CHECKPOINTS_PER_SHARD + 3, "{left:?}");
    assert!([1, 20, 40, 60].iter().all(|step| left.contains(step)), "{left:?}");
    scene.known.learn_score(score(1), &mut scene.out);
    scene.known.learn_score(score(2), &mut scene.out);
    scene.known.trim();
    assert_eq!(steps_known(&scene, 0).len(), MAX_CHECKPOINTS_PER_SHARD + 1);
}

#[test]
fn where_peers_own_chapters_the_begin_of_each_open_one_is_remembered() {
    let plan = RunPlan { epoch_steps: 1_000, ..by_chapter(chain(12, 1_000, 1)) };
    let mut scene = Scene::new(plan);
    scene.update();
    scene.learn(A, (1..=100).map(|step| checkpoint(0, step)));
    let begins = scene.known.plan().shard_count() + 1;
    assert_eq!(steps_known(&scene, 0).len(), MAX_CHECKPOINTS_PER_SHARD + begins);
}

#[test]
fn so_many_tables_are_remembered_as_the_lowest_shards_could_need() {
    let mut scene = Scene::new(with_feedback(chain(3, 1_000, 1)));
    scene.known.set_first_table(100);
    scene.learn(A, (1..=500).map(|step| checkpoint(2, step)));
    let tables = steps_known(&scene, 2);
    assert_eq!(tables.len(), MAX_TABLES + MAX_CHECKPOINTS_PER_SHARD);
    assert!(tables.ends_with(&[498, 499, 500]));
}

#[test]
fn the_first_plausible_score_wins() {
    let mut scene = scene();
    let first = score(1);
    let wrong = [
        Score { epoch: 0, ..first },
        Score { epoch: 2, ..first },
        Score { samples: 0, softmax_correct: 0, other_correct: 0, ..first },
        Score { softmax_correct: 11, ..first },
        Score { other_correct: 11, ..first },
    ];
    let later = Score { other_correct: 1, ..first };
    for score in wrong.into_iter().chain([first, later]) {
        scene.known.learn_score(score, &mut scene.out);
    }
    assert_eq!(scene.outputs(), [Output::Notify(Notice::Score(first))]);
    assert!(scene.known.scores().values().eq([&first]));
}

#[test]
fn foreign_provenance_only_fills_gaps() {
    let mut scene = scene();
    scene.learn(A, [checkpoint(0, 20)]);
    let span = |first, last, by| Span { shard: S0, first, last, by };
    scene.known.learn_provenance(vec![span(0, 2, B)]);
    let record = [span(0, 0, B), span(1, 1, A), span(2, 2, B)];
    assert_eq!(scene.known.provenance().spans(), record);
}

#[test]
fn progress_goes_back_when_chapters_are_lost_with_a_peer() {
    let mut scene = Scene::new(by_chapter(chain(1, 1_000, 10)));
    scene.learn(B, [checkpoint(0, 20)]);
    scene.learn(A, [checkpoint(0, 900)]);
    scene.known.note_progress(S0, 905);
    scene.known.forget_peer(C);
    assert_eq!(scene.known.position(S0), 905);
    scene.known.forget_peer(A);
    assert_eq!(scene.known.position(S0), 30);
}

#[test]
fn batches_are_read_only_from_their_owner() {
    let mut scene = scene();
    scene.meet_all(&[A, B]);
    scene.lease(&[shard_lease(0, 1, A, 0)]);
    assert_eq!([A, B].map(|peer| scene.known.accepts_batches(S0, peer)), [true, false]);
}

#[test]
fn no_peer_gets_credit_for_future_chapters() {
    let mut scene = Scene::new(by_chapter(chain(1, 400, 10)));
    scene.meet(B, crate::Heartbeat { progress: vec![(S0, 5)], ..heartbeat() });
    scene.known.learn_provenance(vec![Span { shard: S0, first: 0, last: 39, by: A }]);
    assert_eq!(scene.known.provenance().spans(), []);
}
