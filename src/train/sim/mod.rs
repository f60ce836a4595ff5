//! Simulates a run in virtual time, to predict its duration on machines that the user describes.
//!
//! The nodes run the real protocol ([`ffp2p_proto::sim`]); only step times and result sizes come from a model. The
//! result is deterministic. It also shows a newcomer's effect, and which flags would let more machines help.

mod ceiling;
mod cost_model;
pub(super) mod job_time;
mod link;
mod whole_job;

use std::rc::Rc;

use ffp2p_proto::{
    Config, Role, RunPlan, SCORE_PARTS,
    seats::SPARE_WORKERS,
    sim::{Failure, Fault, Forecast, Machine, Rng, Scenario, Shapes, When, World},
};

use crate::{
    ff::{Delta, NetworkSpec, Shard, encoded_len},
    model::{scored_samples, shares_last_score},
    spec::{BRANCHES, Run, Spec, SpecBuilder, checkpoint},
};

pub use ceiling::ceiling;
pub(crate) use ceiling::{EFFICIENCY, likely_speed_up, seats, useful_machines};
pub use cost_model::CostModel;
pub(crate) use job_time::{Start, WholeJob};
pub(crate) use link::Medium;
pub use link::{Link, LinkError};
pub(crate) use whole_job::QuickModel;

/// The largest number of nodes in a prediction: the size of a node's member table.
pub const MAX_NODES: usize = ffp2p_proto::MAX_MEMBERS;

/// Nodes that are simulated, at most, because a run takes no more.
const MAX_SIMULATED: usize = 64;

/// When peers own chapters, the first ones fill the pipeline and the last drain it. The rest give the speed.
const MIN_CHAPTERS_PER_LAYER: u64 = 4;

/// When peers own shards, the first chapters are spent on assigning them.
const MIN_CHAPTERS: u64 = 6;

/// Sets the default number of chapters: a few seconds of simulation.
const EVENT_BUDGET: f64 = 2e5;

/// The steady speed is measured between these percentages of the simulated work: after the checks of the first results,
/// and before those of the last.
const STEADY_FROM: usize = 50;
const STEADY_UNTIL: usize = 75;

/// A run that takes this many times as long as its slowest machine alone has stalled.
const STALL_FACTOR: f64 = 20.0;

/// A run to simulate.
///
/// ```
/// use ffp2p::{data::Data, spec::{Placement, Spec}, train::sim::{CostModel, Simulation}};
///
/// let data = Data::open("digits:2000+100")?;
/// let settings = Spec::builder().layers([784, 400, 400]).epochs(20);
/// let run = settings.placement(Placement::AllLayers).check(data)?;
/// let costs = CostModel::default_for(&run.spec.network, true);
/// let simulation = Simulation::new(&run, costs, vec![50.0], "lan".parse()?);
/// assert!(simulation.predict(2)?.speed_up() > 1.1);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Simulation {
    /// The spec of the run.
    pub spec: Spec,
    /// Training samples of the data set.
    pub train_samples: u32,
    /// Test samples of the data set.
    pub test_samples: u32,
    /// The cost of its work.
    pub costs: CostModel,
    /// GFLOP/s of the machines, repeated until every node has one.
    pub gflops: Vec<f64>,
    /// The link of each machine.
    pub link: Link,
    /// Crashes of the machines.
    pub churn: Churn,
    /// Percent of all steps after which the last machine joins, if not at the start. All chapters are
    /// simulated then.
    pub joins: Option<u64>,
    /// Timers and limits of the nodes.
    pub config: Config,
    /// Seed of the simulated network and of the crashes.
    pub seed: u64,
    /// Chapters to simulate; `None` for as many as take some seconds.
    pub chapters: Option<u64>,
}

/// The forecast of a run with a number of nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct Prediction {
    /// Number of nodes.
    pub nodes: usize,
    /// Number of nodes that trained anything.
    pub busy: usize,
    /// Seconds from the first step to the model, for the first machine alone.
    pub alone_seconds: f64,
    /// Seconds from the first step to the model, for all machines together.
    pub together_seconds: f64,
    /// The largest speed-up that the schedule allows.
    pub ceiling: f64,
    /// Megabytes in and out in an epoch, of the node with the most traffic.
    pub megabytes: f64,
    /// Fraction of all machines' time that the network takes.
    pub network: f64,
    /// Crashes during the simulated chapters.
    pub crashes: u64,
    /// Steps trained again, as a fraction of the steps of the run.
    pub again: f64,
    /// Chapters simulated; the rest is extrapolated.
    pub chapters_simulated: u64,
    /// Chapters of the run.
    pub chapters: u64,
    /// Effect of the last machine on the speed, if it came later and the run was long enough to see it.
    pub newcomer: Option<Newcomer>,
}

/// Why a simulated run does not finish.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StalledError {
    /// No longer returned, because machines that a run cannot use wait outside it.
    #[error("the heartbeats of all nodes take everything that a machine or its link can do")]
    Heartbeats,
    /// The simulation reached its time limit.
    #[error("it takes more than {STALL_FACTOR} times as long as one machine alone: {0}")]
    Unfinished(String),
}

impl From<Failure> for StalledError {
    fn from(failure: Failure) -> Self {
        Self::Unfinished(failure.to_string())
    }
}

impl Prediction {
    /// The speed-up over `ffp2p train` on the first machine.
    #[must_use]
    pub fn speed_up(&self) -> f64 {
        self.alone_seconds / self.together_seconds
    }
}

/// The first shard of each layer, without the feedback shard.
fn layers(network: &NetworkSpec) -> impl Iterator<Item = Shard> {
    (0..network.depth()).map(|layer| Shard { layer, index: 0 })
}

impl Simulation {
    /// The run of a checked spec on machines of `gflops`, each with a `link`.
    #[must_use]
    pub fn new(run: &Run, costs: CostModel, gflops: Vec<f64>, link: Link) -> Self {
        let spec = run.spec.clone();
        let shape = run.data.shape();
        let churn = Churn::default();
        let config = Config::default();
        Self {
            spec,
            train_samples: shape.train,
            test_samples: shape.test,
            costs,
            gflops,
            link,
            churn,
            joins: None,
            config,
            seed: 1,
            chapters: None,
        }
    }

    /// Forecasts the run with this number of nodes.
    ///
    /// # Errors
    /// If the run does not finish.
    pub fn predict(&self, nodes: usize) -> Result<Prediction, StalledError> {
        self.predict_on(nodes, Medium::Switched)
    }

    pub(crate) fn predict_on(
        &self,
        nodes: usize,
        medium: Medium,
    ) -> Result<Prediction, StalledError> {
        let whole = self.spec.run_plan();
        let all: Vec<f64> = self.gflops.iter().copied().cycle().take(nodes).collect();
        let useful = if whole.is_private() { nodes } else { useful_machines(&whole) };
        let speeds = self.seated(&all, useful + usize::from(SPARE_WORKERS));
        let slowest = minimum(&speeds);
        let chapters = self.simulated(&whole, &speeds);
        let steps = whole.chapter_start(chapters);
        let mut plan = whole.clone();
        plan.steps = steps;
        let limit = 60.0 + STALL_FACTOR * self.alone(steps, slowest);

        // On Wi-Fi, further helpers come only while each gets work.
        let mut waiting = Vec::new();
        if medium == Medium::Shared && !whole.is_private() && self.joins.is_none() {
            waiting.extend(1 + usize::from(SPARE_WORKERS)..speeds.len());
        }

        let scenario = self.scenario(&plan, &speeds, speeds.len() - waiting.len(), limit);
        let mut world = World::new(scenario, None);
        if medium == Medium::Shared {
            world = world.with_shared_medium().with_waiting(&waiting, useful as u16);
        }

        let forecast = world.forecast((limit * 1e3) as u64)?;

        let steady = Steady::of(&forecast, &plan);
        let rest = (whole.steps - steps) as f64 * steady.seconds + self.longer_last_score(&speeds);
        let epoch = whole.epoch_steps as f64;
        let machines_us = forecast.took_us as f64 * speeds.len() as f64;

        Ok(Prediction {
            nodes,
            busy: forecast.busy,
            alone_seconds: self.alone(whole.steps, all[0]),
            together_seconds: forecast.took_us as f64 / 1e6 + rest,
            ceiling: ceiling(&whole, &all),
            megabytes: steady.bytes * epoch / 1e6,
            network: forecast.network_us as f64 / machines_us,
            crashes: forecast.crashes,
            again: forecast.trained as f64 / forecast.steps as f64 - 1.0,
            chapters_simulated: chapters,
            chapters: whole.chapters(),
            newcomer: self.joins.and_then(|_| Newcomer::of(&forecast)),
        })
    }

    /// The speeds of the machines that get one of the run's `seats`: the first, the fastest others, and one that joins later.
    fn seated(&self, all: &[f64], seats: usize) -> Vec<f64> {
        let (early, late) = all.split_at((all.len() - usize::from(self.joins.is_some())).max(1));
        let mut seated = early.to_vec();
        seated[1..].sort_by(|one, other| other.total_cmp(one));
        seated.truncate(seats.min(MAX_SIMULATED - late.len()));
        seated.extend(late);
        seated
    }

    /// Chapters to simulate on such machines.
    fn simulated(&self, plan: &RunPlan, speeds: &[f64]) -> u64 {
        let least = if plan.is_by_chapter() {
            MIN_CHAPTERS_PER_LAYER * plan.layers.len() as u64
        } else {
            MIN_CHAPTERS
        };
        let nodes = speeds.len() as f64;
        let shards = self.spec.network.shards_per_layer as f64;
        let seconds = self.alone(plan.chapter_steps, speeds[0]) / ceiling(plan, speeds);
        let interval = self.config.heartbeat_interval_ms(speeds.len() - 1) as f64;
        let beats = seconds * 1e3 / interval * nodes * nodes;

        // A shard's batches go to each reader elsewhere: announced, requested, sent, read.
        let readers = if plan.is_by_chapter() { 0.0 } else { (nodes - 1.0).min(shards) };
        let steps = plan.shard_count() as f64 * plan.chapter_steps as f64 * (1.0 + 5.0 * readers);
        let default = (EVENT_BUDGET / (beats + steps)) as u64;
        let all = self.joins.map(|_| plan.chapters());
        self.chapters
            .or(all)
            .unwrap_or(default.max(least) + plan.extra_chapters())
            .clamp(1, plan.chapters())
    }

    /// The seconds that `ffp2p train` needs for `steps` steps.
    fn alone(&self, steps: u64, gflops: f64) -> f64 {
        let plan = self.spec.run_plan();
        let network = &self.spec.network;
        let between = (steps / plan.epoch_steps).saturating_sub(1) as f64;
        let ends = between * self.costs.scoring(network, self.scored(1))
            + self.costs.last_scoring(network, self.test_samples)
            + (plan.chapter_ending(steps) + 1) as f64 * self.costs.merging(network);
        let step: f64 = self
            .spec
            .network
            .shards()
            .into_iter()
            .map(|shard| self.costs.step(&self.spec.network, shard))
            .sum();
        (steps as f64 * step + ends + self.costs.drawing * f64::from(self.train_samples)) / gflops
    }

    /// The seconds by which the last score outlasts the simulated one, which is like the others and always shared.
    fn longer_last_score(&self, speeds: &[f64]) -> f64 {
        let network = &self.spec.network;
        let all = speeds.iter().take(SCORE_PARTS.into()).sum::<f64>();
        let fastest = speeds.iter().copied().fold(0.0, f64::max);
        let speed = if shares_last_score(&self.spec, self.test_samples) { all } else { fastest };
        self.costs.last_scoring(network, self.test_samples) / speed
            - self.costs.scoring(network, self.scored(1)) / all
    }

    /// Test samples that are scored after an epoch.
    fn scored(&self, epoch: u64) -> u32 {
        scored_samples(&self.spec, epoch).min(self.test_samples as usize) as u32
    }

    /// The simulator's input. Only the first `starting` machines start by themselves.
    fn scenario(&self, plan: &RunPlan, speeds: &[f64], starting: usize, limit: f64) -> Scenario {
        let weather = self.link.weather();
        let network = &self.spec.network;
        let batches: Vec<u64> =
            layers(network).map(|shard| encoded_len(network, shard) as u64).collect();
        let table = u64::from(self.train_samples);
        let states = |step| -> Vec<u64> {
            let shards = layers(network);
            shards
                .map(|shard| checkpoint::encoded_len(network, shard, step) as u64)
                .chain([table])
                .collect()
        };

        let changes: Vec<u64> =
            layers(network).map(|shard| checkpoint::change_len(network, shard) as u64).collect();
        let machines =
            speeds.iter().map(|gflops| Machine::new(Role::Worker, cost_model::macs(*gflops)));
        let starts = (0..starting).map(|machine| {
            let when = match self.joins {
                Some(percent) if machine + 1 == speeds.len() => When::Done(10 * percent),
                _ => When::At(0),
            };
            (when, Fault::Start { machine, disk: false })
        });

        let crashes = self.churn.schedule(self.seed, starting, limit);
        Scenario {
            mathematics: Rc::new(Shapes::new(
                plan,
                [&states(0), &states(network.steps)],
                &batches,
                &changes,
            )),
            costs: Some(self.costs.costs(network, plan, self.train_samples, self.scored(1))),
            config: self.config.clone(),
            calm: weather.clone(),
            weather,
            machines: machines.collect(),
            schedule: starts.chain(crashes).collect(),
            ..Scenario::quiet(self.seed, plan.clone(), 0)
        }
    }
}

/// A step of all shards once the pipeline is full.
struct Steady {
    seconds: f64,
    /// The bytes in and out of the machine with the most traffic.
    bytes: f64,
}

impl Steady {
    fn of(forecast: &Forecast, plan: &RunPlan) -> Self {
        let all = plan.steps as f64;
        let parts = &forecast.parts;
        let [Some(from), Some(until)] =
            [STEADY_FROM, STEADY_UNTIL].map(|percent| parts.get(parts.len() * percent / 100))
        else {
            let most = forecast.bytes.iter().max().copied().unwrap_or(0);
            return Self { seconds: forecast.took_us as f64 / 1e6 / all, bytes: most as f64 / all };
        };

        let steps = all * (STEADY_UNTIL - STEADY_FROM) as f64 / 100.0;
        let passed = from.bytes.iter().zip(&until.bytes).map(|(from, until)| until - from);
        Self {
            seconds: (until.us - from.us) as f64 / 1e6 / steps,
            bytes: passed.max().unwrap_or(0) as f64 / steps,
        }
    }
}

/// A change of settings that adds parallel work, or saves traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    LongerChapters,
    MoreBranches,
    MoreLag,
    MoreShards,
    SmallerDeltas,
}

impl Change {
    pub(crate) const ALL: [Self; 5] = [
        Self::LongerChapters,
        Self::MoreBranches,
        Self::MoreLag,
        Self::MoreShards,
        Self::SmallerDeltas,
    ];

    fn settings(self, spec @ Spec { network, .. }: &Spec) -> SpecBuilder {
        let plain = Spec::builder();
        match self {
            Self::LongerChapters => plain.chapter_steps(network.steps_per_epoch),
            Self::MoreBranches => plain.branches(network.branches.saturating_mul(2).max(BRANCHES)),
            Self::MoreShards => plain.shards(2 * network.shards_per_layer),
            Self::MoreLag => {
                let lag = spec.extensions().extra_lag.unwrap_or(0);
                plain.extra_lag(lag + network.depth() as u16)
            }
            Self::SmallerDeltas => plain.delta(Delta::U4),
        }
    }
}

/// The changes that give another valid run with a `gain`, in their order, each with its flag and that gain.
pub(crate) fn helpful_changes<T>(
    run: &Run,
    changes: &[Change],
    gain: impl Fn(&Run) -> Option<T>,
) -> impl Iterator<Item = (Change, String, T)> {
    changes.iter().filter_map(move |&change| {
        let settings = change.settings(&run.spec);
        let flag = settings.to_flags().join(" ");
        let changed = run.with(settings).filter(|changed| changed.spec != run.spec)?;
        Some((change, flag, gain(&changed)?))
    })
}

/// The length of the sliding window in which a newcomer's effect is measured.
const WINDOW_SECONDS: f64 = 2.0;

/// The step of the sliding window.
const TICK_SECONDS: f64 = 0.25;

/// The seconds before the join that give the baseline.
const BASELINE_SECONDS: f64 = 20.0;

/// Time after which the newcomer has settled in.
const SETTLING_SECONDS: f64 = 8.0;

/// The measured fraction of the time after the join. The rest is the pipeline draining.
const MEASURED_SHARE: f64 = 0.8;

/// Fraction of the normal speed below which a run is slow.
const SLOW_SHARE: f64 = 0.9;

/// The speed after a machine joined, relative to the normal one.
// As in `tests/lab/newcomer.py`: the work done in two seconds, relative to the twenty before the join.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Newcomer {
    /// Start of the machine, seconds after the first step.
    pub at: f64,
    /// The slowest two seconds before.
    pub lowest_before: f64,
    /// The slowest two seconds after.
    pub lowest_after: f64,
    /// The longest time for which it was below nine tenths, seconds.
    pub slow_seconds: f64,
    /// Average once the machine has settled in.
    pub later: f64,
}

impl Newcomer {
    /// The effect in a forecast; `None` where the run is too short to tell.
    fn of(found: &Forecast) -> Option<Self> {
        let times: Vec<f64> = found.parts.iter().map(|part| part.us as f64 / 1e6).collect();
        let at = found.started_us as f64 / 1e6;
        let end = times.last().copied()?;
        let from = at - BASELINE_SECONDS;
        let until = at + MEASURED_SHARE * (end - at);
        if from < 0.0 {
            return None;
        }

        let speed = |from: f64, until: f64| {
            (parts_done(&times, until) - parts_done(&times, from)) / (until - from)
        };
        let normal = speed(from, at);
        let windows = |from: f64, until: f64| -> Vec<f64> {
            let ticks = ((until - WINDOW_SECONDS - from) / TICK_SECONDS) as usize;
            let begins = (0..ticks).map(|tick| from + TICK_SECONDS * tick as f64);
            begins.map(|begin| speed(begin, begin + WINDOW_SECONDS) / normal).collect()
        };
        let before = windows(from, at);
        let after = windows(at, until);
        let later = speed(at + SETTLING_SECONDS, until) / normal;
        let settled = until > at + SETTLING_SECONDS + WINDOW_SECONDS && normal > 0.0;
        settled.then(|| Self {
            at,
            lowest_before: minimum(&before),
            lowest_after: minimum(&after),
            slow_seconds: TICK_SECONDS * longest_slow_streak(&after) as f64,
            later,
        })
    }
}

/// The number of parts done at a time, interpolated between their completion times.
fn parts_done(times: &[f64], at: f64) -> f64 {
    let count = times.partition_point(|time| *time <= at);
    let begin = count.checked_sub(1).map_or(0.0, |last| times[last]);
    let part = times.get(count).map_or(0.0, |end| ((at - begin) / (end - begin)).clamp(0.0, 1.0));
    count as f64 + part
}

fn minimum(speeds: &[f64]) -> f64 {
    speeds.iter().copied().fold(f64::INFINITY, f64::min)
}

/// The longest streak of slow windows.
fn longest_slow_streak(speeds: &[f64]) -> usize {
    speeds.split(|speed| *speed >= SLOW_SHARE).map(<[f64]>::len).max().unwrap_or(0)
}

/// The rate at which machines crash. Each machine has its own random stream, so adding one does not affect the others.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Churn {
    /// Mean crashes per machine and hour of uptime.
    pub per_hour: f64,
}

/// Shortest absence of a machine that crashed, ms: a restart.
const SHORTEST_MS: u64 = 5_000;

/// Longest absence of a machine that crashed, ms: its user has to notice.
const LONGEST_MS: u64 = 60_000;

/// Crashes of one machine per hour, at most.
pub const MAX_PER_HOUR: f64 = 600.0;

impl Churn {
    /// The crashes and starts of `machines` machines in the first `seconds`, in order. A machine that
    /// comes back has kept nothing, as without a store.
    #[must_use]
    fn schedule(self, seed: u64, machines: usize, seconds: f64) -> Vec<(When, Fault)> {
        if self.per_hour <= 0.0 {
            return Vec::new();
        }

        let mut faults = Vec::new();
        for machine in 0..machines {
            let rng = &mut Rng::new(seed, &format!("crashes {machine}"));
            let mut now = 0;
            loop {
                // Uniform in (0, 1], so the logarithm is finite.
                let draw = (1 + rng.below(1_000_000_000)) as f64 / 1e9;
                now += (-libm::log(draw) * 3.6e6 / self.per_hour) as u64;
                if now as f64 >= seconds * 1e3 {
                    break;
                }
                faults.push((now, machine, Fault::Crash(machine)));
                now += rng.between(SHORTEST_MS, LONGEST_MS);
                faults.push((now, machine, Fault::Start { machine, disk: false }));
            }
        }
        faults.sort_by_key(|&(at, machine, _)| (at, machine));
        faults.into_iter().map(|(at, _, fault)| (When::At(at), fault)).collect()
    }
}

#[cfg(test)]
mod newcomer_tests {
    use ffp2p_proto::sim::Part;

    use super::*;

    /// A run of parts of these milliseconds each, which a machine joins after 30 seconds.
    fn forecast(parts: impl Iterator<Item = u64>) -> Forecast {
        let ends = parts.scan(0, |now, ms| {
            *now += ms * 1_000;
            Some(*now)
        });
        Forecast {
            took_us: 0,
            parts: ends.map(|us| Part { us, bytes: Vec::new() }).collect(),
            started_us: 30_000_000,
            steps: 0,
            trained: 0,
            busy: 0,
            crashes: 0,
            bytes: Vec::new(),
            network_us: 0,
            events: 0,
        }
    }

    #[test]
    fn a_stop_and_a_rise_are_seen() {
        let parts = [100; 320].into_iter().chain([4_000]).chain([80; 1_000]);
        let found = Newcomer::of(&forecast(parts)).unwrap();
        assert!((found.lowest_before - 1.0).abs() < 0.01 && found.lowest_after < 0.03, "{found:?}");
        assert!((5.0..5.6).contains(&found.slow_seconds), "{found:?}");
        assert!((found.at, (found.later * 100.0).round()) == (30.0, 125.0), "{found:?}");
    }

    #[test]
    fn a_short_run_gives_no_result() {
        assert_eq!(Newcomer::of(&forecast([100; 350].into_iter())), None);
        assert_eq!(Newcomer::of(&forecast([].into_iter())), None);
        let early = Forecast { started_us: 5_000_000, ..forecast([100; 2_000].into_iter()) };
        assert_eq!(Newcomer::of(&early), None);
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod churn_tests {
    use super::*;

    #[test]
    fn machines_crash_as_often_as_asked() {
        assert!(Churn::default().schedule(1, 9, 1e6).is_empty());
        let faults = Churn { per_hour: 6.0 }.schedule(1, 10, 36_000.0);
        let crashes = faults.iter().filter(|(_, fault)| matches!(fault, Fault::Crash(_))).count();
        assert!((450..650).contains(&crashes), "{crashes}");
        assert_eq!(faults, Churn { per_hour: 6.0 }.schedule(1, 10, 36_000.0));
        let fewer = Churn { per_hour: 6.0 }.schedule(1, 1, 36_000.0);
        assert!(
            fewer.iter().all(|fault| faults.contains(fault)),
            "a machine's crashes are its own"
        );
    }
}
