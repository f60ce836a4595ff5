//! Federated runs. There is no sequential reference, so the provenance is replayed on all the data.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use ffp2p_proto::sim::{
    FakeTraining, Fault, Mathematics, Report, Scenario, Trained, When, World, model_hash,
};
use ffp2p_proto::{Hash, Placement, RunPlan, ShardId};

use crate::support::seeds::drawn;
use crate::support::{all_return, any_fault, draws, each, late};

/// Chapters that may pass before the machines have found each other.
const START: u64 = 6;

/// More machines than any scenario here has.
const MACHINES: u64 = 16;

/// A drawn scenario of `workers` that are federated.
fn federated(seed: u64, workers: usize) -> Scenario {
    let mut scenario = drawn(seed, workers);
    let plan = &mut scenario.plan;
    plan.placement = Placement::Federated;
    plan.branches = [1, 1, 2, 4][seed as usize % 4];
    plan.merged = !seed.is_multiple_of(4);
    if std::mem::take(&mut plan.feedback) {
        plan.layers.pop();
    }
    plan.refreshed |= !plan.merged;
    scenario.unreadable /= 20;
    scenario.private = (0..MACHINES).map(|data| Rc::new(FakeTraining { data }) as Rc<_>).collect();
    scenario
}

/// A run that is repeated from all the data and the record of who trained what.
struct Replay<'a> {
    plan: &'a RunPlan,
    owners: BTreeMap<(ShardId, u64), usize>,
    mathematics: Vec<FakeTraining>,
    states: Vec<Vec<u8>>,
}

impl Replay<'_> {
    /// The activation batches of the shards below `shard` for a step, on a machine's data.
    fn inputs(&self, shard: ShardId, step: u64, machine: usize) -> Vec<Vec<u8>> {
        let sources = self.plan.inputs(shard).into_iter();
        let batch = |source| {
            let inputs = self.inputs(source, step, machine);
            let inputs: Vec<&[u8]> = inputs.iter().map(Vec::as_slice).collect();
            let state = &self.states[usize::from(source.0)];
            self.mathematics[machine].refresh(source, step, state, &inputs, None)
        };
        sources.map(batch).collect()
    }

    /// A machine's changes to every shard for a branch of these steps.
    fn changes(&self, steps: &Range<u64>, machine: usize) -> Vec<Vec<u8>> {
        let mathematics = &self.mathematics[machine];
        let (mut made, mut changes): (Vec<Vec<Vec<u8>>>, _) = (Vec::new(), Vec::new());
        for shard in self.plan.shards() {
            let sources = self.plan.inputs(shard);
            let inputs = |step: u64| -> Vec<&[u8]> {
                let at = (step - steps.start) as usize;
                sources.iter().map(|source| made[usize::from(source.0)][at].as_slice()).collect()
            };
            let start = &self.states[usize::from(shard.0)];
            let mut state = match self.plan.is_boundary(steps.start) {
                true => start.clone(),
                false => mathematics.begin(shard, steps.start, start),
            };
            let mut batches = Vec::new();
            for step in steps.clone() {
                let (next, batch) = mathematics.train(shard, step, &state, &inputs(step), None);
                state = next;
                batches.push(batch);
            }
            if self.plan.is_refreshed(shard) {
                let refresh = |step| mathematics.refresh(shard, step, &state, &inputs(step), None);
                batches = steps.clone().map(refresh).collect();
            }
            changes.push(mathematics.change(shard, start, &state));
            made.push(batches);
        }
        changes
    }

    /// Replays a merged chapter.
    fn merged(&mut self, chapter: u64) {
        let end = self.plan.chapter_start(chapter + 1);
        let branches = 0..self.plan.branches_of(chapter);
        let machines = 0..self.mathematics.len();
        let all = |branch| {
            let steps = self.plan.branch_steps(chapter, branch);
            let took_part = |machine: &usize| self.owners.values().any(|owner| owner == machine);
            let made = machines
                .clone()
                .filter(took_part)
                .map(|machine| (machine, self.changes(&steps, machine)));
            made.collect::<BTreeMap<usize, _>>()
        };
        let made: Vec<BTreeMap<usize, Vec<Vec<u8>>>> = branches.clone().map(all).collect();
        for shard in self.plan.shards() {
            let of = |branch: u16| {
                let at = chapter * self.plan.recorded_parts() + u64::from(branch);
                let machine = self.owners[&(shard, at)];
                made[usize::from(branch)][&machine][usize::from(shard.0)].as_slice()
            };
            let changes: Vec<&[u8]> = branches.clone().map(of).collect();
            let state = &mut self.states[usize::from(shard.0)];
            let merged = self.mathematics[0].merge(shard, end, state, &changes);
            *state = merged.unwrap_or_else(|at| panic!("change {at} is none")).0;
        }
    }

    fn chapter(&mut self, chapter: u64) {
        if self.plan.merged {
            return self.merged(chapter);
        }
        for shard in self.plan.shards() {
            let machine = self.owners[&(shard, chapter)];
            for step in self.plan.chapter_start(chapter)..self.plan.chapter_start(chapter + 1) {
                let inputs = self.inputs(shard, step, machine);
                let inputs: Vec<&[u8]> = inputs.iter().map(Vec::as_slice).collect();
                let state = &mut self.states[usize::from(shard.0)];
                let (next, _) = self.mathematics[machine].train(shard, step, state, &inputs, None);
                *state = next;
            }
        }
    }
}

/// The model that a record of who trained what gives.
fn replayed(plan: &RunPlan, ledger: &[Trained]) -> Hash {
    let owners =
        ledger.iter().map(|&(shard, chapter, machine)| ((shard, chapter), machine)).collect();
    let mathematics: Vec<FakeTraining> = (0..MACHINES).map(|data| FakeTraining { data }).collect();
    let states = plan.shards().map(|shard| mathematics[0].initial(shard)).collect();
    let mut replay = Replay { plan, owners, mathematics, states };
    for chapter in 0..plan.chapters() {
        replay.chapter(chapter);
    }
    let hashes: Vec<Hash> = replay.states.iter().map(|state| Hash::of(state)).collect();
    model_hash(&hashes)
}

/// Chapters of the lowest shard by machine, or branches, once all have found each other.
fn shares(report: &Report, parts: u64) -> BTreeMap<usize, u64> {
    let mut shares = BTreeMap::new();
    let cells = report
        .ledger
        .iter()
        .filter(|(shard, chapter, _)| *shard == ShardId(0) && *chapter >= START * parts);
    for (_, _, machine) in cells {
        *shares.entry(*machine).or_default() += 1;
    }
    shares
}

#[test]
fn chapters_go_round() {
    let quiet = |seed| {
        let plan = federated(seed, 1).plan;
        let private = federated(seed, 1).private;
        Scenario { private, ..Scenario::quiet(seed, plan, 3) }
    };
    each("chapters_go_round", 50, quiet).check("shares are equal", |seed, report| {
        let shares = shares(report, quiet(seed).plan.recorded_parts());
        let least = shares.values().min();
        let most = shares.values().max();
        let all = shares.len() as u64 == shares.values().sum::<u64>().min(3);
        all && most.zip(least).is_none_or(|(most, least)| most - least <= 1)
    });
}

#[test]
fn the_record_replays() {
    let scenario = |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(2, 4);
        let mut scenario = federated(seed, workers as usize);
        let calm = Scenario::quiet(seed, scenario.plan.clone(), 1);
        scenario.weather = calm.weather;
        scenario.calm = calm.calm;
        for _ in 0..rng.between(1, 3) {
            let machine = rng.below(workers) as usize;
            let at = rng.between(20, 900);
            let back = rng.between(0, 8_000);
            let start = Fault::Start { machine, disk: false };
            scenario = match rng.below(3) {
                0 => late(scenario, at, rng.between(60, 240)),
                1 => scenario
                    .then(When::Done(at), Fault::Leave(machine))
                    .then(When::After(back), start),
                _ => scenario
                    .then(When::Done(at), Fault::Crash(machine))
                    .then(When::After(back), start),
            };
        }
        scenario
    };
    let runs = each("the_record_replays", 100, scenario);
    // A crashed machine's work is redone on other data, and some peers may know only the first result.
    let is_exempt = |seed, report: &Report| {
        let is_loss = |(_, fault): &(When, Fault)| matches!(fault, Fault::Crash(_));
        report.rivals > 0 && scenario(seed).schedule.iter().any(is_loss)
    };
    runs.check("the record gives the model", |seed, report| {
        is_exempt(seed, report) || report.model == replayed(&scenario(seed).plan, &report.ledger)
    });
}

#[test]
fn all_agree_whatever_happens() {
    each("all_agree_whatever_happens", 200, |seed| {
        let rng = &mut draws(seed);
        let workers = rng.between(1, 5) as usize;
        let mut scenario = federated(seed, workers);
        for _ in 0..rng.between(1, 6) {
            scenario = any_fault(scenario, rng);
        }
        all_return(scenario, rng)
    });
}

#[test]
fn the_same_seed_is_the_same_run() {
    let run = || World::new(federated(7, 3), Some(0)).run().map_err(|failure| failure.rule);
    assert_eq!(run(), run());
}
