//! A job that this process trains, without a node.

use std::sync::{Arc, atomic::AtomicBool};

use super::{
    JobError,
    options::Job,
    preparation::{Mode, PreparedJob},
};
use crate::{
    env::Env,
    events::{EventSink, progress::Tracker},
    model::{Model, Which},
    node::JoinError,
    spec::Run,
    store::{
        Durability, StoreError, StoreUser,
        kept::{
            catalogue::{Catalogue, Entry, Role, Scope, SoloListing},
            helped::HelpedRuns,
            opening::{NONE, OpenStore},
        },
    },
    train::{
        TrainError, TrainOptions,
        advice::report_duration,
        config::{
            RunConfig,
            repeated::{entry_for, notes_on_earlier_run},
            start::{Start, When},
        },
        train_and_store,
    },
};

/// A prepared job whose store is open.
pub(crate) struct LocalJob {
    env: Env,
    pub(crate) config: RunConfig,
    pub(crate) run: Run,
    /// How the run differs from the last run on the same files.
    pub(crate) earlier_run: Vec<String>,
    /// `None` unless the run is kept and listed.
    pub(crate) entry: Option<Entry>,
    options: TrainOptions,
    _listing: Option<SoloListing>,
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
        let env = self.env()?;
        let control = env.control().clone();
        let job =
            self.open(&env.interruptible(), Mode::Alone, move || control.cancel(), &mut sink)?;
        let (model, _) = job.train(Arc::default(), &mut sink)?;
        Ok(model)
    }

    /// Prepares the run, opens its store, and records what resuming needs. `ffp2p stop` calls `stop`, if the job has the usual store.
    pub(crate) fn open(
        &self,
        env: &Env,
        mode: Mode<'_>,
        stop: impl FnOnce() + Send + 'static,
        sink: &mut dyn EventSink,
    ) -> Result<LocalJob, JoinError> {
        env.check()?;
        let is_project = matches!(mode, Mode::Project(_));
        if !is_project && let Some(name) = self.config.run_name() {
            sink.on_run_name(&name);
        }

        let catalogue = Catalogue::of(env);
        let listing = self.store.is_none().then(|| catalogue.list_solo(sink.gauge(), stop));
        let PreparedJob { config, run, scope, ticket, .. } = self.prepare(env, mode, sink)?;
        let threads = self.thread_count(env);
        if let Some(listing) = &listing {
            listing.set_run(run.spec.run_id());
        }

        let draft = entry_for(&config, &run, scope);
        let earlier_run = if is_project {
            Vec::new()
        } else {
            report_duration(env, sink, &run, threads);
            notes_on_earlier_run(&catalogue, &draft)
        };

        let start = Start {
            spec: &run.spec,
            run: Some(&run),
            config: &config,
            store: self.store.as_deref(),
            user: StoreUser::Train,
            records_flags: true,
            records_data_path: When::Never,
            caches_start_model: When::Never,
        };
        let mut entry = None;
        let OpenStore { disk, durability } = start.open::<StoreError>(env, sink, |disk| {
            if disk.is_some() && !is_project {
                entry = Some(catalogue.record(draft, ticket));
            }
            Ok(())
        })?;

        // The user has not named a project's store.
        let durability = if is_project { Durability::BestEffort } else { durability };
        let options =
            TrainOptions { threads, out: self.out.clone(), disk, durability, stop: Arc::default() };
        Ok(LocalJob {
            env: env.uninterruptible(),
            config,
            run,
            earlier_run,
            entry,
            options,
            _listing: listing,
        })
    }
}

impl LocalJob {
    /// Trains the run. Returns the model, and any failure to store it.
    pub(crate) fn train(
        self,
        stop: Arc<AtomicBool>,
        sink: &mut dyn EventSink,
    ) -> Result<(Model, Option<TrainError>), TrainError> {
        let is_in_memory = self.options.disk.is_none();
        let options = TrainOptions { stop, ..self.options };
        let trained =
            train_and_store(&self.env, &self.run, options, Which::Best, self.env.control(), sink);

        if is_in_memory && self.run.spec.late_fit_inputs().is_some() {
            // The fit's cached inputs hold every photo's features, and `runs rm` cannot find a run without a store.
            let scope = Scope::new(Some(NONE.as_ref()), None);
            let ended = Entry { percent: 100, ..Entry::new(&self.run.spec, Role::Asked, scope) };
            if let Some(runs) = HelpedRuns::of(&self.env) {
                runs.erase_inputs(&ended);
            }
        }

        let trained = trained?;
        if let Some(entry) = &self.entry {
            Catalogue::of(&self.env).amend(entry, |entry| entry.percent = 100);
        }
        Ok(trained)
    }
}
