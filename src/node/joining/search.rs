//! Finds the run that a user means, and waits for it if its first machine is still reading the data.
//!
//! Rule: a demonstration is meant only if there is nothing else.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_net::{Config, SurveyError};

use super::{
    discovery::{Discovery, FoundRun, LISTEN_TIME, discover_runs, survey},
    network::defaults::on_any_port,
};
use crate::{
    events::{EventSink, notes::note},
    node::{
        JoinError, NodeError,
        description::{aim, invitation::Invitation, preparation::Preparation},
        features::help,
        wait_for_end,
    },
    store::kept::{KeptError, choice::choose_run},
    system::{naming::run_name, pool::Pool},
};

/// The wait for more runs after the first. It exceeds the longest delay before a peer dials.
const GRACE_PERIOD: Duration = Duration::from_millis(1_500);

/// For commands that fail without a run.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);

/// The longest wait for announced runs. One core computes the features of the largest set sooner.
const MAX_WAIT: Duration = Duration::from_secs(24 * 3600);

/// The pause between searches while a demonstration is being followed.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

const NO_HOST: &str =
    "machines of an invitation answer, but not its host; ask for a new invitation";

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
    fn awaited(&self, asked: Option<&str>) -> Result<Option<&Preparation>, JoinError> {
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

    fn for_choice(self, asked: Option<&str>) -> Self {
        if asked.is_some() { self } else { self.asked_for() }
    }
}

/// Waits for the run that `discovery` announces, if any, and returns what is there afterwards. With a `pool`, this
/// machine helps with the run's features meanwhile.
pub(crate) async fn await_preparations(
    network: &Config,
    mut discovery: Discovery,
    asked: Option<&str>,
    pool: Option<&Arc<Pool>>,
    sink: &mut dyn EventSink,
) -> Result<Discovery, JoinError> {
    let began = Instant::now();
    let mut last_note = None;
    loop {
        discovery = discovery.for_choice(asked);
        let left = MAX_WAIT.checked_sub(began.elapsed());
        let (Some(awaited), Some(left)) = (discovery.awaited(asked)?, left) else { break };
        let text = awaited.to_string();
        if last_note.as_ref() != Some(&text) {
            note(sink, format!("{text}; waiting for it"));
        }
        last_note = Some(text);
        match pool.filter(|_| awaited.shares_photos()) {
            Some(pool) => help_until_end(network, awaited, pool, sink).await?,
            None => wait_for_end(network, awaited, left).await.map_err(NodeError::from)?,
        }
        discovery = search(network).await.unwrap_or_default();
    }
    if last_note.is_some() && discovery.runs.iter().all(FoundRun::is_demonstration) {
        note(sink, "that machine has stopped before its run began");
    }
    Ok(discovery)
}

/// Helps with the features of a run in preparation, and returns when that run has started or was given up.
pub(crate) async fn help_until_end(
    network: &Config,
    preparation: &Preparation,
    pool: &Arc<Pool>,
    sink: &mut dyn EventSink,
) -> Result<(), JoinError> {
    let helping = tokio::time::timeout(MAX_WAIT, help(network, preparation, pool, sink));
    let (_, ended) = tokio::join!(helping, wait_for_end(network, preparation, MAX_WAIT));
    Ok(ended.map_err(NodeError::from)?)
}

/// A demonstration is no reason to stop listening early: a real run may be just beginning.
async fn search(network: &Config) -> Result<Discovery, SurveyError> {
    let discovery = survey(network, SEARCH_TIMEOUT, GRACE_PERIOD).await?;
    let is_all_demonstration = discovery.runs.iter().all(FoundRun::is_demonstration);
    if discovery.runs.is_empty() || !discovery.preparing.is_empty() || !is_all_demonstration {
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
    let discovery = search_open(network).await?;
    let discovery = await_preparations(network, discovery, asked, None, sink).await?;
    choose(network, discovery, asked)
}

/// What a machine can join.
#[derive(Debug)]
pub(crate) enum Joinable {
    Run(Box<FoundRun>),
    Invitation(Invitation),
}

/// As [`await_run`], but an invitation counts too.
pub(crate) async fn await_joinable(
    network: &mut Config,
    asked: Option<&str>,
    pool: Option<&Arc<Pool>>,
    sink: &mut dyn EventSink,
) -> Result<Joinable, JoinError> {
    let discovery = search_open(network).await?;
    if let Some(invitation) = discovery.invitation(asked)? {
        return Ok(Joinable::Invitation(invitation));
    }
    let discovery = await_preparations(network, discovery, asked, pool, sink).await?;
    choose(network, discovery, asked).map(|run| Joinable::Run(Box::new(run)))
}

/// Returns when somebody asks for a real run, to which the demonstrations will give way.
pub(crate) async fn until_real_run(network: &Config) {
    let network = on_any_port(network);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let discovery = discover_runs(&network).await.unwrap_or_default();
        let is_real = |run: &FoundRun| run.is_joinable() && !run.is_demonstration();
        if !discovery.preparing.is_empty() || discovery.runs.iter().any(is_real) {
            return;
        }
    }
}

async fn search_open(network: &Config) -> Result<Discovery, JoinError> {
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
    Discovery { mut runs, invitations, .. }: Discovery,
    asked: Option<&str>,
) -> Result<FoundRun, JoinError> {
    if let Some(invitation) = invitations.first().filter(|_| runs.is_empty()) {
        return Err(JoinError::NoRun(format!(
            "no run is trained here now; there is only {invitation}"
        )));
    }
    // If several hosts run `up` with equal settings, prefer this host's run unless another is named.
    let name = Some(run_name(&network.machine));
    let own = runs.iter().find(|run| run.name() == name).map(FoundRun::run_id);
    runs.retain(|run| {
        let is_named = asked.is_some() && run.name().as_deref() == asked;
        Some(run.run_id()) != own || run.name() == name || is_named
    });
    let run = choose_run(runs, |run| (run.run_id().to_string(), run.name()), asked)?;
    aim(network, run.id);
    Ok(run)
}
