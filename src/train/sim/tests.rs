//! Tests of the forecasts that users base decisions on.

use super::*;
use crate::{data::Data, ff::Delta, spec::Placement};

/// Four layers of two shards, and machines of 100 GFLOP/s.
fn simulation(placement: Placement, link: &str) -> Simulation {
    let settings = Spec::builder().layers([784, 1500, 1500, 1500, 1500]).epochs(40).shards(2);
    let settings = settings.delta(Delta::F32);
    let data = Data::open("digits:20000+100").unwrap();
    let run = settings.placement(placement).check(data).unwrap();
    let costs = CostModel::default_for(&run.spec.network, run.data.is_drawn());
    let link = link.parse().unwrap();
    Simulation { chapters: Some(16), ..Simulation::new(&run, costs, vec![100.0], link) }
}

#[test]
fn four_equal_machines_on_a_lan_are_nearly_four_times_as_fast() {
    let simulation = simulation(Placement::AllLayers, "lan");
    let found = simulation.predict(4).unwrap();
    // The eight checks of first and last results take 1.5 % of so short a run.
    assert!((3.5 * 0.98..=4.0).contains(&found.speed_up()), "{found:?}");
    assert_eq!((found.busy, found.chapters), (4, 40));
    assert_eq!(simulation.predict(4), Ok(found));
    let alone = simulation.predict(1).unwrap();
    assert!((0.9..=1.0).contains(&alone.speed_up()), "{alone:?}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_narrow_link_and_crashes_cost_speed() {
    for placement in [Placement::AllLayers, Placement::SingleLayer] {
        let speed_up = |link| simulation(placement, link).predict(4).unwrap().speed_up();
        let lan = speed_up("lan");
        let narrow = speed_up("20/3");
        assert!(narrow < 0.8 * lan, "{placement:?}: {narrow} of {lan}");
    }
    let mut simulation = simulation(Placement::AllLayers, "lan");
    let quiet = simulation.predict(4).unwrap();
    simulation.churn = Churn { per_hour: 40.0 };
    let crashing = simulation.predict(4).unwrap();
    assert!(crashing.crashes > 0 && crashing.again > 0.0, "{crashing:?}");
    assert!(crashing.speed_up() < quiet.speed_up(), "{crashing:?}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn one_more_machine_speeds_a_run_up_and_hardly_stops_it() {
    let mut simulation = simulation(Placement::SingleLayer, "lan");
    let network = &mut simulation.spec.network;
    (network.layers, network.shards_per_layer) = ([784, 1600, 1600, 1600, 1600].into(), 8);
    (network.batch_size, network.steps_per_epoch) = (250, 80);
    network.steps = 6 * network.steps_per_epoch;
    (simulation.spec.chapter_steps, simulation.joins, simulation.gflops) =
        (80, Some(33), vec![15.0]);
    (simulation.costs, simulation.chapters) =
        (CostModel::default_for(&simulation.spec.network, true), None);
    let mut found = Vec::new();
    for seed in 1..=3 {
        simulation.seed = seed;
        found.push(simulation.predict(5).unwrap().newcomer.unwrap());
    }
    let mean = |of: fn(&Newcomer) -> f64| found.iter().map(of).sum::<f64>() / 3.0;
    let is_good = mean(|effect| effect.slow_seconds) <= 2.5 && mean(|effect| effect.later) > 1.05;
    assert!(is_good, "{found:?}");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn scoring_hardly_slows_a_run_down() {
    let speed_up = |scored: u32| {
        let mut simulation = simulation(Placement::SingleLayer, "lan");
        let network = &mut simulation.spec.network;
        (network.layers, network.shards_per_layer) = ([784, 800, 800, 800, 800].into(), 8);
        (network.batch_size, network.steps_per_epoch) = (250, 240);
        network.steps = 6 * network.steps_per_epoch;
        (simulation.spec.chapter_steps, simulation.gflops) = (80, vec![15.0]);
        simulation.costs = CostModel::default_for(&simulation.spec.network, true);
        (simulation.train_samples, simulation.test_samples) = (60_000, scored);
        // All of them, because the checks distort an extrapolation from a few.
        simulation.chapters = Some(18);
        simulation.predict(4).unwrap().speed_up()
    };
    let with = speed_up(2_000);
    let without = speed_up(100);
    assert!(with > 0.95 * without, "{with} with scores, {without} without");
}

#[test]
fn machines_that_a_run_cannot_use_cost_it_nothing() {
    let mut simulation = simulation(Placement::AllLayers, "lan");
    simulation.chapters = Some(4);
    let [many, most] = [32, MAX_NODES].map(|nodes| simulation.predict(nodes).unwrap());
    assert_eq!(many.together_seconds, most.together_seconds);
}

/// `measured.csv` has the cases of docs/reference/PERFORMANCE.md. Generated digits stand in for MNIST.
#[test]
#[cfg(feature = "cli")]
fn predictions_are_within_a_tenth_of_the_lab() {
    use clap::Parser;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        spec: crate::train::config::SpecFlags,
    }

    for line in include_str!("measured.csv").lines().skip(1) {
        let [machines, gflops, measured, flags] = line.splitn(4, ',').collect::<Vec<_>>()[..]
        else {
            panic!("{line}")
        };
        let flags = Flags::parse_from(["sim"].into_iter().chain(flags.split(' '))).spec;
        let run = flags.check().unwrap();
        let costs = CostModel::default_for(&run.spec.network, false);
        let mut lab =
            Simulation::new(&run, costs, vec![gflops.parse().unwrap()], "lan".parse().unwrap());
        lab.config.audit_percent = 5;
        let predicted = lab.predict(machines.parse().unwrap()).unwrap().speed_up();
        assert!(
            (predicted / measured.parse::<f64>().unwrap() - 1.0).abs() < 0.1,
            "{predicted}: {line}"
        );
    }
}

#[test]
fn long_chapters_with_adaptive_negatives_keep_four_machines_busy() {
    let paper = Spec::builder().preset(crate::spec::Preset::Paper).epochs(20).chapter_steps(600);
    let run = paper.check(Data::open("digits:60000+100").unwrap()).unwrap();
    let costs = CostModel::default_for(&run.spec.network, false);
    let found =
        Simulation::new(&run, costs, vec![100.0], "lan".parse().unwrap()).predict(4).unwrap();
    assert!(
        found.busy == 4 && found.speed_up() > 0.9 * found.ceiling && found.ceiling > 3.5,
        "{found:?}"
    );
}
