//! Promises besides the model's bytes: chapters checked, copies held, messages sent.
//!
//! These runs have the sizes and times of real ones, because small fast runs hide such faults.

use std::rc::Rc;

use ffp2p_proto::sim::{Fault, Scenario, Shapes, Tap, When, World};
use ffp2p_proto::{AUDIT_ALL, LayerPlan, Placement, RunPlan};

use crate::support::each;
use crate::support::seeds::drawn;

const CHAPTER_STEPS: u64 = 8;

/// A run of two layers whose chapter takes one machine `seconds`, with the default share of audits.
pub(crate) fn run(
    seed: u64,
    workers: usize,
    (chapters, seconds): (u64, u64),
    branches: u16,
) -> Scenario {
    let layer = LayerPlan { shards: 1, step_cost: seconds * 50_000 / CHAPTER_STEPS };
    let plan = RunPlan {
        layers: vec![layer; 2],
        steps: chapters * CHAPTER_STEPS,
        epoch_steps: chapters * CHAPTER_STEPS,
        chapter_steps: CHAPTER_STEPS,
        branches,
        merged: true,
        placement: Placement::AllLayers,
        feedback: false,
        refreshed: false,
        ..drawn(seed, 1).plan
    };
    let mut scenario = Scenario::quiet(seed, plan, workers);
    scenario.config.audit_percent = 5;
    scenario
}

#[test]
fn audits_that_take_minutes_check_every_chapter() {
    let runs = each("audits_that_take_minutes_check_every_chapter", 2, |seed| {
        let mut scenario = run(seed, 3, (6, 60), 4);
        scenario.config.audit_percent = AUDIT_ALL;
        scenario
    });
    // After the training, the third machine may repeat a check that is under way.
    runs.check("each chapter is checked about twice", |_, report| {
        (6..=2 * 6 + 1).contains(&report.checked)
    });
}

#[test]
fn audits_that_fall_behind_check_every_chapter() {
    let runs = each("audits_that_fall_behind_check_every_chapter", 1, |seed| {
        let mut scenario = run(seed, 4, (150, 1), 4);
        scenario.config.audit_percent = AUDIT_ALL;
        scenario
    });
    runs.check("each chapter is checked about twice", |_, report| {
        (150..=2 * 150 + 15).contains(&report.checked)
    });
}

#[test]
fn eight_machines_check_their_share() {
    let runs = each("eight_machines_check_their_share", 2, |seed| {
        let mut scenario = run(seed, 8, (300, 1), 4);
        // With changes this much smaller than checkpoints, audits rebuild their starts.
        if seed % 2 == 0 {
            let sizes = Shapes::new(&scenario.plan, [&[800; 2], &[800; 2]], &[1; 2], &[100; 2]);
            scenario.mathematics = Rc::new(sizes);
        }
        scenario
    });
    runs.check("about 5 % of the branches are checked", |_, report| {
        (4 * 8..=4 * 30).contains(&(report.checked + report.probed))
    });
    runs.repeat_at_most(|report| (report.steps - 1) / 10);
}

#[test]
fn spare_machines_check_nearly_every_chapter() {
    // Two layers without branches keep two machines busy. A simulated check takes three times as long as its training.
    let runs =
        each("spare_machines_check_nearly_every_chapter", 10, |seed| run(seed, 10, (100, 2), 1));
    runs.check("nine of ten chapters are checked", |_, report| report.checked >= 90);
}

#[test]
fn groups_that_never_met_adopt_the_further_state() {
    let runs = each("groups_that_never_met_adopt_the_further_state", 4, |seed| {
        let mut scenario = run(seed, 4, (100, 2), 1 + 3 * (seed % 2) as u16);
        scenario.schedule.insert(0, (When::At(0), Fault::Cut(vec![0, 1, 2], vec![3])));
        scenario.schedule[4].0 = When::Done(400);
        scenario.then(When::After(4_000), Fault::Heal)
    });
    runs.repeat_at_most(|report| (report.steps - 1) / 6);
}

#[test]
fn a_finished_branch_outlives_its_maker() {
    let runs = each("a_finished_branch_outlives_its_maker", 4, |seed| {
        // One layer, two branches: machine 0 is done after 20 s, the other one after 30 s.
        let mut scenario = run(seed, 2, (1, 120), 2);
        scenario.plan.layers.truncate(1);
        scenario.machines[0].speed = 150;
        scenario.then(When::At(26_000), Fault::Leave(0))
    });
    runs.repeat_at_most(|_| 0);
}

#[test]
fn another_peer_copies_when_the_first_cannot() {
    let runs = each("another_peer_copies_when_the_first_cannot", 6, |seed| {
        // Machine 0 trains alone, and only machine 1 reaches it. It dies 90 s after its first chapter.
        let mut scenario = run(seed, 5, (2, 100), 1);
        scenario.plan.placement = Placement::Sequential;
        scenario.plan.merged = false;
        scenario.config.replicas = 1;
        for machine in &mut scenario.machines[1..] {
            machine.speed = 50;
        }
        scenario
            .then(When::At(20_000), Fault::Cut(vec![0], vec![2, 3, 4]))
            .then(When::Done(900), Fault::Crash(0))
    });
    runs.repeat_at_most(|report| report.steps / 2);
}

#[test]
fn a_joint_start_costs_no_more_messages_a_peer_among_many() {
    let [few, many] = [4, 32].map(|nodes| {
        let mut scenario = run(0, nodes, (4, 10), 4);
        let tap = Tap::default();
        scenario.tap = Some(Rc::clone(&tap));
        assert!(World::new(scenario, None).forecast(2_000).is_err(), "the run is cut short");
        tap.borrow().len().div_ceil(nodes * (nodes - 1))
    });
    assert!(few <= 40 && many <= few, "{few} messages a node and peer among 4, {many} among 32");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn sixteen_machines_on_a_narrow_link_beat_one() {
    let runs = each("sixteen_machines_on_a_narrow_link_beat_one", 1, |seed| {
        let mut scenario = run(seed, 16, (8, 60), 4);
        scenario.plan.most_bytes = 8 << 20;
        let sizes =
            Shapes::new(&scenario.plan, [&[8 << 20; 2], &[4 << 20; 2]], &[1; 2], &[1 << 20; 2]);
        scenario.mathematics = Rc::new(sizes);
        // 20 Mbit/s.
        scenario.weather.bytes_per_ms = 2_500;
        scenario.calm.bytes_per_ms = 2_500;
        scenario
    });
    runs.at_most("milliseconds", |report| report.done_ms, |_| 8 * 60_000 - 1);
    runs.repeat_at_most(|report| (report.steps - 1) / 4);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn eighty_machines_with_64_links_each_finish() {
    const MACHINES: usize = 80;
    each("eighty_machines_with_64_links_each_finish", 1, |seed| {
        let mut scenario = run(seed, MACHINES, (3, 2), 4);
        scenario.config.exit_when_done = true;
        // In a ring, each reaches the 32 nearest on either side.
        for machine in 0..MACHINES {
            let far = (33..48).map(|step| (machine + step) % MACHINES).collect();
            let cut = Fault::Cut(vec![machine], far);
            scenario.schedule.insert(0, (When::At(0), cut));
        }
        scenario.then(When::Done(1_000), Fault::Heal)
    });
}
