//! Tests of who takes the next branch.

use super::*;
use crate::known::own::{ChecksView, JobStatus, Phase};
use crate::message::{Piece, SideWork};
use crate::placement::branch_pace::in_turn;
use crate::testing::*;
use crate::{Config, Heartbeat, Output, Role, RunPlan};

/// Four chapters of two shards; the first shard is trained to the end of the second chapter.
fn plan() -> RunPlan {
    by_chapter(chain(2, 40, 10))
}

fn scene(plan: RunPlan) -> Scene {
    let mut scene = Scene::new(plan);
    scene.hold([checkpoint(0, 10), checkpoint(0, 20)]);
    scene
}

fn of_speed(speed: u64) -> Heartbeat {
    Heartbeat { speed, ..heartbeat() }
}

/// The branches that this peer takes now.
fn takes(order: &mut BranchClaims, scene: &mut Scene) -> Vec<Lease> {
    scene.update();
    scene.outputs();
    order.settle(&scene.known, &mut scene.out);
    let (outputs, signals) = scene.drain();
    let Some(Signal::Leases(leases)) = signals.into_iter().next() else {
        assert!(outputs.is_empty());
        return Vec::new();
    };
    assert_eq!(outputs, [Output::Broadcast(Message::Leases(leases.clone()))]);
    leases
}

fn taken(scene: &mut Scene) -> Vec<Task> {
    takes(&mut BranchClaims::default(), scene).iter().map(|lease| lease.task).collect()
}

fn worth(speeds: &[u64], shards: usize) -> usize {
    let candidate = |(n, &speed)| Candidate { id: NodeId([n as u8; 32]), speed };
    let candidates: Vec<Candidate> = speeds.iter().enumerate().map(candidate).collect();
    in_turn(&vec![10; shards], &candidates)
}

#[test]
fn a_peer_that_would_delay_others_takes_no_chapter() {
    assert_eq!(worth(&[], 8), 0);
    assert_eq!(worth(&[1], 8), 1);
    assert_eq!(worth(&[100, 100, 100, 100], 8), 4);
    assert_eq!(worth(&[100, 95, 85, 80], 8), 4);
    assert_eq!(worth(&[100, 60, 60, 60], 8), 4);
    assert_eq!(worth(&[100, 100, 50, 25], 8), 2);
    assert_eq!(worth(&[100, 100, 100, 25], 4), 3);
    assert_eq!(worth(&[0, 0], 4), 2);
}

#[test]
fn there_are_no_more_than_shards() {
    assert_eq!(worth(&[100; 6], 4), 4);
}

#[test]
fn the_fastest_free_peer_takes_the_lowest_free_chapter() {
    let mut scene = scene(plan());
    assert_eq!(taken(&mut scene), [Task::chapter(0)]);
    scene.meet(A, of_speed(SPEED - 1));
    assert_eq!(taken(&mut scene), [Task::chapter(0)]);
    scene.meet(A, of_speed(SPEED + 1));
    assert_eq!(taken(&mut scene), [Task::chapter(1)], "A is named for the first");
    scene.lease(&[chapter_lease(&plan(), 0, 1, A)]);
    let taken = takes(&mut BranchClaims::default(), &mut scene);
    assert_eq!(taken, [chapter_lease(&plan(), 1, 1, ME)]);
}

#[test]
fn a_chapter_whose_owner_is_gone_is_taken_with_the_next_term() {
    let mut scene = scene(plan());
    scene.meet(A, heartbeat());
    scene.lease(&[chapter_lease(&plan(), 0, 5, A), chapter_lease(&plan(), 1, 1, ME)]);
    scene.work([branch_job(1, 0, 12)]);
    assert!(taken(&mut scene).is_empty());
    scene.known.depart(A);
    let taken = takes(&mut BranchClaims::default(), &mut scene);
    assert_eq!(taken, [chapter_lease(&plan(), 0, 6, ME)], "it is ahead, and waits for it");
}

#[test]
fn only_the_furthest_peer_takes_a_second_chapter() {
    let mut scene = scene(plan());
    scene.meet(A, heartbeat());
    scene.hold([checkpoint(0, 30)]);
    scene.lease(&[chapter_lease(&plan(), 2, 1, A), chapter_lease(&plan(), 1, 1, ME)]);
    scene.work([branch_job(1, 0, 12)]);
    assert!(taken(&mut scene).is_empty(), "A does it");
    scene.known.depart(A);
    scene.meet(B, heartbeat());
    assert!(taken(&mut scene).is_empty(), "B is free");
}

#[test]
fn listening_observing_and_leaving_peers_take_no_chapter() {
    let mut listener = scene(plan());
    listener.at(listener.known.config().listen_ms - 1);
    assert!(taken(&mut listener).is_empty());
    let mut leaver = scene(plan());
    leaver.known.leave();
    assert!(taken(&mut leaver).is_empty());
    let mut observer = Scene::with(Role::Observer, plan(), Config::default());
    assert!(taken(&mut observer).is_empty());
}

#[test]
fn a_peer_that_misses_its_turn_is_skipped_until_it_takes_a_chapter() {
    let mut scene = scene(plan());
    let mut order = BranchClaims::default();
    let silent_ms = scene.known.config().silent_ms;
    let tasks = |order: &mut BranchClaims, scene: &mut Scene, ms| {
        scene.wait(ms);
        scene.hear(A, of_speed(SPEED + 1));
        takes(order, scene).iter().map(|lease| lease.task).collect::<Vec<_>>()
    };
    scene.meet(A, of_speed(SPEED + 1));
    assert_eq!(tasks(&mut order, &mut scene, 0), [Task::chapter(1)], "A is named for the first");
    assert_eq!(tasks(&mut order, &mut scene, silent_ms - 1), [Task::chapter(1)]);
    assert_eq!(tasks(&mut order, &mut scene, 1), [Task::chapter(0)], "A has had its turn");
    assert_eq!(tasks(&mut order, &mut scene, 0), [Task::chapter(0)]);
    scene.lease(&[chapter_lease(&plan(), 0, 1, A)]);
    scene.known.depart(B);
    assert_eq!(tasks(&mut order, &mut scene, 0), [Task::chapter(1)], "it works after all");
}

#[test]
fn a_lease_far_ahead_does_not_excuse_a_peer_from_its_turn() {
    let plan = merged(chain(2, 400, 10), 2);
    let mut scene = Scene::new(plan.clone());
    let mut order = BranchClaims::default();
    scene.meet(A, of_speed(100 * SPEED));
    scene.lease(&[chapter_lease(&plan, 39, 1, A)]);
    assert_eq!(takes(&mut order, &mut scene), []);
    scene.wait(scene.known.config().silent_ms);
    scene.hear(A, of_speed(100 * SPEED));
    assert_eq!(takes(&mut order, &mut scene).len(), 1);
}

#[test]
fn federated_chapters_rotate_regardless_of_speed() {
    let private = || private(plan());
    let mut scene = scene(private());
    scene.meet(A, of_speed(100 * SPEED));
    scene.meet(B, heartbeat());
    assert_eq!(taken(&mut scene), [Task::chapter(0)], "the smallest begins");
    scene.lease(&[chapter_lease(&private(), 0, 1, B)]);
    assert_eq!(taken(&mut scene), [Task::chapter(1)], "after the last comes the first");
    scene.lease(&[chapter_lease(&private(), 0, 2, ME)]);
    scene.work([branch_job(0, 0, 4)]);
    assert!(taken(&mut scene).is_empty(), "A comes after this peer");
}

#[test]
fn on_private_data_a_peer_that_left_is_passed_over() {
    let private = || private(plan());
    let mut scene = scene(private());
    scene.meet_all(&[A, B]);
    scene.lease(&[chapter_lease(&private(), 0, 1, A)]);
    assert!(taken(&mut scene).is_empty(), "B comes after A");
    scene.known.depart(B);
    assert_eq!(taken(&mut scene), [Task::chapter(1)]);
}

#[test]
fn how_many_peers_are_worth_having_depends_on_whether_they_merge() {
    let candidate = |n, speed| Candidate { id: NodeId([n; 32]), speed };
    let candidates = [candidate(1, 100), candidate(2, 40)];
    let worth = |plan| Team::new(&Scene::new(plan).known, &candidates).members().len();
    assert_eq!(worth(by_chapter(chain(2, 40, 10))), 1);
    assert_eq!(worth(merged(chain(2, 40, 10), 4)), 2);
}

/// Six chapters of two shards, each cut into eight branches.
fn cut() -> RunPlan {
    merged(chain(2, 96, 16), 8)
}

fn branch(chapter: u64, branch: u16) -> Task {
    Task::Branch { chapter, branch }
}

/// The job of an own branch of the second chapter, at the second shard, which waits for its checkpoint.
fn waiting(number: u16) -> JobStatus {
    let phase = Phase::NeedsCheckpoint;
    JobStatus { task: branch(1, number), phase, ..branch_job(1, 1, 16) }
}

/// The slow A has all but `free` branches of the first chapter. ME has `own` blocked ones of the second.
fn waits(free: u16, own: u16) -> Scene {
    let mut scene = Scene::new(cut());
    scene.meet(A, of_speed(7));
    scene.hold([checkpoint(0, 16)]);
    let first = (0..8 - free).map(|number| branch_lease(&cut(), (0, number), 1, A));
    let second = (0..own).map(|number| branch_lease(&cut(), (1, number), 1, ME));
    scene.lease(&first.chain(second).collect::<Vec<_>>());
    scene.work((0..own).map(waiting));
    scene
}

#[test]
fn branches_go_to_the_fastest_free_peers() {
    let mut scene = Scene::new(cut());
    assert_eq!(taken(&mut scene), [branch(0, 0)]);
    scene.meet(A, of_speed(SPEED + 1));
    let taken_now = takes(&mut BranchClaims::default(), &mut scene);
    assert_eq!(taken_now, [branch_lease(&cut(), (0, 1), 1, ME)]);
    scene.lease(&[branch_lease(&cut(), (0, 0), 1, A), branch_lease(&cut(), (0, 1), 1, ME)]);
    scene.work([JobStatus { task: branch(0, 1), ..branch_job(0, 0, 3) }]);
    assert_eq!(taken(&mut scene), [], "it has one");
}

#[test]
fn a_peer_blocked_by_a_slower_one_takes_another_branch() {
    let mut scene = waits(0, 1);
    assert_eq!(taken(&mut scene), [branch(1, 1)]);
    scene.hear(A, of_speed(8));
    assert_eq!(taken(&mut scene), [], "it would only change the order");
    scene.hear(A, of_speed(7));
    scene.learn(A, [checkpoint(1, 16)]);
    assert_eq!(taken(&mut scene), [], "its input exists");
    let mut ready = waits(0, 1);
    ready.work([branch_job(1, 0, 16)]);
    assert_eq!(taken(&mut ready), [], "it has something to do");
}

#[test]
fn beyond_its_share_a_peer_takes_only_the_lowest_branches() {
    let beside = |mut scene: Scene| {
        scene.meet(B, of_speed(7));
        taken(&mut scene)
    };
    // Of the sixteen that can be in work, six are this peer's.
    assert_eq!(beside(waits(0, 5)), [branch(1, 6)], "B is free, and takes the one before");
    assert_eq!(beside(waits(0, 6)), []);
    assert_eq!(beside(waits(2, 6)), [branch(0, 7)]);
}

#[test]
fn blocked_peers_take_different_branches() {
    let mut scene = waits(3, 2);
    assert_eq!(taken(&mut scene), [branch(0, 5)]);
    let other = NodeId([0; 32]);
    scene.meet(other, heartbeat());
    scene.lease(&[branch_lease(&cut(), (1, 7), 1, other)]);
    assert_eq!(taken(&mut scene), [branch(0, 6)]);
}

#[test]
fn where_branches_are_merged_nobody_is_called_back_from_its_branch() {
    let mut scene = waits(1, 1);
    scene.work([branch_job(1, 0, 16)]);
    assert_eq!(taken(&mut scene), [], "it comes to the lowest when it waits for it");
}

#[test]
fn federated_branches_rotate_and_a_busy_peer_claims_later() {
    let plan = || private(cut());
    let mut scene = Scene::new(plan());
    assert_eq!(taken(&mut scene), [branch(0, 0)], "others may still come for the next ones");
    scene.meet_all(&[A, B]);
    scene.lease(&[branch_lease(&plan(), (0, 0), 1, A)]);
    assert_eq!(taken(&mut scene), [branch(0, 2)], "B comes after A");
    let leases =
        [(1, B), (2, ME)].map(|(branch, owner)| branch_lease(&plan(), (0, branch), 1, owner));
    scene.lease(&leases);
    scene.work([JobStatus { task: branch(0, 2), ..branch_job(0, 0, 3) }]);
    assert_eq!(taken(&mut scene), [], "it has one");
    scene.make_changes([0, 1].map(|shard| change(0, shard, Some(2))));
    assert_eq!(taken(&mut scene), [branch(0, 5)], "the two before are the others'");
}

#[test]
fn a_slow_peer_takes_part_only_if_the_lag_lets_others_work_ahead() {
    let candidates = [(ME, 100), (A, 100), (B, 55)].map(|(id, speed)| Candidate { id, speed });
    let plan = with_feedback(merged(RunPlan::example(&[3, 3, 3, 1], 400, 10), 1));
    let with = |extra_lag| {
        let scene = Scene::new(RunPlan { extra_lag, ..plan.clone() });
        Team::new(&scene.known, &candidates).members().len()
    };
    assert_eq!([0, 3].map(with), [2, 3]);
}

#[test]
fn a_blocked_peer_leaves_a_free_peer_its_branch() {
    let mut scene = waits(0, 1);
    scene.meet(B, heartbeat());
    assert_eq!(taken(&mut scene), [branch(1, 2)], "B takes the one before");
}

const LONG_CHECK: SideWork = SideWork { piece: Some(Piece::Audit), is_long: true };

#[test]
fn a_peer_with_a_long_side_task_takes_no_branch_unless_all_have_one() {
    let taken_beside = |side_work, is_long| {
        let mut scene = Scene::new(by_chapter(chain(5, 40, 10)));
        scene.meet(A, Heartbeat { side_work, ..of_speed(SPEED + 1) });
        scene.known.publish_checks(ChecksView { is_long, ..ChecksView::default() });
        taken(&mut scene)
    };
    assert_eq!(taken_beside(SideWork::default(), false), [], "A is faster");
    assert_eq!(taken_beside(scoring(1), false), [], "a short score fits its pauses");
    let long_score = SideWork { piece: Some(Piece::Score(1)), is_long: true };
    assert_eq!(taken_beside(long_score, false), [Task::chapter(0)]);
    assert_eq!(taken_beside(LONG_CHECK, false), [Task::chapter(0)]);
    assert_eq!(taken_beside(long_score, true), []);
}

#[test]
fn a_spare_peer_replaces_a_member_with_long_side_work_if_it_keeps_up() {
    let taken_beside = |side_work, speed| {
        let mut scene = Scene::new(merged(by_chapter(chain(1, 400, 10)), 2));
        scene.meet(A, Heartbeat { side_work, ..of_speed(speed) });
        scene.meet(B, of_speed(speed));
        taken(&mut scene)
    };
    assert_eq!(
        taken_beside(SideWork::default(), SPEED + 1),
        [],
        "two branches keep two peers busy"
    );
    assert_eq!(taken_beside(LONG_CHECK, SPEED + 1), [branch(0, 1)]);
    assert_eq!(taken_beside(LONG_CHECK, 2 * SPEED), []);
}
