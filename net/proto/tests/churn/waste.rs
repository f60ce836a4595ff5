//! The work and the time that churn costs.

use ffp2p_proto::sim::{Fault, Scenario, When};
use ffp2p_proto::{Config, LayerPlan, Placement, RunPlan};

use crate::support::seeds::drawn;
use crate::support::{draws, each, late};

/// One machine that comes and goes all the time costs its own work and little else.
#[test]
fn a_flapping_node_moves_few_shards() {
    const FLAPS: u64 = 12;
    let flapping = |seed| {
        let rng = &mut draws(seed);
        let mut plan = drawn(seed, 1).plan;
        plan.steps = 1_500;
        plan.epoch_steps = 1_500;
        let mut scenario = Scenario::quiet(seed, plan, 4);
        for _ in 0..FLAPS {
            let start = Fault::Start { machine: 3, disk: false };
            scenario = scenario
                .then(When::After(rng.between(2_000, 4_000)), Fault::Crash(3))
                .then(When::After(rng.between(100, 4_000)), start);
        }
        scenario
    };
    let runs = each("a_flapping_node_moves_few_shards", 8, flapping);
    runs.at_most("leases", |report| report.terms, |report| 6 * report.shards + 4 * FLAPS);
    runs.repeat_at_most(|report| report.steps / 4);
}

/// Shards go to machines that come later, and hardly a chapter is trained twice for that.
#[test]
fn a_moved_shard_keeps_its_progress() {
    const CHAPTER: u64 = 100;
    let joined = |seed| {
        let rng = &mut draws(seed);
        let plan = drawn(seed, 1).plan;
        let steps = 20 * CHAPTER;
        let plan = RunPlan { steps, epoch_steps: steps, chapter_steps: CHAPTER, ..plan };
        let plan =
            RunPlan { placement: Placement::SingleLayer, branches: 1, merged: false, ..plan };
        let scenario = Scenario::quiet(seed, plan, rng.between(1, 3) as usize);
        let share = rng.between(100, 400);
        let scenario = late(scenario, share, 100);
        late(scenario, share + rng.between(100, 400), 100)
    };
    let runs = each("a_moved_shard_keeps_its_progress", 16, joined);
    let moves = runs.sum(|report| report.terms.saturating_sub(report.shards));
    runs.repeat_in_all_at_most(moves * CHAPTER / 50);
}

/// Four layers of one shard each, in `single-layer`.
fn four_shards(step_cost: u64, chapter_steps: u64, chapters: u64) -> RunPlan {
    let steps = chapters * chapter_steps;
    RunPlan {
        layers: vec![LayerPlan { shards: 1, step_cost }; 4],
        steps,
        epoch_steps: steps,
        chapter_steps,
        placement: Placement::SingleLayer,
        feedback: false,
        refreshed: false,
        branches: 1,
        merged: false,
        ..drawn(0, 1).plan
    }
}

/// Four machines crash once `share` per mille are done. One returns at once, and another after `delay_ms`.
fn two_return(seed: u64, plan: &RunPlan, share: (u64, u64), delay_ms: u64) -> Scenario {
    let rng = &mut draws(seed);
    let mut scenario = Scenario::quiet(seed, plan.clone(), 4);
    scenario.weather.latency = (25_000, 50_000);
    scenario.weather.jitter = 100_000;
    scenario = scenario.then(When::Done(rng.between(share.0, share.1)), Fault::Crash(0));
    for machine in 1..4 {
        scenario = scenario.then(When::After(0), Fault::Crash(machine));
    }

    let one = rng.below(4) as usize;
    let other = (one + 1 + rng.below(3) as usize) % 4;
    scenario
        .then(When::After(0), Fault::Start { machine: one, disk: true })
        .then(When::After(delay_ms), Fault::Start { machine: other, disk: true })
}

/// All crash at once, and two of four return. Any two have the newest checkpoint once the next chapter
/// is half done. Batches are lost, so each shard also loses its lead over the slowest: at most a window
/// per layer.
#[test]
fn any_two_of_four_resume_from_the_last_chapters() {
    const CHAPTER: u64 = 200;
    let plan = four_shards(250, CHAPTER, 8);
    let all_die = |seed| two_return(seed, &plan, (300, 800), 0);
    let runs = each("any_two_of_four_resume_from_the_last_chapters", 20, all_die);
    let lead: u64 =
        (0..plan.layers.len() as u64).map(|layers| layers * Config::default().window).sum();
    let most = CHAPTER * 3 / 2 * plan.shard_count() as u64 + lead;
    runs.repeat_at_most(|_| most);
    let count = runs.measure(|_| ()).len() as u64;
    runs.repeat_in_all_at_most(count * CHAPTER * plan.shard_count() as u64);
}

/// The first machine to return may lack a shard, and begin the run anew. It gives that up when the second brings the
/// checkpoint, so only the half chapter before the crash and a few steps are lost.
#[test]
fn a_machine_that_returns_first_repeats_no_finished_chapter() {
    const CHAPTER: u64 = 1_000;
    let plan = four_shards(2_500, CHAPTER, 3);
    let one_is_late = |seed| two_return(seed, &plan, (490, 510), 3_000);
    let runs = each("a_machine_that_returns_first_repeats_no_finished_chapter", 8, one_is_late);
    runs.repeat_at_most(|report| report.shards * CHAPTER * 2 / 3);
}

/// A fifth machine gets all its shards at one chapter's end, and makes up for that interruption. The checks at the end take
/// one machine's time for a chapter, however many machines there are.
#[test]
#[ignore = "long: run by .ci/run"]
fn a_newcomer_soon_makes_a_run_faster() {
    let layer = LayerPlan { shards: 8, step_cost: 3_000 };
    let plan = RunPlan { layers: vec![layer; 4], steps: 480, epoch_steps: 480, ..drawn(0, 1).plan };
    let plan = RunPlan { chapter_steps: 40, placement: Placement::SingleLayer, ..plan };
    let plan = RunPlan { feedback: false, refreshed: false, branches: 1, merged: false, ..plan };
    let run = |seed| Scenario::quiet(seed, plan.clone(), 4);
    let done = |scenario: &dyn Fn(u64) -> Scenario| {
        each("a_newcomer_soon_makes_a_run_faster", 1, scenario).measure(|report| report.trained_ms)
    };
    let four = done(&run);
    let five = done(&|seed| late(run(seed), 333, 100));
    // The best there is: 1/3 + 2/3 * 7/8, with seven shards at most on each of five.
    let mut percent: Vec<u64> =
        four.iter().zip(&five).map(|(four, five)| five * 100 / four).collect();
    percent.sort_unstable();
    assert!(percent[percent.len() / 2] <= 95, "percent of the time of four, sorted: {percent:?}");
}
