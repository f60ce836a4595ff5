//! Withdraws this machine's request for a run, and waits until the run's machines have left it.

use std::time::{Duration, Instant};

use ffp2p_net::{Config, RunRequests};
use ffp2p_proto::Hash;
use tokio::time::sleep;

use super::lookout::{Lookout, TICK};
use crate::{
    events::{EventSink, notes::WaitReporter},
    node::{
        JoinError, NodeError,
        joining::{
            discovery::{Discovery, FoundRun, LISTEN_TIME},
            unfinished_runs::as_found,
        },
        sharing::Visit,
    },
    store::kept::{KeptError, choice::choose_run, listing::kept_runs, requests::RequestFile},
};

/// The longest search for a run that this machine has asked for.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(8);

const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// What became of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stopped,
    /// This many other machines have asked for it too.
    StillWanted(usize),
    /// None of its machines answers, so it is marked only on this one.
    NobodyAnswers,
    /// Some of its machines have not left.
    Unconfirmed,
}

pub(crate) async fn stop_run(
    visitor: &Config,
    asked: Option<&str>,
    sink: &mut dyn EventSink,
) -> Result<(FoundRun, Outcome), JoinError> {
    let me = visitor.machine.id();
    let requests = RunRequests::default();
    let (mut kept, mut files) = kept_requests(&requests);
    let visit = Visit::start(visitor, None).await.map_err(NodeError::from)?;
    visit.net().share_requests(requests.clone());
    let lookout = Lookout::start(visit.net(), None, visitor.secret.is_some());
    let is_wanted_here = |run: &FoundRun| requests.requesters(run.id).contains(&me);
    let is_own = |run: &FoundRun| {
        run.is_unfinished() && (is_wanted_here(run) || requests.has_withdrawn(run.id, me))
    };
    let began = Instant::now();
    sleep(LISTEN_TIME).await;
    while began.elapsed() < SEARCH_TIMEOUT && !lookout.discovery().runs.iter().any(is_own) {
        sleep(TICK).await;
    }
    let mut own = lookout.discovery().runs;
    own.retain(is_own);
    let live: Vec<Hash> = own.iter().map(|run| run.id).collect();
    let locked = visit.net().report().await.map(|report| report.locked()).unwrap_or_default();
    if own.is_empty() && !locked.is_empty() {
        return Err(JoinError::locked(visitor, &locked));
    }
    // While somebody else's run is trained, an earlier one of this machine is hardly meant.
    if asked.is_some() || !lookout.discovery().runs.iter().any(FoundRun::is_unfinished) {
        kept.retain(|run| is_wanted_here(run) && !live.contains(&run.id));
        kept.retain(|run| {
            own.iter().all(|live| live.name().is_none() || live.name() != run.name())
        });
        own.append(&mut kept);
    }
    let run = match choose_run(own, |run| (run.run_id().to_string(), run.name()), asked) {
        Err(KeptError::NoRun(_)) => return Err(nothing_to_stop(&lookout.discovery())),
        chosen => chosen?,
    };
    requests.withdraw(run.id, &visitor.machine);
    for (id, file) in files.iter_mut().filter(|(id, _)| *id == run.id) {
        file.save(*id, &requests);
    }
    let outcome = match requests.requesters(run.id).len() {
        _ if !live.contains(&run.id) => Outcome::NobodyAnswers,
        0 => until_left(&run, &lookout, sink).await,
        others => {
            // Time to pass the withdrawal on.
            sleep(LISTEN_TIME).await;
            Outcome::StillWanted(others)
        }
    };
    visit.end().await;
    Ok((run, outcome))
}

/// Loads the requests for this machine's unfinished runs. Returns those runs, and the files with their ids.
fn kept_requests(requests: &RunRequests) -> (Vec<FoundRun>, Vec<(Hash, RequestFile)>) {
    let mut runs = Vec::new();
    let mut files = Vec::new();
    for run in kept_runs().iter().rev().filter(|run| !run.is_complete()) {
        let own: Vec<_> =
            RequestFile::all(run).filter_map(|file| Some((file.load(requests)?, file))).collect();
        runs.extend(own.first().map(|(id, _)| FoundRun { id: *id, ..as_found(run) }));
        files.extend(own);
    }
    (runs, files)
}

async fn until_left(run: &FoundRun, lookout: &Lookout, sink: &mut dyn EventSink) -> Outcome {
    let began = Instant::now();
    let mut notes = WaitReporter::default();
    while lookout.discovery().runs.iter().any(|live| live.id == run.id && live.is_unfinished()) {
        if began.elapsed() >= LEAVE_TIMEOUT {
            return Outcome::Unconfirmed;
        }
        notes.update(sink, Some(format!("stopping run {}", run.label())));
        sleep(TICK).await;
    }
    Outcome::Stopped
}

fn nothing_to_stop(around: &Discovery) -> JoinError {
    let others: Vec<_> =
        around.runs.iter().filter(|run| run.is_unfinished()).map(FoundRun::label).collect();
    if let Some(preparation) = around.preparing.first() {
        JoinError::NoRun(format!("{preparation}; until its run begins, Ctrl-C there ends it"))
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
