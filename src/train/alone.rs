//! Training a whole run in one process, without a network: the reference.
//!
//! Rule: every other way to train the run must give this model.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use crate::{
    data::{BatchSizeError, LostSampleError},
    env::Env,
    events::{Event, EventSink, PROGRESS, StepRate, Stopped, ready},
    model::{Model, ModelError, Which, eval_event, how_to_export, score},
    spec::Run,
    store::{Disk, Durability, StoreError, outputs::write_model},
    system::{control::JobControl, pool::Pool},
    train::{
        checkpointer::Checkpointer, diverged::Diverged, schedule::Schedule, sequential::Sequential,
    },
};

/// Options that do not affect the model.
#[derive(Debug)]
pub struct TrainOptions {
    /// Training threads.
    pub threads: usize,
    /// File for the trained model.
    pub out: Option<PathBuf>,
    /// The store to save to and resume from.
    pub disk: Option<Disk>,
    /// Whether a failing store is an error.
    pub durability: Durability,
    /// Set by the caller to stop after the step in progress.
    pub stop: Arc<AtomicBool>,
}

impl Default for TrainOptions {
    /// All cores, nothing kept.
    fn default() -> Self {
        Self {
            threads: Env::process().threads(),
            out: None,
            disk: None,
            durability: Durability::None,
            stop: Arc::default(),
        }
    }
}

/// The reason why there is no trained model.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TrainError {
    /// The data set and the spec do not fit.
    #[error(transparent)]
    Schedule(#[from] BatchSizeError),
    /// A sample cannot be read.
    #[error(transparent)]
    Sample(#[from] LostSampleError),
    /// The store cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The model cannot be written.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// Training went wrong beyond repair.
    #[error(transparent)]
    Diverged(#[from] Diverged),
    /// The run is complete, but its model is in no file and in no store.
    #[error(
        "the trained model is kept nowhere: no folder could be written; train again with --out FILE"
    )]
    Nowhere,
    /// The caller stopped it.
    #[error("stopped before the run was complete")]
    Interrupted,
}

/// Trains a run to its end, resuming from its store, and returns the model.
///
/// ```
/// use ffp2p::{data::Data, events::Event, spec::Spec, train::{TrainOptions, train}};
///
/// let data = Data::open("digits:200+50")?;
/// let run = Spec::builder().layers([784, 32]).epochs(2).batch_size(20).check(data)?;
/// let mut epochs = 0;
/// let mut count = |event: &Event| epochs += u32::from(matches!(event, Event::Eval { .. }));
/// let model = train(&run, TrainOptions::default(), &mut count)?;
/// assert_eq!((epochs, model.spec.run_id()), (2, run.spec.run_id()));
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// A store that fails is reported to `sink`, and training continues. If neither the store nor `out` takes the model,
/// it is written to `ffp2p-HASH.safetensors` in the current folder.
///
/// # Errors
/// If the training diverges or is stopped, the store cannot be read, or `out` cannot be written.
pub fn train(
    run: &Run,
    options: TrainOptions,
    sink: &mut dyn EventSink,
) -> Result<Model, TrainError> {
    #[cfg(feature = "net")]
    super::prepare::record_seen(Env::process(), run);
    train_in(Env::process(), run, options, sink)
}

pub(crate) fn train_in(
    env: &Env,
    run: &Run,
    options: TrainOptions,
    sink: &mut dyn EventSink,
) -> Result<Model, TrainError> {
    train_and_store(env, run, options, Which::Best, &JobControl::new(), sink)
        .map(|(model, _)| model)
}

/// As [`train`], with the failure of the store, for a caller that does not hold on to the model.
pub(crate) fn train_and_store(
    env: &Env,
    run: &Run,
    options: TrainOptions,
    which: Which,
    control: &JobControl,
    sink: &mut dyn EventSink,
) -> Result<(Model, Option<TrainError>), TrainError> {
    let started = Instant::now();
    let TrainOptions { threads, out, disk, durability, stop } = options;
    for event in ready(&run.spec, String::new(), String::new(), Vec::new()) {
        sink.on_event(&event);
    }

    let (writer, stored) =
        disk.map(|disk| Checkpointer::open(disk, &run.spec)).transpose()?.unzip();
    let schedule = Schedule::new_in(env, run, threads)?;
    let mut sequential = Sequential::new(run.spec.clone(), schedule);
    let kept_step = sequential.resume(&stored.unwrap_or_default());
    let checkpointing = Checkpointing { writer, step: kept_step, durability, failure: None };
    let pool = Pool::new(threads);
    let rate = StepRate::start();
    let may_continue = &|| control.wait_to_continue() && !stop.load(Ordering::Relaxed);
    let mut training = Training {
        env,
        run,
        sequential,
        pool,
        sink,
        rate,
        chapters: 0,
        checkpointing,
        may_continue,
    };

    training.report_resumed();
    let trained = training.run();
    run.data.check()?;
    trained?;

    let Training { sequential, mut checkpointing, sink, chapters, .. } = training;
    checkpointing.close(sink);
    let store = checkpointing.folder();
    let trained = vec![chapters; run.spec.network.shards().len()];
    let model = Model::finished(run.spec.clone(), sequential.into_network());
    if let Some(comparison) = model.comparison(env) {
        sink.take_note(comparison.note());
    }
    let model = model.into_result(env, which)?;

    let hash = model.hash().to_string();
    let saved = out.as_deref().map_or(Ok(()), |path| write_model(env, &model, path));
    let needs_file = store.is_none() && (out.is_some() || durability != Durability::None);
    let file = match &out {
        Some(path) if saved.is_ok() => Some(path.clone()),
        _ if needs_file => model.rescue(env),
        _ => None,
    };
    if let Some(file) = &file {
        sink.on_event(&Event::Saved { file: file.display().to_string(), model: hash.clone() });
    }
    sink.on_event(&Event::Done {
        model: hash,
        seconds: started.elapsed().as_secs_f64(),
        bytes_in: 0,
        bytes_out: 0,
        gossip_in: 0,
        trained,
        store: store.clone(),
    });
    if let (None, Some(store)) = (&out, &store) {
        let named = (durability == Durability::Required).then_some(store.as_str());
        sink.take_note(how_to_export(&run.spec, named));
    }
    saved?;
    let nowhere = (needs_file && file.is_none()).then_some(TrainError::Nowhere);
    Ok((model, nowhere.or(checkpointing.failure.map(TrainError::from))))
}

/// The checkpoints of a training on disk.
struct Checkpointing {
    writer: Option<Checkpointer>,
    /// The last saved step.
    step: u64,
    durability: Durability,
    /// The failure of a store that was required.
    failure: Option<StoreError>,
}

impl Checkpointing {
    /// The store's folder, as the user is told.
    fn folder(&self) -> Option<String> {
        self.writer.as_ref().map(|writer| writer.folder().to_owned())
    }

    /// Saves the run, if it can be resumed from this point.
    fn keep(&mut self, sequential: &Sequential, sink: &mut dyn EventSink) {
        let (Some(writer), Some(step)) = (&mut self.writer, sequential.step()) else { return };
        match writer.keep(sequential.checkpoints()) {
            Ok(()) => self.step = step,
            Err(error) => self.give_up(error, sink),
        }
    }

    /// Flushes and closes the store.
    fn close(&mut self, sink: &mut dyn EventSink) {
        if let Some(Err(error)) = self.writer.as_mut().map(Checkpointer::close) {
            self.give_up(error, sink);
        }
    }

    /// Continues in memory: there is no peer to hand the work to.
    fn give_up(&mut self, error: StoreError, sink: &mut dyn EventSink) {
        self.writer = None;
        self.step = 0;
        let message = format!("{error}; from here on this run is in memory only");
        sink.on_event(&Event::Note { message });
        self.failure = (self.durability == Durability::Required).then_some(error);
    }
}

/// A run in progress.
struct Training<'a> {
    env: &'a Env,
    run: &'a Run,
    sequential: Sequential,
    pool: Pool,
    sink: &'a mut dyn EventSink,
    rate: StepRate,
    /// Chapters trained by this process.
    chapters: u64,
    checkpointing: Checkpointing,
    /// Blocks during a pause.
    may_continue: &'a (dyn Fn() -> bool + Sync),
}

impl Training<'_> {
    /// Trains the remaining chapters, unless it is stopped.
    fn run(&mut self) -> Result<(), TrainError> {
        let plan = self.run.spec.run_plan();
        let mut done = vec![self.checkpointing.step; self.run.spec.network.shards().len()];
        self.report_progress(&done);
        while let Some(from) = self.sequential.step().filter(|step| *step < plan.steps) {
            let chapter = plan.chapter_of(from);
            let is_stopped = !(self.may_continue)();
            let losses = if is_stopped { None } else { self.chapter(chapter, &mut done)? };
            self.checkpointing.keep(&self.sequential, self.sink);
            let Some(losses) = losses else { return Err(self.interrupted(done)) };
            self.chapters += 1;
            self.report_chapter(chapter, &losses);
            if self.sequential.step() == Some(plan.steps) {
                self.report_progress(&done);
            }
            for epoch in plan.epochs_ending(plan.chapter_end(from)) {
                self.score(epoch);
            }
        }
        Ok(())
    }

    /// Trains a chapter, or what is left of it, until it is stopped; `done` follows the shards' steps.
    fn chapter(&mut self, chapter: u64, done: &mut [u64]) -> Result<Option<Vec<f64>>, Diverged> {
        let Self { sequential, pool, sink, rate, may_continue, .. } = self;
        pool.inside(|| {
            sequential.chapter_while(chapter, pool, &mut |steps| {
                done.copy_from_slice(steps);
                if rate.elapsed() >= PROGRESS {
                    sink.on_event(&progress(steps, rate));
                }
                may_continue()
            })
        })
    }

    fn score(&mut self, epoch: u64) {
        let Run { spec, data, .. } = self.run;
        if data.shape().test == 0 {
            return;
        }
        let Ok((score, by_class)) =
            score(self.env, &mut self.sequential.network(), spec, data, epoch, &self.pool);
        if data.check().is_ok() {
            for event in &by_class {
                self.sink.on_event(event);
            }
            self.sink.on_event(&eval_event(spec, &score));
        }
    }

    fn report_progress(&mut self, done: &[u64]) {
        self.sink.on_event(&progress(done, &mut self.rate));
    }

    fn report_chapter(&mut self, chapter: u64, losses: &[f64]) {
        for (shard, &loss) in losses.iter().enumerate() {
            let shard = shard as u16;
            let peer = String::new();
            self.sink.on_event(&Event::Chapter { shard, chapter, loss, peer });
        }
    }

    /// Reports the step from which a kept run resumes.
    fn report_resumed(&mut self) {
        let Run { spec, .. } = self.run;
        let step = self.checkpointing.step;
        let steps = spec.network.steps;
        if step == 0 {
            return;
        }
        let Some(folder) = self.checkpointing.folder() else { return };

        let shards = vec![step; spec.network.shards().len()];
        let checkpoints = shards.len();
        self.sink.on_event(&Event::Restored { shards, checkpoints });
        if step == steps {
            let message = format!(
                "nothing is left to train: this run is complete in {folder}; --store none trains it \
                 again"
            );
            self.sink.on_event(&Event::Note { message });
            self.score(spec.epochs);
        }
    }

    /// Reports how far a stopped run came.
    fn interrupted(&mut self, shards: Vec<u64>) -> TrainError {
        self.checkpointing.close(self.sink);
        self.sink.on_event(&Event::Stopped(Stopped {
            kept: vec![self.checkpointing.step; shards.len()],
            shards,
            steps: self.run.spec.network.steps,
            alone: true,
            store: self.checkpointing.folder(),
        }));
        self.checkpointing.failure.take().map_or(TrainError::Interrupted, TrainError::from)
    }
}

fn progress(shards: &[u64], rate: &mut StepRate) -> Event {
    Event::Progress {
        steps_per_second: rate.report(shards),
        peer: String::new(),
        owners: vec![String::new(); shards.len()],
        names: vec![String::new(); shards.len()],
        shards: shards.to_vec(),
        peers: 1,
        own_steps: Vec::new(),
    }
}
