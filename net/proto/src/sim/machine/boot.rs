//! The start of a node: its disk, which may be damaged, and its first speed reports.

use crate::sim::events::Event;
use crate::sim::machine::node::{Disk, Node};
use crate::sim::mathematics::blob;
use crate::sim::network::byzantine::damage;
use crate::sim::stage::Stage;
use crate::{Checkpoint, Input};

/// The time in which a trainer benchmarks itself at its start, ms.
const BENCHMARK_MS: u64 = 300;

/// The time after which a checked run's trainer first reports its speed, ms.
const MEASURE_MS: (u64, u64) = (50, 600);

/// The time after which a checked run's trainer reports its speed again, ms.
const MEASURE_AGAIN_MS: (u64, u64) = (3_000, 9_000);

/// Starts a node unless `machine` already runs one. Returns its number and the restored checkpoints.
pub(crate) fn boot(
    stage: &mut Stage,
    machine: usize,
    disk: bool,
) -> Result<Option<(usize, Vec<Checkpoint>)>, String> {
    if stage.nodes.running(machine).is_some() {
        return Ok(None);
    }
    let what = stage.scenario.machines.get(machine).cloned();
    let what = what.ok_or_else(|| format!("there is no machine {machine}"))?;

    let old = stage.nodes.take_disk(machine);
    let mut kept = if disk { old } else { Disk::default() };
    spoil(stage, &mut kept);
    let restored = kept.values().map(|(checkpoint, _)| *checkpoint).collect();

    let number = stage.nodes.len();
    let plan = stage.facts.plan.clone();
    let mut node = Node::new(&stage.scenario, plan, number, machine, &what, kept, stage.now());
    if stage.accomplices.contains(&machine) {
        node.trainer.cheat_from_the_start();
    }
    if what.lies || what.cheats > 0 {
        stage.facts.liars.insert(node.id);
    }
    stage.nodes.add(node);
    plan_speed(stage, number, what.speed);
    Ok(Some((number, restored)))
}

/// Damages some of the bytes on a disk.
fn spoil(stage: &mut Stage, kept: &mut Disk) {
    for (_, bytes) in kept.values_mut() {
        if stage.rng.hit(stage.scenario.rot) {
            damage(bytes, &mut stage.rng);
        }
    }
    let mathematics = &*stage.scenario.mathematics;
    kept.retain(|_, (checkpoint, bytes)| blob(mathematics, bytes) == checkpoint.blob);
}

/// Schedules the speed reports: a benchmark in a forecast, otherwise two noisy values.
fn plan_speed(stage: &mut Stage, node: usize, speed: u64) {
    if stage.is_predicted() {
        stage.events.push(stage.now().after(BENCHMARK_MS), Event::Benchmarked { node });
        return;
    }
    for (low, high) in [MEASURE_MS, MEASURE_AGAIN_MS] {
        let at = stage.now().after(stage.rng.between(low, high));
        let speed = speed * stage.rng.between(900, 1_100) / 1_000;
        let input = Box::new(Input::Speed(speed.max(1)));
        stage.events.push(at, Event::Input { node, input });
    }
}
