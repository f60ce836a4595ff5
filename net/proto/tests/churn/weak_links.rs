//! Two machines, on a link that is too weak for them to share a run.

use ffp2p_proto::sim::{Fault, Scenario, When, World};

use crate::room::{RAPID, RAPID_PAPER, Recipe, Seat, forecast};

const JOIN: Fault = Fault::Start { machine: 1, disk: false };
const EARLY: When = When::Done(50);

/// Machine 0 begins alone, at speed 10. Sending the model takes it 9 s, and training it 134 s.
fn pair(helper_speed: f64, faults: &[(When, Fault)]) -> World {
    pair_with(RAPID, helper_speed, faults)
}

fn pair_with(recipe: Recipe, helper_speed: f64, faults: &[(When, Fault)]) -> World {
    let room = [Seat { speed: 10.0, mbit: 1000 }, Seat { speed: helper_speed, mbit: 3 }];
    let begin = [(When::At(0), Fault::Start { machine: 0, disk: false })];
    recipe.world_with(1, &room, |scenario| Scenario {
        schedule: [&begin, faults].concat(),
        ..scenario
    })
}

fn joined_during_a_pause(helper_speed: f64, pause_ms: u64) -> World {
    let resume = (When::After(pause_ms), Fault::Resume(0));
    pair(helper_speed, &[(EARLY, Fault::Pause(0)), (When::After(1), JOIN), resume])
}

fn speed_up(world: World) -> f64 {
    RAPID.speed_up(&forecast(world))
}

#[test]
fn a_lead_that_may_be_noise_does_not_move_the_run() {
    for world in [pair(14.0, &[(EARLY, JOIN)]), joined_during_a_pause(14.0, 3_000)] {
        let speed_up = speed_up(world);
        assert!((0.96..1.01).contains(&speed_up), "{speed_up}");
    }
}

#[test]
fn a_much_faster_machine_takes_the_run_unless_it_is_nearly_over() {
    let early = speed_up(pair(30.0, &[(EARLY, JOIN)]));
    assert!(early >= 1.8, "{early}");
    let late = speed_up(pair(30.0, &[(When::Done(930), JOIN)]));
    assert!(late >= 0.98, "{late}");
}

#[test]
fn a_much_faster_machine_gets_its_run_back_after_a_pause() {
    let speed_up = speed_up(joined_during_a_pause(3.0, 25_000));
    assert!(speed_up >= 0.7, "{speed_up}");
}

#[test]
fn a_machine_that_takes_the_run_by_a_lie_gains_a_bounded_delay() {
    let lied_to = forecast(pair(30.0, &[(EARLY, JOIN)]).with_slowdown(1, 60, 10_000, false));
    let delay_us = lied_to.took_us - forecast(pair(30.0, &[])).took_us;
    assert!((5_000_000..75_000_000).contains(&delay_us), "{delay_us}");
}

#[test]
fn a_crash_of_the_trainer_loses_a_few_transfer_times_however_late_it_comes() {
    for per_mille in [500, 900] {
        let run = forecast(pair(10.0, &[(EARLY, JOIN), (When::Done(per_mille), Fault::Crash(0))]));
        let percent = 100 * run.trained / run.steps;
        assert!(percent <= 125, "{percent} % of the steps, after a crash at {per_mille}");
    }
}

#[test]
fn late_replicas_come_with_the_tables_that_they_need() {
    let run = forecast(pair_with(
        RAPID_PAPER,
        10.0,
        &[(EARLY, JOIN), (When::Done(950), Fault::Crash(0))],
    ));
    let percent = 100 * run.trained / run.steps;
    assert!(percent <= 160, "{percent} % of the steps");
}
