//! Tests of the turns of training, scores and audits.

use std::{
    sync::{
        atomic::{AtomicBool, Ordering::SeqCst},
        mpsc,
    },
    thread,
};

use super::*;

/// Takes `turns` scoring turns back to back.
fn score(gate: &ComputeGate, turns: u32, each: impl Fn()) {
    let scorer = gate.scorer(Activity::Scoring);
    for _ in 0..turns {
        scorer.turn();
        each();
    }
}

#[test]
fn only_one_computes_at_a_time() {
    let gate = ComputeGate::new(Pool::new(1));
    let busy = AtomicBool::new(false);
    let alone = || {
        assert!(!busy.swap(true, SeqCst));
        thread::yield_now();
        busy.store(false, SeqCst);
    };
    thread::scope(|scope| {
        (0..2).for_each(|_| drop(scope.spawn(|| score(&gate, 200, alone))));
        (0..2_000).for_each(|_| gate.train(alone));
        gate.leave();
    });
}

#[test]
fn scoring_proceeds_while_training_is_idle() {
    let gate = ComputeGate::new(Pool::new(1));
    let (sender, receiver) = mpsc::sync_channel(1);
    thread::scope(|scope| {
        scope.spawn(|| {
            score(&gate, 50, || ());
            sender.send(()).unwrap();
        });
        gate.idle(|| receiver.recv()).unwrap();
    });
}

#[test]
fn benchmarks_take_no_time_from_a_score_or_from_the_user() {
    let gate = ComputeGate::new(Pool::new(1));
    gate.leave();
    score(&gate, 2, || assert!(!gate.may_benchmark()));
    assert!(gate.may_benchmark());
    gate.pause(true);
    assert!(!gate.may_benchmark());
}

/// One-second scoring turns granted during `training` seconds of training.
fn turns_next_to(training: u32, is_urgent: bool) -> u32 {
    let mut turns = Turns { is_urgent, ..Turns::default() };
    let mut count = 0;
    for _ in 0..training {
        if turns.wait(0.0) <= 0.0 {
            turns.scored(Activity::Scoring, 1.0);
            count += 1;
        }
        turns.trained(1.0);
    }
    count
}

#[test]
fn scoring_gets_a_small_part_unless_others_wait_for_it() {
    assert_eq!((turns_next_to(800, false), turns_next_to(800, true)), (100, 800));
    let mut turns = Turns::default();
    turns.scored(Activity::Scoring, 0.5);
    turns.idled(0.2);
    assert!(turns.wait(0.2) > 0.0 && turns.wait(0.3) <= 1e-9);
    turns.idled(1_000.0);
    turns.scored(Activity::Scoring, MAX_CREDIT + 0.01);
    assert!(turns.wait(0.0) > 0.0, "time that was not taken long ago is lost");
}

#[test]
fn an_audit_that_yields_earns_only_idle_time_and_starves_no_score() {
    let mut turns = Turns { audits: 1, audit_yields: true, ..Turns::default() };
    turns.scored(Activity::Checking, 1.0);
    turns.trained(1_000.0);
    assert!(turns.wait(0.9) > 0.0 && turns.wait(1.0) <= 0.0);
    turns.scores = 1;
    turns.trained(8.0);
    assert!(turns.wait(0.0) <= 0.0);
}

#[test]
fn long_turns_of_an_audit_do_not_starve_a_score() {
    let mut turns = Turns { scores: 1, audits: 1, ..Turns::default() };
    let mut spent = [0.0; 2];
    let both = [(Activity::Checking, 0.25), (Activity::Scoring, 0.001)];
    while spent[1] < 10.0 {
        let (activity, seconds) =
            both.into_iter().find(|(activity, _)| turns.is_next(*activity)).unwrap();
        turns.scored(activity, seconds);
        spent[usize::from(activity == Activity::Checking)] += seconds;
    }
    assert!(spent[0] > 9.7 && spent[0] < 10.3, "{spent:?}");
    turns.scored(Activity::Scoring, 1.0);
    turns.audit_yields = true;
    assert!(turns.is_next(Activity::Scoring) && !turns.is_next(Activity::Checking));
    turns.scores = 0;
    assert!(turns.is_next(Activity::Checking), "alone, it has every turn");
}
