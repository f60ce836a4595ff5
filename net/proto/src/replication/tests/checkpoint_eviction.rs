//! Tests of eviction.

use super::*;
use crate::testing::{
    A, B, C, Scene, by_chapter, chain, change, checkpoint, heartbeat, merged, score, shard_lease,
    with_feedback,
};
use crate::{Checkpoint, Config, Heartbeat, RunPlan};

/// ME, A and B hold these checkpoints. A owns all shards and reports its progress.
fn held_by_all(plan: RunPlan, done: &[u64], cells: &[(u16, u64)]) -> Scene {
    let mut scene = Scene::new(plan);
    let held: Vec<Checkpoint> =
        cells.iter().map(|&(shard, step)| checkpoint(shard, step)).collect();
    let leases = (0..).zip(done).map(|(shard, _)| shard_lease(shard, 1, A, 0)).collect();
    let progress = (0..).map(ShardId).zip(done.iter().copied()).collect();
    scene.meet(A, Heartbeat { leases, progress, held: held.clone(), ..heartbeat() });
    scene.meet(B, Heartbeat { held: held.clone(), ..heartbeat() });
    scene.hold(held);
    scene.drain();
    scene
}

/// The checkpoints that can be forgotten now.
fn forgettable(scene: &mut Scene) -> Vec<(u16, u64)> {
    scene.update();
    settle(&scene.known, &mut scene.out);
    let cell = |signal: Signal| {
        if let Signal::DropCheckpoint(shard, step) = signal { Some((shard.0, step)) } else { None }
    };
    scene.signals().into_iter().filter_map(cell).collect()
}

#[test]
fn the_fallback_checkpoint_is_fully_replicated() {
    let plan = by_chapter(chain(2, 100, 10));
    let mut scene = held_by_all(plan, &[], &[(0, 10), (0, 30), (1, 20)]);
    scene.learn(A, [checkpoint(0, 20)]);
    scene.learn(B, [checkpoint(0, 20)]);
    assert_eq!(forgettable(&mut scene), [], "only two peers hold the one after it");
    scene.hold([checkpoint(0, 20)]);
    assert_eq!(forgettable(&mut scene), [(0, 10)]);
}

#[test]
fn in_merged_runs_a_worker_keeps_the_newest_that_it_has_of_each_shard() {
    let plan = chain(2, 100, 10);
    let both = vec![(0, 10), (0, 20), (1, 10)];
    for (role, plan, expected) in [
        (Role::Worker, by_chapter(plan.clone()), both.clone()),
        (Role::Worker, merged(plan.clone(), 2), vec![(0, 10)]),
        (Role::Observer, merged(plan.clone(), 2), both.clone()),
    ] {
        let mut scene = Scene::with(role, plan, Config::default());
        scene.hold(both.iter().map(|&(shard, step)| checkpoint(shard, step)));
        for peer in [A, B, C] {
            let held = vec![checkpoint(0, 40), checkpoint(1, 40)];
            scene.meet(peer, Heartbeat { held, ..heartbeat() });
        }
        scene.drain();
        assert_eq!(forgettable(&mut scene), expected, "{role:?}");
    }
}

#[test]
fn the_newest_local_checkpoint_is_kept() {
    let mut scene = held_by_all(merged(chain(1, 100, 10), 2), &[], &[(0, 10), (0, 40)]);
    assert_eq!(forgettable(&mut scene), [(0, 10)]);
    scene.hold([checkpoint(0, 20)]);
    assert_eq!(forgettable(&mut scene), [(0, 10), (0, 20)]);
}

#[test]
fn a_shard_keeps_the_checkpoints_for_a_rollback_above() {
    let cells = [(0, 10), (0, 20), (0, 30), (1, 10)];
    let mut scene = held_by_all(chain(2, 100, 10), &[35, 25], &cells);
    scene.learn(A, [checkpoint(1, 20)]);
    assert_eq!(forgettable(&mut scene), []);
    scene.learn(B, [checkpoint(1, 20)]);
    scene.hold([checkpoint(1, 20)]);
    assert_eq!(forgettable(&mut scene), [(0, 10), (1, 10)]);
}

#[test]
fn a_departed_holder_no_longer_counts() {
    let mut scene = held_by_all(chain(1, 100, 10), &[25], &[(0, 10), (0, 20)]);
    assert_eq!(forgettable(&mut scene), [(0, 10)]);
    scene.known.depart(B);
    scene.known.forget_peer(B);
    scene.meet(C, heartbeat());
    assert_eq!(forgettable(&mut scene), [], "there are three peers and two holders");
}

/// All peers hold the single shard's checkpoint of each one-chapter epoch.
fn epochs(count: u64) -> Scene {
    let plan = RunPlan { epoch_steps: 10, ..chain(1, 200, 10) };
    let cells: Vec<_> = (1..=count).map(|epoch| (0, 10 * epoch)).collect();
    held_by_all(plan, &[10 * count], &cells)
}

#[test]
fn checkpoints_of_unscored_epochs_are_kept() {
    let mut scene = epochs(3);
    assert_eq!(forgettable(&mut scene), []);
    scene.known.learn_score(score(1), &mut scene.out);
    assert_eq!(forgettable(&mut scene), [(0, 10)]);
}

#[test]
fn of_many_epochs_that_wait_for_their_scores_the_first_are_kept() {
    let mut scene = epochs(12);
    assert_eq!(forgettable(&mut scene), [90, 100, 110].map(|step| (0, step)));
}

#[test]
fn an_epoch_that_cannot_be_scored_any_more_keeps_nothing() {
    let plan = RunPlan { epoch_steps: 10, ..chain(2, 200, 10) };
    let cells = [(0, 10), (0, 60), (1, 60)];
    let mut scene = held_by_all(plan.clone(), &[65, 65], &cells);
    assert_eq!(forgettable(&mut scene), [(0, 10)], "shard 1 is far beyond");
    let mut scene = held_by_all(plan, &[65, 42], &cells);
    assert_eq!(forgettable(&mut scene), [], "news of its checkpoint may come");
}

/// All three peers hold each checkpoint of the lowest shard and each table until these steps.
/// The feedback shard is at the last of them, or has ended.
fn with_tables(lowest: u64, tables: u64) -> Scene {
    let of = |shard, until: u64| (1..=until / 10).map(move |chapter| (shard, 10 * chapter));
    let cells: Vec<_> = of(0, lowest).chain(of(1, lowest)).chain(of(2, tables)).collect();
    let plan = RunPlan { epoch_steps: 1_000, ..with_feedback(chain(3, 100, 10)) };
    let done = if tables == plan.end(ShardId(2)) { plan.steps } else { tables };
    held_by_all(plan, &[lowest, lowest, done], &cells)
}

fn first_table(scene: &mut Scene) -> Option<Signal> {
    scene.update();
    settle(&scene.known, &mut scene.out);
    scene.signals().into_iter().find(|signal| matches!(signal, Signal::FirstTable(_)))
}

#[test]
fn tables_are_kept_from_the_first_that_a_lowest_shard_could_read_again() {
    let mut scene = with_tables(50, 60);
    // Chapter 5 reads the table after 40 steps.
    assert_eq!(first_table(&mut scene), Some(Signal::FirstTable(40)));
    let tables = forgettable(&mut scene).into_iter().filter(|(shard, _)| *shard == 2);
    assert_eq!(tables.collect::<Vec<_>>(), [(2, 10), (2, 20), (2, 30)]);
}

#[test]
fn tables_are_kept_for_a_rollback_to_an_unreplicated_table() {
    let mut scene = with_tables(50, 30);
    scene.learn(A, [checkpoint(2, 40)]);
    // It would be made again from step 30, where the lowest shard reads the table after 20.
    assert_eq!(first_table(&mut scene), Some(Signal::FirstTable(20)));
    let mut scene = with_tables(50, 40);
    assert_eq!(first_table(&mut scene), Some(Signal::FirstTable(30)));
}

#[test]
fn no_table_is_kept_when_none_will_be_read() {
    let mut scene = with_tables(100, 80);
    let tables = forgettable(&mut scene).into_iter().filter(|(shard, _)| *shard == 2);
    assert_eq!(tables.count(), 8);
}

/// The changes that this peer need not hold any more.
fn settled(scene: &mut Scene) -> Vec<(u64, Option<u16>)> {
    scene.update();
    settle(&scene.known, &mut scene.out);
    let of = |signal| {
        if let Signal::DropChange(change) = signal {
            Some((change.chapter, change.branch))
        } else {
            None
        }
    };
    scene.signals().into_iter().filter_map(of).collect()
}

/// This peer holds the changes of the first branches of these chapters and their means.
fn with_changes(scene: &mut Scene, chapters: std::ops::Range<u64>) {
    let all = chapters.flat_map(|chapter| [None, Some(0)].map(|branch| change(chapter, 0, branch)));
    scene.make_changes(all);
}

#[test]
fn a_change_is_kept_until_its_checkpoint_is_replicated_and_a_mean_longer() {
    let plan = || merged(chain(1, 60, 10), 2);
    for (held, expected) in [
        (vec![], vec![]),
        (vec![(0, 10)], vec![(0, Some(0))]),
        (vec![(0, 10), (0, 20)], vec![(0, Some(0)), (1, Some(0))]),
        (vec![(0, 20)], vec![(0, Some(0)), (1, Some(0))]),
        (vec![(0, 30)], vec![(0, None), (0, Some(0)), (1, Some(0)), (2, Some(0))]),
    ] {
        let mut scene = held_by_all(plan(), &[], &held);
        with_changes(&mut scene, 0..3);
        assert_eq!(settled(&mut scene), expected, "{held:?}");
    }
    let mut scene = held_by_all(plan(), &[], &[]);
    scene.hold([checkpoint(0, 10)]);
    scene.learn(A, [checkpoint(0, 10)]);
    with_changes(&mut scene, 0..1);
    assert_eq!(settled(&mut scene), [], "B does not hold it");
    scene.learn(B, [checkpoint(0, 10)]);
    assert_eq!(settled(&mut scene), [(0, Some(0))]);
}

#[test]
fn changes_are_kept_if_their_merge_must_be_repeated() {
    let mut scene = held_by_all(merged(chain(2, 60, 10), 2), &[], &[(0, 10), (0, 40)]);
    with_changes(&mut scene, 0..1);
    scene.known.unreadable(ShardId(0), 10, &mut scene.out);
    assert_eq!(settled(&mut scene), []);
    let mut scene = held_by_all(merged(chain(2, 60, 10), 2), &[], &[(0, 10), (0, 40)]);
    with_changes(&mut scene, 0..1);
    assert_eq!(settled(&mut scene), [(0, None), (0, Some(0))]);
}

#[test]
fn the_last_mean_stays_for_latecomers() {
    let held = [(0, 10), (0, 20)];
    let mut scene = held_by_all(merged(chain(1, 20, 10), 2), &[], &held);
    with_changes(&mut scene, 0..2);
    assert_eq!(settled(&mut scene), [(0, None), (0, Some(0)), (1, Some(0))]);
}

#[test]
fn changes_that_only_others_hold_are_theirs_to_settle() {
    let mut scene = held_by_all(merged(chain(1, 40, 10), 2), &[], &[(0, 10), (0, 20)]);
    scene.learn_changes(A, [change(1, 0, None), change(1, 0, Some(0))]);
    assert_eq!(settled(&mut scene), []);
}
