//! Machines that compute wrongly. No peer ever gives out their model, and no sound machine is named in their place.

use ffp2p_proto::sim::{Fault, Scenario, When};
use ffp2p_proto::{AUDIT_ALL, Placement};

use crate::byzantine::audited;
use crate::support::seeds::drawn;
use crate::support::{Runs, all_return, any_fault, draws, each};

/// A drawn run on shared data, with this many workers. Machine 0 gets `per_mille` of its results wrong.
fn with_faulty(seed: u64, workers: u64, per_mille: u64) -> Scenario {
    let mut scenario = drawn(seed, workers as usize);
    if scenario.plan.is_private() {
        scenario.plan.placement = Placement::AllLayers;
    }
    scenario.machines[0].errs = per_mille;
    scenario
}

/// In a single run, the faulty machine may get no work that it could spoil.
fn assert_named_in_some_run(runs: &Runs) {
    assert!(!runs.is_sample() || runs.sum(|report| u64::from(report.faulty.contains(&0))) > 0);
}

#[test]
fn a_machine_that_is_always_wrong_is_named() {
    let runs = each("a_machine_that_is_always_wrong_is_named", 100, |seed| {
        let mut scenario = with_faulty(seed, draws(seed).between(2, 5), 1_000);
        // It starts alone, so that it is sure to train.
        scenario.schedule[1].0 = When::Done(1);
        scenario.machines[0].speed = 240;
        scenario
    });
    runs.check("only it is named", |_, report| report.faulty.iter().all(|machine| *machine == 0));
    assert_named_in_some_run(&runs);
}

#[test]
fn a_machine_that_fails_midway_is_found() {
    let runs = each("a_machine_that_fails_midway_is_found", 100, |seed| {
        let mut scenario = with_faulty(seed, draws(seed).between(2, 5), 1_000);
        scenario.machines[0].errs_from = scenario.plan.chapters() / 2;
        scenario.config.exit_when_done = seed % 3 == 0;
        scenario
    });
    assert_named_in_some_run(&runs);
}

#[test]
fn one_wrong_result_in_ten_is_found_where_all_is_checked() {
    let runs = each("one_wrong_result_in_ten_is_found_where_all_is_checked", 100, |seed| {
        audited(with_faulty(seed, draws(seed).between(2, 5), 100), AUDIT_ALL)
    });
    assert_named_in_some_run(&runs);
}

#[test]
fn a_third_machine_decides_against_a_faulty_checker() {
    let runs = each("a_third_machine_decides_against_a_faulty_checker", 100, |seed| {
        let mut scenario = with_faulty(seed, draws(seed).between(3, 6), 0);
        scenario.machines[0].checks_wrongly = true;
        scenario
    });
    assert_named_in_some_run(&runs);
}

#[test]
fn a_faulty_machine_is_found_among_kills_cuts_and_pauses() {
    let runs = each("a_faulty_machine_is_found_among_kills_cuts_and_pauses", 200, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(3, 5);
        let mut scenario = with_faulty(seed, workers, 1_000);
        scenario.machines[0].errs_from = rng.below(scenario.plan.chapters());
        for _ in 0..rng.between(1, 4) {
            let machine = rng.below(workers) as usize;
            scenario = any_fault(scenario, rng)
                .then(When::After(rng.below(2_000)), Fault::Pause(machine))
                .then(When::After(rng.below(6_000)), Fault::Resume(machine));
        }
        all_return(scenario, rng)
    });
    assert_named_in_some_run(&runs);
}
