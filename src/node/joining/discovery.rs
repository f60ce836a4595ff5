//! Finds the runs on this host and LAN.
//!
//! Rule: peers are untrusted. A spec is accepted only if it hashes to the run's id.

use std::time::Duration;

use ffp2p_net::{About, AboutData, SurveyError};
use ffp2p_proto::{Hash, Role};
use futures::future::join_all;

use super::observer::Observer;
use crate::{
    data::{PRIVATE, kind_of},
    events::{reports::Report, speed},
    model::eval_event,
    node::{
        JoinError, MAX_MACHINES, NodeError,
        description::{
            self,
            invitation::{Invitation, is_invitation},
            preparation::Preparation,
        },
    },
    spec::{Setting, Spec, typed_settings},
    store::kept::summary::Summary,
};

/// For commands that can continue without a run.
pub(super) const LISTEN_TIME: Duration = Duration::from_secs(3);

const MAX_DETAILED: usize = 16;

/// The wait for the other machines of a run, after the first has answered.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(700);

/// A run as its peers describe it.
#[derive(Debug)]
pub struct FoundRun {
    /// Whether it was found with a secret.
    pub(crate) is_locked: bool,
    /// Its id on the network; unverified if `spec` is an error.
    pub(crate) id: Hash,
    /// Its spec, or why it cannot be used.
    pub(crate) spec: Result<Spec, String>,
    pub(crate) about: Option<About>,
    pub(crate) summary: Summary,
}

#[derive(Debug, Default)]
pub(crate) struct Discovery {
    pub(crate) runs: Vec<FoundRun>,
    /// Addresses of nodes whose secret this machine lacks.
    pub(crate) locked: Vec<String>,
    /// Runs that are about to start.
    pub(crate) preparing: Vec<Preparation>,
    pub(crate) invitations: Vec<Invitation>,
}

/// Searches for `wait`, but only for `further` after the first run is found.
pub(super) async fn survey(
    network: &ffp2p_net::Config,
    wait: Duration,
    further: Duration,
) -> Result<Discovery, SurveyError> {
    let mut found = ffp2p_net::survey(network.clone(), wait, further).await?;
    let invitations = found.runs.iter().filter_map(Invitation::of).collect();
    found.runs.retain(|announced| !is_invitation(announced.run));
    let mut preparing: Vec<Preparation> = Vec::new();
    found.runs.retain(|announced| {
        let Some(new) = Preparation::of(
            announced.run,
            announced.peer,
            &announced.spec,
            announced.about.as_ref(),
        ) else {
            return true;
        };
        let is_helper = announced.spec.is_empty();
        // Machines that type the same command prepare the same run.
        if !is_helper && preparing.iter().all(|old| old.name != new.name) {
            preparing.push(new);
        }
        false
    });
    preparing.retain(|new| {
        let mut names =
            found.runs.iter().filter_map(|announced| announced.about.as_ref()?.run.as_ref());
        names.all(|name| Some(name) != new.name.as_ref())
    });
    let run = |found: ffp2p_net::Found| {
        let spec = Spec::from_canonical(&found.spec).map_err(|error| error.to_string());
        let spec = spec.and_then(|spec| match description::is_id_of(found.run, &spec) {
            true => Ok(spec),
            false => Err(format!("peer {} gave a spec of another run", found.peer)),
        });
        let mut summary = Summary::default();
        if let Some(about) = &found.about {
            summary.name.clone_from(&about.run);
            summary.add_machine(&about.node);
        }
        FoundRun {
            id: found.run,
            spec,
            about: found.about,
            summary,
            is_locked: network.secret.is_some(),
        }
    };
    let runs = found.runs.into_iter().map(run).collect();
    Ok(Discovery { runs, locked: found.locked, preparing, invitations })
}

/// Listens for a few seconds. Finding no run is not an error.
pub(crate) async fn discover_runs(network: &ffp2p_net::Config) -> Result<Discovery, JoinError> {
    match survey(network, LISTEN_TIME, LISTEN_TIME).await {
        Err(SurveyError::Start(error)) => Err(NodeError::from(error).into()),
        found => Ok(found.unwrap_or_default()),
    }
}

/// Joins each run briefly, because only members learn its accuracy and its machines.
pub(crate) async fn add_details(runs: &mut [FoundRun], network: &ffp2p_net::Config) {
    let asked = runs.iter_mut().take(MAX_DETAILED).map(|run| run.observe(network.clone()));
    for error in join_all(asked).await.into_iter().filter_map(Result::err) {
        tracing::debug!(%error, "a run is listed without its accuracy");
    }
}

pub(crate) fn join_flags(settings: &[Setting]) -> String {
    let flags: Vec<_> = settings.iter().map(Setting::to_string).collect();
    flags.join(" ")
}

impl FoundRun {
    /// Completes the summary as an onlooker of the run.
    async fn observe(&mut self, mut network: ffp2p_net::Config) -> Result<(), JoinError> {
        description::aim(&mut network, self.id);
        let spec = self.spec()?.clone();
        let mut observer = Observer::join(&spec, Role::Onlooker, network).await?;
        let mut until = LISTEN_TIME;
        while observer.elapsed() < until {
            observer.step().await?;
            if !observer.descriptions().is_empty() {
                until = until.min(observer.elapsed() + HEARTBEAT_WAIT);
            }
        }
        for about in observer.descriptions().values().filter(|about| about.data.is_some()) {
            self.summary.add_machine(&about.node);
        }
        if let Some(score) = observer.snapshot().scores.last() {
            self.summary.apply(&eval_event(&spec, score));
        }
        observer.leave().await;
        Ok(())
    }

    /// The id that its stores and its model have.
    #[must_use]
    pub fn run_id(&self) -> Hash {
        self.spec.as_ref().map_or(self.id, Spec::run_id)
    }

    /// Its name, if it has one.
    #[must_use]
    pub fn name(&self) -> Option<String> {
        self.summary.name.clone()
    }

    /// Its settings.
    ///
    /// # Errors
    /// If this version cannot use them.
    pub fn spec(&self) -> Result<&Spec, JoinError> {
        let failed = |why: &String| JoinError::Peer(format!("run {}: {why}", self.id.short()));
        self.spec.as_ref().map_err(failed)
    }

    fn data(&self) -> Option<&AboutData> {
        self.about.as_ref()?.data.as_ref()
    }

    pub(crate) fn is_demonstration(&self) -> bool {
        description::is_demonstration(self.about.as_ref())
    }

    /// Whether it is still being trained.
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        self.about.as_ref().is_some_and(|about| about.progress.permille < 1000)
    }

    /// Whether the run has room and needs no private data.
    pub(crate) fn is_joinable(&self) -> bool {
        !self.is_full() && self.spec.as_ref().is_ok_and(|spec| !spec.data.starts_with(PRIVATE))
    }

    pub(crate) fn needs_help(&self) -> bool {
        let is_trainable = self.spec.as_ref().is_ok_and(Spec::is_trainable_here);
        self.is_unfinished() && self.is_joinable() && is_trainable
    }

    /// The likely values of its `--test-share`, from its numbers of samples.
    pub(crate) fn test_shares(&self) -> Vec<f64> {
        let samples = self.data().and_then(|data| data.samples);
        let Some((train, test)) = samples else { return Vec::new() };
        let share = f64::from(test) / (f64::from(train) + f64::from(test));
        let mut shares = [20.0, 100.0].map(|parts| (share * parts).round() / parts).to_vec();
        shares.dedup();
        shares
    }

    pub(crate) fn is_full(&self) -> bool {
        usize::from(self.workers()) >= MAX_MACHINES
    }

    /// The number of machines that train it.
    #[must_use]
    pub fn workers(&self) -> u16 {
        self.about.as_ref().map_or(0, |about| about.progress.workers)
    }

    /// Its name, if it has one, and the first digits of its id.
    pub(crate) fn label(&self) -> String {
        let id = self.id.short();
        self.name().map_or_else(|| id.to_string(), |name| format!("{name} ({id})"))
    }

    /// The line that `ffp2p runs` prints.
    #[must_use]
    pub fn in_words(&self) -> String {
        let spec = match &self.spec {
            Ok(spec) => spec,
            Err(why) => return format!("{}  {why}", self.label()),
        };
        let data =
            self.data().map_or_else(|| kind_of(&spec.data).to_owned(), description::in_words);
        let mut text = format!("{}  {data}; layers {}", self.label(), &spec.network.layers);
        text += &format!("; {}", self.summary.in_words(spec));
        if let Some(about) = &self.about {
            let progress = about.progress;
            let peers = match progress.workers {
                1 => "1 peer".to_owned(),
                workers => format!("{workers} peers"),
            };
            let state = match progress.permille {
                1000.. => "complete".to_owned(),
                permille if progress.millisteps == 0 => format!("{} % done", permille / 10),
                permille => {
                    let speed = speed(progress.millisteps as f64 / 1e3);
                    format!("{} % done, {speed}", permille / 10)
                }
            };
            let access = if self.is_locked { "locked, with your secret" } else { "open" };
            text.push_str(&format!("; {state}, {peers}; {access}"));
        }
        if !spec.is_trainable_here() {
            text.push_str("; this machine rounds differently, and can only keep copies");
        }
        text
    }

    /// The flags that differ from their defaults.
    pub(crate) fn flags(&self) -> String {
        let Ok(spec) = &self.spec else { return String::new() };
        join_flags(&typed_settings(spec, self.data().map(|data| data.classes as usize)))
    }

    pub(crate) fn as_json(&self) -> String {
        let spec = self.spec.as_ref().ok();
        let progress = self.about.as_ref().map(|about| about.progress);
        let data = self.data();
        let samples = data.and_then(|data| data.samples);
        let report = Report::Run {
            run: self.run_id().to_string(),
            data: spec.map(|spec| spec.data.clone()),
            form: data.map(|data| data.form.clone()),
            train: samples.map(|(train, _)| train),
            test: samples.map(|(_, test)| test),
            layers: spec.map(|spec| spec.network.layers.clone()),
            steps: spec.map(|spec| spec.network.steps),
            done: progress.map(|progress| f64::from(progress.permille) / 1e3),
            steps_per_second: progress.map(|progress| progress.millisteps as f64 / 1e3),
            peers: progress.map(|progress| progress.workers),
            locked: self.is_locked,
            trainable: spec.map(Spec::is_trainable_here),
            problem: self.spec.as_ref().err().cloned(),
            facts: self.summary.facts(spec),
        };
        report.to_json()
    }
}

pub(crate) fn locked_as_json(at: &str) -> String {
    Report::Locked { run: (), at: at.to_owned(), locked: true }.to_json()
}

pub(crate) fn preparation_as_json(preparation: Preparation) -> String {
    let Preparation { name, machine, activity, .. } = preparation;
    Report::Preparing { name, machine, activity }.to_json()
}

pub(crate) fn invitation_as_json(invitation: Invitation) -> String {
    let Invitation { id, name, host_name, .. } = invitation;
    Report::Invitation { id: id.to_string(), name, machine: host_name }.to_json()
}
