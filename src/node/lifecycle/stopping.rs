//! Stops a job of any member, and waits until its machines have left it.
//!
//! Rule: another machine's job is stopped only if it is named, or if no other can be meant.

use std::time::{Duration, Instant};

use ffp2p_net::Config;
use tokio::time::sleep;

use super::{
    lookout::{Lookout, TICK},
    offers::{PastRun, past_runs, until_told},
    reach::Reach,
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
            candidates::{Candidate, Candidates, list},
            discovery::{Discovery, LISTEN_TIME},
        },
    },
    store::kept::catalogue::{Catalogue, Entry, Role, SoloJob},
    system::now_ms,
};

/// The longest search for a run that this machine has asked for.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(8);

const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// For this long after a request of its own, a plain `stop` means that one, even if it has ended.
const OWN_JOB_MS: u64 = 24 * 3_600_000;

/// A job that was to be stopped.
#[derive(Debug)]
pub(crate) struct Stopping {
    pub(crate) label: String,
    pub(crate) outcome: Outcome,
    /// `None` for a job that never left this machine.
    pub(crate) reach: Option<Reach>,
    pub(crate) was_finished: bool,
}

/// What became of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stopped,
    /// The run was complete, and is no longer served.
    Withdrawn,
    /// The run's data were still being read.
    Cancelled,
    /// The job was applying a model.
    PredictionStopped,
    /// This many other machines have asked for the run too.
    StillWanted(usize),
    /// None of the run's machines answers, so it is marked only on this one.
    NobodyAnswers,
    /// Some of the run's machines have not left.
    Unconfirmed,
    /// A job on this machine alone has not ended.
    Unresponsive,
}

/// Stops the job that is meant.
pub(crate) async fn stop_run(
    env: &Env,
    visitor: &Config,
    asked: Option<&str>,
    sink: &mut dyn EventSink,
) -> Result<Stopping, JoinError> {
    let catalogue = Catalogue::of(env);
    let solo = catalogue.solo_jobs(asked);
    if let Some(job) = solo.first()
        && catalogue.is_latest(job)
    {
        return Ok(stop_solo(&catalogue, job).await);
    }

    let lookout = Lookout::open(env, visitor).await?;
    let own = find_own(env, &lookout, visitor, asked).await?;
    if let Some(job) = solo.first()
        && !own.iter().any(is_in_reach)
    {
        lookout.close().await;
        return Ok(stop_solo(&catalogue, job).await);
    }

    let run = match own.select(asked)? {
        Some(run) => run,
        None => choose_among_others(env, &lookout, visitor, asked).await?,
    };
    let id = run.network_id.ok_or_else(nothing_to_stop)?;
    let mut entries = catalogue.read().entries;
    entries.retain(|entry| entry.network_id == id);
    let mut reach = Reach::of(&entries);
    reach.update(&lookout, visitor).await;

    // A machine that has started the run together with others first takes back only its own request.
    let me = visitor.machine.id().key();
    let own_request = run.facts.requests.get(&me);
    if own_request.is_some_and(|request| request.stands() || asked.is_none()) {
        env.requests().withdraw(id, &visitor.machine);
    } else {
        env.requests().stop(id, &visitor.machine);
    }
    for entry in &entries {
        catalogue.sync_requests(entry, env.requests());
    }

    let outcome = match env.requests().of(id).requesters().count() {
        0 if is_in_reach(&run) => until_left(&run, &lookout, sink).await,
        others => {
            // Time to pass the withdrawal on.
            sleep(LISTEN_TIME).await;
            if is_in_reach(&run) { Outcome::StillWanted(others) } else { Outcome::NobodyAnswers }
        }
    };
    reach.update(&lookout, visitor).await;

    for other in own.iter().filter(|other| is_unfinished(other) && other.network_id != Some(id)) {
        note(
            sink,
            format!(
                "this machine's earlier run {} goes on; `ffp2p stop` again ends it too",
                other.label()
            ),
        );
    }
    lookout.close().await;
    let was_finished = !is_unfinished(&run)
        && (run.is_on_network() || entries.iter().any(|entry| entry.percent == 100));
    Ok(Stopping { label: run.label(), outcome, reach: Some(reach), was_finished })
}

fn is_in_reach(run: &Candidate) -> bool {
    run.is_on_network() || run.is_waiting()
}

fn is_unfinished(run: &Candidate) -> bool {
    run.is_working() || run.is_waiting()
}

/// The jobs in reach that only other machines have asked for. A finished one counts only by its name.
async fn jobs_of_others<'a>(
    env: &Env,
    lookout: &Lookout,
    visitor: &'a Config,
    asked: Option<&str>,
) -> Candidates<'a> {
    let me = visitor.machine.id().key();
    let mut all = Candidates::live(env, visitor, &lookout.discovery());
    all.add_past(past_runs(lookout.net()).await);
    all.narrow(asked);
    all.retain(|run| {
        let requests = &run.facts.requests;
        is_in_reach(run) && requests.get(&me).is_none() && !requests.is_stopped()
    });
    if asked.is_none() || all.iter().any(is_unfinished) {
        all.retain(is_unfinished);
    }
    all
}

async fn choose_among_others(
    env: &Env,
    lookout: &Lookout,
    visitor: &Config,
    asked: Option<&str>,
) -> Result<Candidate, JoinError> {
    let all = jobs_of_others(env, lookout, visitor, asked).await;
    let jobs = Vec::from_iter(all.iter());
    let [job] = jobs[..] else {
        return Err(if jobs.is_empty() {
            nothing_to_stop()
        } else {
            JoinError::Several(format!(
                "other machines have started several jobs; choose one with --run:{}",
                list(jobs)
            ))
        });
    };

    if asked.is_none() && has_own_job(env, visitor) {
        return Err(JoinError::Input(format!(
            "this machine's own job is not running; to stop that of another machine, name it with --run:{}",
            list(jobs)
        )));
    }
    if !is_unfinished(job) {
        return Err(JoinError::Input(format!(
            "run {} is complete, so there is nothing to stop; only the machine that started it can withdraw its model",
            job.label()
        )));
    }
    if job.facts.requests.first().is_none() {
        return Err(JoinError::Input(format!(
            "no command has asked for run {}, so only the program that runs it can end it",
            job.label()
        )));
    }
    Ok(job.clone())
}

/// Whether this machine has lately started a shared job, so that a repeated `stop` must not end a colleague's.
fn has_own_job(env: &Env, visitor: &Config) -> bool {
    let catalogue = Catalogue::of(env);
    let index = catalogue.read();
    let is_recent = |stamp: u64| index.age_ms(stamp, now_ms()) < OWN_JOB_MS;
    let has_started = |entry: &Entry| {
        catalogue.load_requests(entry, env.requests());
        env.requests().of(entry.network_id).get(&visitor.machine.id().key()).is_some()
    };
    let mut own =
        index.entries.iter().filter(|entry| entry.role == Role::Asked && is_recent(entry.stamp));
    own.any(has_started)
        || index.pending.iter().any(|pending| is_recent(pending.stamp))
        || index.last_prediction.is_some_and(is_recent)
}

async fn stop_solo(catalogue: &Catalogue, job: &SoloJob) -> Stopping {
    let outcome = end_solo(catalogue, job).await;
    Stopping { label: job.label(), outcome, reach: None, was_finished: false }
}

async fn end_solo(catalogue: &Catalogue, job: &SoloJob) -> Outcome {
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
        let others = jobs_of_others(env, lookout, visitor, asked).await;
        if asked.is_some() {
            own.include_removed();
        }
        own.add_recorded();
        own.narrow(asked);
        own.retain(|run| run.facts.requests.get(&me).is_some());
        if asked.is_none() {
            // Without its name, a second `stop` must not go on to withdraw earlier models.
            let latest = own.iter().filter_map(|run| run.facts.asked).chain(last_prediction).max();
            own.retain(|run| is_unfinished(run) || run.facts.asked == latest);
            own.retain(|run| {
                run.is_on_network() || run.facts.requests.requesters().any(|key| *key == me)
            });
        }

        if own.iter().any(is_in_reach) {
            own.retain(is_in_reach);
            return Ok(own);
        }
        if own.iter().next().is_none() && others.iter().next().is_some() {
            return Ok(own);
        }
        if began.elapsed() >= SEARCH_TIMEOUT {
            // While somebody else's run is trained, an earlier one of this machine is hardly meant.
            if asked.is_none() && others.iter().next().is_some() {
                own.retain(|_| false);
            }
            return if locked.is_empty() || own.iter().chain(others.iter()).next().is_some() {
                Ok(own)
            } else {
                Err(JoinError::locked(visitor, &locked))
            };
        }
        sleep(2 * TICK).await;
    }
}

/// Withdraws this machine's requests for these recorded runs, and tells the machines that answer. An entry keeps the
/// members that have yet to be told.
pub(crate) async fn withdraw_recorded(
    env: &Env,
    visitor: &Config,
    entries: &[&Entry],
) -> Result<Reach, JoinError> {
    let catalogue = Catalogue::of(env);
    // Peers are told only of a limited number, so the latest come last.
    for entry in entries.iter().rev() {
        catalogue.load_requests(entry, env.requests());
        env.requests().withdraw(entry.network_id, &visitor.machine);
        env.requests().pin(entry.network_id);
        catalogue.sync_requests(entry, env.requests());
    }

    let lookout = Lookout::open(env, visitor).await?;
    let mut reach = Reach::of(entries.iter().copied());
    // A machine that trains only one of these runs ends soon after it has been told.
    let began = Instant::now();
    while began.elapsed() < LISTEN_TIME {
        sleep(TICK).await;
        reach.update(&lookout, visitor).await;
    }
    until_told(lookout.net()).await;
    lookout.close().await;

    for entry in entries {
        catalogue.amend(entry, |entry| entry.members.retain(|member| !reach.has_reached(member)));
    }
    Ok(reach)
}

async fn until_left(run: &Candidate, lookout: &Lookout, sink: &mut dyn EventSink) -> Outcome {
    let began = Instant::now();
    let mut notes = WaitReporter::default();
    while began.elapsed() < LEAVE_TIMEOUT {
        notes.update(sink, Some(format!("stopping {}", run.label())));
        sleep(2 * TICK).await;

        let is_held = |past: &PastRun| past.is_waiting() || !past.holders.is_empty();
        let offered = past_runs(lookout.net()).await.into_iter().filter(is_held);
        let Discovery { runs, preparing, .. } = lookout.discovery();
        let live = runs.iter().map(|live| live.id).chain(preparing.iter().map(|new| new.id));
        if live.chain(offered.map(|past| past.network_id)).all(|id| Some(id) != run.network_id) {
            return match (run.run, is_unfinished(run)) {
                (None, _) if run.is_prediction() => Outcome::PredictionStopped,
                (None, _) => Outcome::Cancelled,
                (Some(_), true) => Outcome::Stopped,
                (Some(_), false) => Outcome::Withdrawn,
            };
        }
    }
    Outcome::Unconfirmed
}

fn nothing_to_stop() -> JoinError {
    JoinError::NoRun("no such job is running or waiting; `ffp2p runs` lists the runs".to_owned())
}
