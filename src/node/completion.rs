//! Background tasks that score epochs, audit chapters and assemble the model.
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
use ffp2p_proto::{Checkpoint, Hash, Score, ShardId, Span};
use tokio::task::{JoinError, JoinSet};

use super::{
    audit::{ChapterInputs, Outcome, Scope, recompute},
    blobs::BlobStore,
    trainer::{CLOSE_TIMEOUT, ComputeGate},
    types::Inputs,
};
use crate::{
    data::{Data, PRIVATE},
    env::Env,
    events::Event,
    model::{Comparison, Model, ModelError, Stored, Which, score},
    store::Durability,
    train::{random_starts::RandomStarts, sequential::made},
};

#[derive(Debug)]
pub(super) enum TaskResult {
    /// An epoch's score, and the events that show it by class.
    Score(Score, Vec<Event>),
    /// Those of the last epoch, for display only.
    Confusion(Vec<Event>),
    /// A stored blob has become unreadable.
    Lost(Hash),
    /// A recomputed chapter; `None` if that failed.
    Audited(u64, Option<Outcome>),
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

pub(super) struct Completion {
    env: Env,
    inputs: Inputs,
    random_starts: RandomStarts,
    out: Option<PathBuf>,
    durability: Durability,
    store: Arc<BlobStore>,
    gate: Arc<ComputeGate>,
    tasks: JoinSet<Vec<TaskResult>>,
    cancelled: Arc<AtomicBool>,
    assembling: bool,
    /// Whether the confusion matrix of the last epoch is wanted and still missing.
    lacks_confusion: bool,
    /// Scripts expect `done` to be the last word of a node that ends with its run.
    ends_by_itself: bool,
    /// Whether the running assembly uses retracted checkpoints.
    outdated: bool,
    /// The run's final checkpoints.
    ends: Vec<Checkpoint>,
    /// Checkpoints and provenance to assemble next, if the running assembly fails or is outdated.
    pending: Option<(Vec<Checkpoint>, Vec<Span>)>,
    model: Option<Hash>,
    /// The error from writing the output file.
    unsaved: Option<ModelError>,
}

impl Completion {
    pub(super) fn new(
        env: &Env,
        inputs: Inputs,
        random_starts: RandomStarts,
        out: Option<PathBuf>,
        durability: Durability,
        store: Arc<BlobStore>,
        gate: Arc<ComputeGate>,
        ends_by_itself: bool,
    ) -> Self {
        Self {
            env: env.clone(),
            inputs,
            random_starts,
            out,
            durability,
            store,
            gate,
            tasks: JoinSet::new(),
            cancelled: Arc::default(),
            assembling: false,
            lacks_confusion: false,
            ends_by_itself,
            outdated: false,
            ends: Vec::new(),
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
        let spec = self.inputs.spec().clone();
        let gate = Arc::clone(&self.gate);
        // Set now: by the time the task starts, the state machine may have raised the priority.
        self.gate.set_urgent(Activity::Scoring, false);
        let part = spec.run_plan().score_part(epoch);
        // Peers share only counts, so whoever scores the first part reports the matrix.
        self.lacks_confusion = part == Some(0) || self.lacks_confusion && epoch != spec.epochs;
        let get = self.reader(checkpoints.clone());
        let cancelled = Arc::clone(&self.cancelled);
        let env = self.env.clone();
        self.tasks.spawn_blocking(move || {
            let scorer = gate.scorer(Activity::Scoring);
            let step = spec.run_plan().epoch_end(epoch);
            let score =
                || score(&env, &mut Stored::at(&spec, step, get), &spec, &data, epoch, &scorer);
            let empty = Score { epoch, samples: 0, softmax_correct: 0, other_correct: 0 };
            let scored = gate.pool().aside(score);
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
        self.lacks_confusion = !self.inputs.spec().data.starts_with(PRIVATE)
            && self.data().is_some_and(|data| data.shape().test > 0);
    }

    /// A task that computes that matrix, if it is wanted: peers share only the accuracy.
    fn confusion(&mut self) -> Option<impl FnOnce() -> Vec<TaskResult> + use<>> {
        let data = self.data()?.clone();
        let spec = self.inputs.spec().clone();
        let gate = Arc::clone(&self.gate);
        let get = self.reader(hashes(&self.ends));
        let env = self.env.clone();
        self.lacks_confusion.then_some(move || {
            let scorer = gate.scorer(Activity::Scoring);
            let epoch = spec.run_plan().epochs();
            let score = || score(&env, &mut Stored::new(&spec, get), &spec, &data, epoch, &scorer);
            let scored = gate.pool().aside(score);
            scored.into_iter().map(|(_, events)| TaskResult::Confusion(events)).collect()
        })
    }

    /// Recomputes a chapter from these checkpoints. It may use the changes of this node's `own` branches.
    pub(super) fn audit(
        &mut self,
        chapter: u64,
        starts: Vec<Hash>,
        scope: Scope,
        own: Vec<(u16, Vec<Hash>)>,
    ) {
        let Some(run) = self.inputs.run().cloned() else {
            self.tasks.spawn(async move { vec![TaskResult::Audited(chapter, None)] });
            return;
        };
        let random_starts = self.random_starts.clone();
        let shards = starts.len();
        let store = Arc::clone(&self.store);
        let gate = Arc::clone(&self.gate);
        let cancelled = Arc::clone(&self.cancelled);
        let step = run.spec.run_plan().chapter_start(chapter);
        let mut get = self.reader(starts);
        let env = self.env.clone();
        self.tasks.spawn_blocking(move || {
            let shards = (0..shards).map(|shard| ShardId(shard as u16));
            let starts: Option<Vec<_>> =
                shards.map(|shard| Some(made(shard, step, get(shard)?))).collect();
            let read = |(branch, changes): (u16, Vec<Hash>)| {
                Some((branch, changes.iter().map(|hash| store.get(hash)).collect::<Option<_>>()?))
            };
            let own: Vec<_> = own.into_iter().filter_map(read).collect();
            let scorer = gate.scorer(Activity::Checking);
            let proceed = || !cancelled.load(Ordering::Relaxed);
            let outcome = starts.and_then(|starts| {
                let inputs = ChapterInputs { starts: &starts, random_starts, known: &own };
                gate.pool()
                    .aside(|| recompute(&env, &run, chapter, scope, inputs, &scorer, proceed))
            });
            vec![TaskResult::Audited(chapter, outcome)]
        });
    }

    /// Invalidates the model, including any that is being assembled.
    pub(super) fn retract(&mut self) {
        self.model = None;
        self.pending = None;
        self.outdated = self.assembling;
    }

    /// Gives scoring the same priority as training.
    pub(super) fn hurry(&self) {
        self.gate.set_urgent(Activity::Scoring, true);
    }

    /// Called whenever all final checkpoints are available. Returns whether the model is already assembled.
    pub(super) fn complete(&mut self, checkpoints: Vec<Checkpoint>, provenance: Vec<Span>) -> bool {
        if hashes(&checkpoints) != hashes(&self.ends) {
            self.ends.clone_from(&checkpoints);
            // The two sides of a partition finished differently, and this result has won.
            self.retract();
        }
        if self.assembling {
            self.pending = Some((checkpoints, provenance));
        } else if self.model.is_none() {
            self.assemble(checkpoints, provenance);
        }
        self.model.is_some()
    }

    /// Assembles the model, and writes the output file if one was requested.
    fn assemble(&mut self, checkpoints: Vec<Checkpoint>, provenance: Vec<Span>) {
        self.assembling = true;
        // Training is over, and whatever follows it needs the room.
        self.gate.free_buffers();
        let spec = self.inputs.spec().clone();
        let store = Arc::clone(&self.store);
        let out = self.out.clone();
        let checkpoints = hashes(&checkpoints);
        let mut get = self.reader(checkpoints.clone());
        let confusion = self.confusion().filter(|_| self.ends_by_itself);
        let must_persist = out.is_some() || self.durability != Durability::None;
        let env = self.env.clone();
        self.tasks.spawn_blocking(move || {
            // A user who reads that the run is done may kill the node and export from its store.
            store.flush();
            let needs_file = must_persist && !store.is_durable();
            let compared =
                Stored::new(&spec, &mut get).comparison(&env, &spec).map(TaskResult::Compared);
            // Only a file, or the choice of a result, needs the whole model in memory.
            let assembled = if out.is_none() && !needs_file && spec.baseline().is_none() {
                let hash = Stored::new(&spec, get).hash();
                hash.map(|model| Assembled { model, saved: Ok(()), rescued: None })
            } else {
                Model::assemble(&env, &spec, spec.network.steps, provenance, Which::Best, get).map(
                    |model| {
                        let saved = out.map(|path| model.save_in(&env, &path));
                        let is_lost = needs_file && !matches!(saved, Some(Ok(())));
                        let rescued = is_lost.then(|| model.rescue(&env)).flatten();
                        Assembled { model: model.hash(), saved: saved.unwrap_or(Ok(())), rescued }
                    },
                )
            };
            let steps = spec.network.steps;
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
        let store = Arc::clone(&self.store);
        let cancelled = Arc::clone(&self.cancelled);
        move |shard| {
            let hash = checkpoints.get(usize::from(shard.0))?;
            if cancelled.load(Ordering::Relaxed) { None } else { store.get(hash) }
        }
    }

    pub(super) fn data(&self) -> Option<&Data> {
        self.inputs.run().map(|run| &run.data)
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
        if let Some(task) = self.confusion().filter(|_| !self.ends_by_itself) {
            self.tasks.spawn_blocking(task);
        }
        true
    }

    fn assemble_pending(&mut self) {
        self.assembling = false;
        self.outdated = false;
        if let Some((checkpoints, provenance)) = self.pending.take() {
            self.assemble(checkpoints, provenance);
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
        let spec = self.inputs.spec();
        let get = |shard: ShardId| self.store.get(&self.ends.get(usize::from(shard.0))?.blob.hash);
        self.model.map(|_| {
            Model::assemble(&self.env, spec, spec.network.steps, provenance, Which::Best, get)
        })
    }

    /// The checkpoints of that model.
    pub(super) fn read_checkpoints(&self) -> Option<Vec<(Checkpoint, Bytes)>> {
        self.model?;
        self.ends.iter().map(|end| Some((*end, self.store.get(&end.blob.hash)?))).collect()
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
