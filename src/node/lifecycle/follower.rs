//! Tells the [`Lifecycle`] what is on the network, and carries out its phases.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_net::{Config, Handle};
use ffp2p_proto::{
    Hash, Time,
    delivery::stays_awake,
    phases::{Demand, Lifecycle, Phase, Sighting, Stage, Standing, View},
    queue::Claim,
    requests::MachineKey,
    seats::Offer,
};
use tokio::time::{sleep, timeout};

use super::{
    archive::Archive,
    leftovers::MAX_RESUMED_AGE_MS,
    lookout::{Lookout, TICK},
    sightings::{
        Holdings, empty_sighting, has_data, interrupted_runs, is_corrected, measure_offer,
        preparation_sighting, run_sighting, useful_workers,
    },
    wait_in_words,
};
use crate::{
    env::Env,
    events::{
        EventSink, Note,
        notes::{WaitReporter, note},
        progress::Gauge,
    },
    node::{
        Dismissal, Finished, JoinError, OwnState,
        description::preparation::Preparation,
        features::help,
        joining::discovery::{Discovery, FoundRun},
        sweep::is_sweep,
    },
    spec::Spec,
    store::kept::{
        catalogue::{Entry, Scope},
        helped::MAX_RUNS,
    },
    system::{now_ms, pool::Pool},
};

/// Loading that takes less is not watched.
const QUICK_LOAD: Duration = Duration::from_secs(2);

/// The first job to answer may not be the first in the order, so a machine waits this long for the others.
const ANSWER_PATIENCE: Duration = Duration::from_secs(4);

/// A helper gets this long to notice that there are no more photos, and to say what it has done.
const FEATURES_GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Resources {
    pub(crate) threads: usize,
    pub(crate) nice: bool,
    /// The bytes that a run may take on the disk.
    pub(crate) space: u64,
}

/// The way of one machine from run to run.
#[derive(Debug)]
pub(crate) struct Follower {
    env: Env,
    lifecycle: Lifecycle,
    began: Instant,
    /// The only name that counts, if the user gave one.
    asked: Option<String>,
    /// Without resources, this machine only waits.
    resources: Option<Resources>,
    /// This machine's key and offer. Without an offer, it also joins a run that has enough machines.
    offer: Option<(MachineKey, Offer)>,
    /// The data set that this machine has fetched in advance, as a keeper.
    prefetched: Option<String>,
    /// Only a helper has an archive.
    archive: Option<Arc<Archive>>,
    latest: Discovery,
    expected: Option<Preparation>,
    /// The present run, as it was found.
    present: Option<FoundRun>,
    /// The demand for the run that this machine is in, or has just left.
    demand: Demand,
    /// The runs that this machine means to return to, the latest first.
    postponed: Vec<FoundRun>,
    /// How many machines each run in sight can use, which takes a while to compute.
    useful_workers: BTreeMap<Hash, u16>,
    /// The last note on another version.
    mismatch: Option<String>,
}

impl Follower {
    pub(crate) fn new(
        env: &Env,
        lifecycle: fn(Time) -> Lifecycle,
        asked: Option<&str>,
        resources: Option<Resources>,
    ) -> Self {
        Self {
            env: env.clone(),
            lifecycle: lifecycle(Time(0)),
            began: Instant::now(),
            asked: asked.map(str::to_owned),
            resources,
            offer: None,
            prefetched: None,
            archive: None,
            latest: Discovery::default(),
            expected: None,
            present: None,
            demand: Demand::default(),
            postponed: Vec::new(),
            useful_workers: BTreeMap::new(),
            mismatch: None,
        }
    }

    /// Measures this machine, so that it can queue with other helpers for the seats of a run.
    pub(crate) fn make_offer(&mut self, machine: MachineKey) -> Option<Offer> {
        let Resources { threads, nice, .. } = self.resources?;
        let offer = measure_offer(&Pool::with(threads, nice));
        self.offer = Some((machine, offer));
        Some(offer)
    }

    /// Whether this machine may join a run that a first search has found. If not, it is on standby for it.
    pub(crate) fn takes_seat(&mut self, run: &FoundRun) -> bool {
        let holdings = Holdings { runs: &self.postponed, prefetched: self.prefetched.as_deref() };
        let sighting = run_sighting(&self.env, run, &mut self.useful_workers, self.offer, holdings);
        sighting.is_none_or(|sighting| self.lifecycle.takes_seat(&sighting, self.now()))
    }

    pub(crate) fn serve(&mut self, archive: Archive) {
        self.archive = Some(Arc::new(archive));
    }

    /// Takes up the runs that a restart has interrupted, when the network has no other work.
    pub(crate) fn resume_from(&mut self, scope: &Scope) {
        let Some(archive) = &self.archive else { return };
        self.postponed = interrupted_runs(&self.env, archive.books(), scope);
        self.postponed.truncate(MAX_RUNS);
    }

    /// The run that this machine has turned to, or is in.
    pub(crate) fn run(&self) -> Option<Hash> {
        self.lifecycle.run()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.lifecycle.phase() == Phase::Ended
    }

    /// Waits for this run, which a first search has found.
    pub(crate) fn expect(&mut self, preparation: &Preparation) {
        self.lifecycle.choose(preparation.id, Stage::Reading, self.now());
        self.expected = Some(preparation.clone());
        self.latest.preparing.push(preparation.clone());
    }

    /// Takes this run, whose inputs are to be fetched.
    pub(crate) fn choose(&mut self, run: &FoundRun) {
        let stage = if run.is_demonstration() && self.asked.is_none() {
            Stage::Demonstration
        } else if run.is_complete() {
            Stage::Complete
        } else {
            Stage::Unfinished
        };
        self.lifecycle.choose(run.id, stage, self.now());

        self.present = Some(run.clone());
        self.env.requests().pin(run.id);
        self.note_present_job();
    }

    /// Learns that the inputs of this run are here.
    pub(crate) fn loaded(&mut self, id: Hash, spec: &Spec, is_demonstration: bool) {
        if ![Phase::Fetching(id), Phase::FetchingModel(id)].contains(&self.lifecycle.phase()) {
            let stage = if is_demonstration { Stage::Demonstration } else { Stage::Unfinished };
            self.lifecycle.choose(id, stage, self.now());
        }

        self.present.take_if(|run| run.id != id);
        self.postponed.retain(|run| run.id != id);
        self.prefetched = None;
        if let Some(archive) = &self.archive {
            archive.set_refusal(id, None);
        }
        self.useful_workers.insert(id, useful_workers(id, spec));
        self.lifecycle.succeeded(self.now());
    }

    /// Learns that this machine cannot take part in its run now. Other machines may read the `refusal`.
    pub(crate) fn failed(&mut self, refusal: Option<String>) {
        if let Some((archive, run)) = self.archive.as_ref().zip(self.run()) {
            archive.set_refusal(run, refusal);
        }
        self.lifecycle.failed(self.now());
    }

    /// Goes on serving the model of the run that this machine has left.
    pub(crate) fn archive(&self, entry: &Entry, spec: &Spec, finished: Finished) {
        let head_start_ms =
            self.present.as_ref().map_or(0, |run| run.ages.oldest.as_millis() as u64);
        if let Some(archive) = &self.archive {
            archive.add(entry, spec, finished, head_start_ms);
        }
    }

    /// Says why this machine has left an unfinished run. If its work `is_stored`, it returns later to a run that was only put off.
    pub(crate) fn moved_on(&mut self, from: &Entry, is_stored: bool) -> Option<String> {
        let can_resume = is_stored && has_data(&self.env, from);
        let standby = self.lifecycle.standby();
        if standby == Some(from.network_id) {
            if can_resume {
                self.postpone();
            }
            return Some(format!(
                "leaving run {}, because it has no work for this machine",
                from.label()
            ));
        }

        let (id, is_attended, label, name) = if self.is_expecting() {
            let job = self.expected.as_ref()?;
            (job.id, true, job.label().to_owned(), None)
        } else {
            let id = self.lifecycle.run().or(standby)?;
            let run = self.latest.runs.iter().find(|run| run.id == id)?;
            (id, run.is_attended, format!("run {}", run.label()), Some(run.name()))
        };
        let next = Claim { requests: &self.env.requests().of(id), is_attended };
        let own = self.demand.claim();

        let has_yielded = own.yields_to(next);
        let why = if has_yielded {
            "its command has ended, and its machine has started another job"
        } else if own.is_behind(next) {
            "its machine has started another job before it"
        } else {
            "it has enough machines"
        };
        // A later run of the same name is a corrected one.
        let is_corrected = has_yielded && name.as_ref() == Some(&from.name);
        if own.is_behind(next) && !own.is_attended && can_resume && !is_corrected {
            self.postpone();
        }
        Some(format!("leaving run {}, because {why}; going on to {label}", from.label()))
    }

    /// Learns that this machine has left its sweep, to which it will return unless that `is_finished`. Returns false
    /// if the sweep's user has replaced it.
    pub(crate) fn leave_sweep(&mut self, is_finished: bool) -> bool {
        let mut others = self.latest.runs.iter();
        let is_replaced = self.present.as_ref().is_some_and(|sweep| {
            others.any(|other| {
                is_corrected(&self.env, sweep, other.id, other.summary.name.as_deref())
            })
        });
        if !is_replaced && !is_finished {
            self.postpone();
        }
        !is_replaced
    }

    /// Takes up a sweep that a restart has interrupted, when the network has no other work.
    pub(crate) fn resume_sweep(&mut self, sweep: FoundRun, entry: &Entry) {
        let Some(followed) = self.archive.as_ref().map(|archive| archive.books().followed()) else {
            return;
        };
        let is_replaced = followed
            .runs()
            .any(|new| is_corrected(&self.env, &sweep, new.network_id, new.name.as_deref()));
        let is_recent = followed.age_ms(entry.stamp, now_ms()) < MAX_RESUMED_AGE_MS;
        if is_recent && !is_replaced && has_data(&self.env, entry) {
            self.postponed.push(sweep);
            self.postponed.truncate(MAX_RUNS);
        }
    }

    fn postpone(&mut self) {
        self.postponed.splice(..0, self.present.take());
        self.postponed.truncate(MAX_RUNS);
    }

    /// The run that this machine has turned to, in words.
    pub(crate) fn next_in_words(&self) -> String {
        let name = match self.latest.runs.iter().find(|run| Some(run.id) == self.lifecycle.run()) {
            Some(run) => run.name(),
            None => self.expected.as_ref().and_then(|preparation| preparation.name.clone()),
        };
        name.map_or_else(|| "a new run".to_owned(), |name| format!("run {name}"))
    }

    /// Waits without limit for a run to join, and computes its features meanwhile.
    pub(crate) async fn next_run(
        &mut self,
        visitor: &Config,
        sink: &mut dyn EventSink,
    ) -> Result<FoundRun, JoinError> {
        if let Some(run) = self.take_chosen() {
            return Ok(run);
        }

        let lookout = self.look_out(visitor).await?;
        let mut notes = WaitReporter::default();
        let mut has_named_lock = false;
        let began = Instant::now();
        let gauge = sink.gauge();
        loop {
            lookout.set_standby(self.lifecycle.standby());
            self.show_expected(&gauge);
            notes.update(sink, self.wait_in_words(visitor));
            sleep(TICK).await;
            if began.elapsed() < ANSWER_PATIENCE && lookout.lacks_an_answer() {
                continue;
            }
            self.observe(Some(&lookout), OwnState::default());
            if let Phase::ComputingFeatures(_) = self.lifecycle.phase() {
                notes.update(sink, self.wait_in_words(visitor));
                self.compute_features(visitor, &lookout, sink).await;
            }
            if let Some(run) = self.take_chosen() {
                if gauge.state().name.is_some_and(|name| Some(name) != run.name()) {
                    gauge.clear();
                }
                lookout.close().await;
                return Ok(run);
            }

            if let Some(message) = &self.latest.mismatch
                && self.latest.mismatch != self.mismatch
            {
                self.mismatch.clone_from(&self.latest.mismatch);
                note(sink, message.as_str());
            }
            if self.lifecycle.phase() == Phase::Waiting && !has_named_lock {
                let locked = lookout.newly_locked().await;
                has_named_lock = !locked.is_empty();
                if has_named_lock {
                    let message = JoinError::locked(visitor, &locked).to_string();
                    // A terminal asks for the code instead, unless it is given or this machine has its members.
                    let is_asked = !visitor.room.is_given() && !visitor.room.has_members();
                    note(sink, if is_asked { Note::detail(message) } else { Note::new(message) });
                }
            }
        }
    }

    /// Returns when the inputs of the chosen run are no longer wanted.
    pub(crate) async fn watch_fetching(&mut self, visitor: &Config) {
        sleep(QUICK_LOAD).await;
        let Ok(lookout) = self.look_out(visitor).await else {
            return std::future::pending().await;
        };
        self.until_next_phase(&lookout, &Gauge::default()).await;
    }

    /// Returns when the node of `net` is to leave its run. While `state` gives nothing, the node must stay.
    pub(crate) async fn watch_node(
        &mut self,
        net: &Handle,
        mut state: impl FnMut() -> Option<OwnState>,
    ) -> Dismissal {
        self.attach(net);
        let run = self.lifecycle.run();
        let mut lookout = None;
        while self.lifecycle.run() == run {
            if lookout.is_some() != self.lifecycle.is_looking() {
                lookout = match lookout {
                    Some(_) => None,
                    None => Some(Lookout::beside(&self.env, net, run)),
                };
            }
            sleep(2 * TICK).await;
            if let Some(state) = state() {
                self.observe(lookout.as_ref(), state);
            }
        }
        Dismissal {
            is_stopped: run.is_some_and(|id| self.is_withdrawn(id)),
            is_last: self.has_ended(),
        }
    }

    async fn look_out(&self, visitor: &Config) -> Result<Lookout, JoinError> {
        Lookout::open(&self.env, visitor).await.inspect(|lookout| self.attach(lookout.net()))
    }

    pub(crate) fn is_withdrawn(&self, id: Hash) -> bool {
        self.env.requests().is_stopped(id)
            || self.archive.as_ref().is_some_and(|archive| archive.is_removed(id))
    }

    fn attach(&self, net: &Handle) {
        if let Some(archive) = &self.archive {
            net.set_archive(Arc::clone(archive).source());
        }
    }

    async fn compute_features(
        &mut self,
        visitor: &Config,
        lookout: &Lookout,
        sink: &mut dyn EventSink,
    ) {
        let (Some(preparation), Some(resources)) = (self.expected.clone(), self.resources) else {
            return self.lifecycle.succeeded(self.now());
        };
        let pool = Arc::new(Pool::with(resources.threads, resources.nice));
        let gauge = sink.gauge();
        let mut prefetched = None;
        let env = self.env.clone();
        let mut helping = Box::pin(help(
            &env,
            visitor,
            &preparation,
            &pool,
            resources.space,
            &mut prefetched,
            sink,
        ));

        tokio::select! {
            is_over = &mut helping => if is_over {
                self.lifecycle.succeeded(self.now());
            } else {
                self.failed(None);
            },
            () = self.until_next_phase(lookout, &gauge) => if !self.env.is_paused() {
                let _ = timeout(FEATURES_GRACE, &mut helping).await;
            }
        }
        drop(helping);
        self.prefetched = prefetched;
    }

    async fn until_next_phase(&mut self, lookout: &Lookout, gauge: &Gauge) {
        let phase = self.lifecycle.phase();
        while self.lifecycle.phase() == phase {
            self.show_expected(gauge);
            sleep(TICK).await;
            self.observe(Some(lookout), OwnState::default());
        }
    }

    fn show_expected(&self, gauge: &Gauge) {
        let is_idle = matches!(
            self.lifecycle.phase(),
            Phase::Searching | Phase::Waiting | Phase::Missing | Phase::Standby(_)
        );
        match &self.expected {
            Some(expected) if !is_idle => gauge.follow(expected.id, expected.state()),
            _ => gauge.clear(),
        }
    }

    fn observe(&mut self, lookout: Option<&Lookout>, own: OwnState) {
        self.latest = lookout.map(Lookout::discovery).unwrap_or_default();
        let own_run = self.lifecycle.run();
        let standing = if own_run.is_some_and(|id| self.is_withdrawn(id)) {
            Standing::Stopped
        } else {
            own.standing
        };
        self.useful_workers.retain(|id, _| {
            Some(*id) == own_run || self.latest.runs.iter().any(|run| run.id == *id)
        });
        self.forget_ended_runs();

        let demand = own_run.map(|id| Demand {
            requests: self.env.requests().of(id),
            is_attended: lookout.is_some_and(|lookout| lookout.is_attended(id)),
            workers: own.progress.workers,
            useful_workers: self.useful_workers.get(&id).copied().unwrap_or(0),
            is_divisible: is_sweep(id),
        });
        if let Some(demand) = &demand {
            self.demand = demand.clone();
        }
        let runs = self.sightings();
        let view = View {
            runs,
            standing,
            is_paused: self.env.is_paused(),
            demand: demand.unwrap_or_default(),
            seat: own.seat,
        };

        if let Some((archive, run)) = self.archive.as_ref().zip(own_run)
            && lookout.is_some()
            && stays_awake(&view)
        {
            archive.books().await_delivery(run);
        }
        self.lifecycle.observe(&view, self.now());
        if let Some(archive) = &self.archive {
            if let Some(run) =
                own_run.filter(|_| matches!(standing, Standing::Needed | Standing::Complete))
            {
                archive.books().note_complete(run);
            }
            archive.set_postponed(self.postponed.iter().map(|run| run.id).collect());
        }
        self.note_present_job();
        if let Phase::Expecting(id) | Phase::ComputingFeatures(id) | Phase::Paused(id) =
            self.lifecycle.phase()
            && let Some(preparation) = self
                .latest
                .preparing
                .iter()
                .find(|new| new.id == id && self.is_wanted(id, new.name.as_deref()))
        {
            self.expected = Some(preparation.clone());
        }
    }

    /// Keeps the data of the job that this machine works on, or waits for, from being deleted.
    fn note_present_job(&self) {
        if let Some(archive) = &self.archive {
            let expected = self.expected.as_ref().map(|job| job.id).filter(|_| self.is_expecting());
            archive.books().set_present_job(self.run().or(self.lifecycle.standby()).or(expected));
        }
    }

    fn is_expecting(&self) -> bool {
        matches!(
            self.lifecycle.phase(),
            Phase::Expecting(_) | Phase::ComputingFeatures(_) | Phase::Paused(_)
        )
    }

    /// Drops the postponed runs that have been withdrawn, completed or corrected.
    fn forget_ended_runs(&mut self) {
        let mut postponed = std::mem::take(&mut self.postponed);
        postponed.retain(|run| {
            !self.is_withdrawn(run.id)
                && !self.env.requests().of(run.id).is_delivered()
                && !self.latest.runs.iter().any(|live| {
                    (live.id == run.id && live.is_complete())
                        || is_corrected(&self.env, run, live.id, live.summary.name.as_deref())
                })
        });
        self.postponed = postponed;
    }

    /// The runs that this machine could turn to: the live ones, the postponed ones, and those about to begin.
    fn sightings(&mut self) -> Vec<Sighting> {
        let Discovery { runs, preparing, .. } = &self.latest;
        let holdings = Holdings { runs: &self.postponed, prefetched: self.prefetched.as_deref() };
        let takes_any = self.asked.is_some() || self.resources.is_none();

        let mut sightings = Vec::new();
        for run in runs {
            if self.is_wanted(run.id, run.summary.name.as_deref())
                && (takes_any || run.takes_helpers())
            {
                sightings.extend(run_sighting(
                    &self.env,
                    run,
                    &mut self.useful_workers,
                    self.offer,
                    holdings,
                ));
            }
        }
        for run in &self.postponed {
            if runs.iter().all(|live| live.id != run.id) && Some(run.id) != self.run() {
                sightings.push(empty_sighting(&self.env, run.id, Stage::Postponed));
            }
        }
        for new in preparing {
            if self.is_wanted(new.id, new.name.as_deref()) {
                sightings.push(preparation_sighting(&self.env, new));
            }
        }
        sightings
    }

    /// Whether a run has the name that the user gave, if any, and has not been stopped.
    fn is_wanted(&self, id: Hash, name: Option<&str>) -> bool {
        (self.asked.is_none() || name == self.asked.as_deref())
            && !self.env.requests().is_stopped(id)
    }

    fn take_chosen(&mut self) -> Option<FoundRun> {
        let (Phase::Fetching(id) | Phase::FetchingModel(id)) = self.lifecycle.phase() else {
            return None;
        };
        let mut all =
            std::mem::take(&mut self.latest.runs).into_iter().chain(self.postponed.clone());
        all.find(|run| run.id == id && run.spec.is_ok())
    }

    fn wait_in_words(&self, visitor: &Config) -> Option<String> {
        wait_in_words(
            &self.env,
            self.lifecycle.phase(),
            &self.latest,
            self.expected.as_ref(),
            visitor,
        )
    }

    fn now(&self) -> Time {
        Time(self.began.elapsed().as_millis() as u64)
    }
}
