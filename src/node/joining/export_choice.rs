//! Which run `export` means: the one that it waited for, else the one that is being trained, else the newest.
//!
//! Rule: an earlier model never passes for a later one. Where the order is in doubt, the user chooses.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use ffp2p_net::{Config, RunRequests};
use ffp2p_proto::Hash;
use tokio::time::sleep;

use super::{discovery::FoundRun, network::defaults::on_any_port, search::search_open};
use crate::{
    events::{EventSink, notes::WaitReporter},
    node::{
        JoinError, NodeError,
        description::preparation::Preparation,
        lifecycle::{
            archive::{Entry, catalogue},
            follower::MISSING,
            lookout::{Lookout, TICK},
        },
        sharing::Visit,
    },
    store::{
        KeptRun,
        kept::{
            choice::is_meant,
            listing::{kept_runs, latest_kept},
            summary::Summary,
        },
    },
    text::duration,
};

/// A run that is out of sight for this long is looked for in archives and on disk, again and again.
const LOST: Duration = Duration::from_secs(5);

/// Where a run's model is.
#[derive(Debug)]
pub(crate) enum Place {
    Live(Box<FoundRun>),
    Kept(Box<KeptRun>),
    Archived(Entry),
}

/// How long ago a run began. Its members' timers and its starter's clock may disagree.
#[derive(Clone, Copy, Debug)]
struct Age {
    least: Duration,
    most: Duration,
    measured: Instant,
}

impl Age {
    fn between(one: Duration, other: Duration) -> Self {
        Self { least: one.min(other), most: one.max(other), measured: Instant::now() }
    }
}

#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) place: Place,
    id: Hash,
    summary: Summary,
    age: Age,
}

impl Candidate {
    fn from_live(run: FoundRun, requests: &RunRequests) -> Self {
        let by_timer = run.ages.oldest;
        let by_clock =
            requests.last_asked(run.id).map_or(by_timer, |at| at.elapsed().unwrap_or_default());
        let age = Age::between(by_timer, by_clock);
        Self {
            id: run.run_id(),
            summary: run.summary.clone(),
            age,
            place: Place::Live(Box::new(run)),
        }
    }

    fn from_kept(run: KeptRun) -> Self {
        let age = run.last_opened().elapsed().unwrap_or_default();
        let age = Age::between(age, age);
        Self { id: run.id(), summary: Summary::of(&run), age, place: Place::Kept(Box::new(run)) }
    }

    fn from_entry(entry: Entry) -> Self {
        let age = Duration::from_secs(entry.age_seconds);
        let age = Age::between(age, age);
        Self { id: entry.run, summary: entry.summary.clone(), age, place: Place::Archived(entry) }
    }

    fn is_training(&self) -> bool {
        matches!(&self.place, Place::Live(run) if run.is_unfinished())
    }

    /// Its name, id and age.
    pub(crate) fn in_words(&self) -> String {
        let id = self.id.short();
        let label =
            self.summary.name.as_ref().map_or_else(|| id.clone(), |name| format!("{name} ({id})"));
        let age = self.age.most.saturating_add(self.age.measured.elapsed());
        format!("{label}, started {} ago", duration(age.as_secs_f64()))
    }
}

/// The newest, unless another may be as new or is still being trained. Of two places for one run, the first counts.
fn newest(mut all: Vec<Candidate>) -> Result<Option<Candidate>, JoinError> {
    let mut seen = BTreeSet::new();
    all.retain(|run| seen.insert(run.id));
    all.sort_by_key(|run| run.age.least);
    let Some((first, others)) = all.split_first() else { return Ok(None) };
    if others.iter().any(|other| other.is_training() || other.age.least <= first.age.most) {
        let line = |run: &Candidate| {
            format!("\n{}{}", run.in_words(), if run.is_training() { ", unfinished" } else { "" })
        };
        let list: String = all.iter().map(line).collect();
        return Err(JoinError::Several(format!(
            "there are several runs; choose one with --run:{list}"
        )));
    }
    Ok(all.into_iter().next())
}

/// What the user has asked of `export`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Query<'a> {
    pub(crate) asked: Option<&'a str>,
    pub(crate) waits: bool,
    /// Whether a run on this disk counts too.
    pub(crate) takes_kept: bool,
}

/// The network as `export` sees it.
#[derive(Debug)]
pub(crate) struct Sources<'a> {
    query: Query<'a>,
    visit: Visit,
    lookout: Lookout,
    requests: RunRequests,
    began: Instant,
}

impl<'a> Sources<'a> {
    pub(crate) async fn open(network: &Config, query: Query<'a>) -> Result<Self, JoinError> {
        let visit = Visit::start(&on_any_port(network), None).await.map_err(NodeError::from)?;
        let requests = RunRequests::default();
        visit.net().share_requests(requests.clone());
        let lookout = Lookout::start(visit.net(), None, network.secret.is_some());
        Ok(Self { query, visit, lookout, requests, began: Instant::now() })
    }

    pub(crate) fn visit(&self) -> &Visit {
        &self.visit
    }

    pub(crate) async fn close(self) {
        self.visit.end().await;
    }

    /// Fails with [`JoinError::NoRun`] if no peer has a run that is meant.
    pub(crate) async fn choose(
        &self,
        network: &Config,
        sink: &mut dyn EventSink,
    ) -> Result<Candidate, JoinError> {
        let asked = self.query.asked;
        let surveyed = search_open(network).await;
        let mut around = self.lookout.discovery();
        let failure = surveyed.map(|surveyed| around.add(surveyed)).err();
        let mut around = around.for_choice(asked);
        match around.awaited(asked)? {
            Some(awaited) if self.query.waits => return self.wait_for(awaited, sink).await,
            Some(awaited) => return Err(JoinError::Preparing(awaited.to_string())),
            None => around.prefer_own(network, asked),
        }
        let failure = failure.unwrap_or_else(|| around.no_run(asked));
        let mut all = self.live(around.runs);
        if !all.iter().any(Candidate::is_training) {
            let archived = self.archived().await;
            if all.is_empty() && archived.is_empty() {
                return Err(failure);
            }
            all.extend(self.with_kept(archived));
        }
        newest(all)?.ok_or(failure)
    }

    fn is_meant(&self, run: &Candidate) -> bool {
        is_meant(&run.id.to_string(), run.summary.name.as_deref(), self.query.asked)
    }

    fn live(&self, runs: Vec<FoundRun>) -> Vec<Candidate> {
        let all = runs.into_iter().map(|run| Candidate::from_live(run, &self.requests));
        all.filter(|run| self.is_meant(run)).collect()
    }

    async fn archived(&self) -> Vec<Candidate> {
        let all = catalogue(&self.visit).await.into_iter().map(Candidate::from_entry);
        all.filter(|run| self.is_meant(run)).collect()
    }

    /// Adds the latest run on this disk. If that is complete, no peer's copy of it is needed.
    fn with_kept(&self, mut archived: Vec<Candidate>) -> Vec<Candidate> {
        if self.query.takes_kept
            && let Ok(Some(kept)) = latest_kept(kept_runs(), self.query.asked)
        {
            let at = if kept.is_complete() { 0 } else { archived.len() };
            archived.insert(at, Candidate::from_kept(kept));
        }
        archived
    }

    /// The run that the machine of this announcement goes on to start.
    async fn wait_for(
        &self,
        awaited: &Preparation,
        sink: &mut dyn EventSink,
    ) -> Result<Candidate, JoinError> {
        let mut notes = WaitReporter::default();
        let mut last_news = Instant::now();
        let mut is_lost = false;
        loop {
            notes.update(
                sink,
                Some(if is_lost {
                    MISSING.to_owned()
                } else {
                    format!("{awaited}; waiting for it")
                }),
            );
            sleep(TICK).await;
            let mut around = self.lookout.discovery();
            if around.preparing.iter().any(|preparation| preparation.machine == awaited.machine) {
                last_news = Instant::now();
                is_lost = false;
                continue;
            }
            let waited = self.began.elapsed();
            // By its name, the run is known even if its machine has left.
            let is_awaited = |summary: &Summary| match (&awaited.name, &awaited.machine) {
                (Some(_), _) => summary.name == awaited.name,
                (None, machine) => machine.as_deref().is_none_or(|name| summary.has_machine(name)),
            };
            around.runs.retain(|run| !run.is_demonstration() && run.ages.newest < waited);
            let mut all = self.live(around.runs);
            if last_news.elapsed() >= LOST {
                last_news = Instant::now();
                is_lost = true;
                all.extend(self.finished().await.filter(|run| run.age.most < waited));
            }
            all.retain(|run| is_awaited(&run.summary));
            if let Some(run) = newest(all)? {
                return Ok(run);
            }
        }
    }

    async fn finished(&self) -> impl Iterator<Item = Candidate> + use<> {
        let all = self.with_kept(self.archived().await).into_iter();
        all.filter(|run| !matches!(&run.place, Place::Kept(kept) if !kept.is_complete()))
    }

    /// Returns if the machines of a run have completed it and moved on, as while this one was asleep.
    pub(crate) async fn until_finished_elsewhere(&self, id: Hash) -> Candidate {
        loop {
            sleep(LOST).await;
            if self.lookout.discovery().runs.iter().all(|run| run.run_id() != id)
                && let Some(run) = self.finished().await.find(|run| run.id == id)
            {
                return run;
            }
        }
    }

    /// Returns when somebody asks for a real run, to which the demonstrations will give way.
    pub(crate) async fn until_real_run(&self) {
        let is_real = |run: &FoundRun| run.takes_helpers() && !run.is_demonstration();
        loop {
            sleep(TICK).await;
            let around = self.lookout.discovery();
            if !around.preparing.is_empty() || around.runs.iter().any(is_real) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::joining::discovery::MemberAges;

    /// Each run is its least age, its greatest, and its progress. Returns the number of the chosen one.
    fn chosen(runs: &[(u64, u64, u16)]) -> Option<u8> {
        let candidate = |(&(least, most, permille), number): (&(u64, u64, u16), u8)| {
            let id = Hash([number; 32]);
            let progress = ffp2p_net::Progress { permille, ..Default::default() };
            let about = Some(ffp2p_net::About {
                node: "pc".into(),
                run: None,
                age_seconds: 0,
                progress,
                data: None,
            });
            let spec = Err(String::new());
            let run = FoundRun {
                is_locked: false,
                id,
                spec,
                about,
                summary: Summary::default(),
                ages: MemberAges::default(),
            };
            let age = Age::between(Duration::from_secs(least), Duration::from_secs(most));
            Candidate { place: Place::Live(Box::new(run)), id, summary: Summary::default(), age }
        };
        Some(newest(runs.iter().zip(0..).map(candidate).collect()).ok()??.id.0[0])
    }

    #[test]
    fn the_newest_run_is_taken_unless_that_is_in_doubt() {
        assert_eq!(chosen(&[(90, 91, 1000), (10, 11, 1000)]), Some(1));
        assert_eq!(chosen(&[(10, 11, 500), (90, 91, 1000)]), Some(0));
        assert_eq!(
            chosen(&[(90, 91, 500), (10, 11, 1000)]),
            None,
            "the older one is being trained"
        );
        assert_eq!(chosen(&[(90, 91, 1000), (10, 3600, 1000)]), None, "a clock is wrong");
    }
}
