//! A simulated network of nodes, and the course of a run on it.
//!
//! A checked run has two phases, the faults and then the healing, and everything that must hold is
//! checked after every event. A predicted run is the same without the checks; it ends when the first
//! node has the model.

use std::collections::VecDeque;

use crate::Input;
use crate::seats::{SPARE_WORKERS, Seats};
use crate::sim::checks::final_checks;
use crate::sim::events::{Event, Moment};
use crate::sim::faults::{Fault, Schedule};
use crate::sim::forecast::{Forecast, Progress};
use crate::sim::machine::node::Node;
use crate::sim::machine::shell::Shells;
use crate::sim::machine::training;
use crate::sim::mathematics::model_hash;
use crate::sim::network::cables::Cause;
use crate::sim::report::{Failure, Report};
use crate::sim::scenario::Scenario;

/// The time within which all faults must have happened, ms.
const FAULTS_MS: u64 = 600_000;

/// The run continues this long after its end, ms, until all stray messages and timeouts have passed.
const AFTERWARDS_MS: u64 = 12_000;

/// The most by which a leaving node exceeds its linger time, by a stall or a late wake-up, ms.
const LEAVE_SLACK_MS: u64 = 1_500;

/// The time from a free seat until a waiting machine is in the run and has measured its link, ms.
const SEATING_MS: u64 = 2_000;

/// A simulated network of nodes.
#[derive(Debug)]
pub struct World {
    shells: Shells,
    schedule: Schedule,
    progress: Progress,
    /// The moment at which a machine was last started.
    started: Moment,
    crashes: u64,
    slowdown: Option<Slowdown>,
    queue: Option<Queue>,
    /// Steps of the plan, over all shards.
    steps: u64,
}

#[derive(Debug)]
struct Slowdown {
    machine: usize,
    after_steps: u64,
    factor: u64,
    admits: bool,
}

/// The machines that wait outside the run.
#[derive(Debug)]
struct Queue {
    machines: VecDeque<usize>,
    useful_workers: u16,
    /// When the waiting machines next learn of the run's seats.
    next_look: Moment,
}

impl World {
    /// The world of `scenario`, before anything happened; with `trace`, it writes down what
    /// happens and keeps that many lines.
    pub fn new(scenario: Scenario, trace: Option<usize>) -> Self {
        let plan = &scenario.plan;
        Self {
            schedule: Schedule::new(&scenario.schedule),
            progress: Progress::new(plan),
            started: Moment::default(),
            crashes: 0,
            slowdown: None,
            queue: None,
            steps: plan.shards().map(|shard| plan.end(shard)).sum(),
            shells: Shells::new(scenario, trace),
        }
    }

    /// Gives a machine a link of its own speed. The weather must limit the others.
    #[must_use]
    pub fn with_link(mut self, machine: usize, bytes_per_ms: u64) -> Self {
        self.shells.transport.links.cables.set_rate(machine, bytes_per_ms);
        self
    }

    /// Lets only one machine send at a time, as on Wi-Fi.
    #[must_use]
    pub fn with_shared_medium(mut self) -> Self {
        self.shells.transport.links.cables.share_medium();
        self
    }

    /// Makes a machine `factor` times slower once `per_mille` of the work is done. Unless it `admits` that, it goes on
    /// announcing its old speed.
    #[must_use]
    pub fn with_slowdown(self, machine: usize, per_mille: u64, factor: u64, admits: bool) -> Self {
        let after_steps = self.steps * per_mille / 1_000;
        Self { slowdown: Some(Slowdown { machine, after_steps, factor, admits }), ..self }
    }

    /// Lets these machines wait outside, as helpers on Wi-Fi do. They start in this order, for as long as each gets work.
    #[must_use]
    pub fn with_waiting(self, machines: &[usize], useful_workers: u16) -> Self {
        let machines = machines.iter().copied().collect();
        let queue = Queue { machines, useful_workers, next_look: Moment::default() };
        Self { queue: Some(queue), ..self }
    }

    /// Runs the scenario to its end.
    ///
    /// # Errors
    /// If a rule does not hold.
    pub fn run(mut self) -> Result<Report, Failure> {
        match self.phases() {
            Ok(done_ms) => Ok(self.report(done_ms)),
            Err(rule) => Err(self.failure(rule)),
        }
    }

    /// Runs a scenario that has costs until the first node has the model.
    ///
    /// # Errors
    /// If none has it `limit_ms` after the start.
    pub fn forecast(mut self, limit_ms: u64) -> Result<Forecast, Failure> {
        self.arm();
        let end = Moment::from_ms(limit_ms);
        let found = self.run_until(end, |world| world.shells.complete().is_some());
        let rule = match (found, self.shells.complete(), self.progress.began()) {
            (Ok(()), Some(end), Some(begin)) => return Ok(self.prediction(begin, end)),
            (Ok(()), ..) => self.unfinished("not done in time"),
            (Err(rule), ..) => rule,
        };
        Err(self.failure(rule))
    }

    fn report(self, done_ms: u64) -> Report {
        let Self { shells, steps, .. } = self;
        let stage = &shells.stage;
        let plan = &stage.facts.plan;
        let made = stage.facts.made.as_ref();
        Report {
            model: model_hash(&final_checks::model(stage).unwrap_or_default()),
            ledger: made.map_or_else(Vec::new, |_| final_checks::ledger(stage)),
            rivals: made.map_or(0, |made| made.rivals),
            trained_ms: shells.trained_ms(),
            done_ms,
            events: stage.events.planned(),
            trained: shells.training.trained(),
            shards: plan.shard_count() as u64,
            steps,
            epochs: plan.epochs(),
            scored: final_checks::scored(stage),
            checked: final_checks::audits(stage).map(|audits| audits.checked).sum(),
            probed: final_checks::audits(stage).map(|audits| audits.probed).sum(),
            faulty: stage
                .facts
                .named
                .iter()
                .filter_map(|id| Some(stage.nodes[stage.nodes.number(*id)?].machine))
                .collect(),
            messages: shells.transport.messages(),
            blobs: shells.transport.blobs(),
            terms: final_checks::terms(stage),
            trace: stage.trace.hash(),
        }
    }

    fn prediction(self, begin: Moment, end: Moment) -> Forecast {
        let traffic = self.shells.transport.traffic();
        Forecast {
            took_us: end.us_since(begin),
            started_us: self.started.us_since(begin),
            parts: self.progress.parts(begin),
            steps: self.steps,
            trained: self.shells.training.trained(),
            busy: self.shells.training.busy(),
            crashes: self.crashes,
            bytes: traffic.bytes().to_vec(),
            network_us: traffic.us(),
            events: self.shells.stage.events.planned(),
        }
    }

    fn failure(&self, rule: String) -> Failure {
        let stage = &self.shells.stage;
        let at = stage.now().time();
        let lines = stage.trace.lines();
        Failure { seed: stage.scenario.seed, at, rule, lines }
    }

    /// Describes a stuck run, with the state of all nodes.
    fn unfinished(&self, rule: &str) -> String {
        let done = self.shells.training.steps();
        format!("{rule}; {}", final_checks::situation(&self.shells.stage, done, self.steps))
    }

    /// Runs both phases, and checks that all stays as it is; returns the time at which all was done, ms.
    fn phases(&mut self) -> Result<u64, String> {
        self.arm();
        self.run_until(Moment::from_ms(FAULTS_MS), |world| world.schedule.is_over())?;
        if !self.schedule.is_over() {
            return Err(self.unfinished("stuck, with faults to come"));
        }
        self.heal();

        let scenario = &self.shells.stage.scenario;
        let patience = scenario.patience_ms();
        let longest = scenario.longest_job_ms();
        let deadline = self.shells.stage.now().after(patience);
        loop {
            self.run_until(deadline, Self::is_settled)?;
            if !self.is_settled() {
                return Err(self.unfinished("not done in time"));
            }
            let done = self.shells.stage.now();
            let before = self.discards();
            self.run_until(done.after(AFTERWARDS_MS + longest), |_| false)?;
            // A late verdict opens the run again.
            if self.discards() == before || self.shells.stage.now() >= deadline {
                return final_checks::check(&self.shells.stage).map(|()| done.ms());
            }
        }
    }

    fn is_settled(&self) -> bool {
        final_checks::is_settled(&self.shells.stage)
    }

    /// The times that nodes have discarded work.
    fn discards(&self) -> u64 {
        self.shells.stage.nodes.iter().map(|node| node.discards).sum()
    }

    fn run_until(&mut self, end: Moment, done: impl Fn(&Self) -> bool) -> Result<(), String> {
        while !done(self) {
            let Some(event) = self.shells.stage.events.pop(end) else { break };
            self.step(event)?;
        }
        Ok(())
    }

    fn step(&mut self, event: Event) -> Result<(), String> {
        let Shells { stage, transport, .. } = &mut self.shells;
        if let Some(node) = event.node() {
            let node = &stage.nodes[node];
            if !node.alive {
                return Ok(());
            }
            if node.stalled > stage.now() {
                stage.events.push(node.stalled, event);
                return Ok(());
            }
        }

        let (node, input) = match event {
            Event::Fault => return self.next_fault(),
            Event::Wake { node, at } => return self.shells.wake(node, at),
            Event::Notice { node, peer } => return self.shells.notice(node, peer),
            Event::JobDone { node } => return self.job_done(node),
            Event::Serve { node, asker, token, hash } => {
                return transport.serve(stage, node, asker, token, hash);
            }
            Event::LeaveDeadline { node } => {
                let id = stage.nodes[node].id;
                return Err(format!("{id} was asked to go and is still here"));
            }
            Event::Input { node, input } => (node, Some(*input)),
            Event::Deliver { from, via, to, message } => {
                (to, transport.deliver(stage, from, via, to, &message))
            }
            Event::Answer { node, from, token, bytes } => {
                (node, transport.answer(stage, from, node, token, bytes))
            }
            Event::GiveUp { node, token } => (node, transport.give_up(stage, node, token)),
            Event::ScoringSlice { node } => (node, training::score_on(stage, node)?),
            Event::Benchmarked { node } => {
                (node, stage.nodes[node].trainer.benchmark().map(Input::Speed))
            }
        };
        self.shells.handle_any(node, input)
    }

    /// A job may be done; the schedule and the progress learn of it before the decisions do.
    fn job_done(&mut self, node: usize) -> Result<(), String> {
        let (progress, inputs) = self.shells.job_done(node)?;
        if let Some(shard) = progress {
            let Shells { stage, transport, .. } = &self.shells;
            let work = stage.facts.plan.cost(shard);
            self.progress.add(work, stage.now(), transport.traffic().bytes());
            self.arm();
            self.fill_seats(node)?;
        }
        self.shells.handle_any(node, inputs)
    }

    /// Starts waiting machines, if a node that trains sees seats for them.
    fn fill_seats(&mut self, node: usize) -> Result<(), String> {
        let now = self.shells.stage.now();
        let Some(queue) = &mut self.queue else { return Ok(()) };
        if now < queue.next_look {
            return Ok(());
        }

        queue.next_look = now.after(SEATING_MS);
        let paces = self.shells.stage.nodes[node].state.paces();
        let seats = Seats::of(&paces, paces.len(), queue.useful_workers, SPARE_WORKERS);
        while self.shells.stage.nodes.living().count() < seats.gradual.into()
            && let Some(machine) = queue.machines.pop_front()
        {
            self.shells.start(machine, false)?;
        }
        Ok(())
    }

    /// Plans the next entry of the schedule, if it is due or waits for a time.
    fn arm(&mut self) {
        let done = self.shells.training.steps();
        let nodes = &mut self.shells.stage.nodes;
        if let Some(slowdown) = self.slowdown.take_if(|slowdown| done > slowdown.after_steps)
            && let Some(node) = nodes.running(slowdown.machine)
        {
            nodes[node].trainer.slow_down(slowdown.factor, slowdown.admits);
        }

        self.schedule.arm(&mut self.shells.stage.events, |share| {
            // While all are paused, no more work gets done before the next fault.
            let are_all_paused =
                nodes.living().next().is_some() && nodes.living().all(Node::is_paused);
            done * 1_000 >= share * self.steps || are_all_paused
        });
    }

    fn next_fault(&mut self) -> Result<(), String> {
        if let Some(fault) = self.schedule.pop() {
            self.shells.stage.note(format_args!("{fault:?}"));
            self.apply(fault)?;
            self.arm();
        }
        Ok(())
    }

    fn apply(&mut self, fault: Fault) -> Result<(), String> {
        let Shells { stage, transport, .. } = &mut self.shells;
        let now = stage.now();
        match fault {
            Fault::Start { machine, disk } => {
                self.started = now;
                self.shells.start(machine, disk)?;
            }
            Fault::Leave(machine) => {
                if let Some(node) = stage.nodes.running(machine) {
                    let linger = stage.scenario.config.linger_ms + LEAVE_SLACK_MS;
                    stage.nodes[node].leaving = Some(now);
                    stage.events.push(now.after(linger), Event::LeaveDeadline { node });
                    self.shells.handle(node, Input::Leave)?;
                }
            }
            Fault::Pause(machine) => self.tell(machine, Input::Pause)?,
            Fault::Resume(machine) => self.tell(machine, Input::Resume)?,
            Fault::Crash(machine) => {
                if let Some(node) = stage.nodes.running(machine) {
                    self.crashes += 1;
                    let is_reset = transport.links.cables.resets();
                    self.shells.stop(node, if is_reset { Cause::Closed } else { Cause::Dead });
                }
            }
            Fault::Stall(machine, ms) => {
                if let Some(node) = stage.nodes.running(machine) {
                    stage.nodes[node].stalled = now.after(ms);
                }
            }
            Fault::Cut(from, to) => {
                transport.links.cables.cut(&from, &to);
                transport.links.relink_all(stage, Cause::Dead);
            }
            Fault::Heal => {
                transport.links.cables.heal();
                transport.links.relink_all(stage, Cause::Found);
            }
            Fault::Weather(weather) => transport.links.cables.set_weather(weather),
        }
        Ok(())
    }

    /// The user tells the node of a machine something, if one is running.
    fn tell(&mut self, machine: usize, input: Input) -> Result<(), String> {
        let node = self.shells.stage.nodes.running(machine);
        node.map_or(Ok(()), |node| self.shells.handle(node, input))
    }

    fn heal(&mut self) {
        let Shells { stage, transport, .. } = &mut self.shells;
        stage.note(format_args!("healed"));
        stage.is_healed = true;
        let links = &mut transport.links;
        links.cables.set_weather(stage.scenario.calm.clone());
        links.cables.heal();
        links.relink_all(stage, Cause::Found);
    }
}
