//! Simulated faults with the real mathematics: the nodes end with the bytes of a single process.
//!
//! `SEED=n` replays one seed.

use std::rc::Rc;

use ffp2p::{
    data::Data,
    ff::{Delta, Inline, Negatives},
    spec::{ActivationKind, Run, Spec, checkpoint},
    train::{schedule::Schedule, sequential::Sequential},
};
use ffp2p_proto::{
    Hash, Placement,
    sim::{Fault, Mathematics, Rng, Scenario, When, World},
};

use crate::support::mathematics::Real;

/// Seeds without one in the environment.
const SEEDS: u64 = 60;

/// Without `FFP2P_LONG_TESTS=1`: each kind of run in each placement, once.
const FEW_SEEDS: u64 = 12;

/// Lines of the trace of a failed run to show.
const LINES: usize = 400;

/// A run of 36 steps of three layers.
fn tiny(negatives: Negatives, activations: ActivationKind) -> Run {
    let settings = Spec::builder().layers([784, 8, 6, 6]).shards(2);
    let settings = settings.epochs(3).batch_size(20).chapter_steps(4).delta(Delta::F32);
    let data = Data::open("digits:240+20").unwrap();
    settings.negatives(negatives).activations(activations).check(data).unwrap()
}

/// The shards' last checkpoints when the network is trained in one piece.
fn alone(run: &Run) -> Vec<Hash> {
    let schedule = Schedule::new(run, 1).unwrap();
    let mut training = Sequential::new(run.spec.clone(), schedule);
    for chapter in 0..run.spec.run_plan().chapters() {
        training.chapter(chapter, &Inline).unwrap();
    }
    let spec = &run.spec.network;
    let shards = spec.shards().into_iter().zip(training.network().shards());
    shards.map(|(shard, state)| Hash::of(&checkpoint::encode(state, spec, shard))).collect()
}

/// A run with a late node, a liar, a cut, and crashes with and without a disk.
fn scenario(seed: u64, run: &Run, mathematics: &Rc<Real>) -> Scenario {
    let chance = &mut Rng::new(seed, "rehearsal");
    let mut scenario = Scenario::drawn(seed, 4);
    scenario.plan = run.spec.run_plan();
    // A step of the plan takes microseconds; of a real one some milliseconds.
    scenario.plan.layers.iter_mut().for_each(|layer| layer.step_cost = chance.between(500, 3_000));
    // And its blobs are some hundred times as large as the stand-in's.
    scenario.weather.bytes_per_ms *= 500;
    scenario.mathematics = Rc::<Real>::clone(mathematics) as Rc<dyn Mathematics>;
    scenario.machines[3].lies = chance.hit(500);
    for _ in 0..3 {
        let machine = chance.below(4) as usize;
        let start = Fault::Start { machine, disk: chance.hit(600) };
        scenario = scenario
            .then(When::Done(chance.between(50, 900)), Fault::Crash(machine))
            .then(When::After(chance.below(6_000)), start);
    }
    let one = vec![chance.below(2) as usize];
    let other = vec![2, 3];
    scenario
        .then(When::Done(chance.between(50, 900)), Fault::Cut(one, other))
        .then(When::After(chance.below(8_000)), Fault::Heal)
}

/// Runs that placements may not change, each with its reference and its mathematics.
fn variants() -> Vec<(Run, Hash, Rc<Real>)> {
    use {ActivationKind::*, Negatives::*};
    let kinds = [(Random, Online), (Adaptive, Online), (Random, Refreshed), (Adaptive, Refreshed)];
    let variant = |(negatives, activations)| {
        let run = tiny(negatives, activations);
        let model = ffp2p_proto::sim::model_hash(&alone(&run));
        let mathematics = Rc::new(Real::new(&run));
        (run, model, mathematics)
    };
    kinds.into_iter().map(variant).collect()
}

#[test]
fn real_training_survives_every_fault() {
    let variants = variants();
    let placements = [Placement::SingleLayer, Placement::AllLayers, Placement::Sequential];
    let only = std::env::var("SEED").ok().and_then(|text| text.parse::<u64>().ok());
    let seeds = if std::env::var_os("FFP2P_LONG_TESTS").is_some() { SEEDS } else { FEW_SEEDS };
    for seed in only.map_or(0..seeds, |seed| seed..seed + 1) {
        let lines = only.map(|_| LINES);
        let (run, model, mathematics) = &variants[(seed % 4) as usize];
        let mut scenario = scenario(seed, run, mathematics);
        scenario.plan.placement = placements[(seed / 4 % 3) as usize];
        let report = World::new(scenario, lines).run().unwrap_or_else(|failure| {
            let lines = failure.lines.join("\n");
            panic!(
                "{lines}\n{failure}\nreplay: SEED={seed} cargo test --test program simulated_faults"
            )
        });
        assert_eq!(report.model, *model, "SEED={seed}");
    }
}
