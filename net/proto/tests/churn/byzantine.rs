//! Lying machines and failing stores. They may cost time, but never change the model.

use ffp2p_proto::{
    AUDIT_ALL, Config, Placement, Role, RunPlan,
    sim::{Fault, Scenario, When},
};

use crate::support::seeds::drawn;
use crate::support::{again, all_return, any_fault, draws, each, each_uneven};

/// Time that a chapter takes where work is stolen, ms.
const CHAPTER_MS: u64 = 2_000;

#[test]
fn a_liar_changes_nothing() {
    each("a_liar_changes_nothing", 100, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(2, 5);
        let mut scenario = drawn(seed, workers as usize);
        scenario.machines[rng.below(workers) as usize].lies = true;
        scenario.then(When::Done(rng.between(200, 1_000)), Fault::Heal)
    });
}

/// A liar announces states of other steps, which are exposed only by loading them.
#[test]
fn a_forged_checkpoint_is_found_out() {
    each("a_forged_checkpoint_is_found_out", 100, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(2, 5);
        let mut scenario = drawn(seed, workers as usize);
        scenario.machines[rng.below(workers) as usize].lies = true;
        scenario.forgeries = rng.between(1, 4);
        scenario.then(When::Done(rng.between(200, 1_000)), Fault::Heal)
    });
}

/// Stores lose blobs that trainers, scorers and other peers are about to read.
#[test]
fn lost_blobs_are_fetched_or_made_again() {
    let runs = each("lost_blobs_are_fetched_or_made_again", 100, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(1, 5) as usize;
        let mut scenario = drawn(seed, workers);
        scenario.lost = rng.between(1, 6);
        scenario.then(When::Done(rng.between(300, 1_000)), Fault::Heal)
    });
    assert!(!runs.is_sample() || runs.sum(again) > 0, "nothing was lost");
}

/// A thief claims all work, for itself and for peers that do not exist, and never does any of it.
#[test]
fn stolen_leases_do_not_stop_the_run() {
    each("stolen_leases_do_not_stop_the_run", 60, |seed| {
        let rng = &mut draws(seed);
        let mut plan = drawn(seed, 1).plan;
        plan.placement = Placement::AllLayers;
        let workers = rng.between(2, 5);
        let chapter = plan.shards().map(|shard| plan.cost(shard)).sum::<u64>() * plan.chapter_steps;
        let mut scenario = Scenario::quiet(seed, plan, workers as usize);
        // A chapter takes longer than it takes to steal it.
        for machine in &mut scenario.machines {
            machine.speed = (chapter / CHAPTER_MS).max(1);
        }
        scenario.machines[rng.below(workers) as usize].lies = true;
        scenario.thefts = true;
        scenario.then(When::Done(0), Fault::Heal)
    });
}

/// `scenario`, with this share of audits.
pub(crate) fn audited(mut scenario: Scenario, audit_percent: u64) -> Scenario {
    let default = scenario.config.clone();
    for machine in &mut scenario.machines {
        let config = machine.config.take().unwrap_or_else(|| default.clone());
        machine.config = Some(Config { audit_percent, ..config });
    }
    scenario
}

/// Whatever happens to honest machines, their work is the same when it is computed again.
#[test]
fn no_audit_accuses_an_honest_peer() {
    each("no_audit_accuses_an_honest_peer", 100, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(2, 5) as usize;
        let mut scenario = drawn(seed, workers);
        for _ in 0..rng.between(0, 4) {
            scenario = any_fault(scenario, rng);
        }
        scenario.lost = if rng.hit(700) { 0 } else { rng.below(5) };
        let scenario = all_return(scenario, rng);
        audited(scenario, if rng.hit(500) { AUDIT_ALL } else { 50 })
    });
}

/// A peer that trains nothing keeps announcing a false final model.
#[test]
fn a_peer_that_trains_nothing_cannot_end_the_run() {
    each("a_peer_that_trains_nothing_cannot_end_the_run", 60, |seed| {
        let rng = &mut draws(seed);
        let plan = drawn(seed, 1).plan;
        let plan = RunPlan { placement: Placement::AllLayers, feedback: false, ..plan };
        let plan = RunPlan { steps: 400, epoch_steps: 400, refreshed: false, ..plan };
        let mut scenario = Scenario::quiet(seed, plan, rng.between(2, 5) as usize);
        let machine = scenario.add(Role::Observer, 100);
        scenario.machines[machine].lies = true;
        scenario.leaps = true;
        let start = Fault::Start { machine, disk: false };
        audited(scenario.then(When::Done(rng.between(100, 400)), start), 5)
    });
}

/// 2 to 12 machines, of which up to half bluff from some moment on. A node's first model is its last.
fn bluffed(seed: u64, plan: RunPlan, audit_percent: u64) -> Scenario {
    let rng = &mut draws(seed);
    let steps = 12 * plan.chapter_steps;
    let chapter = plan.shards().map(|shard| plan.cost(shard)).sum::<u64>() * plan.chapter_steps;
    let workers = rng.between(1, 8);
    let mut scenario =
        Scenario::quiet(seed, RunPlan { steps, epoch_steps: steps, ..plan }, workers as usize);
    for machine in &mut scenario.machines {
        machine.speed = (chapter / CHAPTER_MS).max(1);
    }
    scenario.config = Config { audit_percent, exit_when_done: true, ..scenario.config };
    scenario.bluffs = true;
    let share = if rng.hit(300) { 0 } else { rng.below(800) };
    for _ in 0..rng.between(1, workers.min(4)) {
        let machine = scenario.add(Role::Onlooker, 100);
        scenario.machines[machine].lies = true;
        scenario = scenario.then(When::Done(share), Fault::Start { machine, disk: false });
    }
    scenario
}

#[test]
fn peers_that_train_nothing_spoil_nothing() {
    each("peers_that_train_nothing_spoil_nothing", 36, |seed| {
        let branches = [1, 1, 4][seed as usize % 3];
        let plan =
            RunPlan { placement: Placement::AllLayers, feedback: false, ..drawn(seed, 1).plan };
        let plan = RunPlan { branches, merged: seed % 3 > 0, ..plan };
        bluffed(seed, plan, if seed % 4 == 0 { AUDIT_ALL } else { 5 })
    });
}

#[test]
fn bluffs_are_found_in_every_placement() {
    each("bluffs_are_found_in_every_placement", 40, |seed| bluffed(seed, drawn(seed, 1).plan, 5));
}

#[test]
fn a_short_first_chapter_catches_peers_that_train_nothing() {
    each_uneven("a_short_first_chapter_catches_peers_that_train_nothing", 24, |seed| {
        let plan = RunPlan {
            placement: Placement::AllLayers,
            feedback: false,
            chapter_steps: 16,
            branches: [1, 4][seed as usize % 2],
            merged: true,
            ..drawn(seed, 1).plan
        };
        bluffed(seed, plan, 5)
    });
}
