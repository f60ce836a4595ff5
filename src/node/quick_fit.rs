//! Fits a tuning's quick model beside the training, or keeps that of a peer, as the state machine says.

use std::sync::Arc;

use bytes::Bytes;
use ffp2p_net::BlobSource as _;
use ffp2p_proto::{BlobRef, FitNews, State};
use tokio::task::{JoinError, JoinSet};

use super::{blobs::BlobStore, completion::TaskContext, trainer::hashed};
use crate::{
    backbone::blob_of,
    cache::models::{self, keep_model, kept_model},
    env::{Cancelled, Env},
    events::{Event, Note},
    model::{ModelError, adopt_baseline, baseline_file, computed_baseline},
    spec::Spec,
    store::{StoreError, quick_model},
    system::{control::JobControl, pool::Pool},
    train::prepare::fine_tuning::{
        advice::{baseline_note, baseline_score},
        late_fit::fit,
    },
};

pub(super) const MISSING: &str = "the tuning is complete, but no machine here has its quick model; start the machine with the photos again, or take the tuned model with `ffp2p export --which tuned`";

fn insert(store: &BlobStore, file: Bytes) -> BlobRef {
    let (blob, file) = hashed(file);
    store.insert(blob.hash, file);
    blob
}

/// Tells a new state machine that its run has a late fit, if so, and whether the result is here.
pub(super) fn expect(env: &Env, state: &mut State, spec: &Spec, store: &BlobStore) {
    let Some(inputs) = spec.late_fit_inputs() else { return };
    state.expect_fit(blob_of(inputs));
    if let Some(file) = computed_baseline(env, spec) {
        state.on_fit(FitNews::Computed(insert(store, file)));
    } else if let Some(file) = baseline_file(env, spec) {
        state.on_fit(FitNews::Adopted(insert(store, file)));
    }
}

pub(super) fn adopt(env: &Env, spec: &Spec, store: &BlobStore, blob: BlobRef) -> FitNews {
    let is_sound = store.get(&blob.hash).is_some_and(|file| adopt_baseline(env, spec, file));
    if is_sound { FitNews::Adopted(blob) } else { FitNews::Malformed }
}

pub(super) struct Outcome {
    pub(super) news: FitNews,
    /// Whether the quick model differs from one that was here before.
    pub(super) replaces: bool,
    pub(super) note: Option<Note>,
    pub(super) score: Option<Event>,
    pub(super) saved: Result<(), StoreError>,
}

pub(super) struct Fitter {
    context: Arc<TaskContext>,
    control: JobControl,
    tasks: JoinSet<Result<Outcome, ModelError>>,
}

impl Fitter {
    pub(super) fn new(context: Arc<TaskContext>, state: &mut State) -> Self {
        let TaskContext { env, inputs, store, folder, .. } = &*context;
        let spec = inputs.spec();
        expect(env, state, spec, store);

        // The quick model may have come from an archive since the store was opened. A failing store shows at the next checkpoint.
        if let Some(folder) = folder
            && let Err(error) = quick_model::save(env, folder, spec)
        {
            tracing::warn!(%error, "the quick model is not stored");
        }
        if let Some(run) = inputs.run()
            && let Some(file) = spec.late_fit_inputs().and_then(|id| kept_model(env, blob_of(id)))
        {
            insert(store, file);
            state.on_fit(FitNews::Inputs { are_own: !run.data.files().is_empty() });
        }

        let control = env.control().child();
        Self { context, control, tasks: JoinSet::new() }
    }

    /// Whether this machine has a quick model already, its own or a peer's.
    pub(super) fn has_result(&self) -> bool {
        baseline_file(&self.context.env, self.context.inputs.spec()).is_some()
    }

    /// Caches the inputs when they arrive, because all machines that have them may restart before the fit ends.
    pub(super) fn on_network(&self, event: &ffp2p_net::Event) {
        if let ffp2p_net::Event::Fetched { blob, bytes } = event
            && self.context.folder.is_some()
            && let Some(inputs) = self.context.inputs.spec().late_fit_inputs().map(blob_of)
            && inputs == *blob
        {
            let bytes = bytes.clone();
            let env = self.context.env.clone();
            tokio::task::spawn_blocking(move || {
                if let Err(error) = keep_model(&env, inputs, &bytes) {
                    tracing::warn!(%error, "the inputs of the quick model are not stored");
                }
            });
        }
    }

    pub(super) fn compute(&mut self) {
        let control = self.control.clone();
        let watch = move |_, _, _| if control.wait_to_continue() { Ok(()) } else { Err(Cancelled) };
        self.spawn(move |TaskContext { env, inputs, store, gate, threads, nice, .. }| {
            let run = inputs.run()?;
            let inputs = store.get(&blob_of(run.spec.late_fit_inputs()?).hash)?;
            gate.set_fitting(true);
            let file = fit(env, run, &inputs, &Pool::with(*threads, *nice), &watch);
            gate.set_fitting(false);
            Some(FitNews::Computed(insert(store, file.ok()?)))
        });
    }

    pub(super) fn adopt(&mut self, blob: BlobRef) {
        self.spawn(move |context| {
            Some(adopt(&context.env, context.inputs.spec(), &context.store, blob))
        });
    }

    fn spawn(&mut self, work: impl FnOnce(&TaskContext) -> Option<FitNews> + Send + 'static) {
        let context = Arc::clone(&self.context);
        self.tasks.spawn_blocking(move || {
            let TaskContext { env, inputs, folder, .. } = &*context;
            let spec = inputs.spec();
            let before = models::of_process(env, spec.run_id());
            let news = work(&context).ok_or(ModelError::QuickFit)?;

            let is_new = baseline_file(env, spec) != before;
            let reported = if is_new { inputs.run() } else { None };
            Ok(Outcome {
                news,
                replaces: is_new && before.is_some(),
                note: reported.and_then(|run| baseline_note(env, run)),
                score: reported.and_then(|run| baseline_score(env, run)),
                saved: folder
                    .as_ref()
                    .map_or(Ok(()), |folder| quick_model::save(env, folder, spec)),
            })
        });
    }

    /// Waits for a task's outcome; `None` if no task is running.
    pub(super) async fn next(&mut self) -> Option<Result<Result<Outcome, ModelError>, JoinError>> {
        let outcome = self.tasks.join_next().await;
        // A cancelled fit has not failed.
        if self.control.is_cancelled() { None } else { outcome }
    }
}

impl Drop for Fitter {
    fn drop(&mut self) {
        self.control.cancel();
    }
}
