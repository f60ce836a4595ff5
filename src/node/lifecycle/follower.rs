//! Tells the [`Lifecycle`] what is on the network, and carries out its phases.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_net::{Config, Handle, RunRequests};
use ffp2p_proto::{
    Hash, Time,
    phases::{Lifecycle, Phase, Sighting, Stage, Standing, View},
};
use tokio::time::{sleep, timeout};

use super::{
    archive::Archive,
    lookout::{Lookout, TICK},
};
use crate::{
    events::{
        EventSink,
        notes::{WaitReporter, note},
    },
    model::Model,
    node::{
        Dismissal, JoinError, NodeError,
        description::preparation::Preparation,
        features::help,
        joining::{
            discovery::{Discovery, FoundRun},
            network::defaults::on_any_port,
        },
        sharing::Visit,
    },
    store::kept::summary::Summary,
    system::{activity::is_paused, pool::Pool},
};

/// Loading that takes less is not watched.
const QUICK_LOAD: Duration = Duration::from_secs(2);

/// A helper gets this long to notice that there are no more photos, and to say what it has done.
const FEATURES_GRACE: Duration = Duration::from_secs(1);

/// How often a waiting machine looks for nodes that it cannot talk to.
const LOCK_CHECK: Duration = Duration::from_secs(3);

pub(crate) const MISSING: &str =
    "that machine has stopped before its run began, or is asleep; waiting for it to return";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Threads {
    pub(crate) count: usize,
    pub(crate) nice: bool,
}

/// The way of one machine from run to run.
#[derive(Debug)]
pub(crate) struct Follower {
    lifecycle: Lifecycle,
    began: Instant,
    /// The only name that counts, if the user gave one.
    asked: Option<String>,
    /// The threads for features; without them, this machine only waits.
    threads: Option<Threads>,
    requests: RunRequests,
    archive: Arc<Archive>,
    latest: Discovery,
    expected: Option<Preparation>,
    /// When the present run began.
    run_began: Instant,
}

impl Follower {
    pub(crate) fn new(
        lifecycle: fn(Time) -> Lifecycle,
        asked: Option<&str>,
        threads: Option<Threads>,
    ) -> Self {
        Self {
            lifecycle: lifecycle(Time(0)),
            began: Instant::now(),
            asked: asked.map(str::to_owned),
            threads,
            requests: RunRequests::default(),
            archive: Arc::default(),
            latest: Discovery::default(),
            expected: None,
            run_began: Instant::now(),
        }
    }

    pub(crate) fn requests(&self) -> &RunRequests {
        &self.requests
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.lifecycle.phase() == Phase::Ended
    }

    /// Waits for this run, which a first search has found.
    pub(crate) fn expect(&mut self, preparation: &Preparation) {
        self.lifecycle.choose(preparation.id, Stage::Reading, self.now());
        self.expected = Some(preparation.clone());
    }

    /// Takes this run, whose inputs are to be fetched.
    pub(crate) fn choose(&mut self, run: &FoundRun) {
        self.begin(run.id, run.is_demonstration() && self.asked.is_none());
        self.run_began = Instant::now().checked_sub(run.ages.oldest).unwrap_or(self.began);
    }

    fn begin(&mut self, id: Hash, is_demonstration: bool) {
        let stage = if is_demonstration { Stage::Demonstration } else { Stage::Unfinished };
        self.lifecycle.choose(id, stage, self.now());
        self.requests.pin(id);
        self.run_began = Instant::now();
    }

    /// Learns that the inputs of this run are here.
    pub(crate) fn loaded(&mut self, id: Hash, is_demonstration: bool) {
        if self.lifecycle.phase() != Phase::Fetching(id) {
            self.begin(id, is_demonstration);
        }
        self.lifecycle.succeeded(self.now());
    }

    /// Learns that this machine cannot take part in its run now.
    pub(crate) fn failed(&mut self) {
        self.lifecycle.failed(self.now());
    }

    /// Goes on serving the model of the run that it has left.
    pub(crate) fn archive(&self, run: Hash, summary: Summary, model: &Model) {
        if let Ok(file) = model.to_file() {
            self.archive.add(run, summary, self.run_began.elapsed(), file);
        }
    }

    /// The run that it has turned to, in words.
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
        let (visit, lookout) = self.stand_by(visitor).await?;
        let mut notes = WaitReporter::default();
        let mut lock_check = Some(Instant::now());
        loop {
            notes.update(sink, self.wait_in_words(visitor));
            sleep(TICK).await;
            self.observe(Some(&lookout), Standing::Unfinished);
            if let Phase::ComputingFeatures(_) = self.lifecycle.phase() {
                notes.update(sink, self.wait_in_words(visitor));
                self.compute_features(visitor, &lookout, sink).await;
            }
            if let Some(run) = self.take_chosen() {
                visit.end().await;
                return Ok(run);
            }
            // A question for the secret would end the waiting of a machine that nobody watches.
            if visitor.secret.is_some()
                && self.lifecycle.phase() == Phase::Waiting
                && lock_check.is_some_and(|at| at.elapsed() >= LOCK_CHECK)
            {
                let locked =
                    visit.net().report().await.map(|report| report.locked()).unwrap_or_default();
                lock_check = locked.is_empty().then(Instant::now);
                if !locked.is_empty() {
                    let why = JoinError::locked(visitor, &locked);
                    note(sink, format!("{why}; if you mistyped it, press Ctrl-C and start again"));
                }
            }
        }
    }

    /// Returns when the inputs of the chosen run are no longer wanted.
    pub(crate) async fn watch_fetching(&mut self, visitor: &Config) {
        sleep(QUICK_LOAD).await;
        let Ok((_visit, lookout)) = self.stand_by(&on_any_port(visitor)).await else {
            return std::future::pending().await;
        };
        self.until_next_phase(&lookout).await;
    }

    /// Returns when the node of `net` is to leave its run. While `standing` gives nothing, the node must stay.
    pub(crate) async fn watch_node(
        &mut self,
        net: &Handle,
        is_locked: bool,
        mut standing: impl FnMut() -> Option<Standing>,
    ) -> Dismissal {
        self.attach(net);
        let run = self.lifecycle.run();
        let mut lookout = None;
        while self.lifecycle.run() == run {
            if lookout.is_some() != self.lifecycle.is_looking() {
                lookout = lookout.is_none().then(|| Lookout::start(net, run, is_locked));
            }
            sleep(2 * TICK).await;
            if let Some(standing) = standing() {
                self.observe(lookout.as_ref(), standing);
            }
        }
        Dismissal {
            is_stopped: run.is_some_and(|id| self.requests.is_stopped(id)),
            is_last: self.has_ended(),
        }
    }

    async fn stand_by(&self, visitor: &Config) -> Result<(Visit, Lookout), JoinError> {
        let visit = match Visit::start(visitor, None).await {
            // A download that was given up may still hold the port of --listen.
            Err(_) if self.began.elapsed() > QUICK_LOAD => {
                Visit::start(&on_any_port(visitor), None).await
            }
            started => started,
        };
        let visit = visit.map_err(NodeError::from)?;
        self.attach(visit.net());
        let lookout = Lookout::start(visit.net(), None, visitor.secret.is_some());
        Ok((visit, lookout))
    }

    fn attach(&self, net: &Handle) {
        net.share_requests(self.requests.clone());
        net.set_archive(Arc::<Archive>::clone(&self.archive));
    }

    async fn compute_features(
        &mut self,
        visitor: &Config,
        lookout: &Lookout,
        sink: &mut dyn EventSink,
    ) {
        let (Some(preparation), Some(threads)) = (self.expected.clone(), self.threads) else {
            return self.lifecycle.succeeded(self.now());
        };
        let pool = Arc::new(Pool::with(threads.count, threads.nice));
        let mut helping = Box::pin(help(visitor, &preparation, &pool, sink));
        tokio::select! {
            is_over = &mut helping => match is_over {
                true => self.lifecycle.succeeded(self.now()),
                false => self.failed(),
            },
            () = self.until_next_phase(lookout) => if !is_paused() {
                let _ = timeout(FEATURES_GRACE, helping).await;
            }
        }
    }

    async fn until_next_phase(&mut self, lookout: &Lookout) {
        let phase = self.lifecycle.phase();
        while self.lifecycle.phase() == phase {
            sleep(TICK).await;
            self.observe(Some(lookout), Standing::Unfinished);
        }
    }

    fn observe(&mut self, lookout: Option<&Lookout>, mut standing: Standing) {
        self.latest = lookout.map(Lookout::discovery).unwrap_or_default();
        let is_stopped = |id: Hash| self.requests.is_stopped(id);
        if standing == Standing::Unfinished && self.lifecycle.run().is_some_and(is_stopped) {
            standing = Standing::Stopped;
        }
        let is_asked = |name: &Option<String>| self.asked.is_none() || *name == self.asked;
        let is_wanted = |run: &&FoundRun| {
            let only_watches = self.threads.is_none();
            is_asked(&run.summary.name)
                && !is_stopped(run.id)
                && (self.asked.is_some() || only_watches || run.takes_helpers())
        };
        let preparing =
            self.latest.preparing.iter().filter(|preparation| is_asked(&preparation.name));
        let runs = self.latest.runs.iter().filter(is_wanted).filter_map(run_sighting);
        let runs = runs.chain(preparing.clone().map(preparation_sighting)).collect();
        self.lifecycle.observe(&View { runs, standing, is_paused: is_paused() }, self.now());
        if let Phase::Expecting(id) | Phase::ComputingFeatures(id) | Phase::Paused(id) =
            self.lifecycle.phase()
            && let Some(preparation) = preparing.clone().find(|preparation| preparation.id == id)
        {
            self.expected = Some(preparation.clone());
        }
    }

    fn take_chosen(&mut self) -> Option<FoundRun> {
        let Phase::Fetching(id) = self.lifecycle.phase() else { return None };
        let at = self.latest.runs.iter().position(|run| run.id == id && run.spec.is_ok())?;
        Some(self.latest.runs.swap_remove(at))
    }

    fn wait_in_words(&self, visitor: &Config) -> Option<String> {
        let expected = self.expected.as_ref();
        Some(match self.lifecycle.phase() {
            Phase::Searching | Phase::Waiting => match visitor.peers.first() {
                Some(peer) => format!("waiting until somebody trains here, or at {peer}"),
                None => "waiting until somebody trains here".to_owned(),
            },
            Phase::Expecting(_) | Phase::ComputingFeatures(_) => {
                format!("{}; waiting for it", expected?)
            }
            Phase::Paused(_) => {
                format!("{}; this machine is paused until `ffp2p resume`", expected?)
            }
            Phase::Missing => MISSING.to_owned(),
            Phase::Fetching(_) | Phase::Training(_) | Phase::Serving(_) | Phase::Ended => {
                return None;
            }
        })
    }

    fn now(&self) -> Time {
        Time(self.began.elapsed().as_millis() as u64)
    }
}

fn run_sighting(run: &FoundRun) -> Option<Sighting> {
    run.spec.as_ref().ok()?;
    let stage = match (run.is_unfinished(), run.is_demonstration()) {
        (true, true) => Stage::Demonstration,
        (true, false) => Stage::Unfinished,
        (false, false) => Stage::Complete,
        (false, true) => return None,
    };
    Some(Sighting {
        id: run.id,
        stage,
        workers: run.workers(),
        age_ms: run.ages.oldest.as_millis() as u64,
        newcomer_ms: run.ages.newest.as_millis() as u64,
    })
}

fn preparation_sighting(preparation: &Preparation) -> Sighting {
    let stage = if preparation.shares_photos() { Stage::SharingPhotos } else { Stage::Reading };
    Sighting { id: preparation.id, stage, workers: 0, age_ms: 0, newcomer_ms: 0 }
}
