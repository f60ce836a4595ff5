//! Background tasks that score epochs, do checks and assemble the model.
//!
//! Results and panics return to the node's loop. Only one assembly runs at a time.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use ffp2p_net::{Activity, BlobSource};
use ffp2p_proto::{Checkpoint, Hash, Recomputed, Scope, Score, ScorePart, Seal, ShardId, Span};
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
    model::{
        Comparison, Model, ModelError, Stored, Which, score,
        score_parts::{last_events, score_part},
    },
    store::{Durability, outputs::write_model, seal::SealedModel},
    train::{
        random_starts::RandomStarts,
        recompute::{Bench, recompute},
        schedule::Schedule,
    },
};

#[derive(Debug)]
pub(super) enum TaskResult {
    /// An epoch's score, or a part of the last one with its details.
    Score(Score, Vec<u8>),
    /// The events that show an epoch by class, for display only.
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
    pub(super) score_parts: Vec<ScorePart>,
}

impl Final {
    /// Writes the output file and the seal. A model that `must_persist`, and is kept in neither way, is rescued.
    fn deliver(
        self,
        TaskContext { env, inputs, store, folder, .. }: &TaskContext,
        out: Option<&Path>,
        must_persist: bool,
        get: &mut impl FnMut(ShardId) -> Option<Bytes>,
    ) -> Result<Assembled, ModelError> {
        let Self { provenance, seal, .. } = self;
        let spec = inputs.spec();
        let assemble = |get: &mut _| {
            Model::assemble(env, spec, spec.network.steps, provenance.clone(), Which::Best, get)
        };
        // Only a file, or the choice of a result, needs the whole model in memory.
        let needs_whole = out.is_some() || spec.baseline().is_some();
        let whole = needs_whole.then(|| assemble(&mut *get)).transpose()?;
        let model = match &whole {
            Some(whole) => whole.hash(),
            None => Stored::new(spec, &mut *get).hash()?,
        };
        let saved = out.zip(whole.as_ref()).map(|(path, whole)| write_model(env, whole, path));

        let mut is_stored = store.is_durable();
        if let Some(folder) = folder.as_ref().filter(|_| is_stored)
            && let Err(error) = (SealedModel { model, seal }).write(folder, spec)
        {
            tracing::warn!(%error, "the seal is not stored, so `export` needs a running node");
            is_stored = false;
        }

        let mut rescued = None;
        if must_persist && !is_stored && !matches!(saved, Some(Ok(()))) {
            rescued = whole.map_or_else(|| assemble(get), Ok)?.rescue(env);
        }
        Ok(Assembled { model, saved: saved.unwrap_or(Ok(())), rescued })
    }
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
    ends: Option<Final>,
    /// Whether `ends` is to be assembled next, if the running assembly fails or is outdated.
    is_pending: bool,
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
            ends: None,
            is_pending: false,
            model: None,
            unsaved: None,
        }
    }

    /// Whether the model is there, and the node does not stay for others.
    pub(super) fn is_about_to_end(&self) -> bool {
        self.ends_by_itself && self.model().is_some()
    }

    /// Scores the network made of these checkpoints.
    pub(super) fn score(&mut self, epoch: u64, part: Option<u8>, checkpoints: Vec<Hash>) {
        let Some(data) = self.data().cloned() else { return };
        // Set now: by the time the task starts, the state machine may have raised the priority.
        self.context.gate.set_urgent(Activity::Scoring, false);

        let spec = self.context.inputs.spec();
        // Whoever scores the first part reports the matrix.
        self.lacks_confusion =
            part == Some(0) || (self.lacks_confusion && (part.is_some() || epoch != spec.epochs));

        let context = Arc::clone(&self.context);
        let get = self.reader(checkpoints.clone());
        let cancelled = Arc::clone(&self.cancelled);
        self.tasks.spawn_blocking(move || {
            let TaskContext { env, inputs, gate, .. } = &*context;
            let spec = inputs.spec();
            let scorer = gate.scorer(Activity::Scoring);
            let step = spec.run_plan().epoch_end(epoch);
            let layers = &mut Stored::at(spec, step, get);
            let scored = gate.pool().aside(|| match part {
                Some(part) => score_part(env, layers, spec, &data, part, &scorer)
                    .map(|(score, details)| vec![TaskResult::Score(score, details)]),
                None => score(env, layers, spec, &data, epoch, &scorer).map(|(score, events)| {
                    vec![TaskResult::Confusion(events), TaskResult::Score(score, Vec::new())]
                }),
            });

            let empty = Score { epoch, samples: 0, softmax_correct: 0, other_correct: 0 };
            match scored {
                Ok(_) if data.check().is_err() => vec![TaskResult::Score(empty, Vec::new())],
                Ok(results) => results,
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

    /// A task that makes the final confusion matrix, if it is wanted.
    fn confusion(&self) -> Option<impl FnOnce() -> Vec<TaskResult> + use<>> {
        if !self.lacks_confusion {
            return None;
        }

        let data = self.data()?.clone();
        let context = Arc::clone(&self.context);
        let Final { checkpoints, score_parts, .. } = self.ends.clone()?;
        let get = self.reader(hashes(&checkpoints));
        Some(move || {
            let TaskContext { env, inputs, gate, .. } = &*context;
            let spec = inputs.spec();
            let scorer = gate.scorer(Activity::Scoring);
            let layers = &mut Stored::new(spec, get);
            let events = gate.pool().aside(|| {
                if spec.target().is_class() {
                    return last_events(env, layers, spec, &data, &score_parts, &scorer);
                }
                score(env, layers, spec, &data, spec.epochs, &scorer).map(|(_, events)| events)
            });
            events.into_iter().map(TaskResult::Confusion).collect()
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
        self.is_pending = false;
        self.outdated = self.assembling;
    }

    /// Gives scoring the same priority as training.
    pub(super) fn hurry(&self) {
        self.context.gate.set_urgent(Activity::Scoring, true);
    }

    /// Called whenever all final checkpoints are here and sealed. Returns whether the model is already assembled.
    pub(super) fn complete(&mut self, ends: Final) -> bool {
        if self
            .ends
            .as_ref()
            .is_some_and(|old| hashes(&old.checkpoints) != hashes(&ends.checkpoints))
        {
            // The two sides of a partition finished differently, and this result has won.
            self.retract();
        }
        self.ends = Some(ends);
        if self.assembling {
            self.is_pending = true;
        } else if self.model.is_none() {
            self.assemble();
        }
        self.model.is_some()
    }

    /// Assembles the model, and writes the output file if one was requested.
    fn assemble(&mut self) {
        let Some(ends) = self.ends.clone() else { return };
        self.assembling = true;
        // Training is over, and whatever follows it needs the room.
        self.context.gate.free_buffers();

        let context = Arc::clone(&self.context);
        let out = self.out.clone();
        let checkpoints = hashes(&ends.checkpoints);
        let mut get = self.reader(checkpoints.clone());
        let confusion = if self.ends_by_itself { self.confusion() } else { None };
        let must_persist = out.is_some() || self.durability != Durability::None;
        self.tasks.spawn_blocking(move || {
            let spec = context.inputs.spec();
            let steps = spec.network.steps;
            // A user who reads that the run is done may kill the node and export from its store.
            context.store.flush();
            let comparison = Stored::new(spec, &mut get).comparison(&context.env, spec);
            let compared = comparison.map(TaskResult::Compared);
            let assembled = ends.deliver(&context, out.as_deref(), must_persist, &mut get);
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
        if std::mem::take(&mut self.is_pending) {
            self.assemble();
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
            store.get(&self.ends.as_ref()?.checkpoints.get(usize::from(shard.0))?.blob.hash)
        }))
    }

    /// The final checkpoints, once the run is complete.
    pub(super) fn read_checkpoints(&self) -> Option<Vec<(Checkpoint, Bytes)>> {
        self.model?;
        let ends = self.ends.as_ref()?.checkpoints.iter();
        ends.map(|end| Some((*end, self.context.store.get(&end.blob.hash)?))).collect()
    }

    pub(super) fn sealed_model(&self) -> Option<SealedModel> {
        Some(SealedModel { model: self.model?, seal: self.ends.as_ref()?.seal.clone() })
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
