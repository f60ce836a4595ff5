//! Tells the user of a command what its job waits for, and which earlier job it displaces.

use std::time::Duration;

use ffp2p_proto::Hash;
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

use super::{
    jobs::{Job, in_order, jobs_in_sight},
    lookout::Lookout,
    offers::past_runs,
};
use crate::env::Env;

const INTERVAL: Duration = Duration::from_secs(1);

/// Helpers take a moment to come, so a wait must last this many intervals before it is named.
const PATIENCE: u32 = 3;

const MAX_UNREAD: usize = 16;

/// Watches a job's place in the order, until it is dropped.
#[derive(Debug)]
pub(crate) struct WaitWatch {
    notes: mpsc::Receiver<String>,
    _task: JoinSet<()>,
}

impl WaitWatch {
    /// Needs a Tokio runtime.
    pub(crate) fn start(env: &Env, lookout: Lookout, job: Hash) -> Self {
        let (sender, notes) = mpsc::channel(MAX_UNREAD);
        let mut task = JoinSet::new();
        // A note that nobody reads is soon outdated.
        task.spawn(report_waits(env.clone(), lookout, job, move |note| {
            drop(sender.try_send(note))
        }));
        Self { notes, _task: task }
    }

    pub(crate) fn take_note(&mut self) -> Option<String> {
        self.notes.try_recv().ok()
    }
}

/// Calls `say` whenever the job has something else to wait for. It never returns.
pub(crate) async fn report_waits(
    env: Env,
    lookout: Lookout,
    id: Hash,
    say: impl Fn(String) + Send,
) {
    sleep(PATIENCE * INTERVAL).await;
    let own = Job::new(&env, &lookout, id);
    for job in jobs_in_sight(&env, &lookout, &past_runs(lookout.net()).await) {
        if job.claim().yields_to(own.claim())
            && let Some(handle) = job.handle()
        {
            say(format!(
                "{} yields its helpers to this job, because its command has ended; `ffp2p stop --run {handle}` ends it",
                job.label()
            ));
        }
    }

    let mut latest = None;
    let mut lasted = 0_u32;
    loop {
        let wait = wait_in_words(&env, &lookout, id);
        lasted = if wait == latest { lasted.saturating_add(1) } else { 1 };
        latest = wait;
        if lasted == PATIENCE
            && let Some(wait) = &latest
        {
            say(wait.clone());
        }
        sleep(INTERVAL).await;
    }
}

fn wait_in_words(env: &Env, lookout: &Lookout, id: Hash) -> Option<String> {
    let mut jobs = jobs_in_sight(env, lookout, &[]);
    jobs.retain(|job| job.network_id != id);
    jobs.push(Job::new(env, lookout, id));
    let (_, awaited) = in_order(&jobs).into_iter().find(|(job, _)| job.network_id == id)?;
    let (job, reason) = awaited?;
    Some(format!(
        "this job {}. Until helpers are free, only this machine works on it, so leave this command running",
        job.as_awaited(reason)
    ))
}
