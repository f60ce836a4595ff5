//! Paused nodes: they begin no work, keep their blobs, and resume later.

use ffp2p_proto::sim::{Fault, Scenario, When};

use crate::support::seeds::drawn;
use crate::support::{all_return, any_fault, draws, each};

#[test]
fn paused_nodes_resume() {
    each("paused_nodes_resume", 200, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(1, 5);
        let mut scenario = drawn(seed, workers as usize);
        for _ in 0..rng.between(1, 4) {
            let machine = rng.below(workers) as usize;
            let begin = rng.between(20, 900);
            let length = rng.below(20_000);
            // A lone node makes no progress until it resumes.
            scenario = scenario
                .then(When::Done(begin), Fault::Pause(machine))
                .then(When::After(length), Fault::Resume(machine));
        }
        scenario
    });
}

/// The others do its work, and it gets the model from them.
#[test]
fn one_pauses_for_ever() {
    each("one_pauses_for_ever", 100, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(2, 5);
        let scenario = drawn(seed, workers as usize);
        let machine = rng.below(workers) as usize;
        scenario.then(When::Done(rng.below(900)), Fault::Pause(machine))
    });
}

/// No checkpoint is lost, and the first node to resume gets the shards.
#[test]
fn all_pause_at_once() {
    let runs = each("all_pause_at_once", 100, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(1, 5) as usize;
        let mut plan = drawn(seed, 1).plan;
        plan.chapter_steps = plan.chapter_steps.max(3).min(plan.epoch_steps);
        let mut scenario = Scenario::quiet(seed, plan, workers);
        scenario = scenario.then(When::Done(rng.between(100, 800)), Fault::Pause(0));
        for machine in 1..workers {
            scenario = scenario.then(When::After(rng.below(100)), Fault::Pause(machine));
        }
        scenario = scenario.then(When::After(60_000), Fault::Resume(workers - 1));
        for machine in 0..workers - 1 {
            scenario = scenario.then(When::After(rng.below(9_000)), Fault::Resume(machine));
        }
        scenario
    });
    runs.repeat_at_most(|report| report.steps / 2);
}

/// Among everything else that can happen.
#[test]
fn pauses_and_other_faults() {
    each("pauses_and_other_faults", 100, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(2, 5);
        let mut scenario = drawn(seed, workers as usize);
        for _ in 0..rng.between(1, 4) {
            let machine = rng.below(workers) as usize;
            let pause = When::After(rng.below(4_000));
            scenario = any_fault(scenario.then(pause, Fault::Pause(machine)), rng);
            if rng.hit(700) {
                scenario = scenario.then(When::After(rng.below(9_000)), Fault::Resume(machine));
            }
        }
        let goes_on =
            |scenario: Scenario, machine| scenario.then(When::After(0), Fault::Resume(machine));
        (0..scenario.machines.len()).fold(all_return(scenario, rng), goes_on)
    });
}
