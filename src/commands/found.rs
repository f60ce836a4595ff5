//! The runs that are trained on this LAN, as their peers describe them.
//!
//! Rule: a description is a stranger's. The spec counts only if it has the hash that is the run's id;
//! the rest is shown and decides nothing.

use std::time::Duration;

use ffp2p_net::{About, SurveyError};
use ffp2p_proto::{Hash, Role};
use futures::future::join_all;
use serde_json::json;

use super::{
    checks::choose,
    door::{Unlock, locked_error, unlock},
    error::CommandError,
    naming::run_name,
    observer::Observer,
    summary::Summary,
};
use crate::{
    about,
    data::{PRIVATE, kind_of},
    export::eval_event,
    node::{MAX_MACHINES, NodeError},
    spec::{Setting, Spec, typed_settings},
    view,
};

/// Time for further runs to show up, once the first was found: longer than a peer may wait before it dials.
const FURTHER: Duration = Duration::from_millis(1_500);

/// Time for which peers are searched by who needs one.
const SEARCH: Duration = Duration::from_secs(6);

/// Time for which runs are listened for by who needs none.
const LISTEN: Duration = Duration::from_secs(3);

/// Runs of a list that are asked for their accuracy and their machines.
const MAX_ASKED: usize = 16;

/// Time for the heartbeats of the other machines, after the first one of a run.
const HEARING: Duration = Duration::from_millis(700);

/// A run that is trained here.
#[derive(Debug)]
pub(super) struct FoundRun {
    /// Whether it was found with a secret.
    pub(super) is_locked: bool,
    /// Its id on the network, as a peer says.
    pub(super) id: Hash,
    /// Its spec, or why it cannot be used.
    pub(super) spec: Result<Spec, String>,
    /// The description by a peer.
    pub(super) about: Option<About>,
    pub(super) summary: Summary,
}

/// What is trained here.
#[derive(Debug, Default)]
pub(super) struct Around {
    pub(super) runs: Vec<FoundRun>,
    /// Where nodes are whose secret this machine does not have.
    pub(super) locked: Vec<String>,
}

/// Looks around for `wait`, and once the first run was found for at most `further`.
async fn look_around(
    network: &ffp2p_net::Config,
    wait: Duration,
    further: Duration,
) -> Result<Around, SurveyError> {
    let found = ffp2p_net::survey(network.clone(), wait, further).await?;
    let run = |found: ffp2p_net::Found| {
        let spec = Spec::from_canonical(&found.spec).map_err(|error| error.to_string());
        let spec = spec.and_then(|spec| match about::is_id_of(found.run, &spec) {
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
    Ok(Around { runs: found.runs.into_iter().map(run).collect(), locked: found.locked })
}

/// The runs that are heard of within a few seconds; none where nobody trains.
pub(super) async fn discover_runs(network: &ffp2p_net::Config) -> Result<Around, CommandError> {
    match look_around(network, LISTEN, LISTEN).await {
        Err(SurveyError::Start(error)) => Err(NodeError::from(error).into()),
        found => Ok(found.unwrap_or_default()),
    }
}

/// Adds accuracy and machines to runs that are to be listed. Only members of a run hear these.
pub(super) async fn look_closer(runs: &mut [FoundRun], network: &ffp2p_net::Config) {
    let asked = runs.iter_mut().take(MAX_ASKED).map(|run| run.observe(network.clone()));
    for error in join_all(asked).await.into_iter().filter_map(Result::err) {
        tracing::debug!(%error, "a run is listed without its accuracy");
    }
}

/// Finds a run on this host or LAN: the one that is asked for, or the only one. Asks for the secret of
/// one that is locked, and gives it to `network`, which then aims at the run.
pub(super) async fn find_run(
    network: &mut ffp2p_net::Config,
    asked: Option<&str>,
) -> Result<FoundRun, CommandError> {
    let mut around = look_around(network, SEARCH, FURTHER).await;
    if let Ok(Around { runs, locked }) = &around
        && runs.is_empty()
        && unlock(network, locked, "cancels")? == Unlock::Given
    {
        around = look_around(network, SEARCH, FURTHER).await;
    }
    match around {
        Ok(Around { runs, locked }) if runs.is_empty() => Err(locked_error(network, &locked)),
        Ok(Around { mut runs, .. }) => {
            // Of several `up` with the same settings this machine's is meant, unless another is named.
            let name = Some(run_name(&network.machine));
            let own = runs.iter().find(|run| run.name() == name).map(FoundRun::run_id);
            runs.retain(|run| {
                let is_named = asked.is_some() && run.name().as_deref() == asked;
                Some(run.run_id()) != own || run.name() == name || is_named
            });
            let run = choose(runs, |run| (run.run_id().to_string(), run.name()), asked)?;
            about::aim(network, run.id);
            Ok(run)
        }
        Err(SurveyError::Start(error)) => Err(NodeError::from(error).into()),
        Err(error) => Err(CommandError::NothingYet(format!(
            "{error}\nstart a node with `ffp2p join`, or name one with --peer HOST:PORT"
        ))),
    }
}

/// Settings as they are typed.
pub(super) fn in_flags(settings: &[Setting]) -> String {
    let flags: Vec<_> = settings.iter().map(Setting::to_string).collect();
    flags.join(" ")
}

impl FoundRun {
    /// Completes the summary as an onlooker of the run.
    async fn observe(&mut self, mut network: ffp2p_net::Config) -> Result<(), CommandError> {
        about::aim(&mut network, self.id);
        let spec = self.spec()?.clone();
        let mut observer = Observer::join(&spec, Role::Onlooker, network).await?;
        let mut until = LISTEN;
        while observer.elapsed() < until {
            observer.step().await?;
            if !observer.told().is_empty() {
                until = until.min(observer.elapsed() + HEARING);
            }
        }
        for about in observer.told().values().filter(|about| about.data.is_some()) {
            self.summary.add_machine(&about.node);
        }
        if let Some(score) = observer.snapshot().scores.last() {
            self.summary.take(&eval_event(&spec, score));
        }
        observer.leave().await;
        Ok(())
    }

    /// The id that its stores and its model have.
    fn run_id(&self) -> Hash {
        self.spec.as_ref().map_or(self.id, Spec::run_id)
    }

    /// The name that somebody gave it.
    pub(super) fn name(&self) -> Option<String> {
        self.summary.name.clone()
    }

    /// Its spec.
    ///
    /// # Errors
    /// If it cannot be used.
    pub(super) fn spec(&self) -> Result<&Spec, CommandError> {
        let failed = |why: &String| CommandError::Failed(format!("run {}: {why}", self.id.short()));
        self.spec.as_ref().map_err(failed)
    }

    /// Whether it goes on, and this machine can train it without data of its own.
    pub(super) fn needs_help(&self) -> bool {
        let is_fit = |it: &Spec| it.is_trainable_here() && !it.data.starts_with(PRIVATE);
        let goes_on = self.about.as_ref().is_some_and(|it| it.progress.permille < 1000);
        goes_on && !self.is_full() && self.spec.as_ref().is_ok_and(is_fit)
    }

    /// The likely values of its `--test-share`, from its numbers of samples.
    pub(super) fn test_shares(&self) -> Vec<f64> {
        let samples = self.about.as_ref().and_then(|about| about.data.as_ref()?.samples);
        let Some((train, test)) = samples else { return Vec::new() };
        let share = f64::from(test) / (f64::from(train) + f64::from(test));
        let mut shares = [20.0, 100.0].map(|parts| (share * parts).round() / parts).to_vec();
        shares.dedup();
        shares
    }

    pub(super) fn is_full(&self) -> bool {
        usize::from(self.workers()) >= MAX_MACHINES
    }

    /// Machines that train it.
    pub(super) fn workers(&self) -> u16 {
        self.about.as_ref().map_or(0, |about| about.progress.workers)
    }

    /// Its name, if it has one, and the first digits of its id.
    pub(super) fn called(&self) -> String {
        let id = self.id.short();
        self.name().map_or_else(|| id.to_string(), |name| format!("{name} ({id})"))
    }

    /// The run in a line: data, network, how far, how fast, peers.
    pub(super) fn in_words(&self) -> String {
        let spec = match &self.spec {
            Ok(spec) => spec,
            Err(why) => return format!("{}  {why}", self.called()),
        };
        let about = self.about.as_ref();
        let data = about.and_then(|about| about.data.as_ref());
        let data = data.map_or_else(|| kind_of(&spec.data).to_owned(), about::in_words);
        let mut text = format!("{}  {data}; layers {}", self.called(), &spec.network.layers);
        text += &format!("; {}", self.summary.in_words(spec));
        if let Some(about) = about {
            let progress = about.progress;
            let peers = match progress.workers {
                1 => "1 peer".to_owned(),
                workers => format!("{workers} peers"),
            };
            let far = match progress.permille {
                1000.. => "complete".to_owned(),
                permille if progress.millisteps == 0 => format!("{} % done", permille / 10),
                permille => {
                    let speed = view::speed(progress.millisteps as f64 / 1e3);
                    format!("{} % done, {speed}", permille / 10)
                }
            };
            let door = if self.is_locked { "locked, with your secret" } else { "open" };
            text.push_str(&format!("; {far}, {peers}; {door}"));
        }
        if !spec.is_trainable_here() {
            text.push_str("; this machine rounds differently, and can only keep copies");
        }
        text
    }

    /// The settings that give it, as flags; empty where all are at their defaults.
    pub(super) fn flags(&self) -> String {
        let Ok(spec) = &self.spec else { return String::new() };
        let classes = self.about.as_ref().and_then(|about| about.data.as_ref());
        in_flags(&typed_settings(spec, classes.map(|data| data.classes as usize)))
    }

    /// The same for scripts.
    pub(super) fn as_json(&self) -> String {
        let spec = self.spec.as_ref().ok();
        let progress = self.about.as_ref().map(|about| about.progress);
        let data = self.about.as_ref().and_then(|about| about.data.as_ref());
        let samples = data.and_then(|data| data.samples);
        let run = json!({
            "event": "run",
            "run": self.run_id().to_string(),
            "data": spec.map(|spec| &spec.data),
            "form": data.map(|data| &data.form),
            "train": samples.map(|(train, _)| train),
            "test": samples.map(|(_, test)| test),
            "layers": spec.map(|spec| &spec.network.layers),
            "steps": spec.map(|spec| spec.network.steps),
            "done": progress.map(|it| f64::from(it.permille) / 1e3),
            "steps_per_second": progress.map(|it| it.millisteps as f64 / 1e3),
            "peers": progress.map(|it| it.workers),
            "locked": self.is_locked,
            "trainable": spec.map(Spec::is_trainable_here),
            "problem": self.spec.as_ref().err(),
        });
        self.summary.added_to(run, spec)
    }
}

/// What is known of a locked run, for scripts.
pub(super) fn locked_as_json(at: &str) -> String {
    json!({ "event": "run", "run": null, "at": at, "locked": true }).to_string()
}
