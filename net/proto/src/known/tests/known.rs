//! Tests of leases, membership, speeds and versions.

use super::Known;
use crate::outbox::Outbox;
use crate::testing::*;
use crate::{
    Config, Heartbeat, Lease, MAX_MEMBERS, NodeId, Notice, Output, Role, RunPlan, ShardId, Task,
    Term, Time,
};

const S0: ShardId = ShardId(0);

fn scene() -> Scene {
    Scene::new(chain(2, 40, 10))
}

#[test]
fn a_lease_on_an_unknown_task_is_refused() {
    let shards = chain(2, 40, 10);
    let chapters = by_chapter(chain(2, 40, 10));
    let lease = |task| Lease { task, term: Term(1), owner: A, from: 0 };
    let shard = Task::Shard(S0);
    let chapter = Task::chapter(3);
    let branch = Task::Branch { chapter: 0, branch: 1 };
    let cases = [
        (&shards, shard, true),
        (&shards, Task::Shard(ShardId(2)), false),
        (&shards, chapter, false),
        (&chapters, chapter, true),
        (&chapters, Task::chapter(4), false),
        (&chapters, branch, false),
        (&chapters, shard, false),
    ];
    for (plan, task, wins) in cases {
        let mut scene = Scene::new(plan.clone());
        assert_eq!(scene.known.merge_lease(lease(task), A, &mut scene.out), wins, "{task:?}");
        assert_eq!(scene.known.leases().owner(task), wins.then_some(A));
    }
}

#[test]
fn the_higher_term_wins_and_then_the_smaller_peer() {
    let leases = [(1, B), (2, C), (2, B), (1, ME)].map(|(term, by)| shard_lease(0, term, by, 0));
    for first in 0..leases.len() {
        let mut scene = scene();
        for next in 0..leases.len() {
            scene.lease(&[leases[(first + next) % leases.len()]]);
        }
        assert_eq!(scene.known.owner(S0), Some(B));
        assert!(scene.outputs().contains(&Output::Notify(Notice::Owner(leases[2]))));
    }
}

#[test]
fn an_owner_known_by_hearsay_gets_time_to_be_heard() {
    let mut scene = scene();
    scene.lease(&[shard_lease(0, 1, A, 0), shard_lease(1, 1, ME, 0)]);
    assert!(scene.known.members().contains(A) && !scene.known.members().contains(ME));
    assert_eq!(scene.known.workers().count(), 0, "it said nothing of itself");
    scene.wait(scene.known.config().silent_ms);
    assert_eq!(scene.known.expire(), [(A, Role::Worker)]);
}

#[test]
fn a_lease_sets_the_position_of_its_shard() {
    let mut scene = scene();
    scene.lease(&[shard_lease(0, 1, A, 20)]);
    assert_eq!(scene.known.position(S0), 20);
    scene.lease(&[shard_lease(0, 2, B, 10)]);
    assert_eq!(scene.known.position(S0), 10, "the shard went back");
    scene.lease(&[shard_lease(0, 1, C, 30)]);
    assert_eq!(scene.known.position(S0), 10, "that one does not stand");
    scene.lease(&[shard_lease(0, 3, C, u64::MAX)]);
    assert_eq!(scene.known.position(S0), 40);
}

#[test]
fn the_owner_of_the_feedback_shard_is_not_reported() {
    let mut scene = Scene::new(with_feedback(chain(3, 40, 10)));
    scene.lease(&[shard_lease(2, 1, A, 0)]);
    assert!(scene.outputs().is_empty() && scene.known.owner(ShardId(2)) == Some(A));
    scene.lease(&[shard_lease(1, 1, A, 0)]);
    assert_eq!(scene.outputs(), [Output::Notify(Notice::Owner(shard_lease(1, 1, A, 0)))]);
}

#[test]
fn chapters_that_are_over_are_forgotten_at_the_next_look() {
    let plan = by_chapter(chain(1, 40, 10));
    let mut scene = Scene::new(plan.clone());
    for chapter in 0..4 {
        scene.lease(&[chapter_lease(&plan, chapter, 1, A)]);
    }
    scene.learn(A, [checkpoint(0, 30)]);
    scene.update();
    let left: Vec<Task> = scene.known.leases().iter().map(|lease| lease.task).collect();
    assert_eq!(left, [Task::chapter(2), Task::chapter(3)], "the next may follow from the last");
}

#[test]
fn a_speed_is_announced_when_it_is_new_or_changes_much() {
    let mut scene = Scene::new(chain(2, 40, 10));
    let version = scene.known.version();
    for (speed, told) in [(9, 10), (11, 10), (12, 12), (13, 12), (14, 14), (7, 7), (0, 0)] {
        assert!(!scene.known.set_speed(speed), "nobody waits for it");
        assert_eq!(scene.known.heartbeat(1).speed, told);
    }
    assert!(scene.known.set_speed(100), "others may wait for the first one");
    assert_ne!(scene.known.version(), version);
}

#[test]
fn the_version_follows_members_leases_and_speeds() {
    let mut scene = scene();
    scene.meet(A, heartbeat());
    let mut changes = |change: &dyn Fn(&mut Scene)| {
        let before = scene.known.version();
        change(&mut scene);
        scene.known.version() != before
    };
    assert!(!changes(&|scene| scene.meet(A, heartbeat())), "it says nothing new");
    let progress = Heartbeat { progress: vec![(S0, 3)], complete: true, ..heartbeat() };
    assert!(!changes(&|scene| scene.meet(A, progress.clone())));
    assert!(changes(&|scene| scene.meet(A, Heartbeat { speed: 99, ..heartbeat() })));
    assert!(changes(&|scene| scene.meet(A, Heartbeat { leaving: true, ..heartbeat() })));
    assert!(changes(&|scene| scene.meet(A, Heartbeat { avoids: vec![B], ..heartbeat() })));
    assert!(changes(&|scene| scene.meet(A, Heartbeat { role: Role::Observer, ..heartbeat() })));
    assert!(changes(&|scene| scene.lease(&[shard_lease(0, 2, A, 0)])));
    assert!(!changes(&|scene| scene.lease(&[shard_lease(0, 1, B, 0)])), "it does not stand");
    assert!(changes(&|scene| scene.known.leave()));
    assert!(changes(&|scene| _ = scene.known.depart(A)));
    assert!(changes(&|scene| scene.meet(C, heartbeat())));
    assert!(changes(&|scene| {
        scene.wait(scene.known.config().silent_ms);
        scene.known.expire();
    }));
}

#[test]
fn a_worker_that_is_not_to_go_takes_work_once_it_has_listened() {
    let config = Config::default();
    let mut scene = scene();
    scene.at(config.listen_ms - 1);
    assert!(scene.known.only_listens());
    scene.at(config.listen_ms);
    assert!(!scene.known.only_listens() && scene.known.takes_work());
    assert_eq!(scene.known.age_ms(), config.listen_ms);
    scene.known.leave();
    assert!(!scene.known.takes_work() && scene.known.is_leaving());
    for role in [Role::Observer, Role::Onlooker] {
        let other = Scene::with(role, chain(2, 40, 10), config.clone());
        assert!(!other.known.takes_work() && other.known.role() == role);
    }
}

#[test]
fn stale_requests_of_other_peers_are_ignored() {
    let mut scene = scene();
    assert!(!scene.known.is_new_request(A, 1), "it is not here");
    scene.meet(A, heartbeat());
    let asked = [3, 3, 2, 4].map(|seq| scene.known.is_new_request(A, seq));
    assert_eq!(asked, [true, false, false, true]);
    assert!(scene.known.is_new_request(ME, 1) && scene.known.is_new_request(ME, 1));
}

#[test]
fn a_peer_returns_after_silence_but_not_after_a_goodbye() {
    let mut scene = scene();
    scene.meet_all(&[A, B]);
    scene.learn(A, [checkpoint(0, 10)]);
    assert_eq!(scene.known.depart(A), Some(Role::Worker));
    scene.known.forget_peer(A);
    assert!(scene.known.checkpoints().latest(S0).is_none());
    assert!(!scene.known.admit(A));
    scene.known.disconnected(B);
    scene.wait(scene.known.config().disconnected_ms);
    assert_eq!(scene.known.expire(), [(B, Role::Worker)]);
    assert!(scene.known.admit(B));
}

#[test]
fn more_peers_than_can_be_remembered_are_not_heard() {
    let mut scene = scene();
    let peer = |number: u16| {
        let mut id = [9; 32];
        id[..2].copy_from_slice(&number.to_be_bytes());
        NodeId(id)
    };
    for number in 0..MAX_MEMBERS as u16 {
        assert!(scene.known.admit(peer(number)));
    }
    assert!(!scene.known.admit(A) && scene.known.admit(peer(7)));
    for number in 0..2 * MAX_MEMBERS as u16 {
        scene.known.depart(peer(number));
    }
    assert!(scene.known.admit(A) && scene.known.admit(peer(0)), "the oldest goodbye is forgotten");
}

#[test]
fn a_plan_without_the_shard_answers_nothing_of_it() {
    let scene = Scene::new(RunPlan::example(&[1], 40, 10));
    let unknown = ShardId(7);
    assert_eq!((scene.known.start(unknown), scene.known.owner(unknown)), (0, None));
    assert_eq!((scene.known.position(unknown), scene.known.first_table()), (0, 0));
}

#[test]
fn an_unanswered_speed_test_delays_the_start_by_one_more_listening_period() {
    let config = Config::default();
    let period = config.listen_ms;
    let mut known = Known::new(ME, Role::Worker, chain(1, 40, 10), config, Time(0));
    known.publish_link_test(true);
    known.set_now(Time(period));
    assert!(known.only_listens());
    known.set_now(Time(2 * period));
    assert!(!known.only_listens());
}

#[test]
fn a_heartbeat_that_an_announcement_has_overtaken_does_not_retract_it() {
    let mut scene = Scene::new(merged(chain(1, 40, 10), 2));
    scene.meet_all(&[A]);
    scene.learn_changes(A, [change(0, 0, Some(0))]);
    scene.known.note_announcement(A);
    let mut is_done_after = |ms| {
        scene.wait(ms);
        scene.known.learn_status(A, heartbeat(), &mut Outbox::new(ME));
        scene.known.is_done(Task::chapter(0))
    };
    assert!(is_done_after(1));
    assert!(!is_done_after(500));
}
