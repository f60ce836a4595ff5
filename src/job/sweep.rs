//! A sweep, from its settings to its comparison: alone, or with the machines that join.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::sleep,
    time::Duration,
};

use ffp2p_net::Machine;
use ffp2p_proto::{BlobRef, Hash, sweep::MAX_RUNS};

use super::earlier_sweeps::EarlierSweeps;
use super::{
    JobError,
    options::Job,
    preparation::{Mode, PreparedJob},
    sweep_grid::fit_grid,
    sweep_notes::SweepNotes,
};
use crate::{
    backbone::blob_of,
    cache::models::{keep_in_memory, keep_model, kept_model},
    env::{Cancelled, Env},
    events::{
        Comparison, EventSink, Note, RankMetric, Topic, notes::note, progress::Tracker,
        settings_in_words,
    },
    model::{Model, ModelError, Which, baseline_file},
    node::{
        JoinError, Lan, Network,
        joining::network::{JobRuntime, machine_identity, record_run},
        lifecycle::{lookout::Lookout, offers::send_receipt, waiting::WaitWatch},
        sweep::{
            Member, MemberOptions, Place, Plan, PlannedRun, Purpose, Reporter, Saved, SetFacts,
            Settings, SweepInputs, check_runs,
        },
    },
    spec::{Run, SpecBuilder},
    store::{
        Audience,
        kept::catalogue::{Catalogue, Entry, Role, Scope, Storage},
    },
    system::{
        activity::Working,
        control::CONTROL_POLL,
        naming::{host_name, numbered},
    },
    train::{
        advice::{possibly_seen, setting_notes},
        config::RunConfig,
        prepare::{fine_tuning::late_fit::fit, record_seen},
    },
};

/// With the comparison complete, the command waits this long for the next model to arrive or to be copied.
const DELIVERY_PATIENCE: Duration = Duration::from_secs(120);

/// How often the best model is made again if its files vanish before it is read.
const MAX_LOSSES: usize = 2;

pub(crate) const NO_TEST_SAMPLES: &str =
    "a sweep needs test samples to compare its runs; raise --test-share";

/// Trains a [`Job`] with every combination of some settings, and compares the runs.
///
/// Each run is the one that [`Job::train`] makes of its settings, and finished runs are reused.
///
/// ```
/// use ffp2p::{Event, Job, Spec, Sweep};
///
/// let job = Job::new("digits:500+100").settings(Spec::builder().layers([784, 50]).epochs(1));
/// let sweep = Sweep::new(job.in_memory())
///     .vary([0.001, 0.003].map(|lr| Spec::builder().lr(lr)))
///     .vary((1..=2).map(|seed| Spec::builder().seed(seed)));
/// let (comparison, best) = sweep.train(|_: &Event| ())?;
/// assert_eq!((comparison.runs.len(), comparison.groups.len()), (4, 2));
/// assert_eq!(comparison.best, best.map(|model| model.spec.run_id().to_string()));
/// # Ok::<_, ffp2p::JobError>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Sweep {
    pub(crate) job: Job,
    pub(crate) axes: Vec<Vec<RunConfig>>,
    pub(crate) metric: Option<RankMetric>,
}

/// How the machine that asks for a sweep takes part in it.
pub(crate) struct Venue<'a> {
    /// `None` on one machine.
    pub(crate) network: Option<(&'a Network, ffp2p_proto::Config, tokio::runtime::Handle)>,
    pub(crate) nice: bool,
    /// Called when the training begins. Its flag then ends the sweep, which first stores the run in training.
    pub(crate) stop_flag: &'a dyn Fn() -> Arc<AtomicBool>,
}

/// What a complete sweep has found.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) comparison: Comparison,
    /// `None` if all runs have diverged.
    pub(crate) best: Option<Model>,
    /// Why no later command will find the best model, if it was to be stored.
    pub(crate) store_failure: Option<String>,
}

impl Sweep {
    /// The most runs in a sweep.
    pub const MAX_RUNS: usize = MAX_RUNS;

    /// A sweep of only this job.
    pub fn new(job: Job) -> Self {
        Self { job, axes: Vec::new(), metric: None }
    }

    /// Ranks the runs by this metric. The default is the accuracy, R² or micro-F1; with rare classes, the AUC or the
    /// balanced accuracy.
    pub fn metric(self, metric: RankMetric) -> Self {
        Self { metric: Some(metric), ..self }
    }

    /// Combines each run so far with each of these settings, which override the job's. A setting is left out of the
    /// runs to which it does not apply.
    pub fn vary(mut self, values: impl IntoIterator<Item = SpecBuilder>) -> Self {
        // One more than the most is enough to refuse it.
        let values = values.into_iter().take(MAX_RUNS + 1);
        self.axes
            .push(values.map(|settings| RunConfig { settings, ..RunConfig::default() }).collect());
        self
    }

    /// Trains all runs on this machine, as [`Job::train`]. Returns their comparison, and the best model unless all have diverged.
    ///
    /// # Errors
    /// If a value suits no run, there are too many runs, or the job is cancelled.
    pub fn train(&self, sink: impl EventSink) -> Result<(Comparison, Option<Model>), JobError> {
        let venue = Venue { network: None, nice: false, stop_flag: &Arc::default };
        let env = self.job.env()?.interruptible();
        let ended = self.run(&env, &venue, &mut Tracker::new(Box::new(sink)), &mut |_| ())?;
        Ok((ended.comparison, ended.best))
    }

    /// As [`Sweep::train`], together with the machines that run `ffp2p join`. They get the data set. It blocks, so
    /// asynchronous code calls it in `spawn_blocking`. The sweep's name comes from `lan`.
    ///
    /// # Errors
    /// As [`Sweep::train`], and if the network cannot be started.
    pub fn share(
        &self,
        lan: &Lan,
        sink: impl EventSink,
    ) -> Result<(Comparison, Option<Model>), JobError> {
        let mut sweep = self.clone();
        sweep.job.name.clone_from(&lan.run);
        sweep.job.threads = sweep.job.threads.or(lan.threads);
        sweep.job.may_download.get_or_insert(lan.may_download);

        let runtime = JobRuntime::new()?;
        let audit_percent = sweep.job.audit_percent;
        let protocol = ffp2p_proto::Config { audit_percent, ..ffp2p_proto::Config::default() };
        let venue = Venue {
            network: Some((&lan.network, protocol, runtime.handle().clone())),
            nice: false,
            stop_flag: &Arc::default,
        };
        let env = sweep.job.env()?.interruptible();
        let ended = sweep.run(&env, &venue, &mut Tracker::new(Box::new(sink)), &mut |_| ())?;
        Ok((ended.comparison, ended.best))
    }

    pub(crate) fn name(&self) -> String {
        // The data's own name is that of the runs that `train` makes of them.
        let of_data = || {
            numbered(&self.job.config.run_name().unwrap_or_else(|| "digits".to_owned()), "sweep")
        };
        self.job.name.clone().unwrap_or_else(of_data)
    }

    /// The job of each run, and the values by which it differs. The last axis changes fastest.
    pub(crate) fn jobs(&self) -> Result<Vec<(Job, Settings)>, JoinError> {
        let count = self.axes.iter().map(Vec::len).fold(1, usize::saturating_mul);
        if self.job.time.is_some() {
            return Err(input(
                "--time chooses the settings itself; leave it out, or use `ffp2p train`",
            ));
        } else if count == 0 {
            return Err(input("a setting that varies has no value; give it at least one"));
        } else if count > MAX_RUNS {
            return Err(input(format!(
                "these are more than {MAX_RUNS} runs, the most in a sweep; vary fewer values"
            )));
        }

        let mut combinations = vec![RunConfig::default()];
        for axis in &self.axes {
            let with = |so_far: &RunConfig| {
                Vec::from_iter(axis.iter().map(|it| it.clone().or(so_far.clone())))
            };
            combinations = combinations.iter().flat_map(with).collect();
        }
        let jobs = combinations.into_iter().map(|varied| {
            let settings = varied.by_flag();
            let config = varied.or(self.job.config.clone());
            let job = Job { config, name: Some(self.name()), ..self.job.clone() };
            (job.with_out(self.job.out.clone()), settings)
        });
        Ok(jobs.collect())
    }

    /// Prepares the runs, and takes part until the comparison is complete. `show` gets each change of it.
    pub(crate) fn run(
        &self,
        env: &Env,
        venue: &Venue<'_>,
        sink: &mut dyn EventSink,
        show: &mut dyn FnMut(&Comparison),
    ) -> Result<Ended, JoinError> {
        let (member, told) = self.start(env, venue, sink)?;
        let stop = (venue.stop_flag)();
        let _working = Working::new();
        member.set_active(true);

        let id = member.plan().id();
        let mut waits = member.net().zip(venue.network.as_ref()).map(|(net, (.., runtime))| {
            let _runtime = runtime.enter();
            WaitWatch::start(env, Lookout::beside(env, net, Some(id)), id)
        });
        let mut reporter = Reporter::default();
        let mut losses = 0;
        let best = loop {
            await_completion(&member, &mut reporter, waits.as_mut(), &stop, sink, show)?;
            let Some(run) = member.best() else { break None };
            if let Some(found) = member.local_model(run, Which::Best) {
                let (model, sealing) = found?;
                sealing.tell_if_absent(sink);
                break Some((run, model));
            }
            losses += 1;
            if losses > MAX_LOSSES {
                return Err(input(
                    "the best model can no longer be read from this disk; the same command trains it again",
                ));
            }
            note(sink, "the best model has vanished from this disk, and is made again");
        };

        let comparison = reporter.into_comparison().ok_or(Cancelled)?;
        for warning in comparison.warnings.iter().filter(|text| !told.contains(*text)) {
            note(sink, Note::about(Topic::Warning, warning));
        }
        for text in &comparison.notes {
            note(sink, text.as_str());
        }

        Catalogue::of(env).amend(&self.entry(member.plan(), venue), |entry| entry.percent = 100);
        let (run, best) = best.unzip();
        let is_stored = Storage::from_flag(self.job.store.as_deref()) != Storage::Memory;
        let store_failure = run.filter(|_| is_stored).and_then(|run| member.persist(run).err());
        // Without a receipt, the helpers keep what this disk has refused.
        if let Some((network, _, runtime)) =
            venue.network.as_ref().filter(|_| store_failure.is_none())
        {
            runtime.block_on(send_receipt(env, network, id));
        }
        Ok(Ended { comparison, best, store_failure })
    }

    fn entry(&self, plan: &Plan, venue: &Venue<'_>) -> Entry {
        let network = venue.network.as_ref().map(|(network, ..)| *network);
        let scope = Scope::new(self.job.store.as_deref(), network);
        Entry {
            access: network.map(|network| network.access_digest().to_string()),
            ..plan.entry(Role::Asked, scope)
        }
    }

    /// Prepares all runs, records the sweep, and starts this machine's member. Also returns what the user was told.
    fn start(
        &self,
        env: &Env,
        venue: &Venue<'_>,
        sink: &mut dyn EventSink,
    ) -> Result<(Member, BTreeSet<String>), JoinError> {
        let _runtime = venue.network.as_ref().map(|(.., runtime)| runtime.enter());
        let network = venue.network.as_ref().map(|(network, ..)| *network);
        let mut prepared = Prepared { metric: self.metric, ..Prepared::default() };
        let mut first = self.prepare(&env.remembering_data(), network, &mut prepared, sink)?;
        let Prepared { runs, sets, inputs, metric, warnings, told } = prepared;
        let metric = metric.ok_or(Cancelled)?;
        let protocol = venue.network.as_ref().map(|(_, protocol, _)| protocol.clone());
        let space = protocol.clone().unwrap_or_default().copy_bytes;
        let plan = Arc::new(Plan::new(self.name(), &runs, sets, metric, space).map_err(input)?);

        let catalogue = Catalogue::of(env);
        let storage = Storage::from_flag(self.job.store.as_deref());
        let saved = Saved::of(env, plan.id(), true).filter(|_| storage != Storage::Memory);
        let draft = self.entry(&plan, venue);
        let entry = match network {
            Some(network) => {
                catalogue.load_requests(&draft, env.requests());
                if let Some(saved) = &saved {
                    saved.enforce(&Audience::of(network))?;
                }
                record_run(env, &catalogue, draft, first.ticket.take(), network, true)
            }
            None => catalogue.record(draft, first.ticket.take()),
        };

        let options = MemberOptions {
            purpose: Purpose::Ask,
            name: network.map_or_else(host_name, |network| network.name.clone()),
            machine: network.map_or_else(
                || machine_identity().unwrap_or_else(|_| Machine::new()),
                |it| it.machine.clone(),
            ),
            network: network.cloned().zip(protocol),
            threads: self.job.thread_count(env),
            nice: venue.nice,
            audit_percent: self.job.audit_percent,
            place: match storage {
                Storage::Default => Place::Kept(entry.stamp),
                Storage::Folder(folder) => Place::Folder(folder.into()),
                Storage::Memory => Place::Nowhere,
            },
            saved,
            may_download: |_| false,
        };
        note(sink, plan.in_words());
        let member = match &venue.network {
            Some((.., runtime)) => runtime.block_on(async {
                let member = Member::start(env, plan, options).await;
                if let Some(announcement) = first.announcement.take() {
                    announcement.end().await;
                }
                member
            }),
            None => Member::alone(env, plan, options),
        }?;
        member.set_inputs(inputs);
        member.set_warnings(warnings);
        Saved::prune_asked(env);
        Ok((member, told))
    }

    /// Returns the first job, which holds the sweep's place in the catalogue and its announcement.
    fn prepare(
        &self,
        env: &Env,
        network: Option<&Network>,
        prepared: &mut Prepared,
        sink: &mut dyn EventSink,
    ) -> Result<PreparedJob, JoinError> {
        let mut first = None;
        let mut notes = SweepNotes::new(sink);
        let earlier = EarlierSweeps::find(env);
        let changes = fit_grid(self.jobs()?, &mut |job, settings| {
            let mode = match network {
                Some(network) if first.is_none() => Mode::Node(network),
                Some(network) => Mode::Project(network),
                None => Mode::Alone,
            };
            notes.begin_run(settings, first.is_none());
            let mut ready = job.prepare(env, mode, &mut notes)?;
            earlier.restore(&mut ready.run.spec);
            job.check_spec(&ready.run.spec, network.is_some())?;
            for found in setting_notes(&ready.run.spec).into_iter().chain(possibly_seen(&ready.run))
            {
                notes.take_note(found);
            }
            prepared.add(env, &ready.run, settings, &mut notes)?;
            first.get_or_insert(ready);
            Ok(())
        })?;

        prepared.told = notes.into_told();
        for text in changes {
            note(sink, text);
        }
        first.ok_or_else(|| Cancelled.into())
    }
}

/// Reports until the comparison is complete, and the kept models have arrived or take too long.
fn await_completion(
    member: &Member,
    reporter: &mut Reporter,
    mut waits: Option<&mut WaitWatch>,
    stop: &AtomicBool,
    sink: &mut dyn EventSink,
    show: &mut dyn FnMut(&Comparison),
) -> Result<(), JoinError> {
    // How many models are on their way, and for how long. That is a sum of pauses, because the clock also runs while
    // the process is suspended.
    let mut delivery: Option<(usize, Duration)> = None;
    loop {
        if let Some(comparison) = reporter.update(member, sink) {
            show(comparison);
        }
        if let Some(text) = waits.as_deref_mut().and_then(WaitWatch::take_note) {
            note(sink, text);
        }
        if let Some(error) = member.take_failure() {
            return Err(error);
        } else if member.is_closed() || stop.load(Relaxed) {
            return Err(Cancelled.into());
        }

        match (reporter.is_complete().then(|| member.undelivered()), delivery) {
            (None, _) => delivery = None,
            (Some(0), _) => return Ok(()),
            (Some(left), Some((before, waited))) if left == before => {
                if waited >= DELIVERY_PATIENCE {
                    return Ok(());
                }
                delivery = Some((left, waited + CONTROL_POLL));
            }
            (Some(left), _) => {
                if delivery.is_none() {
                    note(sink, "exchanging the other models with the helpers; Ctrl-C skips that");
                }
                delivery = Some((left, Duration::ZERO));
            }
        }
        sleep(CONTROL_POLL);
    }
}

fn input(text: impl Into<String>) -> JoinError {
    JoinError::Input(text.into())
}

/// The runs that are prepared so far.
#[derive(Default)]
struct Prepared {
    runs: Vec<PlannedRun>,
    sets: BTreeMap<String, SetFacts>,
    inputs: SweepInputs,
    /// The typed metric, or else the usual one of the first run's data.
    metric: Option<RankMetric>,
    /// The warnings of each run.
    warnings: Vec<Vec<String>>,
    told: BTreeSet<String>,
}

impl Prepared {
    fn add(
        &mut self,
        env: &Env,
        run: &Run,
        settings: &Settings,
        notes: &mut SweepNotes<'_>,
    ) -> Result<(), JoinError> {
        if let Some(same) = self.runs.iter().find(|other| other.spec == run.spec) {
            let [one, other] = [settings, &same.settings].map(settings_in_words);
            note(notes.inner(), format!("{one} gives the same run as {other}, and is left out"));
            return Ok(());
        }
        if !self.sets.contains_key(&run.spec.data) {
            let facts = SetFacts::of(&run.data);
            if !facts.can_compare() {
                return Err(input(NO_TEST_SAMPLES));
            }
            let metric = *self.metric.get_or_insert_with(|| facts.parts().usual_metric(&run.data));
            facts.parts().check_metric(metric, &run.data).map_err(input)?;
            self.sets.insert(run.spec.data.clone(), facts);
        }

        let planned = PlannedRun {
            spec: run.spec.clone(),
            settings: settings.clone(),
            quick: keep_quick_model(env, run)?,
        };
        record_seen(env, run);
        self.inputs.add(env, &planned, run.clone());
        self.runs.push(planned);
        self.warnings.push(notes.warnings().to_vec());
        check_runs(&self.runs).map_err(input)
    }
}

/// Caches a tuning's quick model under its hash, so that members can fetch it. One that was left to a node is fitted here.
fn keep_quick_model(env: &Env, run: &Run) -> Result<Option<BlobRef>, JoinError> {
    if run.spec.baseline().is_none() {
        return Ok(None);
    }
    let fitted = || {
        let inputs = kept_model(env, blob_of(run.spec.late_fit_inputs()?))?;
        fit(env, run, &inputs, &env.pool(), &|_, _, _| env.check()).ok()
    };
    let file = baseline_file(env, &run.spec).or_else(fitted);
    env.check()?;
    let file = file.ok_or(ModelError::NoQuickModel)?;

    let blob = BlobRef { hash: Hash::of(&file), size: file.len() as u64 };
    if kept_model(env, blob).is_none() && keep_model(env, blob, &file).is_err() {
        keep_in_memory(env, blob.hash, file);
    }
    Ok(Some(blob))
}
