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
    gate.set_urgent(Activity::Scoring, true);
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

/// The milliseconds of a score, an audit and the training, whose turns take 1, 250 and 1 ms, within a minute.
fn shares(urgent: [bool; 2], is_trainer_idle: bool) -> [u64; 3] {
    let lanes = urgent.map(|is_urgent| Lane { jobs: 1, is_urgent, ..Lane::default() });
    let mut turns = Turns { lanes, is_trainer_idle, ..Turns::default() };
    let mut spent = [0; 3];
    while spent.iter().sum::<u64>() < 60_000 {
        let next = turns.next();
        let ms = if next == Some(1) { 250 } else { 1 };
        match next {
            Some(lane) => turns.charge(lane, Duration::from_millis(ms)),
            None => turns.owed -= turns.owed.min(Duration::from_millis(ms)),
        }
        spent[next.unwrap_or(2)] += ms;
    }
    spent
}

#[test]
fn side_work_gets_idle_time_and_half_of_all_time_if_it_is_urgent() {
    assert_eq!(shares([false, false], false), [0, 0, 60_000]);
    assert_eq!(shares([true, false], false), [30_000, 0, 30_000]);
    assert_eq!(shares([false, true], true), [0, 60_000, 0]);
}

#[test]
fn long_turns_of_an_audit_do_not_starve_a_score() {
    assert_eq!(shares([false, false], true), [30_000, 30_000, 0]);
    assert_eq!(shares([true, true], false), [15_000, 15_000, 30_000]);
}
