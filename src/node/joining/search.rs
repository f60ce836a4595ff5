//! Finds the run that a user means, and waits for it if its first machine is still reading the data.
//!
//! Rule: a demonstration is meant only if there is nothing else.

use std::time::Duration;

use ffp2p_net::{Config, SurveyError};
use ffp2p_proto::phases::Lifecycle;

use super::discovery::{Discovery, FoundRun, LISTEN_TIME, survey};
use crate::{
    events::EventSink,
    node::{
        JoinError, NodeError,
        description::{aim, invitation::Invitation, preparation::Preparation},
        lifecycle::follower::Follower,
    },
    store::kept::{
        KeptError,
        choice::{choose_run, is_meant},
    },
    system::naming::run_name,
};

/// The wait for more runs after the first. It exceeds the longest delay before a peer dials.
const GRACE_PERIOD: Duration = Duration::from_millis(1_500);

/// For commands that fail without a run.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);

const NO_HOST: &str = "nobody is training: machines answer, but only such as wait for a run or for the host of an \
                       invitation; start that again";

impl Discovery {
    /// Leaves out demonstrations if somebody has asked for a run, and an unnamed preparation if a run is
    /// being trained, which it probably joins.
    fn asked_for(mut self) -> Self {
        if !self.preparing.is_empty() || !self.runs.iter().all(FoundRun::is_demonstration) {
            self.runs.retain(|run| !run.is_demonstration());
        }
        let is_training = self.runs.iter().any(FoundRun::is_unfinished);
        self.preparing.retain(|preparation| preparation.name.is_some() || !is_training);
        self
    }

    /// The preparation whose end decides which run is meant.
    pub(crate) fn awaited(&self, asked: Option<&str>) -> Result<Option<&Preparation>, JoinError> {
        if asked.is_some() {
            return Ok(self
                .preparing
                .iter()
                .find(|preparation| preparation.name.as_deref() == asked));
        }
        let training = self.runs.iter().filter(|run| run.is_unfinished()).map(FoundRun::label);
        let named = self.preparing.iter().filter_map(|preparation| preparation.name.clone());
        let all: Vec<String> = training.chain(named).collect();
        if self.preparing.is_empty() || all.len() < 2 {
            return Ok(self.preparing.first());
        }
        let text = format!("there are several runs; choose one with --run: {}", all.join(", "));
        Err(JoinError::Several(text))
    }

    /// The invitation that is meant. It comes before a run of its name, which is one of its trainings.
    pub(crate) fn invitation(&self, asked: Option<&str>) -> Result<Option<Invitation>, JoinError> {
        let is_other = |name: Option<String>| {
            self.invitations.iter().all(|invitation| Some(&invitation.name) != name.as_ref())
        };
        let runs = self.runs.iter().filter(|run| !run.is_demonstration()).map(FoundRun::name);
        if asked.is_none()
            && runs
                .chain(self.preparing.iter().map(|preparation| preparation.name.clone()))
                .any(is_other)
        {
            return Ok(None);
        }
        let names =
            |invitation: &Invitation| (invitation.id.to_string(), Some(invitation.name.clone()));
        match choose_run(self.invitations.clone(), names, asked) {
            Err(KeptError::NoRun(_)) => Ok(None),
            chosen => Ok(Some(chosen?)),
        }
    }

    /// Adds what only another search has found.
    pub(super) fn add(&mut self, mut other: Self) {
        other.runs.retain(|new| self.runs.iter().all(|known| known.id != new.id));
        self.runs.append(&mut other.runs);
        if self.preparing.is_empty() {
            self.preparing = other.preparing;
        }
    }

    /// The error if none of these runs is meant.
    pub(super) fn no_run(&self, asked: Option<&str>) -> JoinError {
        let known: Vec<String> = self.runs.iter().map(FoundRun::label).collect();
        JoinError::NoRun(match (self.invitations.first().filter(|_| known.is_empty()), asked) {
            (Some(invitation), _) => {
                format!("no run is trained here now; there is only {invitation}")
            }
            (None, Some(asked)) => format!("no run is {asked}; there are: {}", known.join(", ")),
            (None, None) => "no run was found".to_owned(),
        })
    }

    /// Leaves out the complete runs among those that are meant if another has work, and else all but the newest.
    pub(crate) fn prefer_work(&mut self, asked: Option<&str>) {
        let is_meant =
            |run: &FoundRun| is_meant(&run.run_id().to_string(), run.name().as_deref(), asked);
        let meant = self.runs.iter().filter(|run| is_meant(run));
        let best =
            meant.min_by_key(|run| (!run.is_unfinished(), run.ages.oldest)).map(|run| run.id);
        self.runs.retain(|run| !is_meant(run) || run.is_unfinished() || Some(run.id) == best);
    }

    /// If several hosts run `up` with equal settings, leaves only this host's run, unless another is named.
    pub(super) fn prefer_own(&mut self, network: &Config, asked: Option<&str>) {
        let name = Some(run_name(&network.machine));
        let own = self.runs.iter().find(|run| run.name() == name).map(FoundRun::run_id);
        self.runs.retain(|run| {
            let is_named = asked.is_some() && run.name().as_deref() == asked;
            Some(run.run_id()) != own || run.name() == name || is_named
        });
    }

    pub(crate) fn for_choice(self, asked: Option<&str>) -> Self {
        if asked.is_some() { self } else { self.asked_for() }
    }
}

/// A demonstration or a visitor is no reason to stop listening early: a real run may be just beginning.
async fn search(network: &Config) -> Result<Discovery, SurveyError> {
    let discovery = survey(network, SEARCH_TIMEOUT, GRACE_PERIOD).await?;
    let is_all_demonstration = discovery.runs.iter().all(FoundRun::is_demonstration);
    let is_empty = discovery.runs.is_empty() && !discovery.has_visitors;
    if is_empty || !discovery.preparing.is_empty() || !is_all_demonstration {
        return Ok(discovery);
    }
    survey(network, LISTEN_TIME, LISTEN_TIME).await
}

/// Finds the requested run, or the only one, and points `network` at it.
pub(crate) async fn find_run(
    network: &mut Config,
    asked: Option<&str>,
) -> Result<FoundRun, JoinError> {
    let discovery = search_open(network).await?.for_choice(asked);
    match discovery.awaited(asked)? {
        Some(awaited) => Err(JoinError::Preparing(awaited.to_string())),
        None => choose(network, discovery, asked),
    }
}

/// As [`find_run`], but waits for a run that is being prepared.
pub(crate) async fn await_run(
    network: &mut Config,
    asked: Option<&str>,
    sink: &mut dyn EventSink,
) -> Result<FoundRun, JoinError> {
    let discovery = search_open(network).await?.for_choice(asked);
    let Some(awaited) = discovery.awaited(asked)? else { return choose(network, discovery, asked) };
    let mut follower = Follower::new(Lifecycle::for_one_run, asked, None);
    follower.expect(awaited);
    let run = follower.next_run(network, sink).await?;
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

/// As [`find_run`], but an invitation and a run in preparation count too.
pub(crate) async fn find_joinable(
    network: &mut Config,
    asked: Option<&str>,
) -> Result<Joinable, JoinError> {
    let discovery = search_open(network).await?;
    if let Some(invitation) = discovery.invitation(asked)? {
        return Ok(Joinable::Invitation(invitation));
    }
    let discovery = discovery.for_choice(asked);
    match discovery.awaited(asked)? {
        Some(awaited) => Ok(Joinable::Preparation(awaited.clone())),
        None => choose(network, discovery, asked).map(|run| Joinable::Run(Box::new(run))),
    }
}

pub(super) async fn search_open(network: &Config) -> Result<Discovery, JoinError> {
    match search(network).await {
        Ok(discovery)
            if discovery.runs.len() + discovery.preparing.len() + discovery.invitations.len()
                == 0 =>
        {
            Err(match discovery.locked.is_empty() {
                true => JoinError::NoRun(NO_HOST.to_owned()),
                false => JoinError::locked(network, &discovery.locked),
            })
        }
        Ok(discovery) => Ok(discovery),
        Err(SurveyError::Start(error)) => Err(NodeError::from(error).into()),
        Err(error) => Err(JoinError::NoRun(format!(
            "{error}\nstart a node with `ffp2p join`, or name one with --peer HOST:PORT"
        ))),
    }
}

fn choose(
    network: &mut Config,
    mut discovery: Discovery,
    asked: Option<&str>,
) -> Result<FoundRun, JoinError> {
    if discovery.runs.is_empty() {
        return Err(discovery.no_run(asked));
    }
    discovery.prefer_own(network, asked);
    discovery.prefer_work(asked);
    let run = choose_run(discovery.runs, |run| (run.run_id().to_string(), run.name()), asked)?;
    aim(network, run.id);
    Ok(run)
}
