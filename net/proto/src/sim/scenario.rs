//! A whole simulated run, as data: plan, machines, weather, and a schedule of faults.

use std::cell::RefCell;
use std::rc::Rc;

use crate::sim::faults::{Fault, When};
use crate::sim::forecast::Costs;
use crate::sim::mathematics::Mathematics;
use crate::sim::mathematics::fake_training::FakeTraining;
use crate::sim::network::cables::{STRAY_MS, Weather};
use crate::sim::rng::Rng;
use crate::{Config, Hash, LayerPlan, Message, Placement, Role, RunPlan};

/// A bound on kept batches below which an owner and its reader may advance step by step, bytes.
pub(crate) const TIGHT: u64 = 2_000;

/// Milliseconds that a drawn clock counts in a second, at least: much worse than real clocks.
const SLOWEST_CLOCK: u64 = 950;

/// Milliseconds that a drawn clock counts in a second, at most.
const FASTEST_CLOCK: u64 = 1_050;

/// Larger than any blob of a drawn run.
const MOST_BYTES: u64 = 1 << 20;

/// One machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Whether its nodes take work.
    pub role: Role,
    /// Millions of multiply-accumulates a second.
    pub speed: u64,
    /// Milliseconds that its clock counts in a second.
    pub clock_rate: u64,
    /// Timers and limits of its own; the scenario's otherwise.
    pub config: Option<Config>,
    /// Whether its nodes are Byzantine: they deliver wrong bytes and send false messages.
    pub lies: bool,
    /// Its results that are well-formed but wrong, per mille.
    pub errs: u64,
    /// The first chapter in which it errs.
    pub errs_from: u64,
    /// Whether all its checks come out wrong.
    pub checks_wrongly: bool,
}

impl Machine {
    /// An honest machine with an accurate clock.
    pub fn new(role: Role, speed: u64) -> Self {
        Self {
            role,
            speed,
            clock_rate: 1_000,
            config: None,
            lies: false,
            errs: 0,
            errs_from: 0,
            checks_wrongly: false,
        }
    }

    pub(crate) fn is_faulty(&self) -> bool {
        self.errs > 0 || self.checks_wrongly
    }
}

/// One thing that a machine sent.
#[derive(Clone, Debug)]
pub enum Sent {
    /// A message to a peer.
    Message(Rc<Message>),
    /// A blob for a peer that asked for it.
    Blob(Vec<u8>),
}

/// A record of everything that was sent.
pub type Tap = Rc<RefCell<Vec<Sent>>>;

/// A whole simulated run, as data.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The seed of every random number.
    pub seed: u64,
    /// The run that is trained.
    pub plan: RunPlan,
    /// The computation of its steps.
    pub mathematics: Rc<dyn Mathematics>,
    /// The computation on each machine, where each has data of its own; empty otherwise.
    pub private: Vec<Rc<dyn Mathematics>>,
    /// Records everything that any machine sends.
    pub tap: Option<Tap>,
    /// The work that things take, where the run is to be predicted
    /// ([`World::forecast`](super::World::forecast)) and not checked.
    pub costs: Option<Costs>,
    /// Timers and limits of the machines that have none of their own.
    pub config: Config,
    /// The network until it heals.
    pub weather: Weather,
    /// The network after it has healed.
    pub calm: Weather,
    /// Kept checkpoints that are damaged when a node finds them again, per mille.
    pub rot: u64,
    /// Loads of a checkpoint that fail though its bytes are good, per mille.
    pub unreadable: u64,
    /// Reads by which a blob turns out to be lost, until the network heals, per mille.
    pub lost: u64,
    /// The most forged checkpoints that Byzantine machines announce.
    pub forgeries: u64,
    /// Whether Byzantine machines keep leasing work to themselves and to invented peers, even after healing.
    pub thefts: bool,
    /// Whether Byzantine machines announce well-formed false states after the last step.
    pub leaps: bool,
    /// Whether Byzantine machines do nothing but announce results that they have not trained.
    pub bluffs: bool,
    /// The machines.
    pub machines: Vec<Machine>,
    /// The faults, in this order; after the last one, the network heals.
    pub schedule: Vec<(When, Fault)>,
}

impl Scenario {
    /// A quiet run: workers of equal speed start together, and no fault happens.
    pub fn quiet(seed: u64, plan: RunPlan, workers: usize) -> Self {
        let machine = Machine::new(Role::Worker, 100);
        Self {
            seed,
            plan,
            mathematics: Rc::new(FakeTraining::default()),
            private: Vec::new(),
            tap: None,
            costs: None,
            config: Config::default(),
            weather: Weather::CALM,
            calm: Weather::CALM,
            rot: 0,
            unreadable: 0,
            lost: 0,
            forgeries: 0,
            thefts: false,
            leaps: false,
            bluffs: false,
            machines: vec![machine; workers],
            schedule: (0..workers)
                .map(|machine| (When::At(0), Fault::Start { machine, disk: false }))
                .collect(),
        }
    }

    /// Adds a fault to the schedule.
    #[must_use]
    pub fn then(mut self, when: When, fault: Fault) -> Self {
        self.schedule.push((when, fault));
        self
    }

    /// Adds a machine without starting a node on it; returns its number.
    pub fn add(&mut self, role: Role, speed: u64) -> usize {
        self.machines.push(Machine::new(role, speed));
        self.machines.len() - 1
    }

    /// Whether some machine makes false chapters, so that others build on them until that is found out.
    pub(crate) fn has_cheats(&self) -> bool {
        self.leaps || self.bluffs || self.machines.iter().any(Machine::is_faulty)
    }

    /// The slowest worker's speed, in millions of multiply-accumulates a second.
    fn slowest(&self) -> u64 {
        let workers = self.machines.iter().filter(|machine| machine.role == Role::Worker);
        workers.map(|machine| machine.speed).min().unwrap_or(1).max(1)
    }

    /// Work of one step of all shards, in thousands of multiply-accumulates.
    fn step_cost(&self) -> u64 {
        self.plan.shards().map(|shard| self.plan.cost(shard)).sum()
    }

    /// The least number of steps that some machine goes ahead of a reader.
    fn narrowest(&self) -> u64 {
        let configs = self.machines.iter().filter_map(|machine| machine.config.as_ref());
        let windows = configs
            .chain([&self.config])
            .map(|config| if config.batch_bytes < TIGHT { 1 } else { config.window });
        windows.min().unwrap_or(1).max(1)
    }

    pub(crate) fn mathematics_of(&self, machine: usize) -> Rc<dyn Mathematics> {
        Rc::clone(self.private.get(machine).unwrap_or(&self.mathematics))
    }

    /// Timers and limits of one machine.
    pub(crate) fn config_of(&self, what: &Machine) -> Config {
        let config = what.config.as_ref().unwrap_or(&self.config).clone();
        Config { exit_when_done: self.config.exit_when_done, ..config }
    }

    /// The time for which one job, a scoring, can occupy the slowest worker's trainer, ms.
    pub(crate) fn longest_job_ms(&self) -> u64 {
        2 * Costs::rough(&self.plan).evaluate / self.slowest()
    }

    /// The virtual time within which a run without faults must be complete, ms, counted from the
    /// moment at which the last fault is over.
    pub fn patience_ms(&self) -> u64 {
        let alone = self.step_cost().saturating_mul(self.plan.steps) / self.slowest();
        let (_, highest_latency) = self.calm.latency;
        let trips = self.plan.steps * 4 * (highest_latency + self.calm.jitter) / 1_000;
        let scores = self.plan.epochs() * self.config.score_ms;
        let timers =
            4 * (2 * self.config.silent_ms + self.config.settle_ms) + self.config.listen_ms;
        let is_lossy = self.calm.loss + self.calm.stray > 0;
        let windows = self.plan.steps.div_ceil(self.narrowest());
        let repeats = 30 * windows * self.plan.layers.len() as u64 * self.config.retry_ms;
        // Checks run next to training, and each bluffer may hold a chapter until it is overdue.
        let bluffers =
            self.machines.iter().filter(|machine| self.bluffs && machine.lies).count() as u64;
        let checks = 3 * alone + bluffers * 60_000;
        // All work of a faulty machine is done again, after three computations.
        let checks = checks + if self.has_cheats() { 6 * alone } else { 0 };
        20_000 + checks + timers + scores + 3 * (alone + trips) + if is_lossy { repeats } else { 0 }
    }

    /// A run drawn from `seed`: plan, speeds, weather and at times settings; `workers` nodes start
    /// one by one.
    pub fn drawn(seed: u64, workers: usize) -> Self {
        let rng = &mut Rng::new(seed, "scenario");
        let plan = draw_plan(rng);
        let mut scenario = Self::quiet(seed, plan, workers);
        for machine in &mut scenario.machines {
            machine.speed = rng.between(60, 240);
            if rng.hit(100) {
                machine.speed /= 10;
            }
            machine.clock_rate = rng.between(SLOWEST_CLOCK, FASTEST_CLOCK);
        }

        // Every second seed has the audits of the command line.
        scenario.config.audit_percent = seed % 2 * 5;
        scenario.weather = draw_weather(rng);
        scenario.unreadable = if rng.hit(800) { 0 } else { rng.below(100) };
        if scenario.plan.is_by_chapter() {
            // Every chapter loads every shard, and a failed load costs all chapters since.
            scenario.unreadable /= 20;
        }

        if rng.hit(300) {
            scenario.config.window = rng.between(1, 40);
            scenario.config.replicas = rng.below(3) as usize;
        }
        for machine in &mut scenario.machines {
            machine.config = rng.hit(200).then(|| draw_config(&scenario.config, rng));
        }
        scenario.rot = if rng.hit(700) { 0 } else { rng.below(400) };
        for (when, _) in &mut scenario.schedule {
            *when = When::After(if rng.hit(500) { 0 } else { rng.below(1_500) });
        }
        scenario
    }
}

/// A machine's own window, limits and timeout.
fn draw_config(default: &Config, rng: &mut Rng) -> Config {
    Config {
        window: rng.between(1, default.window),
        replicas: rng.below(4) as usize,
        batch_bytes: if rng.hit(500) { default.batch_bytes } else { rng.below(TIGHT) },
        copy_bytes: if rng.hit(500) { default.copy_bytes } else { rng.below(400) },
        silent_ms: rng.between(2_000, 5_000),
        on_disk: rng.hit(500),
        ..default.clone()
    }
}

/// A plan of 1 to 4 layers, 1 to 3 shards each, whose steps take some 5 to 30 ms; some with a feedback
/// shard on top, some refreshed, some with chapters of one step.
fn draw_plan(rng: &mut Rng) -> RunPlan {
    let layers = rng.between(1, 4);
    let mut layers: Vec<LayerPlan> = (0..layers)
        .map(|_| LayerPlan { shards: rng.between(1, 3) as u16, step_cost: rng.between(500, 3_000) })
        .collect();
    let chapter_steps = rng.between(3, 10);
    let steps = rng.between(30, 120);
    let placement = match rng.below(10) {
        0..=5 => Placement::SingleLayer,
        6..=7 => Placement::AllLayers,
        8 => Placement::Federated,
        _ => Placement::Sequential,
    };
    let epoch_steps = rng.between(chapter_steps, steps);

    let feedback = rng.hit(400);
    let refreshed = rng.hit(400);
    let is_private = placement == Placement::Federated;
    let feedback = feedback && !is_private;
    let is_cut = placement.is_by_chapter();
    let chapter_steps = if rng.hit(120) { rng.between(1, 2) } else { chapter_steps };
    if feedback {
        layers.push(LayerPlan { shards: 1, step_cost: rng.between(100, 1_500) });
    }

    let run = Hash::of(&rng.any().to_le_bytes());
    let branches = if is_cut && !feedback { rng.between(1, 5) as u16 } else { 1 };
    let merged = branches > 1 || (is_cut && rng.hit(300));
    let refreshed = refreshed || (is_private && !merged);
    RunPlan {
        run,
        layers,
        steps,
        epoch_steps,
        chapter_steps,
        branches,
        merged,
        placement,
        feedback,
        refreshed,
        most_bytes: MOST_BYTES,
        first_chapter_steps: None,
        extra_lag: 0,
    }
}

/// Weather between a good LAN and a bad one: up to a fifth lost, up to a tenth repeated, some of
/// it seconds late.
fn draw_weather(rng: &mut Rng) -> Weather {
    let slow = rng.between(1, 40);
    Weather {
        loss: if rng.hit(300) { 0 } else { rng.below(200) },
        repeats: rng.below(100),
        latency: (1_000, slow * 1_000),
        jitter: rng.below(60) * 1_000,
        stray_ms: STRAY_MS,
        stray: if rng.hit(500) { 0 } else { rng.below(30) },
        bytes_per_ms: if rng.hit(700) { 0 } else { rng.between(5, 40) },
    }
}
