//! Tests of the checkpoint table: holders and conflicts.

use super::*;
use crate::BlobRef;

const A: NodeId = NodeId([1; 32]);
const B: NodeId = NodeId([2; 32]);

fn checkpoint(step: u64, byte: u8) -> Checkpoint {
    let blob = BlobRef { hash: Hash([byte; 32]), size: 1 };
    Checkpoint { shard: ShardId(0), step, blob, by: A, loss_micro: 0, basis: 0, from: 0 }
}

/// The blob's byte and the number of holders that are on record for `step`.
fn on_record(known: &Checkpoints, step: u64) -> Option<(u8, usize)> {
    known.at(ShardId(0), step).map(|entry| (entry.checkpoint.blob.hash.0[0], entry.holders.len()))
}

#[test]
fn copies_make_a_checkpoint_stable_and_their_loss_unmakes_it() {
    let mut known = Checkpoints::default();
    assert!(known.learn(checkpoint(10, 1), A));
    assert!(!known.learn(checkpoint(10, 1), B));
    assert_eq!(on_record(&known, 10), Some((1, 2)), "only the holder is new");
    known.learn(checkpoint(20, 2), A);
    assert_eq!(known.stable(ShardId(0), 2), 10);
    assert_eq!(known.stable(ShardId(0), 1), 20);
    assert_eq!(known.best(ShardId(0), 19).map(|entry| entry.checkpoint.step), Some(10));
    known.forget_peer(A);
    assert_eq!(known.latest(ShardId(0)).map(|entry| entry.checkpoint.step), Some(10));
    known.replace(B, &[], true);
    assert!(known.latest(ShardId(0)).is_none());
}

#[test]
fn a_second_version_of_a_checkpoint_is_a_conflict() {
    let mut known = Checkpoints::default();
    known.learn(checkpoint(10, 1), A);
    assert!(!known.learn(checkpoint(10, 9), B));
    assert_eq!(on_record(&known, 10), Some((1, 1)), "the first version stays, without B");
}

#[test]
fn the_smaller_trainer_wins_in_any_order() {
    let other = Checkpoint { by: B, ..checkpoint(10, 0) };
    for order in [[checkpoint(10, 1), other], [other, checkpoint(10, 1)]] {
        let mut known = Checkpoints::default();
        for rival in order {
            known.unseat(&rival);
            known.learn(rival, rival.by);
        }
        let accepted = known.at(ShardId(0), 10).map(|entry| entry.checkpoint);
        assert_eq!(accepted, Some(checkpoint(10, 1)));
    }
    let mut known = Checkpoints::default();
    known.learn(checkpoint(10, 1), A);
    known.distrust(ShardId(0), 10);
    known.learn(other, B);
    assert!(known.unseat(&checkpoint(10, 1)).is_none(), "it was no checkpoint");
}

#[test]
fn an_invalid_checkpoint_is_only_learned_again_if_made_here() {
    let mut known = Checkpoints::default();
    known.learn(checkpoint(10, 1), B);
    known.distrust(ShardId(0), 10);
    assert!(known.latest(ShardId(0)).is_none());
    assert!(!known.learn(checkpoint(10, 1), B));
    assert_eq!(on_record(&known, 10), None, "its bytes did not decode");
    // Announcing a blob for the wrong step does not harm the right one.
    assert!(known.learn(checkpoint(5, 1), B));
    known.learn(checkpoint(10, 2), B);
    assert!(known.learn_own(checkpoint(10, 1), A));
    assert_eq!(on_record(&known, 10), Some((1, 1)));
}

#[test]
fn the_table_is_bounded_and_keeps_local_checkpoints() {
    let mut known = Checkpoints::default();
    for step in 1..10 {
        known.learn(checkpoint(step, 1), A);
    }
    for step in 10..30 {
        known.learn(checkpoint(step, 1), B);
    }
    known.trim(A, |_, step| step == 16, |_| MAX_CHECKPOINTS_PER_SHARD);
    assert_eq!(known.of(ShardId(0)).count(), 10 + MAX_CHECKPOINTS_PER_SHARD);
    assert!([1, 10, 16, 29].iter().all(|&step| known.at(ShardId(0), step).is_some()));
}

#[test]
fn an_unreadable_checkpoint_can_be_forgiven() {
    let mut known = Checkpoints::default();
    known.learn(checkpoint(10, 1), B);
    known.distrust(ShardId(0), 10);
    known.distrust(ShardId(0), 20);
    assert!(known.has_unreadable_from(10) && !known.has_unreadable_from(11));
    known.forgive(ShardId(1));
    assert!(!known.learn(checkpoint(10, 1), B));
    assert_eq!(on_record(&known, 10), None, "another shard was forgiven");
    known.forgive(ShardId(0));
    assert!(!known.has_unreadable_from(0));
    assert!(known.learn(checkpoint(10, 1), B));
}

#[test]
fn only_so_many_unreadable_blobs_are_remembered() {
    let mut known = Checkpoints::default();
    for step in 1..=MAX_UNREADABLE as u64 + 1 {
        known.learn(checkpoint(step, 1), B);
        known.distrust(ShardId(0), step);
    }
    assert_eq!(known.unreadable.len(), MAX_UNREADABLE);
    assert!(known.learn(checkpoint(1, 1), B), "the oldest is forgotten");
    assert!(!known.learn(checkpoint(2, 1), B));
    assert_eq!(on_record(&known, 2), None, "the second is still refused");
}

#[test]
fn a_checkpoint_that_others_built_on_is_not_unseated() {
    let mut known = Checkpoints::default();
    known.learn(Checkpoint { by: B, ..checkpoint(10, 2) }, B);
    assert!(known.unseats(&checkpoint(10, 1)) && !known.unseats(&checkpoint(20, 1)));
    known.learn(Checkpoint { by: B, ..checkpoint(20, 3) }, B);
    assert!(!known.unseats(&checkpoint(10, 1)) && known.unseats(&checkpoint(20, 1)));
}

#[test]
fn a_step_is_stable_up_to_a_limit_and_the_begin_always_is() {
    let mut known = Checkpoints::default();
    assert_eq!(known.stable(ShardId(0), 1), 0);
    for (step, holder) in [(10, A), (10, B), (20, A), (20, B), (30, A)] {
        known.learn(checkpoint(step, step as u8), holder);
    }
    let stable = [9, 19, 20, 99].map(|limit| known.stable_until(ShardId(0), 2, limit));
    assert_eq!(stable, [0, 10, 20, 20]);
}

#[test]
fn a_copy_that_is_given_up_leaves_the_others() {
    let mut known = Checkpoints::default();
    for holder in [A, B] {
        known.learn(checkpoint(10, 1), holder);
    }
    known.learn(checkpoint(20, 2), A);
    known.forget_copy(ShardId(0), 10, A);
    assert_eq!(known.held_by(A).map(|held| held.step).collect::<Vec<_>>(), [20]);
    assert_eq!(known.held_by(B).map(|held| held.step).collect::<Vec<_>>(), [10]);
    known.forget_copy(ShardId(0), 20, A);
    assert!(known.at(ShardId(0), 20).is_none(), "nobody has it");
}
