//! Finds the run that a user means, and waits for it if its first machine is still reading the data.

use std::time::{Duration, Instant};

use ffp2p_net::{Config, Report};
use ffp2p_proto::phases::Lifecycle;
use tokio::time::sleep;

use super::{
    candidates::{Candidate, Candidates},
    discovery::{Discovery, FoundRun, LISTEN_TIME},
};
use crate::{
    data::listed_names,
    env::Env,
    events::EventSink,
    node::{
        JoinError,
        description::{Invitation, aim, preparation::Preparation},
        lifecycle::{
            follower::Follower,
            lookout::{Lookout, TICK},
        },
    },
    store::kept::{KeptError, choice::choose_run},
};

/// The wait for more runs after the first. It exceeds the longest delay before a peer dials.
const GRACE_PERIOD: Duration = Duration::from_millis(1_500);

/// The search time of commands that fail without a run.
pub(crate) const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);

const NO_HOST: &str = "nobody is training: machines answer, but only such as wait for a run or for the host of an \
                       invitation; start that again";

impl Discovery {
    /// The invitation that is meant. It comes before a run of its name, which is one of its trainings.
    pub(crate) fn invitation(&self, asked: Option<&str>) -> Result<Option<Invitation>, JoinError> {
        let runs = self.runs.iter().filter(|run| !run.is_demonstration()).map(FoundRun::name);
        let has_other_job = runs
            .chain(self.preparing.iter().map(|preparation| preparation.name.clone()))
            .any(|name| {
                self.invitations.iter().all(|invitation| Some(&invitation.name) != name.as_ref())
            });
        if asked.is_none() && has_other_job {
            return Ok(None);
        }

        match choose_run(
            self.invitations.clone(),
            |invitation: &Invitation| (invitation.id.to_string(), Some(invitation.name.clone())),
            asked,
        ) {
            Err(KeptError::NoRun(_)) => Ok(None),
            chosen => Ok(Some(chosen?)),
        }
    }

    /// Names the helpers that wait for a run.
    pub(crate) fn idle_in_words(&self) -> Option<String> {
        let verb = if self.idle.len() == 1 { "is idle, and waits" } else { "are idle, and wait" };
        (!self.idle.is_empty()).then(|| format!("{} {verb} for a run", listed_names(&self.idle)))
    }

    /// Whether the search found nothing, although a machine is there that may have a run.
    pub(crate) fn awaits_a_peer(&self) -> bool {
        self.is_empty()
            && !self.has_visitors
            && (self.has_met_a_run || self.report.as_ref().is_some_and(Report::awaits_a_peer))
    }

    /// Whether the search found nothing but machines of another room.
    fn is_locked_out(&self) -> bool {
        self.is_empty() && !self.locked.is_empty()
    }

    /// The error if none of these runs is meant.
    pub(crate) fn no_run(&self, network: &Config, asked: Option<&str>) -> JoinError {
        if self.is_locked_out() {
            return JoinError::locked(network, &self.locked);
        }

        let known: Vec<String> = self.runs.iter().map(FoundRun::label).collect();
        let mismatch = self.mismatch.iter().map(|note| format!("\n{note}")).collect::<String>();
        JoinError::NoRun(
            if let Some(asked) = asked
                && !known.is_empty()
            {
                format!("no run is {asked}; there are: {}{mismatch}", known.join(", "))
            } else if let Some(invitation) = self.invitations.first() {
                format!("no run is trained here now; there is only {invitation}")
            } else if let Some(idle) = self.idle_in_words() {
                format!("nobody is training: {idle}{mismatch}")
            } else if self.has_visitors {
                NO_HOST.to_owned()
            } else if let Some(report) = &self.report
                && self.is_empty()
            {
                format!(
                    "{report}\nstart a node with `ffp2p join`, or name one with --peer HOST:PORT"
                )
            } else {
                "no run was found".to_owned()
            },
        )
    }

    /// What a machine would join. It takes a complete run only if no other has work.
    pub(crate) fn joinable(
        &self,
        env: &Env,
        network: &Config,
        asked: Option<&str>,
    ) -> Result<Option<Joinable>, JoinError> {
        let mut all = Candidates::live(env, network, self);
        all.narrow(asked);
        all.retain(|run| !run.facts.requests.is_stopped());
        if all.iter().any(|run| run.is_working() && !run.facts.is_demonstration) {
            all.retain(Candidate::is_working);
            if asked.is_none() {
                all.drop_queued();
            }
        }

        let Some(Candidate { live, preparation, .. }) = all.select(asked)? else { return Ok(None) };
        Ok(live.map(|run| Joinable::Run(Box::new(run))).or(preparation.map(Joinable::Preparation)))
    }
}

/// Listens for a few seconds. Finding no run is not an error.
pub(crate) async fn discover_runs(env: &Env, network: &Config) -> Result<Discovery, JoinError> {
    let lookout = Lookout::open(env, network).await?;
    let around = lookout.listen(LISTEN_TIME, LISTEN_TIME).await;
    lookout.close().await;
    Ok(around)
}

/// A demonstration or a visitor is no reason to stop listening early: a real run may be just beginning.
pub(crate) async fn search(lookout: &Lookout) -> Discovery {
    let discovery = lookout.listen(SEARCH_TIMEOUT, GRACE_PERIOD).await;
    let is_all_demonstration = discovery.runs.iter().all(FoundRun::is_demonstration);
    let is_empty = discovery.runs.is_empty() && !discovery.has_visitors;
    if is_empty || !discovery.preparing.is_empty() || !is_all_demonstration {
        return discovery;
    }
    lookout.listen(LISTEN_TIME, LISTEN_TIME).await
}

/// A run that is asked for by name gets the whole search time, because other machines may answer long before its own.
async fn search_for(
    env: &Env,
    network: &Config,
    asked: Option<&str>,
    is_missing: impl Fn(&Discovery) -> bool,
) -> Result<Discovery, JoinError> {
    let began = Instant::now();
    let lookout = Lookout::open(env, network).await?;
    let mut around = search(&lookout).await;
    while asked.is_some()
        && !around.is_locked_out()
        && is_missing(&around)
        && began.elapsed() < SEARCH_TIMEOUT
    {
        sleep(TICK).await;
        around = Discovery { locked: around.locked, report: around.report, ..lookout.discovery() };
    }
    lookout.close().await;
    Ok(around)
}

/// Finds the run that is meant, waits for it if it is being prepared, and points `network` at it.
pub(crate) async fn await_run(
    env: &Env,
    network: &mut Config,
    asked: Option<&str>,
    sink: &mut dyn EventSink,
) -> Result<FoundRun, JoinError> {
    let around = search_for(env, network, asked, |around| {
        matches!(around.joinable(env, network, asked), Ok(None))
    })
    .await?;
    let run = match around.joinable(env, network, asked)? {
        Some(Joinable::Run(run)) => *run,
        Some(Joinable::Preparation(awaited)) => {
            let mut follower = Follower::new(env, Lifecycle::for_one_run, asked, None);
            follower.expect(&awaited);
            follower.next_run(network, sink).await?
        }
        Some(Joinable::Invitation(_)) | None => return Err(around.no_run(network, asked)),
    };
    aim(network, run.id);
    Ok(run)
}

/// What a machine can join.
#[derive(Debug)]
pub(crate) enum Joinable {
    Run(Box<FoundRun>),
    Preparation(Preparation),
    Invitation(Invitation),
}

/// Finds the invitation, run or preparation that is meant.
pub(crate) async fn find_joinable(
    env: &Env,
    network: &Config,
    asked: Option<&str>,
) -> Result<Joinable, JoinError> {
    let find = |around: &Discovery| match around.invitation(asked)? {
        Some(invitation) => Ok(Some(Joinable::Invitation(invitation))),
        None => around.joinable(env, network, asked),
    };
    let around = search_for(env, network, asked, |around| matches!(find(around), Ok(None))).await?;
    find(&around)?.ok_or_else(|| around.no_run(network, asked))
}
