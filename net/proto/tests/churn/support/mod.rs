//! Runs, and faults to draw from: shared by all tests of churn.

#![expect(clippy::print_stdout, reason = "the seeds and their results are reported")]

pub(crate) mod seeds;

use ffp2p_proto::Role;
use ffp2p_proto::sim::{Fault, Report, Rng, Scenario, When, World};

use seeds::{Cost, bound, chosen, fail, number, with_typical_audits};

/// Lines of the trace of a failed run to show.
const LINES: usize = 100;

/// Characters of each of them to show.
const WIDTH: usize = 240;

/// Fewer runs than this say nothing about a sum.
const SAMPLE: usize = 16;

/// The runs of a test, by seed.
pub(crate) struct Runs {
    name: &'static str,
    runs: Vec<(u64, Report)>,
}

/// Runs a scenario for each chosen seed.
pub(crate) fn each(name: &'static str, seeds: u64, scenario: impl Fn(u64) -> Scenario) -> Runs {
    each_world(name, seeds, |seed, lines| World::new(with_typical_audits(scenario(seed)), lines))
}

/// Runs a scenario for each chosen seed, with a drawn short first chapter and extra lag.
pub(crate) fn each_uneven(
    name: &'static str,
    seeds: u64,
    scenario: impl Fn(u64) -> Scenario,
) -> Runs {
    each_world(name, seeds, |seed, lines| {
        let rng = &mut Rng::new(seed, "chapters");
        let mut scenario = with_typical_audits(scenario(seed));
        let plan = &mut scenario.plan;
        plan.first_chapter_steps = Some(rng.between(1, 2) * u64::from(plan.branches));
        plan.extra_lag = if plan.feedback { rng.below(5) as u16 } else { 0 };
        World::new(scenario, lines)
    })
}

pub(crate) fn each_world(
    name: &'static str,
    seeds: u64,
    world: impl Fn(u64, Option<usize>) -> World,
) -> Runs {
    let lines = number("SEED").map(|_| number("LINES").map_or(LINES, |lines| lines as usize));
    let mut runs = Vec::new();
    let mut bad = Vec::new();
    for seed in chosen(name, seeds) {
        match world(seed, lines).run() {
            Ok(report) => runs.push((seed, report)),
            Err(failure) => {
                println!("{name}: {failure}");
                bad.push(failure);
            }
        }
    }
    if let Some(first) = bad.first() {
        let width = number("WIDTH").map_or(WIDTH, |width| width as usize);
        let lines = first.lines.iter().map(|line| line.chars().take(width).chain(['\n']));
        let lines: String = lines.flatten().collect();
        let seeds: Vec<u64> = bad.iter().map(|failure| failure.seed).collect();
        fail(name, &format!("{lines}{first}"), &seeds);
    }
    Runs { name, runs }
}

impl Runs {
    /// Checks every run; `rule` is what must hold, in words.
    pub(crate) fn check(&self, rule: &str, holds: impl Fn(u64, &Report) -> bool) {
        let bad: Vec<_> = self.runs.iter().filter(|(seed, report)| !holds(*seed, report)).collect();
        if let Some((seed, report)) = bad.first() {
            let seeds: Vec<u64> = bad.iter().map(|(seed, _)| *seed).collect();
            fail(self.name, &format!("seed {seed}: not so that {rule}: {report:?}"), &seeds);
        }
    }

    /// Checks a [`bound`] on time or repeated work: `what`, in words, is at `most` so much.
    pub(crate) fn at_most(
        &self,
        what: &str,
        value: impl Fn(&Report) -> u64,
        most: impl Fn(&Report) -> u64,
    ) {
        let cost = |(seed, report): &(u64, Report)| Cost {
            seed: *seed,
            value: value(report) as f64,
            is_within: value(report) <= most(report),
        };
        bound(self.name, what, self.runs.iter().map(cost).collect());
    }

    pub(crate) fn repeat_at_most(&self, steps: impl Fn(&Report) -> u64) {
        self.at_most("steps trained again", again, steps);
    }

    /// Bounds the repeated steps of all runs together, if they are a sample. A miss counts for each of them.
    pub(crate) fn repeat_in_all_at_most(&self, steps: u64) {
        let sum = self.sum(again);
        if self.is_sample() {
            self.at_most("steps trained again in all runs", |_| sum, |_| steps);
        }
    }

    pub(crate) fn measure<T>(&self, of: impl Fn(&Report) -> T) -> Vec<T> {
        self.runs.iter().map(|(_, report)| of(report)).collect()
    }

    pub(crate) fn sum(&self, of: impl Fn(&Report) -> u64) -> u64 {
        self.runs.iter().map(|(_, report)| of(report)).sum()
    }

    /// Whether there are enough runs to say something of all of them together.
    pub(crate) fn is_sample(&self) -> bool {
        self.runs.len() >= SAMPLE
    }
}

/// Steps that a run trained again.
pub(crate) fn again(report: &Report) -> u64 {
    report.trained.saturating_sub(report.steps)
}

/// Draws for a test's own part of a scenario.
pub(crate) fn draws(seed: u64) -> Rng {
    Rng::new(seed, "test")
}

/// A worker on a new machine that starts once this share of the work is done, per mille.
pub(crate) fn late(scenario: Scenario, share: u64, speed: u64) -> Scenario {
    let mut scenario = scenario;
    let machine = scenario.add(Role::Worker, speed);
    scenario.then(When::Done(share), Fault::Start { machine, disk: false })
}

/// Machines that are away come back in the end, so that a node is there to finish.
pub(crate) fn all_return(scenario: Scenario, rng: &mut Rng) -> Scenario {
    (0..scenario.machines.len()).fold(scenario, |scenario, machine| {
        let start = Fault::Start { machine, disk: rng.hit(500) };
        scenario.then(When::After(0), start)
    })
}

/// Anything that can happen to a machine or to the network, and its end.
pub(crate) fn any_fault(scenario: Scenario, rng: &mut Rng) -> Scenario {
    let machines = scenario.machines.len() as u64;
    let machine = rng.below(machines) as usize;
    let begin = match rng.hit(700) {
        true => When::Done(rng.below(1_000)),
        false => When::After(rng.below(4_000)),
    };
    let later = When::After(rng.below(7_000));
    let start = Fault::Start { machine, disk: rng.hit(500) };
    match rng.below(8) {
        0..=2 => scenario.then(begin, Fault::Crash(machine)).then(later, start),
        3 => scenario.then(begin, Fault::Leave(machine)).then(later, start),
        4 => scenario.then(begin, Fault::Stall(machine, rng.between(50, 6_000))),
        5 => {
            let (one, other): (Vec<_>, _) = (0..machines as usize).partition(|_| rng.hit(500));
            scenario.then(begin, Fault::Cut(one, other)).then(later, Fault::Heal)
        }
        6 => {
            let other = rng.below(machines) as usize;
            let cut = Fault::Cut(vec![machine], vec![other]);
            scenario.then(begin, cut).then(later, Fault::Heal)
        }
        _ => {
            let speed = rng.between(20, 240);
            late(scenario, rng.below(1_000), speed)
        }
    }
}
