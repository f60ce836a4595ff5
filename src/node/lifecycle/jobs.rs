//! The unfinished jobs of the room in their order, as any member sees them. `proto::queue` decides.

use std::sync::Arc;

use ffp2p_proto::{
    Hash,
    queue::{self, Claim, Reason},
    requests::Requests,
};

use super::{
    lookout::Lookout,
    offers::{PastRun, past_runs},
};
use crate::{
    env::Env,
    events::report_parts::QueuedJob,
    node::{FoundRun, description::preparation::Preparation, sweep::is_sweep},
    store::kept::choice::run_label,
};

/// A job in sight.
#[derive(Debug)]
pub(super) struct Job {
    pub(super) network_id: Hash,
    /// `None` while its data are being read.
    run: Option<Hash>,
    pub(super) name: Option<String>,
    kind: &'static str,
    percent: u64,
    requests: Arc<Requests>,
    is_attended: bool,
    has_helpers: bool,
    takes_helpers: bool,
    /// Whether no machine is in it, and helpers mean to return.
    is_postponed: bool,
}

impl Job {
    /// A job of which only the id is known, and whose command is running.
    pub(super) fn new(env: &Env, lookout: &Lookout, network_id: Hash) -> Self {
        Self {
            network_id,
            run: Some(network_id),
            name: None,
            kind: if is_sweep(network_id) { "sweep" } else { "run" },
            percent: 0,
            requests: env.requests().of(network_id),
            is_attended: true,
            has_helpers: lookout.has_helpers(network_id),
            takes_helpers: true,
            is_postponed: false,
        }
    }

    fn from_run(env: &Env, lookout: &Lookout, run: &FoundRun) -> Self {
        let job = Self::new(env, lookout, run.id);
        // The members of a sweep stay connected to it while they work elsewhere.
        let is_deserted = run.sweep.is_some() && run.workers() <= u16::from(run.is_attended);
        Self {
            run: Some(run.run_id()),
            name: run.name(),
            percent: run.percent().unwrap_or(0),
            is_attended: run.is_attended,
            has_helpers: job.has_helpers && !is_deserted,
            takes_helpers: run.takes_helpers(),
            ..job
        }
    }

    fn from_preparation(env: &Env, lookout: &Lookout, job: &Preparation) -> Self {
        Self {
            run: None,
            name: job.name.clone(),
            kind: if job.is_prediction() { "prediction" } else { "run" },
            percent: job.percent.into(),
            takes_helpers: job.shares_photos(),
            ..Self::new(env, lookout, job.id)
        }
    }

    fn from_postponed(env: &Env, lookout: &Lookout, past: &PastRun) -> Self {
        Self {
            run: Some(past.run),
            name: past.name.clone(),
            percent: past.percent.into(),
            is_attended: false,
            is_postponed: true,
            ..Self::new(env, lookout, past.network_id)
        }
    }

    pub(super) fn claim(&self) -> Claim<'_> {
        Claim { requests: &self.requests, is_attended: self.is_attended }
    }

    pub(super) fn label(&self) -> String {
        match (self.run, &self.name) {
            (Some(run), name) => format!("{} {}", self.kind, run_label(name.as_deref(), run)),
            (None, Some(name)) => format!("{} {name}", self.kind),
            (None, None) => format!("a new {}", self.kind),
        }
    }

    /// What `--run` takes for it.
    pub(super) fn handle(&self) -> Option<String> {
        self.run.map(|run| run.short()).or_else(|| self.name.clone())
    }

    fn machine(&self) -> Option<String> {
        self.requests.first()?.name.clone()
    }

    /// Says that another job waits for this one.
    pub(super) fn as_awaited(&self, reason: Reason) -> String {
        let label = self.label();
        match (reason, self.machine()) {
            (Reason::StartedLater, _) => format!("waits for {label}, which was started before it"),
            (Reason::CommandEnded, _) => {
                format!("waits for {label}, because its own command has ended")
            }
            (Reason::HelpersBusy, Some(machine)) => {
                format!("waits for {label} of {machine}, which has the helpers")
            }
            (Reason::HelpersBusy, None) => format!("waits for {label}, which has the helpers"),
        }
    }

    fn report(&self, awaited: Option<(&Self, Reason)>) -> QueuedJob {
        let state = if awaited.is_some() || self.is_postponed {
            "waiting"
        } else if self.run.is_none() && self.kind == "run" {
            "preparing"
        } else {
            "running"
        };
        QueuedJob {
            id: self.run.map(|run| run.to_string()),
            name: self.name.clone(),
            kind: self.kind,
            machine: self.machine(),
            state,
            percent: self.percent,
            waits_for: awaited.and_then(|(job, _)| job.name.clone().or_else(|| job.handle())),
            reason: match awaited {
                Some((job, reason)) => Some(job.as_awaited(reason)),
                None => self.is_postponed.then(|| "waits for a free helper".to_owned()),
            },
        }
    }
}

/// The unfinished jobs that the lookout sees, with those of `past` that helpers have put off.
pub(super) fn jobs_in_sight(env: &Env, lookout: &Lookout, past: &[PastRun]) -> Vec<Job> {
    let around = lookout.discovery();
    let mut jobs = Vec::new();
    for run in around.runs.iter().filter(|run| run.is_unfinished() && !run.is_demonstration()) {
        jobs.push(Job::from_run(env, lookout, run));
    }
    for preparation in &around.preparing {
        jobs.push(Job::from_preparation(env, lookout, preparation));
    }
    for run in past.iter().filter(|run| run.is_waiting()) {
        if around.runs.iter().all(|live| live.id != run.network_id) {
            jobs.push(Job::from_postponed(env, lookout, run));
        }
    }

    jobs.retain(|job| !job.requests.is_stopped());
    jobs.sort_by_key(|job| job.network_id);
    jobs
}

/// Each job, with the one that it waits for.
pub(super) fn in_order(jobs: &[Job]) -> Vec<(&Job, Option<(&Job, Reason)>)> {
    let claims =
        jobs.iter().map(|job| queue::Job { claim: job.claim(), has_helpers: job.has_helpers });
    let places = queue::order(&Vec::from_iter(claims)).into_iter().map(|place| {
        let job = &jobs[place.job];
        let awaited = place.waits_for.filter(|_| job.takes_helpers);
        (job, awaited.map(|(other, reason)| (&jobs[other], reason)))
    });
    places.collect()
}

/// The room's unfinished jobs, in their order. The lookout must be one of [`Lookout::open`], and have listened.
pub(crate) async fn jobs_in_order(env: &Env, lookout: &Lookout) -> Vec<QueuedJob> {
    let jobs = jobs_in_sight(env, lookout, &past_runs(lookout.net()).await);
    in_order(&jobs).into_iter().map(|(job, awaited)| job.report(awaited)).collect()
}

/// A job as a sentence, if it waits.
pub(crate) fn wait_in_words(job: &QueuedJob) -> Option<String> {
    let label = match job.id.as_deref().and_then(Hash::from_hex) {
        Some(id) => run_label(job.name.as_deref(), id),
        None => job.name.clone()?,
    };
    let machine = job.machine.as_ref().map(|name| format!(" of {name}")).unwrap_or_default();
    Some(format!("{} {label}{machine} {}", job.kind, job.reason.as_ref()?))
}
