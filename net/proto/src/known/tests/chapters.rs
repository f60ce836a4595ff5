//! Tests of chapters and branches: which are open, taken, and can be begun.

use super::*;
use crate::known::trust::stalls::{GRACE_MS, PATIENCE};
use crate::testing::*;
use crate::{Checkpoint, Heartbeat, Role, RunPlan};

/// Four chapters of three shards.
fn plan() -> RunPlan {
    by_chapter(chain(3, 40, 10))
}

/// The one branch of each of these chapters.
fn chapters(chapters: &[u64]) -> Vec<Task> {
    chapters.iter().map(|&chapter| Task::chapter(chapter)).collect()
}

/// A peer that knows the checkpoints of all shards at these steps.
fn at(plan: RunPlan, steps: &[u64]) -> Scene {
    let mut scene = Scene::new(plan);
    let shards: Vec<u16> = scene.known.plan().shards().map(|shard| shard.0).collect();
    let cells = steps.iter().flat_map(|&at| shards.iter().map(move |&shard| (shard, at)));
    scene.learn(A, cells.map(|(shard, step)| checkpoint(shard, step)));
    scene.update();
    scene
}

#[test]
fn a_chapter_is_open_until_it_is_over_in_every_shard() {
    assert_eq!(at(plan(), &[]).known.open_chapters(), 0..4);
    let mut scene = at(plan(), &[10]);
    scene.learn(A, [checkpoint(0, 20), checkpoint(1, 20)]);
    scene.update();
    assert_eq!(scene.known.open_chapters(), 1..4);
    scene.learn(A, [checkpoint(2, 20)]);
    scene.update();
    assert_eq!(scene.known.open_chapters(), 2..4);
    assert_eq!(at(plan(), &[40]).known.open_chapters(), 4..4);
}

#[test]
fn a_chapter_is_taken_while_its_owner_is_here_to_do_it() {
    let mut scene = at(plan(), &[]);
    let mine = Task::chapter(0);
    let other = Task::chapter(1);
    scene.lease(&[chapter_lease(&plan(), 0, 1, ME), chapter_lease(&plan(), 1, 1, A)]);
    assert!(!scene.known.is_taken(mine), "it has no job there");
    scene.work([branch_job(0, 0, 0)]);
    assert!(scene.known.is_taken(mine) && !scene.known.is_taken(other), "nobody has heard of A");
    scene.meet(A, heartbeat());
    assert!(scene.known.is_taken(other));
    assert!(!scene.known.is_taken(Task::chapter(2)));
    scene.meet(A, Heartbeat { leaving: true, ..heartbeat() });
    assert!(!scene.known.is_taken(other), "its unfinished work is lost");
    scene.meet(A, heartbeat());
    assert!(scene.known.is_taken(other));
    scene.known.depart(A);
    assert!(!scene.known.is_taken(other));
}

/// `from` announces that `owner` has a chapter. Returns whether that is accepted.
fn gives(scene: &mut Scene, from: NodeId, owner: NodeId) -> bool {
    let term = scene.known.leases().next_term(Task::chapter(0)).0;
    let lease = chapter_lease(&plan(), 0, term, owner);
    scene.known.merge_lease(lease, from, &mut scene.out)
}

#[test]
fn a_living_owners_chapter_is_given_away_by_itself_or_claimed() {
    let mut scene = at(plan(), &[]);
    scene.meet_all(&[A, B, C]);
    assert!(gives(&mut scene, C, A), "nobody has it");
    assert!(!gives(&mut scene, C, B) && !gives(&mut scene, C, NodeId([9; 32])));
    assert!(gives(&mut scene, A, B) && gives(&mut scene, C, C));
    scene.known.depart(C);
    assert!(gives(&mut scene, A, B));
}

#[test]
fn a_chapter_for_which_all_wait_too_long_is_everybodys_and_its_owner_has_no_work() {
    let mut scene = at(plan(), &[]);
    scene.known.set_speed(SPEED);
    // 3 shards of 10 operations, 10 steps, 10 operations a millisecond.
    let patience = PATIENCE * 30 + GRACE_MS;
    let made = [0, 1, 2].map(|shard| checkpoint(shard, 10));
    let before = &made[..1];
    let heard = |scene: &mut Scene, ms, held: &[Checkpoint]| {
        scene.wait(ms);
        scene.hear(A, Heartbeat { held: held.to_vec(), ..heartbeat() });
        scene.update();
        (scene.known.chapter_to_repeat(), scene.known.is_taken(Task::chapter(0)))
    };
    scene.meet(A, heartbeat());
    scene.lease(&[chapter_lease(&plan(), 0, 1, A)]);
    scene.update();
    assert_eq!(heard(&mut scene, patience, before), (None, true));
    assert_eq!(heard(&mut scene, 1, before), (Some(0), false));
    assert_eq!(heard(&mut scene, 1, before), (Some(0), false), "that is nothing new");
    assert!(!gives(&mut scene, A, A), "it can claim anything");
    // The next chapter has its time, and A has done something after all.
    assert_eq!(heard(&mut scene, 0, &made), (None, true));
}

#[test]
fn a_peer_is_busy_with_a_chapter_that_is_open() {
    let mut scene = at(plan(), &[10]);
    scene.meet(A, heartbeat());
    scene.lease(&[chapter_lease(&plan(), 0, 1, A)]);
    let open = scene.known.open_chapters();
    assert!(!scene.known.has_branch(A, &open), "that one is over");
    scene.lease(&[chapter_lease(&plan(), 2, 1, A)]);
    assert!(scene.known.has_branch(A, &open) && !scene.known.has_branch(B, &open));
    assert_eq!([A, B].map(|peer| scene.known.work_of(peer, &open)), [1, 0]);
}

#[test]
fn the_work_of_a_shard_owner_is_the_cost_of_its_shards() {
    let mut scene = Scene::new(chain(3, 40, 10));
    scene.lease(&[shard_lease(0, 1, A, 0), shard_lease(2, 1, A, 0), shard_lease(1, 1, B, 0)]);
    let open = scene.known.open_chapters();
    assert_eq!([A, B, C].map(|peer| scene.known.work_of(peer, &open)), [20, 10, 0]);
    assert!(!scene.known.has_branch(A, &open));
}

#[test]
fn a_chapter_can_be_taken_when_its_first_checkpoint_exists_and_nobody_has_it() {
    assert_eq!(at(plan(), &[]).known.takeable(), chapters(&[0]));
    let mut scene = at(plan(), &[]);
    scene.meet(A, heartbeat());
    scene.learn(A, [checkpoint(0, 10), checkpoint(0, 20), checkpoint(0, 30)]);
    scene.update();
    assert_eq!(scene.known.takeable(), chapters(&[0, 1, 2]), "no more than there are shards");
    scene.lease(&[chapter_lease(&plan(), 1, 1, A)]);
    assert_eq!(scene.known.takeable(), chapters(&[0, 2]));
    assert!(at(plan(), &[40]).known.takeable().is_empty());
}

#[test]
fn a_chapter_that_its_first_shard_is_beyond_can_be_begun() {
    let mut scene = at(by_chapter(RunPlan::example(&[2, 1], 40, 10)), &[]);
    scene.learn(A, [checkpoint(0, 20), checkpoint(1, 10), checkpoint(2, 20)]);
    scene.update();
    assert_eq!((scene.known.start(ShardId(0)), scene.known.open_chapters().start), (20, 1));
    assert_eq!(scene.known.takeable(), chapters(&[1, 2]));
}

#[test]
fn a_chapter_waits_for_the_table_that_it_reads() {
    let plan = with_feedback(plan());
    let mut scene = at(plan, &[]);
    scene.learn(A, [checkpoint(0, 10), checkpoint(0, 20), checkpoint(0, 30)]);
    scene.update();
    assert_eq!(scene.known.takeable(), chapters(&[0, 1]), "chapter 2 reads the table of step 10");
    scene.learn(A, [checkpoint(2, 10)]);
    assert_eq!(scene.known.takeable(), chapters(&[0, 1, 2]));
}

#[test]
fn a_waiting_peer_repeats_an_unreadable_chapter() {
    let mut scene = at(plan(), &[]);
    scene.learn(A, [checkpoint(0, 10)]);
    scene.known.unreadable(ShardId(0), 10, &mut scene.out);
    scene.update();
    assert_eq!(scene.known.chapter_to_repeat(), None, "nothing here waits for it");
    scene.work([branch_job(0, 0, 0)]);
    assert_eq!(scene.known.chapter_to_repeat(), None);
    scene.work([branch_job(1, 0, 10)]);
    assert_eq!(scene.known.chapter_to_repeat(), Some(0));
    scene.known.retry(ShardId(0));
    assert_eq!(scene.known.chapter_to_repeat(), None);
}

#[test]
fn a_shard_that_was_trained_and_not_handed_on_is_taken_up_at_the_chapters_end() {
    let refreshed = RunPlan { refreshed: true, ..plan() };
    let shards = [ShardId(0), ShardId(1), ShardId(2)];
    for (plan, entries) in [(plan(), [10, 10, 10]), (refreshed, [20, 10, 10])] {
        let mut scene = at(plan, &[10]);
        scene.learn(A, [checkpoint(0, 20), checkpoint(2, 20)]);
        assert_eq!(
            shards.map(|shard| scene.known.entry_step(shard, 1)),
            entries,
            "the top has no reader"
        );
    }
}

#[test]
fn a_branch_needs_a_table_and_the_checkpoints_from_its_shard_up() {
    let mut scene = at(with_feedback(plan()), &[]);
    scene.work([branch_job(0, 0, 0)]);
    assert!(scene.known.branch_needs().is_empty(), "nothing is before the first chapter");
    scene.work([branch_job(2, 0, 20), branch_job(3, 1, 30)]);
    let needs: Vec<_> =
        scene.known.branch_needs().iter().map(|(shard, step)| (shard.0, *step)).collect();
    assert_eq!(needs, [(2, 10), (0, 20), (1, 20), (2, 20), (1, 30), (2, 30)]);
    scene.work([job(1, 20)]);
    assert!(scene.known.branch_needs().is_empty());
}

#[test]
fn a_peer_at_the_top_layer_prefetches_the_next_free_chapter() {
    let needs = |scene: &Scene| -> Vec<_> {
        scene.known.needs_ahead().iter().map(|(shard, step)| (shard.0, *step)).collect()
    };
    let mut scene = at(by_chapter(RunPlan::example(&[2, 1], 40, 10)), &[]);
    assert!(needs(&scene).is_empty());
    let lease = |chapter, owner| chapter_lease(&plan(), chapter, 1, owner);
    scene.meet(A, heartbeat());
    scene.lease(&[lease(0, ME), lease(1, A)]);
    scene.work([branch_job(0, 1, 5)]);
    assert!(needs(&scene).is_empty(), "it is at a lower layer");
    scene.work([branch_job(0, 2, 5)]);
    assert_eq!(needs(&scene), [(0, 20), (1, 20)]);
    scene.lease(&[lease(2, A), lease(3, A)]);
    assert!(needs(&scene).is_empty(), "none is free");
}

#[test]
fn on_private_data_nobody_looks_ahead() {
    let mut scene = at(private(chain(2, 40, 10)), &[]);
    scene.lease(&[chapter_lease(&plan(), 0, 1, ME)]);
    scene.work([branch_job(0, 1, 5)]);
    assert!(scene.known.needs_ahead().is_empty());
}

#[test]
fn the_owner_of_a_chapter_takes_its_starts() {
    let mut scene = at(plan(), &[]);
    scene.meet(A, heartbeat());
    scene.lease(&[chapter_lease(&plan(), 1, 1, A)]);
    let owners = [10, 15, 20].map(|step| scene.known.next_owners_at(step));
    assert_eq!(owners, [[A].into(), [].into(), [].into()]);
    scene.known.depart(A);
    assert!(scene.known.next_owners_at(10).is_empty());
    let mut shards = Scene::with(Role::Worker, chain(2, 40, 10), crate::Config::default());
    shards.lease(&[shard_lease(0, 1, A, 0)]);
    assert!(shards.known.next_owners_at(0).is_empty());
}

/// Six chapters of three shards, each cut into two branches.
fn cut() -> RunPlan {
    merged(chain(3, 60, 10), 2)
}

fn branch(chapter: u64, branch: u16) -> Task {
    Task::Branch { chapter, branch }
}

/// The job of an own branch that is at `shard` and waits for the checkpoint to start from.
fn waiting(task: (u64, u16), shard: u16) -> JobStatus {
    let phase = Phase::NeedsCheckpoint;
    let done = cut().branch_steps(task.0, task.1).start;
    JobStatus { task: branch(task.0, task.1), phase, ..branch_job(task.0, shard, done) }
}

#[test]
fn the_branches_of_a_chapter_are_taken_one_by_one_and_not_when_they_are_done() {
    let mut scene = at(cut(), &[]);
    scene.meet(A, heartbeat());
    assert_eq!(scene.known.takeable(), [branch(0, 0), branch(0, 1)]);
    scene.lease(&[branch_lease(&cut(), (0, 0), 1, A)]);
    assert_eq!(scene.known.takeable(), [branch(0, 1)]);
    scene.learn(A, [checkpoint(0, 10)]);
    assert_eq!(scene.known.takeable(), [branch(0, 1), branch(1, 0), branch(1, 1)]);
    scene.learn_changes(A, [0, 1, 2].map(|shard| change(0, shard, Some(1))));
    assert_eq!(scene.known.takeable(), [branch(1, 0), branch(1, 1)]);
    scene.known.depart(A);
    assert_eq!(scene.known.takeable(), [branch(0, 0), branch(1, 0), branch(1, 1)]);
}

#[test]
fn a_finished_branch_leaves_its_owner_free() {
    let mut scene = at(cut(), &[]);
    scene.meet(A, heartbeat());
    scene.lease(&[branch_lease(&cut(), (0, 1), 1, A)]);
    let open = scene.known.open_chapters();
    assert!(scene.known.has_branch(A, &open));
    scene.learn_changes(A, [0, 1, 2].map(|shard| change(0, shard, Some(1))));
    assert!(!scene.known.has_branch(A, &open));
}

#[test]
fn a_lease_on_an_unknown_branch_is_refused() {
    let mut scene = at(cut(), &[]);
    let plan = RunPlan { branches: 9, ..cut() };
    for (task, accepted) in [((0, 1), true), ((5, 1), true), ((0, 2), false), ((6, 0), false)] {
        scene.lease(&[branch_lease(&plan, task, 1, A)]);
        let owner = scene.known.leases().owner(branch(task.0, task.1));
        assert_eq!(owner.is_some(), accepted, "{task:?}");
    }
}

#[test]
fn a_peer_is_blocked_when_all_its_jobs_lack_their_inputs() {
    let mut scene = at(cut(), &[]);
    let first = waiting((0, 0), 1);
    for (jobs, blocked) in [
        (vec![waiting((1, 0), 0)], true),
        (vec![waiting((1, 0), 0), waiting((1, 1), 2)], true),
        (vec![first, waiting((1, 0), 0)], false),
        (vec![JobStatus { phase: Phase::Ready, ..waiting((1, 0), 0) }], false),
        (vec![JobStatus { phase: Phase::Loading(Some(10)), ..waiting((1, 0), 0) }], false),
        (vec![job(1, 20)], false),
    ] {
        scene.work(jobs.clone());
        assert_eq!(scene.known.is_blocked(), blocked, "{jobs:?}");
    }
    scene.work([waiting((1, 0), 0)]);
    scene.learn(A, [checkpoint(0, 10)]);
    assert!(!scene.known.is_blocked(), "it is on its way");
    let mut unmerged = at(plan(), &[]);
    unmerged.work([waiting((1, 0), 0)]);
    assert!(!unmerged.known.is_blocked());
}

#[test]
fn a_shard_that_is_merged_is_taken_up_at_its_chapters_start_by_all_branches() {
    let mut scene = at(RunPlan { refreshed: true, ..cut() }, &[10]);
    scene.learn(A, [checkpoint(0, 20)]);
    assert_eq!(scene.known.entry_step(ShardId(0), 1), 10);
    scene.work([waiting((1, 1), 1)]);
    let needs: Vec<_> =
        scene.known.branch_needs().iter().map(|(shard, step)| (shard.0, *step)).collect();
    assert_eq!(needs, [(1, 10), (2, 10)]);
}

#[test]
fn the_owners_of_all_branches_take_the_starts() {
    let mut scene = at(cut(), &[]);
    scene.meet_all(&[A, B]);
    scene.lease(&[branch_lease(&cut(), (1, 1), 1, A)]);
    let owners = [5, 10, 15].map(|step| scene.known.next_owners_at(step));
    assert_eq!(owners, [[].into(), [A].into(), [].into()]);
    scene.lease(&[branch_lease(&cut(), (1, 0), 1, B)]);
    assert_eq!(scene.known.next_owners_at(10), [A, B].into());
    scene.known.depart(B);
    assert_eq!(scene.known.next_owners_at(10), [A].into());
}

#[test]
fn a_peer_at_the_top_layer_prefetches_for_the_next_free_branch() {
    let mut scene = at(cut(), &[10]);
    scene.meet(A, heartbeat());
    let lease = |chapter, branch, owner| branch_lease(&cut(), (chapter, branch), 1, owner);
    scene.lease(&[lease(1, 0, ME), lease(1, 1, A), lease(2, 0, A)]);
    scene.work([waiting((1, 0), 2)]);
    assert_eq!(scene.known.needs_ahead(), [(ShardId(0), 20)]);
    scene.lease(&[lease(2, 1, A)]);
    assert_eq!(scene.known.needs_ahead(), [(ShardId(0), 30)]);
}

#[test]
fn a_peer_is_blocked_while_the_table_that_it_reads_does_not_exist() {
    let mut scene = at(RunPlan { feedback: true, ..cut() }, &[]);
    let begins = JobStatus { phase: Phase::Ready, ..waiting((2, 1), 0) };
    let has_begun = JobStatus { done: 26, next: 26, ..begins };
    let asked = JobStatus { next: 26, ..begins };
    let above = JobStatus { shard: ShardId(1), ..begins };
    for (job, blocked) in [(begins, true), (has_begun, false), (asked, false), (above, false)] {
        scene.work([job]);
        assert_eq!(scene.known.is_blocked(), blocked, "{job:?}");
    }
    scene.work([begins]);
    scene.learn(A, [checkpoint(2, 10)]);
    assert!(!scene.known.is_blocked(), "it is on its way");
}
