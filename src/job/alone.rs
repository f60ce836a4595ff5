//! A job that this process trains, without a node.

use std::sync::{Arc, atomic::AtomicBool};

use super::{
    error::JobError,
    options::Job,
    preparation::{Mode, PreparedJob},
};
use crate::{
    events::{EventSink, progress::Tracker},
    model::{Model, Which},
    node::JoinError,
    spec::Run,
    store::{
        Durability, StoreUser,
        kept::{
            catalogue::{Catalogue, Entry},
            opening::{OpenStore, open_store},
        },
    },
    system::context::Context,
    train::{
        TrainError, TrainOptions,
        advice::recipe::report_duration,
        config::{
            RunConfig,
            repeated::{entry_for, notes_on_earlier_run},
            upgrades::record_start,
        },
        train_and_store,
    },
};

/// A prepared job whose store is open.
pub(crate) struct LocalJob {
    pub(crate) config: RunConfig,
    pub(crate) run: Run,
    /// How it differs from the last run on the same files.
    pub(crate) earlier_run: Vec<String>,
    /// `None` unless it is kept and listed.
    pub(crate) entry: Option<Entry>,
    options: TrainOptions,
}

impl Job {
    /// Trains on this machine, as `ffp2p train`, and blocks until there is a model. It contacts no peer.
    ///
    /// ```
    /// use ffp2p::{Event, Job, Spec};
    ///
    /// let job = Job::new("digits:500+100").settings(Spec::builder().layers([784, 50]).epochs(1));
    /// let model = job.in_memory().train(|_: &Event| ())?;
    /// assert_eq!(model.spec.epochs, 1);
    /// # Ok::<_, ffp2p::JobError>(())
    /// ```
    ///
    /// # Errors
    /// If the data or a setting is wrong, the pretrained network cannot be had, the training diverges, or the job is
    /// cancelled. A store that fails during the training is only reported to `sink`.
    pub fn train(&self, sink: impl EventSink) -> Result<Model, JobError> {
        let mut sink = Tracker::new(Box::new(sink));
        let context = self.context()?;
        let job = context
            .cancellable(|| self.open(Mode::Alone, &mut sink))
            .map_err(JoinError::from)??;
        let (model, _) = context.enter(|| job.train(Arc::default(), &mut sink))?;
        Ok(model)
    }

    /// Prepares the run, opens its store, and records what resuming needs.
    pub(crate) fn open(
        &self,
        mode: Mode<'_>,
        sink: &mut dyn EventSink,
    ) -> Result<LocalJob, JoinError> {
        let is_project = matches!(mode, Mode::Project(_));
        if let Some(name) = self.config.run_name().filter(|_| !is_project) {
            sink.on_run_name(&name);
        }
        let PreparedJob { config, run, scope, ticket, .. } = self.prepare(mode, sink)?;
        let threads = self.thread_count();
        let catalogue = Catalogue::of_user();
        let entry = entry_for(&config, &run, scope);
        let earlier_run = if is_project {
            Vec::new()
        } else {
            report_duration(sink, &run, threads);
            notes_on_earlier_run(&catalogue, &entry)
        };
        let OpenStore { disk, durability } =
            open_store(self.store.as_deref(), &run.spec, StoreUser::Train, sink)?;
        let entry = (disk.is_some() && !is_project).then(|| catalogue.record(entry, ticket));
        record_start(disk.as_ref(), &config, &run);
        // The user has not named a project's store.
        let durability = if is_project { Durability::BestEffort } else { durability };
        let options =
            TrainOptions { threads, out: self.out.clone(), disk, durability, stop: Arc::default() };
        Ok(LocalJob { config, run, earlier_run, entry, options })
    }
}

impl LocalJob {
    /// The model, and the failure to keep it, if any.
    pub(crate) fn train(
        self,
        stop: Arc<AtomicBool>,
        sink: &mut dyn EventSink,
    ) -> Result<(Model, Option<TrainError>), TrainError> {
        let options = TrainOptions { stop, ..self.options };
        let trained =
            train_and_store(&self.run, options, Which::Best, Context::current().control(), sink)?;
        if let Some(entry) = &self.entry {
            Catalogue::of_user().amend(entry, |entry| entry.percent = 100);
        }
        Ok(trained)
    }
}
