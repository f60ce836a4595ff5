//! Withdraws this machine's request for a run, and waits until the run's machines have left it.

use std::time::{Duration, Instant};

use ffp2p_net::Config;
use tokio::time::sleep;

use super::{
    lookout::{Lookout, TICK},
    offers::past_runs,
};
use crate::{
    env::Env,
    events::{
        EventSink,
        notes::{WaitReporter, note},
    },
    node::{
        JoinError,
        joining::{
            candidates::{Candidate, Candidates},
            discovery::{Discovery, FoundRun, LISTEN_TIME},
        },
    },
    store::kept::catalogue::{Catalogue, Entry, SoloJob},
};

/// The longest search for a run that this machine has asked for.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(8);

const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// What became of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stopped,
    /// It was complete, and is no longer served.
    Withdrawn,
    /// Its data were still being read.
    Cancelled,
    /// It was applying a model.
    PredictionStopped,
    /// This many other machines have asked for it too.
    StillWanted(usize),
    /// None of its machines answers, so it is marked only on this one.
    NobodyAnswers,
    /// Some of its machines have not left.
    Unconfirmed,
    /// A job on this machine alone has not ended.
    Unresponsive,
}

/// Also returns the run's label.
pub(crate) async fn stop_run(
    env: &Env,
    visitor: &Config,
    asked: Option<&str>,
    sink: &mut dyn EventSink,
) -> Result<(String, Outcome), JoinError> {
    let catalogue = Catalogue::of(env);
    let solo = catalogue.solo_jobs(asked);
    if let Some(job) = solo.first().filter(|job| catalogue.is_latest(job)) {
        return Ok((job.label(), stop_solo(&catalogue, job).await));
    }
    let lookout = Lookout::open(env, visitor).await?;
    let own = find_own(env, &lookout, visitor, asked).await?;
    if let Some(job) = solo.first().filter(|_| !own.iter().any(Candidate::is_on_network)) {
        lookout.close().await;
        return Ok((job.label(), stop_solo(&catalogue, job).await));
    }
    let chosen = own.select(asked)?.and_then(|run| Some((run.network_id?, run)));
    let (id, run) = chosen.ok_or_else(|| nothing_to_stop(&lookout.discovery()))?;
    env.requests().withdraw(id, &visitor.machine);
    for entry in catalogue.read().entries.iter().filter(|entry| entry.network_id == id) {
        catalogue.sync_requests(entry, env.requests());
    }
    let outcome = match env.requests().of(id).requesters().count() {
        0 if run.is_on_network() => until_left(&run, &lookout, sink).await,
        others => {
            // Time to pass the withdrawal on.
            sleep(LISTEN_TIME).await;
            if run.is_on_network() { Outcome::StillWanted(others) } else { Outcome::NobodyAnswers }
        }
    };
    for other in own.iter().filter(|other| other.is_working() && other.network_id != Some(id)) {
        note(
            sink,
            format!(
                "this machine's earlier run {} goes on; `ffp2p stop` again ends it too",
                other.label()
            ),
        );
    }
    lookout.close().await;
    Ok((run.label(), outcome))
}

async fn stop_solo(catalogue: &Catalogue, job: &SoloJob) -> Outcome {
    catalogue.ask_to_stop(job);
    let began = Instant::now();
    while !catalogue.has_ended(job) {
        if began.elapsed() >= LEAVE_TIMEOUT {
            return Outcome::Unresponsive;
        }
        sleep(TICK).await;
    }
    if job.run().is_some() { Outcome::Stopped } else { Outcome::Cancelled }
}

/// The runs that this machine can withdraw: those on the network, or else the recorded ones.
async fn find_own<'a>(
    env: &Env,
    lookout: &Lookout,
    visitor: &'a Config,
    asked: Option<&str>,
) -> Result<Candidates<'a>, JoinError> {
    let me = visitor.machine.id().key();
    let began = Instant::now();
    let last_prediction = Catalogue::of(env).read().last_prediction;
    let locked = lookout.listen(LISTEN_TIME, LISTEN_TIME).await.locked;
    loop {
        let around = lookout.discovery();
        let mut own = Candidates::live(env, visitor, &around);
        own.add_past(past_runs(lookout.net()).await);
        if asked.is_some() {
            own.include_removed();
        }
        own.add_recorded();
        own.narrow(asked);
        own.retain(|run| run.facts.requests.get(&me).is_some());
        // Without its name, a second `stop` must not go on to withdraw earlier models.
        let latest = own.iter().filter_map(|run| run.facts.asked).chain(last_prediction).max();
        own.retain(|run| asked.is_some() || run.is_working() || run.facts.asked == latest);
        own.retain(|run| {
            asked.is_some()
                || run.is_on_network()
                || run.facts.requests.requesters().any(|key| *key == me)
        });
        if own.iter().any(Candidate::is_on_network) {
            own.retain(Candidate::is_on_network);
            return Ok(own);
        }
        if began.elapsed() >= SEARCH_TIMEOUT {
            // While somebody else's run is trained, an earlier one of this machine is hardly meant.
            own.retain(|_| asked.is_some() || !around.runs.iter().any(FoundRun::is_unfinished));
            return if locked.is_empty() {
                Ok(own)
            } else {
                Err(JoinError::locked(visitor, &locked))
            };
        }
        sleep(2 * TICK).await;
    }
}

/// Withdraws this machine's request for a run in its records. Returns whether one stood.
pub(crate) fn withdraw_recorded(
    env: &Env,
    catalogue: &Catalogue,
    entry: &Entry,
    network: &Config,
) -> bool {
    catalogue.load_requests(entry, env.requests());
    let me = network.machine.id().key();
    let stood = env.requests().of(entry.network_id).requesters().any(|key| *key == me);
    if stood {
        env.requests().withdraw(entry.network_id, &network.machine);
        catalogue.sync_requests(entry, env.requests());
    }
    stood
}

async fn until_left(run: &Candidate, lookout: &Lookout, sink: &mut dyn EventSink) -> Outcome {
    let began = Instant::now();
    let mut notes = WaitReporter::default();
    while began.elapsed() < LEAVE_TIMEOUT {
        notes.update(sink, Some(format!("stopping {}", run.label())));
        sleep(2 * TICK).await;
        let offered =
            past_runs(lookout.net()).await.into_iter().filter(|past| !past.holders.is_empty());
        let Discovery { runs, preparing, .. } = lookout.discovery();
        let live = runs.iter().map(|live| live.id).chain(preparing.iter().map(|new| new.id));
        if live.chain(offered.map(|past| past.network_id)).all(|id| Some(id) != run.network_id) {
            return match (run.run, run.is_working()) {
                (None, _) if run.is_prediction() => Outcome::PredictionStopped,
                (None, _) => Outcome::Cancelled,
                (Some(_), true) => Outcome::Stopped,
                (Some(_), false) => Outcome::Withdrawn,
            };
        }
    }
    Outcome::Unconfirmed
}

fn nothing_to_stop(around: &Discovery) -> JoinError {
    let others: Vec<_> =
        around.runs.iter().filter(|run| run.is_unfinished()).map(FoundRun::label).collect();
    if let Some(preparation) = around.preparing.first() {
        JoinError::NoRun(format!("{preparation}; type `ffp2p stop` there"))
    } else if others.is_empty() {
        JoinError::NoRun(
            "nobody trains a run that this machine started; `ffp2p runs` lists the runs".to_owned(),
        )
    } else {
        JoinError::Input(format!(
            "this machine has started no such run; to end {}, type `ffp2p stop` where it was started. \
             `ffp2p pause` frees only this machine",
            others.join(" or ")
        ))
    }
}
