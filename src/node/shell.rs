//! Routes state machine outputs to the node's components, and their events back as inputs.
//!
//! Rule: a fetched blob is stored before the state machine learns of it.

use std::{
    path::PathBuf,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use ffp2p_net::{Event, FetchError, Handle};
use ffp2p_proto::{
    Checkpoint, FitCommand, Hash, Input, Merge, Message, Notice, Output, Parts, Role, State,
    WholeChapter,
};
use tokio::task::JoinError;

use super::{
    blobs::{BlobStore, StoreEvent},
    completion::{Completion, Final, TaskResult},
    error::NodeError,
    peers::{
        bundles::Bundles,
        other_runs::{Answer, OtherRuns},
    },
    persistence::Persistence,
    quick_fit::{self, Fitter},
    reporting::{Reporter, is_alone},
    sharing::{Arrival, FetchLog},
    trainer::{BranchEnd, Command, Merged, Reply, Trainer},
    types::Ending,
};
use crate::{
    events::{Note, Topic},
    model::{ModelError, how_to_export},
    spec::Spec,
    train::diverged::Diverged,
};

/// All components of a node except the state machine.
pub(super) struct Shell {
    pub(super) spec: Spec,
    /// File for the trained model.
    pub(super) out: Option<PathBuf>,
    pub(super) net: Handle,
    pub(super) bundles: Bundles,
    pub(super) trainer: Trainer,
    pub(super) store: Arc<BlobStore>,
    pub(super) completion: Completion,
    pub(super) fitter: Fitter,
    pub(super) persistence: Persistence,
    pub(super) other_runs: OtherRuns,
    pub(super) reporter: Reporter,
    pub(super) fetches: Arc<FetchLog>,
    pub(super) arrival: Weak<Arrival>,
    /// The latest divergence.
    pub(super) diverged: Option<Diverged>,
    /// The fallback file in the current folder, if the model could be stored nowhere else.
    pub(super) rescued: Option<PathBuf>,
}

impl Shell {
    pub(super) fn restore(&mut self, restored: &[Checkpoint]) {
        if restored.is_empty() {
            return;
        }
        for checkpoint in restored {
            self.persistence.record_saved(checkpoint);
        }
        self.reporter.restored(self.persistence.kept(), restored.len());
    }

    pub(super) fn report_fetches(&mut self) {
        if let Some(arrival) = self.arrival.upgrade()
            && self.completion.model().is_none()
        {
            for message in arrival.take_notes() {
                self.reporter.note(message);
            }
        }
        if !self.completion.is_about_to_end() {
            for (peer, what) in self.fetches.take_new() {
                self.reporter.fetched(peer, what);
            }
        }
    }

    /// Executes an output. Returns any inputs that result immediately.
    pub(super) fn execute(
        &mut self,
        output: Output,
        state: &State,
    ) -> Result<Vec<Input>, NodeError> {
        match output {
            Output::Broadcast(message) => self.bundles.broadcast(&self.net, message),
            Output::Send { to, message } => self.net.send(to, message),
            Output::Load { .. }
            | Output::Train { .. }
            | Output::Refresh { .. }
            | Output::Merge { .. } => match command(output, &self.store) {
                Ok(Some(command)) => self.trainer.command(command)?,
                Ok(None) => {}
                Err(inputs) => return Ok(inputs),
            },
            Output::Unload { shard } => self.trainer.command(Command::Unload { shard })?,
            Output::Fetch { blob, from } => self.net.fetch(blob, from),
            Output::Drop(hash) => self.store.remove(hash),
            Output::Keep(checkpoint) => {
                self.persistence.record_saved(&checkpoint);
                self.store.keep(checkpoint);
            }
            Output::KeepLedger(page) => self.store.keep_ledger(*page),
            Output::Evaluate { epoch, part, checkpoints } => {
                self.completion.score(epoch, part, checkpoints)
            }
            Output::Check { number, scope, starts } => self.completion.check(number, scope, starts),
            Output::StopCheck => self.completion.stop_check(),
            Output::HurryScore => self.completion.hurry(),
            Output::Notify(Notice::Complete(checkpoints)) => {
                // The seal is gone if the same input has retracted the model.
                let Some(seal) = state.seal() else { return Ok(Vec::new()) };
                // Its speed no longer matters, so it needs no benchmarks.
                self.trainer.pause(true);
                let snapshot = state.snapshot();
                // Flush pending takeovers, which a very short run would never report.
                self.reporter.takeovers(&snapshot);
                self.reporter.sealed(&snapshot, &seal);
                if self.completion.complete(Final {
                    checkpoints,
                    provenance: snapshot.provenance,
                    seal,
                    score_parts: state.score_parts().cloned().collect(),
                }) {
                    return Ok(vec![Input::Assembled]);
                }
            }
            Output::Notify(notice) => self.notify(notice),
            Output::Diverged => {
                // Spares peers the failure timeout: they take over and diverge as well.
                self.net.broadcast(Message::Goodbye);
                if let Some(data) = self.completion.data() {
                    data.check()?;
                }
                let diverged = self.diverged.take().map(NodeError::from);
                return Err(diverged.unwrap_or(NodeError::Stopped("trainer")));
            }
            // The loop ends by itself.
            Output::Finished => {}
        }
        Ok(Vec::new())
    }

    /// Executes what the state machine asks for besides its outputs.
    pub(super) fn take_commands(&mut self, state: &mut State) -> Result<(), NodeError> {
        if let Some(command) = state.take_fit_command() {
            self.on_fit_command(command);
        }
        let Some(job) = state.take_whole_chapter() else { return Ok(()) };
        self.trainer.command(whole_chapter(&job, &self.store))
    }

    fn on_fit_command(&mut self, command: FitCommand) {
        match command {
            FitCommand::Compute => {
                let text = "fitting the quick model on this machine";
                let is_audit = self.fitter.has_result();
                self.reporter.note(if is_audit {
                    Note::detail(text)
                } else {
                    Note::about(Topic::Fitting, text)
                });
                self.fitter.compute();
            }
            FitCommand::Adopt(blob) => self.fitter.adopt(blob),
            FitCommand::ReportMissing => self.reporter.note(quick_fit::MISSING),
        }
    }

    pub(super) fn on_fit_outcome(
        &mut self,
        outcome: Result<Result<quick_fit::Outcome, ModelError>, JoinError>,
        state: &mut State,
    ) -> Result<Option<Input>, NodeError> {
        let outcome = outcome.map_err(|error| failed("fit of the quick model", &error))??;
        if outcome.replaces {
            self.completion.retract();
            self.reporter.note("another machine sent a false quick model, which is now replaced");
        }
        if let Some(note) = outcome.note {
            self.reporter.note(note);
        }
        self.reporter.scores(outcome.score.as_slice());
        state.on_fit(outcome.news);
        Ok(outcome
            .saved
            .err()
            .and_then(|error| self.on_store_event(StoreEvent::WriteFailed(error))))
    }

    fn notify(&mut self, notice: Notice) {
        if let Notice::Discarded { .. } = notice {
            self.completion.retract();
        } else if let Notice::PeerJoined { peer, role } = notice {
            self.bundles.enable(false);
            self.store.set_observer(peer, matches!(role, Role::Observer | Role::Onlooker));
        } else if let Notice::PeerLeft { peer, .. } = notice {
            self.store.set_observer(peer, false);
        }
        self.reporter.on_notice(notice);
    }

    /// Stores activations. Those of a branch stay private: no peer needs them, and federated ones reveal the data.
    fn put_batch(&self, hash: Hash, bytes: Bytes) {
        if self.spec.placement.is_by_chapter() {
            self.store.insert_private(hash, bytes);
        } else {
            self.store.insert(hash, bytes);
        }
    }

    pub(super) fn on_trainer(&mut self, answer: Reply, state: &mut State) -> Vec<Input> {
        vec![match answer {
            Reply::Loaded { shard, load, ok } => Input::Loaded { shard, load, ok },
            Reply::Refused { shard, load, step, bad } => Input::Refused { shard, load, step, bad },
            Reply::Speed(speed) => Input::Speed(speed),
            Reply::Chapter { chapter, ends, took } => {
                self.reporter.whole_chapter(chapter, ends.len(), took);
                let mut stored = Vec::new();
                for BranchEnd { blob: (blob, bytes), loss_micro } in ends {
                    self.store.insert(blob.hash, bytes);
                    stored.push((blob, loss_micro));
                }
                state.on_whole_chapter(&stored);
                Input::Wakeup
            }
            Reply::Refreshed { shard, load, step, batch: (batch, bytes) } => {
                self.put_batch(batch.hash, bytes);
                Input::Refreshed { shard, load, step, batch }
            }
            Reply::Merged { shard, step, outcome } => {
                let outcome = match outcome {
                    Ok(Merged { checkpoint: (checkpoint, bytes), mean: (mean, mean_bytes) }) => {
                        self.store.insert(checkpoint.hash, bytes);
                        self.store.insert(mean.hash, mean_bytes);
                        Merge::Made { checkpoint, mean }
                    }
                    Err(bad) => Merge::Refused(bad),
                };
                Input::Merged { shard, step, outcome }
            }
            Reply::Diverged { shard, step, fault, refusal } => {
                self.diverged = Some(Diverged::new(&self.spec.network, shard, step, fault));
                return [vec![Input::Diverged { step }], self.on_trainer(*refusal, state)].concat();
            }
            Reply::Trained { shard, load, step, batch, checkpoint, took } => {
                self.reporter.step(shard, load, step, took);
                let batch = batch.map(|(blob, bytes)| {
                    self.put_batch(blob.hash, bytes);
                    blob
                });
                let checkpoint = checkpoint.map(|BranchEnd { blob: (blob, bytes), loss_micro }| {
                    self.store.insert(blob.hash, bytes);
                    self.reporter.chapter(shard);
                    (blob, loss_micro)
                });
                Input::Trained { shard, load, step, batch, checkpoint }
            }
        }]
    }

    pub(super) fn on_network(&mut self, event: Event) -> Option<Input> {
        match input_of(event, &self.store).map_err(|event| *event) {
            Ok(input) => return Some(input),
            Err(Event::OtherRun { peer, run, version }) => {
                self.other_runs.ask(&self.net, peer, run, version);
            }
            Err(event) => self.reporter.on_network(event),
        }
        None
    }

    pub(super) fn on_store_event(&mut self, event: StoreEvent) -> Option<Input> {
        match event {
            StoreEvent::WriteFailed(error) => {
                self.reporter.note(self.persistence.on_failure(error));
                self.leave_without_store()
            }
            StoreEvent::Lost(hash) => self.on_lost(hash),
        }
    }

    /// A node whose named store has failed leaves, but in the last chapter it gets the model first.
    fn leave_without_store(&self) -> Option<Input> {
        if !self.persistence.has_failed() {
            return None;
        }

        let plan = self.spec.run_plan();
        let last = plan.chapter_start(plan.chapters() - 1);
        let is_ending = self.persistence.kept().iter().any(|step| *step >= last);
        (!is_ending || self.completion.model().is_some()).then_some(Input::Leave)
    }

    /// Ignores the loss if the blob has been fetched again meanwhile.
    fn on_lost(&self, hash: Hash) -> Option<Input> {
        (!self.store.has(&hash)).then_some(Input::Lost { hash })
    }

    /// Reports how a peer's run differs from ours.
    pub(super) fn on_answer(&mut self, answer: Result<Answer, JoinError>) -> Result<(), NodeError> {
        let answer = answer.map_err(|error| failed("question to a peer", &error))?;
        if let Some((peer, text)) = self.other_runs.describe(answer) {
            self.reporter.note_about(peer, &text);
        }
        Ok(())
    }

    pub(super) fn on_task_results(
        &mut self,
        found: Result<Vec<TaskResult>, JoinError>,
    ) -> Result<Vec<Input>, NodeError> {
        let found = found.map_err(|error| failed("scoring", &error))?;
        let mut inputs = Vec::new();
        for result in found {
            inputs.extend(self.on_task_result(result)?);
        }
        if inputs.contains(&Input::Assembled) {
            inputs.extend(self.leave_without_store());
        }
        Ok(inputs)
    }

    fn on_task_result(&mut self, result: TaskResult) -> Result<Option<Input>, NodeError> {
        Ok(match result {
            TaskResult::Score(score, details) => Some(Input::Evaluated(score, details)),
            TaskResult::Confusion(events) => {
                self.reporter.scores(&events);
                None
            }
            TaskResult::Lost(hash) => self.on_lost(hash),
            TaskResult::Checked(number, made) => {
                // After the last step, only a check can notice that the data are gone.
                if let Some(data) = self.completion.data().filter(|_| made.is_none()) {
                    data.check()?;
                }
                Some(Input::Checked { number, made })
            }
            TaskResult::Unusable(shard, step) => Some(Input::Unusable { shard, step }),
            TaskResult::Compared(comparison) => {
                self.reporter.note(comparison.note());
                None
            }
            TaskResult::Model(Ok(assembled)) => {
                let model = assembled.model;
                self.rescued.clone_from(&assembled.rescued);
                let is_outdated = !self.completion.on_assembled(assembled);
                if is_outdated {
                    return Ok(None);
                }
                self.on_complete(model);
                Some(Input::Assembled)
            }
            TaskResult::Model(Err(error)) => {
                let message = self.completion.on_failure(error)?;
                self.reporter.note(message);
                None
            }
        })
    }

    fn on_complete(&mut self, model: Hash) {
        match (self.completion.unsaved(), &self.out) {
            (Some(error), _) => {
                self.reporter.note(format!("the model could not be written: {error}"));
            }
            (None, Some(path)) => self.reporter.saved(path, model),
            (None, None) => {}
        }
        if let Some(path) = &self.rescued {
            self.reporter.saved(path, model);
        }

        let folder = if self.store.is_durable() { self.persistence.folder() } else { None };
        self.reporter.time(self.trainer.spent());
        self.reporter.done(model, self.net.traffic(), folder);
        if self.out.is_none() && self.rescued.is_none() {
            self.reporter.note(match folder {
                Some(_) => how_to_export(&self.spec, self.persistence.named_folder()),
                None => "the model is in memory only, as long as a node has it".into(),
            });
        }
    }

    /// The node's outcome, after a clean shutdown.
    pub(super) fn ending(&mut self, state: &State) -> Result<Ending, NodeError> {
        if let Some(error) = self.completion.take_unsaved() {
            return Err(error.into());
        }
        if let Some(error) = self.persistence.take_failure() {
            return Err(error.into());
        }

        let snapshot = state.snapshot();
        // In no file, no store, and no other node.
        let is_nowhere = self.out.is_none() && self.persistence.is_missing() && is_alone(&snapshot);
        match self.completion.model() {
            Some(_) if is_nowhere && self.rescued.is_none() => Err(NodeError::Nowhere),
            Some(model) => Ok(Ending::Done(model)),
            None => {
                let kept = self.persistence.kept();
                let folder = self.persistence.folder();
                self.reporter.stopped(&snapshot, kept, folder);
                Ok(Ending::Interrupted)
            }
        }
    }

    /// Joins all background work except the network. The trainer's reply channel must be closed first.
    pub(super) async fn close(&mut self) -> Result<(), NodeError> {
        let trained = self.trainer.close().await;
        let completed = self.completion.close().await;
        let completed = completed.map_err(|error| failed("scoring", &error));
        self.other_runs.close().await;
        trained.and(completed).and(self.store.close().map_err(NodeError::from))
    }
}

/// Logs a task's panic and converts it to an error.
fn failed(task: &'static str, error: &JoinError) -> NodeError {
    tracing::error!(%error, task, "a task of the node failed");
    NodeError::Panicked(task)
}

/// Converts a network event to an input. Returns the event as the error if it does not concern the state machine.
#[expect(clippy::wildcard_enum_match_arm, reason = "the caller handles all other events")]
pub(crate) fn input_of(event: Event, store: &BlobStore) -> Result<Input, Box<Event>> {
    Ok(match event {
        Event::Connected(peer) => Input::Connected(peer),
        Event::Disconnected(peer) => Input::Disconnected(peer),
        Event::Received { from, message } => Input::Received { from, message },
        Event::Fetched { blob, bytes } => {
            store.insert(blob.hash, bytes);
            Input::Fetched { hash: blob.hash }
        }
        Event::FetchFailed { hash, from, reason } => {
            Input::FetchFailed { hash, from, lied: reason == FetchError::WrongBytes }
        }
        _ => return Err(Box::new(event)),
    })
}

/// Converts an output to a trainer command, resolving hashes to blobs; `None` if the output is not a job.
/// If a blob is lost, the error holds the inputs that report the loss and fail the job.
#[expect(clippy::wildcard_enum_match_arm, reason = "the shell handles all other outputs")]
fn command(job: Output, store: &BlobStore) -> Result<Option<Command>, Vec<Input>> {
    let lost = |failure: Input| move |hash| vec![Input::Lost { hash }, failure];
    Ok(Some(match job {
        Output::Load { shard, load, step, begin, checkpoint } => {
            let read = checkpoint.map(|hash| blob(hash, store)).transpose();
            let checkpoint = read.map_err(lost(Input::Loaded { shard, load, ok: false }))?;
            Command::Load { shard, load, step, begin, checkpoint }
        }
        Output::Train { shard, load, step, inputs, feedback, emit, checkpoint } => {
            let refused = lost(Input::Refused { shard, load, step, bad: None });
            let (inputs, feedback) = reads(inputs, feedback, store).map_err(refused)?;
            Command::Train { shard, load, step, inputs, feedback, emit, checkpoint }
        }
        Output::Refresh { shard, load, step, inputs, feedback } => {
            let refused = lost(Input::Refused { shard, load, step, bad: None });
            let (inputs, feedback) = reads(inputs, feedback, store).map_err(refused)?;
            Command::Refresh { shard, load, step, inputs, feedback }
        }
        Output::Merge { shard, step, from, start, parts } => {
            let refused = lost(Input::Merged { shard, step, outcome: Merge::Refused(None) });
            let (changes, start) = reads(parts.hashes().to_vec(), start, store).map_err(refused)?;
            let are_means = matches!(parts, Parts::Means(_));
            Command::Merge { shard, step, from, start, changes, are_means }
        }
        _ => return Ok(None),
    }))
}

/// The command for a whole chapter. A lost start is left out, so that the trainer fails the chapter.
fn whole_chapter(job: &WholeChapter, store: &BlobStore) -> Command {
    let starts =
        job.starts.iter().filter_map(|start| Some((*start, store.read(&start.blob.hash)?)));
    Command::Chapter { chapter: job.chapter, starts: starts.collect() }
}

/// Reads a list of blobs and an optional extra one. The error is the hash of a lost blob.
fn reads(
    inputs: Vec<Hash>,
    feedback: Option<Hash>,
    store: &BlobStore,
) -> Result<(Vec<Bytes>, Option<Bytes>), Hash> {
    let inputs = inputs.into_iter().map(|hash| blob(hash, store)).collect::<Result<_, _>>()?;
    Ok((inputs, feedback.map(|hash| blob(hash, store)).transpose()?))
}

fn blob(hash: Hash, store: &BlobStore) -> Result<Bytes, Hash> {
    store.read(&hash).ok_or_else(|| {
        tracing::warn!(%hash, "a blob that is needed cannot be read; it is fetched or made again");
        hash
    })
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::ShardId;

    use super::*;

    #[test]
    fn a_job_with_a_lost_blob_fails() {
        let store = BlobStore::default();
        let bytes = Bytes::from_static(b"batch");
        let here = Hash::of(&bytes);
        let lost = Hash::of(b"lost");
        store.insert(here, bytes.clone());
        let shard = ShardId(1);
        let load = 2;
        let step = 3;
        let refresh =
            |inputs: Vec<Hash>| Output::Refresh { shard, load, step, inputs, feedback: None };
        let done = command(refresh(vec![here]), &store);
        assert!(matches!(done, Ok(Some(Command::Refresh { inputs, .. })) if inputs == [bytes]));
        let refusal = command(refresh(vec![here, lost]), &store).err().unwrap_or_default();
        let [first, second] = &refusal[..] else { panic!("{refusal:?}") };
        assert!(matches!(first, Input::Lost { hash } if *hash == lost));
        assert!(matches!(second, Input::Refused { step: 3, bad: None, .. }));
        assert!(matches!(command(Output::Finished, &store), Ok(None)));
    }
}
