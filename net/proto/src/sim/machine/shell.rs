//! The shells of all nodes: they hand inputs to the decisions and carry out the outputs.
//!
//! Rule: work that takes time in a real node takes time here.

use crate::sim::checks::final_checks;
use crate::sim::events::{Event, Moment};
use crate::sim::machine::node::{Disk, Node};
use crate::sim::machine::training;
use crate::sim::machine::training::Training;
use crate::sim::mathematics::blob;
use crate::sim::network::bluffs::bluff;
use crate::sim::network::byzantine::{Byzantine, damage};
use crate::sim::network::cables::Cause;
use crate::sim::network::transport::Transport;
use crate::sim::scenario::Scenario;
use crate::sim::stage::Stage;
use crate::{Checkpoint, Hash, Input, Message, Notice, Output, ShardId};

/// The most by which a node is woken late, ms.
const WAKE_LAG_MS: u64 = 8;

/// The time in which a trainer benchmarks itself at its start, ms.
const BENCHMARK_MS: u64 = 300;

/// The time after which a checked run's trainer first reports its speed, ms.
const MEASURE_MS: (u64, u64) = (50, 600);

/// The time after which a checked run's trainer reports its speed again, ms.
const MEASURE_AGAIN_MS: (u64, u64) = (3_000, 9_000);

/// The nodes and everything between them.
#[derive(Debug)]
pub(crate) struct Shells {
    pub(crate) stage: Stage,
    pub(crate) transport: Transport,
    pub(crate) training: Training,
    byzantine: Byzantine,
    /// The moment at which the first node had the whole model.
    complete: Option<Moment>,
    /// The latest time at which a node made a final checkpoint, ms.
    trained_ms: u64,
}

impl Shells {
    pub(crate) fn new(scenario: Scenario, trace: Option<usize>) -> Self {
        Self {
            transport: Transport::new(&scenario),
            stage: Stage::new(scenario, trace),
            training: Training::default(),
            byzantine: Byzantine::default(),
            complete: None,
            trained_ms: 0,
        }
    }

    pub(crate) fn trained_ms(&self) -> u64 {
        self.trained_ms
    }

    pub(crate) fn complete(&self) -> Option<Moment> {
        self.complete
    }

    /// A node starts on `machine`, which keeps its disk or lost it; nothing where one is running.
    pub(crate) fn start(&mut self, machine: usize, disk: bool) -> Result<(), String> {
        let Some((node, restored)) = boot(&mut self.stage, machine, disk)? else { return Ok(()) };
        self.stage.nodes[node].state.set_wireless(self.transport.links.cables.is_one_medium());
        let ledger = std::mem::take(&mut self.stage.nodes[node].disk.ledger);
        self.handle(node, Input::RestoredLedger(Box::new(ledger)))?;
        for checkpoint in restored {
            // Forged checkpoints can share a blob, which is dropped with the first of them.
            if self.stage.nodes[node].store.contains(&checkpoint.blob.hash) {
                self.handle(node, Input::Restored(checkpoint))?;
            }
        }
        self.handle(node, Input::Wakeup)?;
        self.transport.links.relink(&mut self.stage, &[node], Cause::Found);
        Ok(())
    }

    pub(crate) fn stop(&mut self, node: usize, cause: Cause) {
        self.stage.nodes.stop(node);
        self.transport.links.drop_node(&mut self.stage, node, cause);
    }

    /// Wakes a node, unless it is to be woken at another moment by now.
    pub(crate) fn wake(&mut self, node: usize, at: Moment) -> Result<(), String> {
        if self.stage.nodes[node].wake != Some(at) {
            return Ok(());
        }
        self.stage.nodes[node].wake = None;
        self.handle(node, Input::Wakeup)?;
        let woken = &self.stage.nodes[node];
        if woken.alive && woken.next_wakeup() <= self.stage.now() {
            return Err(format!("{} wants to be woken at once, again", woken.id));
        }
        Ok(())
    }

    /// A node looks at its link to a peer; its fetches over a broken link fail.
    pub(crate) fn notice(&mut self, node: usize, peer: usize) -> Result<(), String> {
        let learned = self.transport.links.notice(&self.stage.nodes, node, peer);
        let Some(learned) = learned else { return Ok(()) };
        let is_gone = matches!(learned, Input::Disconnected(_));
        self.handle(node, learned)?;
        let peer = self.stage.nodes[peer].id;
        let fetches = if is_gone { self.stage.nodes[node].fetches_from(peer) } else { Vec::new() };
        for token in fetches {
            let failed = self.stage.nodes[node].end_fetch(token, None);
            self.handle_any(node, failed)?;
        }
        Ok(())
    }

    /// The current job of a node's trainer may be done; returns the shard that made progress, and
    /// the inputs for its decisions.
    pub(crate) fn job_done(
        &mut self,
        node: usize,
    ) -> Result<(Option<ShardId>, Vec<Input>), String> {
        let done = self.training.job_done(&mut self.stage, node)?;
        Ok(done.map_or((None, Vec::new()), |done| (done.progress, done.inputs)))
    }

    /// Hands each of these inputs to a node's decisions.
    pub(crate) fn handle_any(
        &mut self,
        node: usize,
        inputs: impl IntoIterator<Item = Input>,
    ) -> Result<(), String> {
        inputs.into_iter().try_for_each(|input| self.handle(node, input))
    }

    /// Hands an input to a node's decisions, then checks their outputs and carries them out.
    pub(crate) fn handle(&mut self, node: usize, input: Input) -> Result<(), String> {
        let stage = &mut self.stage;
        let now = stage.now();
        let Node { machine, id, .. } = stage.nodes[node];
        stage.trace.line(now, Some((machine, id)), format_args!("<- {input:?}"));

        // Snapshots are expensive, so they are checked only at a new owner or a heartbeat.
        let mut looks = false;
        for output in stage.nodes[node].handle(input, now) {
            looks |= matches!(
                output,
                Output::Notify(Notice::Owner(_)) | Output::Broadcast(Message::Heartbeat(_))
            );
            self.check(node, &output)?;
            self.carry_out(node, output)?;
        }

        let Stage { nodes, facts, .. } = &mut self.stage;
        nodes[node].after(facts, looks).map_err(|rule| format!("{id}: {rule}"))?;
        self.plan_wake(node);
        Ok(())
    }

    /// Checks one output, and carries it out as far as it concerns the node alone.
    fn check(&mut self, node: usize, output: &Output) -> Result<(), String> {
        let Stage { nodes, facts, trace, events, .. } = &mut self.stage;
        let node = &mut nodes[node];
        trace.line(events.now(), Some((node.machine, node.id)), format_args!("-> {output:?}"));
        if !node.alive {
            return Err(format!("{} continues after it has finished", node.id));
        }
        node.carry_out(facts, output).map_err(|rule| format!("{}: {rule}", node.id))?;
        if let Output::Notify(Notice::Faulty(machine)) = output {
            facts.named.insert(*machine);
        }
        if matches!(output, Output::Keep(end) if end.step == facts.plan.steps && end.by == node.id)
        {
            self.trained_ms = events.now().ms();
        }
        if node.complete.is_some() {
            self.complete.get_or_insert(events.now());
        }
        Ok(())
    }

    fn plan_wake(&mut self, node: usize) {
        let stage = &mut self.stage;
        let due = stage.nodes[node].next_wakeup();
        if stage.nodes[node].alive
            && stage.nodes[node].wake.is_none_or(|at| at > due.after(WAKE_LAG_MS))
        {
            let at = due.max(stage.now()).after(stage.rng.between(0, WAKE_LAG_MS));
            stage.nodes[node].wake = Some(at);
            stage.events.push(at, Event::Wake { node, at });
        }
    }

    /// Carries out an output as far as it concerns others or takes time.
    fn carry_out(&mut self, node: usize, output: Output) -> Result<(), String> {
        let Self { stage, transport, .. } = self;
        match output {
            Output::Broadcast(Message::Heartbeat(beat)) if stage.is_bluffer(node) => {
                for lie in bluff(stage, node, beat) {
                    transport.broadcast(stage, node, lie);
                }
            }
            Output::Broadcast(message) => {
                transport.broadcast(stage, node, message);
                for lie in self.byzantine.lies(stage, node) {
                    transport.broadcast(stage, node, lie);
                }
            }
            Output::Send { to, message } => transport.send(stage, node, to, message),
            Output::Fetch { blob, from } => transport.fetch(stage, node, blob, from),
            job @ (Output::Load { .. }
            | Output::Train { .. }
            | Output::Refresh { .. }
            | Output::Merge { .. }
            | Output::Unload { .. }) => training::begin(stage, node, job),
            Output::Evaluate { epoch, part, checkpoints } => {
                let score = training::score(stage, node, epoch, part, checkpoints)?;
                return self.handle_any(node, score);
            }
            Output::Check { number, scope, starts } => {
                training::check(stage, node, number, scope, &starts)?;
            }
            Output::StopCheck => stage.nodes[node].trainer.scorer().stop_checks(),
            Output::HurryScore => stage.nodes[node].trainer.scorer().hurry(),
            Output::Notify(Notice::Complete(list)) => {
                let checkpoints: Vec<Hash> =
                    list.iter().map(|checkpoint| checkpoint.blob.hash).collect();
                if !training::refuse_forged(stage, node, stage.facts.plan.steps, &checkpoints) {
                    stage.push_input(node, Input::Assembled);
                }
            }
            Output::Diverged => return Err("nothing here goes out of range".to_owned()),
            Output::Finished => {
                final_checks::may_finish(stage, node)?;
                stage.nodes[node].is_done = stage.nodes[node].leaving.is_none();
                self.stop(node, Cause::Closed);
            }
            Output::Drop(_) | Output::Keep(_) | Output::KeepLedger(_) | Output::Notify(_) => {}
        }
        Ok(())
    }
}

/// Starts a node unless `machine` already runs one. Returns its number and the checkpoints on its disk, which may be damaged.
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
    let restored = kept.checkpoints.values().map(|(checkpoint, _)| *checkpoint).collect();

    let number = stage.nodes.len();
    let plan = stage.facts.plan.clone();
    let node = Node::new(&stage.scenario, plan, number, machine, &what, kept, stage.now());
    if what.lies || what.is_faulty() {
        stage.facts.liars.insert(node.id);
    }
    stage.nodes.add(node);
    plan_speed(stage, number, what.speed);
    Ok(Some((number, restored)))
}

/// Damages some of the bytes on a disk.
fn spoil(stage: &mut Stage, kept: &mut Disk) {
    for (_, bytes) in kept.checkpoints.values_mut() {
        if stage.rng.hit(stage.scenario.rot) {
            damage(bytes, &mut stage.rng);
        }
    }
    let mathematics = &*stage.scenario.mathematics;
    kept.checkpoints.retain(|_, (checkpoint, bytes)| blob(mathematics, bytes) == checkpoint.blob);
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
