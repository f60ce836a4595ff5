//! Scoring epochs and putting the model together, next to the loop.
//!
//! Rule: nothing here changes what is decided; results come back to the loop, a panic too. The model is
//! put together by one task at a time.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use ffp2p_net::BlobSource;
use ffp2p_proto::{Checkpoint, Hash, Score, ShardId, Span};
use tokio::task::{JoinError, JoinSet};

use super::{
    again::{Outcome, Scope, recompute},
    blobs::BlobStore,
    trainer::ComputeGate,
};
use crate::{
    data::PRIVATE,
    export::{Model, ModelError, Stored, score},
    sequential::made,
    spec::Checked,
    store::Durability,
};

/// A result of a task.
#[derive(Debug)]
pub(super) enum Finding {
    /// An epoch's score, and what was taken for what.
    Score(Score, Vec<Vec<u32>>),
    /// The confusion matrix of the last epoch, for display only.
    Confusion(u64, Vec<Vec<u32>>),
    /// The store cannot read a blob that it held.
    Lost(Hash),
    /// A chapter was trained again, if it could be.
    Audited(u64, Option<Outcome>),
    /// The checkpoint of a shard after this many steps is not of this run.
    Unusable(ShardId, u64),
    Model(Result<Assembled, ModelError>),
}

/// A model that was put together.
#[derive(Debug)]
pub(super) struct Assembled {
    pub(super) model: Hash,
    /// Whether it could be written where that was asked for.
    pub(super) saved: Result<(), ModelError>,
    /// Its file in the current folder, if it had no other place.
    pub(super) rescued: Option<PathBuf>,
}

/// The tasks, and what has come of them.
pub(super) struct Completion {
    checked: Checked,
    out: Option<PathBuf>,
    durability: Durability,
    store: Arc<BlobStore>,
    gate: Arc<ComputeGate>,
    tasks: JoinSet<Vec<Finding>>,
    /// Whether the results of the tasks are needed no more.
    cancelled: Arc<AtomicBool>,
    assembling: bool,
    /// Whether the confusion matrix of the last epoch is wanted and still missing.
    lacks_confusion: bool,
    /// Whether what is being put together rests on something false.
    outdated: bool,
    /// The last checkpoints that the run ended with.
    ends: Vec<Hash>,
    /// Checkpoints to put together, and who trained them, if that fails because some were not here any
    /// more, or is outdated.
    again: Option<(Vec<Checkpoint>, Vec<Span>)>,
    model: Option<Hash>,
    /// The error when the model was written.
    unsaved: Option<ModelError>,
}

impl Completion {
    pub(super) fn new(
        checked: Checked,
        out: Option<PathBuf>,
        durability: Durability,
        store: Arc<BlobStore>,
        gate: Arc<ComputeGate>,
    ) -> Self {
        Self {
            checked,
            out,
            durability,
            store,
            gate,
            tasks: JoinSet::new(),
            cancelled: Arc::default(),
            assembling: false,
            lacks_confusion: false,
            outdated: false,
            ends: Vec::new(),
            again: None,
            model: None,
            unsaved: None,
        }
    }

    /// Scores the network made of these checkpoints.
    pub(super) fn score(&mut self, epoch: u64, checkpoints: Vec<Hash>) {
        let (spec, data, gate) =
            (self.checked.spec.clone(), self.checked.data.clone(), Arc::clone(&self.gate));
        // Not when the task begins: the decisions may have hurried it by then.
        self.gate.hurry(false);
        self.lacks_confusion &= epoch < spec.plan().epochs();
        let (get, cancelled) = (self.reader(checkpoints.clone()), Arc::clone(&self.cancelled));
        self.tasks.spawn_blocking(move || {
            let scorer = gate.scorer();
            let step = spec.plan().epoch_end(epoch);
            let score = || score(&mut Stored::at(&spec, step, get), &spec, &data, epoch, &scorer);
            match gate.pool().aside(score) {
                Ok((score, confusion)) => vec![Finding::Score(score, confusion)],
                // The node ends, and reads no checkpoint any more: none was lost.
                Err(_) if cancelled.load(Ordering::Relaxed) => Vec::new(),
                Err(error) => {
                    tracing::warn!(%error, epoch, "an epoch could not be scored");
                    let none = Score { epoch, samples: 0, softmax_correct: 0, other_correct: 0 };
                    let culprit = culprit(&error, &checkpoints, step);
                    culprit.into_iter().chain([Finding::Score(none, Vec::new())]).collect()
                }
            }
        });
    }

    /// Asks for the confusion matrix of the final model. Not with private data, where each node has its own test set.
    pub(super) fn want_confusion(&mut self) {
        self.lacks_confusion = !self.checked.spec.data.starts_with(PRIVATE);
    }

    /// Computes that matrix: peers share only the accuracy.
    fn count_confusion(&mut self) {
        let (Checked { spec, data, .. }, gate) = (self.checked.clone(), Arc::clone(&self.gate));
        let get = self.reader(self.ends.clone());
        self.tasks.spawn_blocking(move || {
            let (scorer, epoch) = (gate.scorer(), spec.plan().epochs());
            let score = || score(&mut Stored::new(&spec, get), &spec, &data, epoch, &scorer);
            let scored = gate.pool().aside(score);
            scored.into_iter().map(|(_, counts)| Finding::Confusion(epoch, counts)).collect()
        });
    }

    /// Trains a chapter again from these checkpoints: whole, or its first layer.
    pub(super) fn audit(&mut self, chapter: u64, starts: Vec<Hash>, scope: Scope) {
        let (checked, shards) = (self.checked.clone(), starts.len());
        let (gate, cancelled) = (Arc::clone(&self.gate), Arc::clone(&self.cancelled));
        let (step, mut get) = (checked.spec.plan().chapter_start(chapter), self.reader(starts));
        self.tasks.spawn_blocking(move || {
            let shards = (0..shards).map(|shard| ShardId(shard as u16));
            let starts: Option<Vec<_>> =
                shards.map(|shard| Some(made(shard, step, get(shard)?))).collect();
            let scorer = gate.scorer();
            let proceed = || !cancelled.load(Ordering::Relaxed);
            let train =
                |starts: Vec<_>| recompute(&checked, chapter, scope, &starts, &scorer, proceed);
            let outcome = starts.and_then(|starts| gate.pool().aside(|| train(starts)));
            vec![Finding::Audited(chapter, outcome)]
        });
    }

    /// The model, if there is one or soon will be, rests on something false.
    pub(super) fn retract(&mut self) {
        (self.model, self.again, self.outdated) = (None, None, self.assembling);
    }

    /// Scoring has no longer to wait for training.
    pub(super) fn hurry(&self) {
        self.gate.hurry(true);
    }

    /// All of the model is here, for the first time or again. Returns whether it was put together before.
    pub(super) fn complete(&mut self, checkpoints: Vec<Checkpoint>, provenance: Vec<Span>) -> bool {
        let ends = checkpoints.iter().map(|it| it.blob.hash).collect();
        if std::mem::replace(&mut self.ends, ends) != self.ends {
            // Two groups that had lost each other came to two ends, and this one is taken over.
            self.retract();
        }
        if self.assembling {
            self.again = Some((checkpoints, provenance));
        } else if self.model.is_none() {
            self.assemble(checkpoints, provenance);
        }
        self.model.is_some()
    }

    /// Puts the trained model together, and writes it where that was asked for.
    fn assemble(&mut self, checkpoints: Vec<Checkpoint>, provenance: Vec<Span>) {
        self.assembling = true;
        let (spec, store, out) =
            (self.checked.spec.clone(), Arc::clone(&self.store), self.out.clone());
        let checkpoints: Vec<Hash> = checkpoints.iter().map(|it| it.blob.hash).collect();
        let get = self.reader(checkpoints.clone());
        let must_last = out.is_some() || self.durability != Durability::None;
        self.tasks.spawn_blocking(move || {
            // A user who reads that the run is done may kill the node and export from its store.
            store.flush();
            let needs_file = must_last && !store.is_durable();
            // All of it at once is needed only for a file.
            let assembled = if out.is_none() && !needs_file {
                let hash = Stored::new(&spec, get).hash();
                hash.map(|model| Assembled { model, saved: Ok(()), rescued: None })
            } else {
                Model::assemble(&spec, spec.network.steps, provenance, get).map(|model| {
                    let saved = out.map(|path| model.save(&path));
                    let is_lost = needs_file && !matches!(saved, Some(Ok(())));
                    let rescued = is_lost.then(|| model.rescue()).flatten();
                    Assembled { model: model.hash(), saved: saved.unwrap_or(Ok(())), rescued }
                })
            };
            let steps = spec.network.steps;
            let culprit = assembled.as_ref().err().and_then(|it| culprit(it, &checkpoints, steps));
            culprit.into_iter().chain([Finding::Model(assembled)]).collect()
        });
    }

    /// Reads the shards' checkpoints, as long as somebody waits for what is made of them.
    fn reader(&self, checkpoints: Vec<Hash>) -> impl FnMut(ShardId) -> Option<Bytes> + use<> {
        let (store, cancelled) = (Arc::clone(&self.store), Arc::clone(&self.cancelled));
        move |shard| {
            let hash = checkpoints.get(usize::from(shard.0))?;
            if cancelled.load(Ordering::Relaxed) { None } else { store.get(hash) }
        }
    }

    /// Whether the model is being put together.
    pub(super) fn is_assembling(&self) -> bool {
        self.assembling
    }

    /// Waits for what a task found; `None` if there is no task.
    pub(super) async fn next(&mut self) -> Option<Result<Vec<Finding>, JoinError>> {
        self.tasks.join_next().await
    }

    /// A model is put together. Returns whether it is the run's: not if it was outdated meanwhile.
    pub(super) fn on_assembled(&mut self, assembled: Assembled) -> bool {
        if self.outdated {
            self.assemble_again();
            return false;
        }
        (self.assembling, self.model) = (false, Some(assembled.model));
        self.unsaved = assembled.saved.err();
        if self.lacks_confusion {
            self.count_confusion();
        }
        true
    }

    /// Puts together what came while something else was, if anything did.
    fn assemble_again(&mut self) {
        (self.assembling, self.outdated) = (false, false);
        if let Some((checkpoints, provenance)) = self.again.take() {
            self.assemble(checkpoints, provenance);
        }
    }

    /// The model could not be put together: tries again, now if all is here again, or when it is.
    ///
    /// # Errors
    /// If that is no matter of a checkpoint.
    pub(super) fn on_failure(&mut self, error: ModelError) -> Result<String, ModelError> {
        let (ModelError::Shard { .. } | ModelError::Missing { .. }) = &error else {
            self.assembling = false;
            return Err(error);
        };
        self.assemble_again();
        Ok(format!("{error}; waiting for another"))
    }

    /// The model's hash, once it was put together.
    pub(super) fn model(&self) -> Option<Hash> {
        self.model
    }

    /// The whole model, once the run is complete.
    pub(super) fn read_model(&self, provenance: Vec<Span>) -> Option<Result<Model, ModelError>> {
        let spec = &self.checked.spec;
        let get = |shard: ShardId| self.store.get(self.ends.get(usize::from(shard.0))?);
        self.model.map(|_| Model::assemble(spec, spec.network.steps, provenance, get))
    }

    /// The error when the model was written, if there was one.
    pub(super) fn unsaved(&self) -> Option<&ModelError> {
        self.unsaved.as_ref()
    }

    /// The error when the model was written.
    pub(super) fn take_unsaved(&mut self) -> Option<ModelError> {
        self.unsaved.take()
    }

    /// The results of the tasks are needed no more: they end at the next checkpoint that they read.
    pub(super) fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }

    /// Cancels all tasks and waits for their end.
    ///
    /// # Errors
    /// If one of them panicked.
    pub(super) async fn close(&mut self) -> Result<(), JoinError> {
        self.cancel();
        let mut closed = Ok(());
        while let Some(ended) = self.tasks.join_next().await {
            closed = closed.and(ended.map(drop));
        }
        closed
    }
}

/// The one of these checkpoints after `step` steps that keeps them from being put together or scored, if it is
/// one of them.
fn culprit(error: &ModelError, checkpoints: &[Hash], step: u64) -> Option<Finding> {
    if let ModelError::Missing { shard, .. } = *error {
        return checkpoints.get(usize::from(shard)).map(|hash| Finding::Lost(*hash));
    }
    let ModelError::Shard { shard, .. } = *error else { return None };
    Some(Finding::Unusable(ShardId(shard), step))
}
