//! Executes commands on the trainer thread.
//!
//! Rule: a step's result depends only on the spec, the data and the inputs. Out-of-order steps are
//! refused, so a shard cannot deviate from the run's bytes.
//! Rule: a merge depends only on its inputs and their order, so every peer gets the same bytes.

use std::{
    collections::{BTreeMap, VecDeque},
    hash::{BuildHasher, RandomState},
    sync::mpsc::{Receiver, RecvTimeoutError},
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::Activity;
use ffp2p_proto::{BlobRef, Checkpoint, Hash, RunPlan, ShardId};
use tokio::sync::mpsc;

use super::{
    commands::{Blob, BranchEnd, Command, Merged, Reply},
    compute_gate::ComputeGate,
    input_cache::{InputCache, StepInputs, UnreadableError},
    loaded_shard::{Loaded, State, hashed, is_last_use},
    speed::Speed,
};
use crate::{
    env::Env,
    ff::{
        Activations, EncodedActivations, Fault, LayerInput, Shard, ShardState, StepReport, Workers,
        encode,
    },
    spec::checkpoint::{self, Cell},
    train::{fault::InjectedFault, schedule::Schedule, sequential::Sequential},
};

/// Replies are held back while this many steps are queued.
const LOOKAHEAD: usize = 3;
const MAX_HELD_REPLIES: usize = 64;

/// How long an idle node keeps the initial weights for its first task.
const FIRST_TASK_WAIT: Duration = Duration::from_secs(10);

struct StepResult {
    /// The shard's outputs; the feedback shard has none.
    outputs: Option<Activations>,
    /// The checkpoint or change, if the step ends a branch.
    checkpoint: Option<BranchEnd>,
}

/// A step of a shard under a load.
#[derive(Clone, Copy)]
struct Step {
    shard: ShardId,
    load: u64,
    step: u64,
}

impl Step {
    fn refused(self, bad: Option<Hash>) -> Reply {
        Reply::Refused { shard: self.shard, load: self.load, step: self.step, bad }
    }
}

enum StepError {
    Unreadable(UnreadableError),
    Fault(Fault),
}

impl<E: Into<UnreadableError>> From<E> for StepError {
    fn from(error: E) -> Self {
        Self::Unreadable(error.into())
    }
}

pub(super) struct Worker<'a> {
    env: &'a Env,
    schedule: Schedule,
    plan: RunPlan,
    gate: &'a ComputeGate,
    /// Layer and index of each shard.
    by_id: Vec<Shard>,
    shards: BTreeMap<ShardId, Loaded>,
    cache: InputCache,
    whole: Option<ChapterTrainer>,
    speed: Speed,
    created: Instant,
    salt: u64,
    injected: Option<InjectedFault>,
}

impl Drop for Worker<'_> {
    fn drop(&mut self) {
        self.gate.leave();
    }
}

impl<'a> Worker<'a> {
    pub(super) fn new(env: &'a Env, schedule: Schedule, gate: &'a ComputeGate) -> Self {
        let network = schedule.network();
        let plan = schedule.run_plan();
        let by_id = network.shards().into_iter().chain(network.feedback_shard()).collect();
        let shards = BTreeMap::new();
        let cache = InputCache::default();
        let salt = RandomState::new().hash_one(());

        Self {
            env,
            schedule,
            plan,
            gate,
            by_id,
            shards,
            cache,
            salt,
            injected: InjectedFault::of_process(),
            whole: None,
            speed: Speed::default(),
            created: Instant::now(),
        }
    }

    /// Executes commands until either channel closes.
    pub(super) fn run(mut self, queue: Receiver<Command>, answers: &mpsc::Sender<Vec<Reply>>) {
        let mut waiting = VecDeque::new();
        let mut replies = Vec::new();
        let mut has_stepped = false;
        loop {
            let next = match waiting.pop_front() {
                Some(command) => Ok(command),
                None => self.receive(&queue),
            };
            let gate = self.gate;
            let (answer, speed) = match next {
                Ok(command) => (gate.train(|| self.answer(command)), self.speed.report()),
                Err(RecvTimeoutError::Timeout) if !gate.may_benchmark() => (None, None),
                Err(RecvTimeoutError::Timeout) => (None, Some(gate.train(|| self.benchmark()))),
                Err(RecvTimeoutError::Disconnected) => return,
            };

            // The first step is reported at once: it marks the start of training.
            let is_step = matches!(answer, Some(Reply::Trained { checkpoint: None, .. }));
            let can_wait = is_step && std::mem::replace(&mut has_stepped, true);
            replies.extend(answer.into_iter().chain(speed.map(Reply::Speed)));
            waiting.extend(queue.try_iter().take(LOOKAHEAD - waiting.len()));

            // Waking the node's loop after each short step would cost 3 % of the time.
            let steps =
                waiting.iter().filter(|command| matches!(command, Command::Train { .. })).count();
            if can_wait && steps == LOOKAHEAD && replies.len() < MAX_HELD_REPLIES {
                continue;
            }
            if !replies.is_empty() && answers.blocking_send(std::mem::take(&mut replies)).is_err() {
                return;
            }
        }
    }

    /// Waits for a command. Meanwhile it draws the initial weights, so that the first chapter need not wait for them.
    fn receive(&mut self, queue: &Receiver<Command>) -> Result<Command, RecvTimeoutError> {
        loop {
            if let Ok(command) = queue.try_recv() {
                return Ok(command);
            }
            let Some(shard) = self.schedule.random_starts().missing() else { break };
            let schedule = &mut self.schedule;
            drop(self.gate.train(move || schedule.first_state(shard)));
        }

        let timeout = self.speed.until_benchmark(Instant::now());
        let received = self.gate.idle(|| queue.recv_timeout(timeout));
        // A node without work may never load the checkpoint that releases them.
        if received.is_err() && self.created.elapsed() >= FIRST_TASK_WAIT {
            self.schedule.random_starts().release();
        }
        received
    }

    /// Runs the benchmark and, with `by_chapter`, prepares the images. Returns false if the node
    /// has stopped.
    pub(super) fn prepare(&mut self, answers: &mpsc::Sender<Vec<Reply>>, by_chapter: bool) -> bool {
        let is_there = answers.blocking_send(vec![Reply::Speed(self.benchmark())]).is_ok();
        if is_there && by_chapter {
            self.schedule.draw(self.pool_threads());
        }
        is_there
    }

    fn benchmark(&mut self) -> u64 {
        self.speed.benchmark(self.schedule.network(), &mut self.gate.buffers(), self.gate.pool())
    }

    fn answer(&mut self, command: Command) -> Option<Reply> {
        let trains = matches!(
            command,
            Command::Train { .. } | Command::Refresh { .. } | Command::Chapter { .. }
        );
        self.gate.set_activity(if trains { Activity::Training } else { Activity::Merging });

        match command {
            Command::Load { shard, load, step, begin, checkpoint } => {
                Some(self.load(Step { shard, load, step }, begin, checkpoint))
            }
            Command::Train { shard, load, step, inputs, feedback, emit, checkpoint } => {
                let at = Step { shard, load, step };
                let reads = self.reads(at, &inputs, feedback.as_ref());
                Some(self.train(at, reads, emit, checkpoint))
            }
            Command::Refresh { shard, load, step, inputs, feedback } => {
                let at = Step { shard, load, step };
                let reads = self.reads(at, &inputs, feedback.as_ref());
                Some(self.refresh(at, reads))
            }
            Command::Merge { shard, step, from, start, changes, are_means } => {
                let parts = Parts { from, start: start.as_ref(), changes: &changes, are_means };
                Some(self.merge(shard, step, parts))
            }
            Command::Chapter { chapter, starts } => {
                let begin = Instant::now();
                let Self { env, whole, schedule, speed, gate, .. } = self;
                if whole.is_none() {
                    *whole = ChapterTrainer::new(env, schedule);
                }
                let ends = whole
                    .as_mut()
                    .and_then(|whole| whole.train(schedule, chapter, &starts, speed, gate.pool()));
                Some(Reply::Chapter {
                    chapter,
                    ends: ends.unwrap_or_default(),
                    took: begin.elapsed(),
                })
            }
            Command::Unload { shard } => {
                self.shards.remove(&shard);
                None
            }
        }
    }

    fn reads<'b>(
        &self,
        Step { shard, step, .. }: Step,
        inputs: &'b [Bytes],
        feedback: Option<&'b Bytes>,
    ) -> StepInputs<'b> {
        StepInputs { inputs, feedback: feedback.zip(self.plan.table_of(shard, step)) }
    }

    fn load(&mut self, at: Step, begin: u64, bytes: Option<Bytes>) -> Reply {
        let Step { shard: id, load, step } = at;
        let shard = self.by_id[usize::from(id.0)];
        if shard.layer == 0 {
            self.schedule.draw(self.pool_threads());
            self.schedule.prioritize(
                begin..begin + self.plan.chapter_steps.div_ceil(self.plan.branches.into()),
            );
        }

        let spec = self.schedule.network();
        // By then the short chapters are over, too, and usually their checks.
        if step >= self.plan.chapter_steps && shard == spec.top_shard() {
            self.schedule.random_starts().release();
        }

        let state = match (bytes, spec.feedback_shard() == Some(shard)) {
            (None, false) => Ok(State::Shard(Box::new(self.schedule.first_state(shard)))),
            (None, true) => Ok(State::Feedback(self.schedule.first_table())),
            (Some(bytes), false) => checkpoint::decode(&bytes, spec, shard, step)
                .map(|state| State::Shard(Box::new(state))),
            (Some(bytes), true) => {
                let samples = self.schedule.samples();
                checkpoint::decode_table(&bytes, spec, samples, step).map(State::Feedback)
            }
        };

        self.shards.remove(&id);
        let ok = match state {
            Ok(state) => {
                self.shards.insert(id, Loaded::new(load, state, begin, spec.is_merged()));
                true
            }
            Err(error) => {
                tracing::warn!(%error, shard = %id, "a checkpoint was not usable");
                false
            }
        };
        Reply::Loaded { shard: id, load, ok }
    }

    fn pool_threads(&self) -> usize {
        Workers::count(self.gate.pool())
    }

    /// Takes the shard out of the table if its load matches and `can` holds. The caller puts it back.
    fn take(
        &mut self,
        Step { shard, load, .. }: Step,
        can: impl FnOnce(&RunPlan, u64) -> bool,
    ) -> Option<Loaded> {
        let loaded = self.shards.get(&shard)?;
        let is_due = loaded.load == load && can(&self.plan, loaded.state.step());
        if is_due { self.shards.remove(&shard) } else { None }
    }

    fn train(&mut self, at: Step, reads: StepInputs<'_>, emit: bool, checkpoint: bool) -> Reply {
        let Step { shard: id, load, step } = at;
        let Some(mut loaded) = self.take(at, |plan, done| plan.can_train(id, done, step)) else {
            return at.refused(None);
        };

        let shard = self.by_id[usize::from(id.0)];
        let begin = Instant::now();
        let done = match self.step(shard, &mut loaded, step, reads, checkpoint) {
            Ok(StepResult { outputs, checkpoint }) => {
                self.gate.set_activity(Activity::Encoding);
                let mut batch = None;
                if let Some(outputs) = outputs {
                    batch = emit.then(|| self.batch(at, &outputs));
                    self.gate.buffers().give(outputs.states);
                }
                Reply::Trained { shard: id, load, step, batch, checkpoint, took: begin.elapsed() }
            }
            Err(StepError::Unreadable(error)) => at.refused(self.bad(&error, shard, reads)),
            Err(StepError::Fault(fault)) => self.diverged(shard, step, fault, at.refused(None)),
        };

        if !(checkpoint && is_last_use(&self.plan)) {
            self.shards.insert(id, loaded);
        }
        if self.schedule.network().feedback_shard() != Some(shard) {
            self.speed.trained(self.schedule.network().step_macs(shard), begin);
        }
        done
    }

    /// Encodes the outputs of a step. The batches of a branch never leave this node, so they are named by load and
    /// step, which saves hashing them.
    fn batch(&self, Step { shard, load, step }: Step, outputs: &Activations) -> Blob {
        let bytes = encode(outputs, self.schedule.network(), self.by_id[usize::from(shard.0)]);
        if !self.plan.is_by_chapter() {
            return hashed(bytes);
        }
        // With the salt, no peer can announce a result under this name.
        let name = Hash::of([self.salt, load, step].map(u64::to_le_bytes).as_flattened());
        (BlobRef { hash: name, size: bytes.len() as u64 }, bytes.into())
    }

    fn step(
        &mut self,
        shard: Shard,
        loaded: &mut Loaded,
        step: u64,
        reads: StepInputs<'_>,
        checkpoint: bool,
    ) -> Result<StepResult, StepError> {
        let outputs = match &mut loaded.state {
            State::Shard(state) => {
                let (outputs, report) = self.train_shard(shard, state, step, reads)?;
                let fault = if checkpoint { state.fault() } else { None };
                if let Some(fault) = report.fault.or(fault).or(self.schedule.fault()) {
                    return Err(StepError::Fault(fault));
                }
                if let Some(injected) = self.injected.as_mut().filter(|_| checkpoint) {
                    injected.spoil(state);
                }
                loaded.add(report.loss);
                Some(outputs)
            }
            State::Feedback(table) => {
                let read = self.cache.batches(self.schedule.network(), shard, reads)?;
                self.schedule.draw_wrong_labels(table, &read.logits).map_err(StepError::Fault)?;
                None
            }
        };

        if !checkpoint {
            return Ok(StepResult { outputs, checkpoint: None });
        }

        let spec = self.schedule.network();
        let chapter = self.plan.chapter_of(step);
        let steps = self.plan.chapter_start(chapter)..self.plan.chapter_start(chapter + 1);
        self.gate.set_activity(Activity::Merging);
        Ok(StepResult { outputs, checkpoint: Some(loaded.finish(spec, shard, &self.plan, steps)) })
    }

    fn train_shard(
        &mut self,
        shard: Shard,
        state: &mut ShardState,
        step: u64,
        reads: StepInputs<'_>,
    ) -> Result<(Activations, StepReport), UnreadableError> {
        let buffers = &mut self.gate.buffers();
        if shard.layer == 0 {
            let input = self.cache.images(&mut self.schedule, step, reads)?;
            let spec = self.schedule.network();
            return Ok(state.learn(
                spec,
                shard,
                &LayerInput::from_batch(input),
                buffers,
                self.gate.pool(),
            ));
        }

        let labels = self.schedule.classes(step);
        let outputs = self.schedule.outputs(step);
        let spec = self.schedule.network();
        if spec.reads_encoded(shard) {
            let batches = Vec::from_iter(reads.inputs.iter().map(|bytes| &bytes[..]));
            let input = EncodedActivations::open(
                &batches,
                spec,
                Shard { layer: shard.layer - 1, index: 0 },
            )?;
            return Ok(state.learn_encoded(
                spec,
                shard,
                &input,
                &labels,
                buffers,
                self.gate.pool(),
            ));
        }

        self.gate.set_activity(Activity::Encoding);
        let input = self.cache.batches(spec, shard, reads)?;
        self.gate.set_activity(Activity::Training);
        Ok(state.learn(
            spec,
            shard,
            &LayerInput::from_outputs(input, &labels).with_outputs(&outputs),
            buffers,
            self.gate.pool(),
        ))
    }

    /// Makes the checkpoint of a chapter's end.
    fn merge(&mut self, id: ShardId, step: u64, parts: Parts<'_>) -> Reply {
        let shard = self.by_id[usize::from(id.0)];
        let outcome = match merge(&self.schedule, &self.plan, shard, step, parts) {
            Ok(made) => Ok(made),
            Err(MergeError::Bad(bad)) => Err(Some(Hash::of(bad))),
            Err(MergeError::Fault(fault)) => {
                let refusal = Reply::Merged { shard: id, step, outcome: Err(None) };
                return self.diverged(shard, step - 1, fault, refusal);
            }
        };
        Reply::Merged { shard: id, step, outcome }
    }

    /// The hash of the step's invalid input.
    fn bad(&self, error: &UnreadableError, shard: Shard, reads: StepInputs<'_>) -> Option<Hash> {
        let bad = match reads.feedback {
            Some((table, _)) => Some(table),
            None => reads.unreadable(self.schedule.network(), shard),
        };
        let bad = bad.map(|bytes| Hash::of(bytes));
        tracing::warn!(%error, ?bad, "a blob that a step reads was not usable");
        bad
    }

    /// Reports a divergence in `step`. A fault of the feedback shard is attributed to the top shard.
    fn diverged(&self, shard: Shard, step: u64, fault: Fault, refusal: Reply) -> Reply {
        let spec = self.schedule.network();
        let shard = if spec.feedback_shard() == Some(shard) { spec.top_shard() } else { shard };
        Reply::Diverged { shard, step: step + 1, fault, refusal: Box::new(refusal) }
    }

    /// Recomputes a step's outputs with the weights at the end of its chapter.
    fn refresh(&mut self, at: Step, reads: StepInputs<'_>) -> Reply {
        let Step { shard: id, load, step } = at;
        let Some(mut loaded) = self.take(at, |plan, done| plan.can_refresh(id, done, step)) else {
            return at.refused(None);
        };

        let shard = self.by_id[usize::from(id.0)];
        let done = match self.forward(shard, &mut loaded.state, step, reads) {
            Ok(Some(outputs)) => match outputs.fault().or(self.schedule.fault()) {
                Some(fault) => self.diverged(shard, step, fault, at.refused(None)),
                None => {
                    let batch = self.batch(at, &outputs);
                    self.gate.buffers().give(outputs.states);
                    Reply::Refreshed { shard: id, load, step, batch }
                }
            },
            // Nothing reads the feedback shard's outputs.
            Ok(None) => at.refused(None),
            Err(error) => at.refused(self.bad(&error, shard, reads)),
        };
        self.shards.insert(id, loaded);
        done
    }

    fn forward(
        &mut self,
        shard: Shard,
        state: &mut State,
        step: u64,
        reads: StepInputs<'_>,
    ) -> Result<Option<Activations>, UnreadableError> {
        let State::Shard(state) = state else { return Ok(None) };
        let buffers = &mut self.gate.buffers();
        let outputs = if shard.layer == 0 {
            let input = self.cache.images(&mut self.schedule, step, reads)?;
            let spec = self.schedule.network();
            state.outputs(
                spec,
                shard,
                step,
                &LayerInput::from_batch(input),
                buffers,
                self.gate.pool(),
            )
        } else {
            let spec = self.schedule.network();
            let input = self.cache.batches(spec, shard, reads)?;
            state.outputs(
                spec,
                shard,
                step,
                &LayerInput::from_outputs(input, &[]),
                buffers,
                self.gate.pool(),
            )
        };
        Ok(Some(outputs))
    }
}

pub(super) enum MergeError<'a> {
    /// These bytes are not a valid change or checkpoint of the shard.
    Bad(&'a Bytes),
    /// The result diverged.
    Fault(Fault),
}

/// The inputs of a merge, which makes a checkpoint from the changes of a chapter's branches.
#[derive(Clone, Copy)]
pub(super) struct Parts<'a> {
    /// Steps done at the earlier checkpoint.
    pub(super) from: u64,
    /// The earlier checkpoint; `None` for the initial state.
    pub(super) start: Option<&'a Bytes>,
    /// One chapter's branch changes, or the means of several chapters.
    pub(super) changes: &'a [Bytes],
    pub(super) are_means: bool,
}

/// The checkpoint of a shard after `step` steps, where a chapter ends, and the mean of its changes.
pub(super) fn merge<'a>(
    schedule: &Schedule,
    plan: &RunPlan,
    shard: Shard,
    step: u64,
    parts: Parts<'a>,
) -> Result<Merged, MergeError<'a>> {
    let cell = |chapter| Cell {
        spec: schedule.network(),
        shard,
        steps: plan.chapter_start(chapter)..plan.chapter_start(chapter + 1),
    };
    let last = plan.chapter_ending(step);
    let mut means = parts.changes.to_vec();
    if !parts.are_means && means.len() > 1 {
        let ends = (0..).map(|branch| plan.branch_steps(last, branch).end);
        let changes: Vec<_> = parts.changes.iter().map(|change| &change[..]).zip(ends).collect();
        means = vec![cell(last).mean(&changes).map_err(|error| parts.blame(error, 0))?.into()];
    }

    let mut state = parts.start.cloned().unwrap_or_else(|| schedule.first_checkpoint(shard));
    for (chapter, (at, mean)) in (plan.chapter_of(parts.from)..).zip(means.iter().enumerate()) {
        let next = cell(chapter).apply(&state, mean, plan.branches_of(chapter));
        // Valid changes whose sum overflows are nobody's fault.
        let changes = if means.len() == parts.changes.len() { parts.changes } else { &[] };
        state = next.map_err(|error| Parts { changes, ..parts }.blame(error, at))?.into();
    }
    let mean = means.pop().ok_or(MergeError::Fault(Fault::Weights))?;
    Ok(Merged { checkpoint: hashed(state), mean: hashed(mean) })
}

impl<'a> Parts<'a> {
    /// The cause of an error whose changes are counted from `first` on.
    fn blame(self, error: checkpoint::MergeError, first: usize) -> MergeError<'a> {
        let (bad, error) = match error {
            checkpoint::MergeError::Start(error) => (self.start, error),
            checkpoint::MergeError::Change(at, error) => (self.changes.get(first + at), error),
            checkpoint::MergeError::Fault(fault) => return MergeError::Fault(fault),
        };
        tracing::warn!(%error, "an input of a chapter's merge was not usable");
        bad.map_or(MergeError::Fault(Fault::Weights), MergeError::Bad)
    }
}

/// Trains a whole chapter as `train` does, and keeps the network for the next one.
pub(super) struct ChapterTrainer {
    sequential: Sequential,
    /// The checkpoints of its present state.
    state: Vec<Hash>,
}

impl ChapterTrainer {
    pub(super) fn new(env: &Env, schedule: &Schedule) -> Option<Self> {
        let run = schedule.run();
        let schedule = Schedule::new_in(env, &run, 1).ok()?;
        Some(Self { sequential: Sequential::new(run.spec, schedule), state: Vec::new() })
    }

    /// Trains a chapter, and returns its checkpoints; `None` if a start is unreadable, or the training diverges.
    pub(super) fn train(
        &mut self,
        schedule: &Schedule,
        chapter: u64,
        starts: &[(Checkpoint, Bytes)],
        speed: &mut Speed,
        workers: &dyn Workers,
    ) -> Option<Vec<BranchEnd>> {
        let plan = schedule.run_plan();
        let loaded = std::mem::take(&mut self.state);
        let is_loaded = !loaded.is_empty()
            && loaded.into_iter().eq(starts.iter().map(|(start, _)| start.blob.hash));
        if !is_loaded && self.sequential.resume(starts) != plan.chapter_start(chapter) {
            return None;
        }

        let network = schedule.network();
        let macs =
            Vec::from_iter(network.shards().into_iter().map(|shard| network.step_macs(shard)));
        let mut before = vec![plan.chapter_start(chapter); macs.len()];
        let mut began = Instant::now();
        let mut time_step = |done: &[u64]| {
            // The first step of a branch would count the copying of the weights, which no other peer's speed does.
            let mut work = 0;
            for ((done, before), macs) in done.iter().zip(&before).zip(&macs) {
                if done > before && !plan.ends_branch(*before) {
                    work += macs;
                }
            }
            if work > 0 {
                speed.trained(work, began);
            }
            before.copy_from_slice(done);
            began = Instant::now();
            true
        };

        let losses = self.sequential.chapter_while(chapter, workers, &mut time_step).ok()??;
        let ends = self.sequential.checkpoints();
        self.state.extend(ends.iter().map(|(end, _)| end.blob.hash));
        let new = ends.into_iter().filter(|(end, _)| end.step == plan.chapter_start(chapter + 1));
        // A table has no loss.
        let with_losses = new.zip(losses.into_iter().chain([0.0]));
        Some(
            with_losses
                .map(|((end, bytes), loss)| BranchEnd::new((end.blob, bytes), loss))
                .collect(),
        )
    }
}

#[cfg(test)]
#[path = "worker_tests.rs"]
mod tests;
