//! Rooms in which each peer does only a few of the checks.

use std::rc::Rc;

use ffp2p_proto::Message;
use ffp2p_proto::sim::{Fault, Scenario, Sent, Tap, When, World};

use crate::promises::run;
use crate::support::{all_return, any_fault, draws, each, late};

/// The most first and last results that one node has checked, by its heartbeats.
fn most_probes(mut scenario: Scenario) -> u64 {
    let tap = Tap::default();
    scenario.tap = Some(Rc::clone(&tap));
    scenario.config.exit_when_done = true;
    World::new(scenario, None).run().unwrap_or_else(|failure| panic!("{failure}"));
    let mut most = 0;
    for sent in tap.borrow().iter() {
        if let Sent::Message(message) = sent
            && let Message::Heartbeat(beat) = &**message
        {
            most = most.max(beat.audits.probed);
        }
    }
    most
}

#[test]
fn a_node_checks_no_more_first_results_among_many() {
    for nodes in [8, 24] {
        let most = most_probes(run(0, nodes, (4, 8), 8));
        assert!((1..=4).contains(&most), "a node among {nodes} has checked {most}");
    }
}

#[test]
fn a_latecomer_checks_few_of_the_peers_that_it_finds() {
    let most = most_probes(late(run(0, 14, (8, 8), 8), 400, 150));
    assert!((1..=4).contains(&most), "a node has checked {most}");
}

#[test]
fn many_faulty_machines_are_all_found() {
    each("many_faulty_machines_are_all_found", 20, |seed| {
        let rng = &mut draws(seed);
        let faulty = rng.between(2, 6) as usize;
        let nodes = faulty + rng.between(2, 8) as usize;
        let mut scenario = run(seed, nodes, (5, 4), rng.between(1, 8) as u16);
        for machine in &mut scenario.machines[..faulty] {
            machine.errs = 1_000;
        }
        scenario.config.exit_when_done = rng.hit(500);
        scenario
    });
}

#[test]
#[ignore = "long: run by .ci/run"]
fn rooms_of_32_and_64_survive_faults() {
    each("rooms_of_32_and_64_survive_faults", 4, |seed| {
        let rng = &mut draws(seed);
        let nodes = if seed % 4 == 0 { 64 } else { 32 };
        let mut scenario = run(seed, nodes, (6, 8), 8);
        scenario.config.exit_when_done = true;
        for _ in 0..4 {
            let crash = Fault::Crash(rng.below(nodes as u64) as usize);
            scenario = any_fault(scenario.then(When::Done(rng.below(900)), crash), rng);
        }
        all_return(scenario, rng)
    });
}
