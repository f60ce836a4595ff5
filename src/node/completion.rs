//! Background tasks that score epochs, do checks and assemble the model.
//!
//! Results and panics return to the node's loop. Only one assembly runs at a time.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use ffp2p_net::{Activity, BlobSource};
use ffp2p_proto::{Checkpoint, Hash, Recomputed, Scope, Score, Seal, ShardId, Span};
use tokio::task::{JoinError, JoinSet};

use super::{
    blobs::BlobStore,
    trainer::{CLOSE_TIMEOUT, ComputeGate},
    types::Inputs,
};
use crate::{
    data::{Data, PRIVATE},
    env::Env,
    events::Event,
    ff::Workers as _,
    model::{Comparison, Model, ModelError, Stored, Which, score},
    store::{Durability, ledger::SealedModel, outputs::write_model, run_folder},
    train::{
        random_starts::RandomStarts,
        recompute::{Bench, recompute},
        schedule::Schedule,
    },
};

#[derive(Debug)]
pub(super) enum TaskResult {
    /// An epoch's score, and the events that show it by class.
    Score(Score, Vec<Event>),
    /// The events that show the last epoch by class, for display only.
    Confusion(Vec<Event>),
    /// A stored blob has become unreadable.
    Lost(Hash),
    /// The check with this number is done; `None` if it failed.
    Checked(u64, Option<Recomputed>),
    /// The shard's checkpoint at this step does not belong to this run.
    Unusable(ShardId, u64),
    /// How a tuning has done against its quick model.
    Compared(Comparison),
    Model(Result<Assembled, ModelError>),
}

#[derive(Debug)]
pub(super) struct Assembled {
    pub(super) model: Hash,
    /// The result of writing the output file.
    pub(super) saved: Result<(), ModelError>,
    /// The fallback file in the current folder, if the model could be stored nowhere else.
    pub(super) rescued: Option<PathBuf>,
}

/// What a model is assembled from.
#[derive(Clone, Debug)]
pub(super) struct Final {
    pub(super) checkpoints: Vec<Checkpoint>,
    pub(super) provenance: Vec<Span>,
    pub(super) seal: Seal,
}

/// What the node's background tasks need.
pub(super) struct TaskContext {
    pub(super) env: Env,
    pub(super) inputs: Inputs,
    pub(super) store: Arc<BlobStore>,
    pub(super) gate: Arc<ComputeGate>,
    /// The node's store on disk.
    pub(super) folder: Option<PathBuf>,
    pub(super) threads: usize,
    pub(super) nice: bool,
}

pub(super) struct Completion {
    context: Arc<TaskContext>,
    random_starts: RandomStarts,
    out: Option<PathBuf>,
    durability: Durability,
    tasks: JoinSet<Vec<TaskResult>>,
    cancelled: Arc<AtomicBool>,
    /// Stops the latest check.
    check_stopped: Arc<AtomicBool>,
    assembling: bool,
    /// Whether the confusion matrix of the last epoch is wanted and still missing.
    lacks_confusion: bool,
    /// Scripts expect `done` to be the last word of a node that ends with its run.
    ends_by_itself: bool,
    /// Whether the running assembly uses retracted checkpoints.
    outdated: bool,
    /// The run's final checkpoints.
    ends: Vec<Checkpoint>,
    seal: Option<Seal>,
    /// What to assemble next, if the running assembly fails or is outdated.
    pending: Option<Final>,
    model: Option<Hash>,
    /// The error from writing the output file.
    unsaved: Option<ModelError>,
}

impl Completion {
    pub(super) fn new(
        context: Arc<TaskContext>,
        random_starts: RandomStarts,
        out: Option<PathBuf>,
        durability: Durability,
        ends_by_itself: bool,
    ) -> Self {
        Self {
            context,
            random_starts,
            out,
            durability,
            tasks: JoinSet::new(),
            cancelled: Arc::default(),
            check_stopped: Arc::default(),
            assembling: false,
            lacks_confusion: false,
            ends_by_itself,
            outdated: false,
            ends: Vec::new(),
            seal: None,
            pending: None,
            model: None,
            unsaved: None,
        }
    }

    /// Whether the model is there, and the node does not stay for others.
    pub(super) fn is_about_to_end(&self) -> bool {
        self.ends_by_itself && self.model().is_some()
    }

    /// Scores the network made of these checkpoints.
    pub(super) fn score(&mut self, epoch: u64, checkpoints: Vec<Hash>) {
        let Some(data) = self.data().cloned() else { return };
        // Set now: by the time the task starts, the state machine may have raised the priority.
        self.context.gate.set_urgent(Activity::Scoring, false);

        let spec = self.context.inputs.spec();
        let part = spec.run_plan().score_part(epoch);
        // Peers share only counts, so whoever scores the first part reports the matrix.
        self.lacks_confusion = part == Some(0) || (self.lacks_confusion && epoch != spec.epochs);

        let context = Arc::clone(&self.context);
        let get = self.reader(checkpoints.clone());
        let cancelled = Arc::clone(&self.cancelled);
        self.tasks.spawn_blocking(move || {
            let TaskContext { env, inputs, gate, .. } = &*context;
            let spec = inputs.spec();
            let scorer = gate.scorer(Activity::Scoring);
            let step = spec.run_plan().epoch_end(epoch);
            let scored = gate.pool().aside(|| {
                score(env, &mut Stored::at(spec, step, get), spec, &data, epoch, &scorer)
            });

            let empty = Score { epoch, samples: 0, softmax_correct: 0, other_correct: 0 };
            match scored {
                Ok(_) if data.check().is_err() => vec![TaskResult::Score(empty, Vec::new())],
                Ok((score, _)) if part.is_some() => vec![TaskResult::Score(score, Vec::new())],
                Ok((score, confusion)) => vec![TaskResult::Score(score, confusion)],
                // The node is shutting down; no checkpoint was lost.
                Err(_) if cancelled.load(Ordering::Relaxed) => Vec::new(),
                Err(error) => {
                    tracing::warn!(%error, epoch, "an epoch could not be scored");
                    let culprit = culprit(&error, &checkpoints, step);
                    culprit.into_iter().chain([TaskResult::Score(empty, Vec::new())]).collect()
                }
            }
        });
    }

    /// Asks for the confusion matrix of the final model. Not with private data, where each node has its own test set.
    pub(super) fn want_confusion(&mut self) {
        self.lacks_confusion = !self.context.inputs.spec().data.starts_with(PRIVATE)
            && self.data().is_some_and(|data| data.shape().test > 0);
    }

    /// A task that computes the final confusion matrix, if it is wanted: peers share only the accuracy.
    fn confusion(&self) -> Option<impl FnOnce() -> Vec<TaskResult> + use<>> {
        if !self.lacks_confusion {
            return None;
        }

        let data = self.data()?.clone();
        let context = Arc::clone(&self.context);
        let get = self.reader(hashes(&self.ends));
        Some(move || {
            let TaskContext { env, inputs, gate, .. } = &*context;
            let spec = inputs.spec();
            let scorer = gate.scorer(Activity::Scoring);
            let epoch = spec.run_plan().epochs();
            let scored = gate
                .pool()
                .aside(|| score(env, &mut Stored::new(spec, get), spec, &data, epoch, &scorer));
            scored.into_iter().map(|(_, events)| TaskResult::Confusion(events)).collect()
        })
    }

    /// Recomputes `scope` from these checkpoints.
    pub(super) fn check(&mut self, number: u64, scope: Scope, starts: Vec<Checkpoint>) {
        self.check_stopped = Arc::default();
        let stopped = Arc::clone(&self.check_stopped);
        let context = Arc::clone(&self.context);
        let random_starts = self.random_starts.clone();
        self.tasks.spawn_blocking(move || {
            let TaskContext { env, inputs, store, gate, .. } = &*context;
            let scorer = gate.scorer(Activity::Checking);
            // Yields to training between steps.
            let proceed = || {
                scorer.turn();
                !stopped.load(Ordering::Relaxed)
            };
            let made = gate.pool().aside(|| {
                let run = inputs.run()?;
                let starts =
                    starts.into_iter().map(|start| Some((start, store.get(&start.blob.hash)?)));
                let starts = starts.collect::<Option<_>>()?;
                let schedule =
                    Schedule::new_in(env, run, 1).ok()?.with_random_starts(random_starts);
                let bench =
                    Bench { workers: &scorer, buffers: &|| scorer.buffers(), proceed: &proceed };
                let results = recompute(&run.spec, schedule, scope, starts, bench)?;
                Some(Recomputed { results, knows_answer: run.spec.gets_known_answer() })
            });
            vec![TaskResult::Checked(number, made)]
        });
    }

    pub(super) fn stop_check(&self) {
        self.check_stopped.store(true, Ordering::Relaxed);
    }

    /// Invalidates the model, including any that is being assembled.
    pub(super) fn retract(&mut self) {
        self.model = None;
        self.pending = None;
        self.outdated = self.assembling;
    }

    /// Gives scoring the same priority as training.
    pub(super) fn hurry(&self) {
        self.context.gate.set_urgent(Activity::Scoring, true);
    }

    /// Called whenever all final checkpoints are here and sealed. Returns whether the model is already assembled.
    pub(super) fn complete(&mut self, ends: Final) -> bool {
        self.seal = Some(ends.seal.clone());
        if hashes(&ends.checkpoints) != hashes(&self.ends) {
            self.ends.clone_from(&ends.checkpoints);
            // The two sides of a partition finished differently, and this result has won.
            self.retract();
        }
        if self.assembling {
            self.pending = Some(ends);
        } else if self.model.is_none() {
            self.assemble(ends);
        }
        self.model.is_some()
    }

    /// Assembles the model, and writes the output file if one was requested.
    fn assemble(&mut self, Final { checkpoints, provenance, seal }: Final) {
        self.assembling = true;
        // Training is over, and whatever follows it needs the room.
        self.context.gate.free_buffers();

        let context = Arc::clone(&self.context);
        let out = self.out.clone();
        let checkpoints = hashes(&checkpoints);
        let mut get = self.reader(checkpoints.clone());
        let confusion = if self.ends_by_itself { self.confusion() } else { None };
        let must_persist = out.is_some() || self.durability != Durability::None;
        self.tasks.spawn_blocking(move || {
            let TaskContext { env, inputs, store, folder, .. } = &*context;
            let spec = inputs.spec();
            let steps = spec.network.steps;
            // A user who reads that the run is done may kill the node and export from its store.
            store.flush();
            let needs_file = must_persist && !store.is_durable();
            let compared =
                Stored::new(spec, &mut get).comparison(env, spec).map(TaskResult::Compared);

            let mut assemble = |needs_file: bool| {
                // Only a file, or the choice of a result, needs the whole model in memory.
                if out.is_none() && !needs_file && spec.baseline().is_none() {
                    let model = Stored::new(spec, &mut get).hash()?;
                    return Ok(Assembled { model, saved: Ok(()), rescued: None });
                }
                let model =
                    Model::assemble(env, spec, steps, provenance.clone(), Which::Best, &mut get)?;
                let saved = out.as_ref().map(|path| write_model(env, &model, path));
                let is_lost = needs_file && !matches!(saved, Some(Ok(())));
                let rescued = if is_lost { model.rescue(env) } else { None };
                Ok(Assembled { model: model.hash(), saved: saved.unwrap_or(Ok(())), rescued })
            };
            let mut assembled = assemble(needs_file);

            if let (Ok(Assembled { model, .. }), Some(folder)) = (&assembled, folder)
                && store.is_durable()
                && let Err(error) = (SealedModel { model: *model, seal })
                    .write(&run_folder(folder, &spec.run_id().to_string()))
            {
                tracing::warn!(%error, "the seal is not stored, so `export` needs a running node");
                assembled = assemble(must_persist);
            }

            let culprit =
                assembled.as_ref().err().and_then(|error| culprit(error, &checkpoints, steps));
            let confusion = confusion.into_iter().flat_map(|task| task());
            culprit
                .into_iter()
                .chain(confusion)
                .chain(compared)
                .chain([TaskResult::Model(assembled)])
                .collect()
        });
    }

    /// A checkpoint reader that returns `None` after cancellation.
    fn reader(&self, checkpoints: Vec<Hash>) -> impl FnMut(ShardId) -> Option<Bytes> + use<> {
        let store = Arc::clone(&self.context.store);
        let cancelled = Arc::clone(&self.cancelled);
        move |shard| {
            let hash = checkpoints.get(usize::from(shard.0))?;
            if cancelled.load(Ordering::Relaxed) { None } else { store.get(hash) }
        }
    }

    pub(super) fn data(&self) -> Option<&Data> {
        self.context.inputs.run().map(|run| &run.data)
    }

    pub(super) fn is_assembling(&self) -> bool {
        self.assembling
    }

    /// Waits for a task's results; `None` if no task is running.
    pub(super) async fn next(&mut self) -> Option<Result<Vec<TaskResult>, JoinError>> {
        self.tasks.join_next().await
    }

    /// Records an assembled model. Returns false if it was retracted meanwhile.
    pub(super) fn on_assembled(&mut self, assembled: Assembled) -> bool {
        if self.outdated {
            self.assemble_pending();
            return false;
        }
        self.assembling = false;
        self.model = Some(assembled.model);
        self.unsaved = assembled.saved.err();
        if !self.ends_by_itself
            && let Some(task) = self.confusion()
        {
            self.tasks.spawn_blocking(task);
        }
        true
    }

    fn assemble_pending(&mut self) {
        self.assembling = false;
        self.outdated = false;
        if let Some(ends) = self.pending.take() {
            self.assemble(ends);
        }
    }

    /// Handles a failed assembly. A missing or invalid checkpoint leads to a retry and a note for
    /// the user; any other error is returned.
    pub(super) fn on_failure(&mut self, error: ModelError) -> Result<String, ModelError> {
        let (ModelError::Shard { .. } | ModelError::Missing { .. }) = &error else {
            self.assembling = false;
            return Err(error);
        };
        self.assemble_pending();
        Ok(format!("{error}; waiting for another"))
    }

    /// The model's hash, once it is assembled.
    pub(super) fn model(&self) -> Option<Hash> {
        self.model
    }

    /// The whole model, once the run is complete.
    pub(super) fn read_model(&self, provenance: Vec<Span>) -> Option<Result<Model, ModelError>> {
        self.model?;
        let TaskContext { env, inputs, store, .. } = &*self.context;
        let spec = inputs.spec();
        Some(Model::assemble(env, spec, spec.network.steps, provenance, Which::Best, |shard| {
            store.get(&self.ends.get(usize::from(shard.0))?.blob.hash)
        }))
    }

    /// The final checkpoints, once the run is complete.
    pub(super) fn read_checkpoints(&self) -> Option<Vec<(Checkpoint, Bytes)>> {
        self.model?;
        self.ends.iter().map(|end| Some((*end, self.context.store.get(&end.blob.hash)?))).collect()
    }

    pub(super) fn sealed_model(&self) -> Option<SealedModel> {
        Some(SealedModel { model: self.model?, seal: self.seal.clone()? })
    }

    pub(super) fn unsaved(&self) -> Option<&ModelError> {
        self.unsaved.as_ref()
    }

    pub(super) fn take_unsaved(&mut self) -> Option<ModelError> {
        self.unsaved.take()
    }

    /// Makes the tasks stop at their next checkpoint read.
    pub(super) fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
        self.stop_check();
    }

    /// Cancels and joins the tasks. One that only computes, and is in the middle of a layer, is left to end by itself.
    pub(super) async fn close(&mut self) -> Result<(), JoinError> {
        self.cancel();
        let mut closed = Ok(());
        let patience = if self.assembling { Duration::MAX } else { CLOSE_TIMEOUT };
        while let Ok(Some(ended)) = tokio::time::timeout(patience, self.tasks.join_next()).await {
            closed = closed.and(ended.map(drop));
        }
        closed
    }
}

fn hashes(checkpoints: &[Checkpoint]) -> Vec<Hash> {
    checkpoints.iter().map(|checkpoint| checkpoint.blob.hash).collect()
}

/// The checkpoint that caused `error`, if any.
fn culprit(error: &ModelError, checkpoints: &[Hash], step: u64) -> Option<TaskResult> {
    if let ModelError::Missing { shard, .. } = *error {
        return checkpoints.get(usize::from(shard)).map(|hash| TaskResult::Lost(*hash));
    }
    let ModelError::Shard { shard, .. } = *error else { return None };
    Some(TaskResult::Unusable(ShardId(shard), step))
}
