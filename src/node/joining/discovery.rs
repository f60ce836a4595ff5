//! Finds the runs on this host and LAN.
//!
//! Rule: peers are untrusted. A spec is accepted only if it hashes to the run's id.

use std::time::Duration;

use ffp2p_net::{About, AboutData, Found};
use ffp2p_proto::{
    BlobRef, Hash, Role,
    seats::{Crowd, Seats},
};
use futures::future::join_all;

use super::observer::Observer;
use crate::{
    data::{PRIVATE, kind_of},
    env::Env,
    events::{
        EventSink, Note, NoteKind, Topic, notes::note, progress::Prepared, reports::Report, speed,
    },
    model::eval_event,
    node::{
        JoinError, MAX_MACHINES,
        description::{self, Invitation, is_invitation, preparation::Preparation},
        sweep::{is_sweep, is_team, read_header},
    },
    spec::{Setting, Spec, typed_settings},
    store::kept::{choice::run_label, summary::Summary},
};

/// The search time of commands that can continue without a run.
pub(crate) const LISTEN_TIME: Duration = Duration::from_secs(3);

const MAX_DETAILED: usize = 16;

/// The wait for the other machines of a run, after the first has answered.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(700);

/// A run as its peers describe it.
#[derive(Clone, Debug)]
pub struct FoundRun {
    /// The run's id on the network; unverified if `spec` is an error.
    pub(crate) id: Hash,
    /// The run's spec, or why it cannot be used.
    pub(crate) spec: Result<Spec, String>,
    pub(crate) about: Option<About>,
    pub(crate) summary: Summary,
    pub(crate) ages: MemberAges,
    /// Whether a machine that has asked for the run is in it.
    pub(crate) is_attended: bool,
    /// The run's members and waiting helpers, without its seats, which are the highest `announced_seats`.
    pub(crate) crowd: Crowd,
    pub(crate) announced_seats: Option<Seats>,
    /// The work before the training, known once the run has been observed.
    pub(crate) prepared: Prepared,
    /// The plan, if this is a sweep. Its `spec` is then that of its first run.
    pub(crate) sweep: Option<BlobRef>,
}

/// How long the members that have answered have been in a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemberAges {
    pub(crate) oldest: Duration,
    pub(crate) newest: Duration,
}

#[derive(Debug, Default)]
pub(crate) struct Discovery {
    pub(crate) runs: Vec<FoundRun>,
    /// Addresses of nodes in other rooms, unless this machine has members and so takes them for strangers.
    pub(crate) locked: Vec<String>,
    /// Runs that are about to start.
    pub(crate) preparing: Vec<Preparation>,
    pub(crate) invitations: Vec<Invitation>,
    /// Whether a machine answered that only fetches or watches a run.
    pub(crate) has_visitors: bool,
    /// The names of the helpers that wait for a run.
    pub(crate) idle: Vec<String>,
    /// The note on a machine of another version.
    pub(crate) mismatch: Option<String>,
    /// Whether a peer with a run was connected during the search. The final report lacks it while it is dialled again.
    pub(crate) has_met_a_run: bool,
    /// What a search has tried.
    pub(crate) report: Option<ffp2p_net::Report>,
}

impl Discovery {
    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty() && self.preparing.is_empty() && self.invitations.is_empty()
    }

    /// Several answers may be about one run.
    pub(crate) fn from_answers(env: &Env, mut answers: Vec<Found>) -> Self {
        let invitations = answers.iter().filter_map(Invitation::of).collect();
        let mut all = Self { invitations, ..Self::default() };

        answers.retain(|found| !is_invitation(found.run) && !is_team(found.run));
        answers.sort_by_key(|found| (found.run, found.spec.clone()));
        for same in answers.chunk_by(|one, next| (one.run, &one.spec) == (next.run, &next.spec)) {
            let Found { run, peer, spec, about } = &same[0];
            if let Some(mut new) = Preparation::of(*run, *peer, spec, about.as_ref()) {
                let is_helper = spec.is_empty();
                all.has_visitors |= is_helper;
                // Machines that type the same command prepare the same run.
                if !is_helper && all.preparing.iter().all(|old| old.name != new.name) {
                    let helpers =
                        answers.iter().filter(|found| found.run == *run && found.spec.is_empty());
                    new.helpers.extend(
                        helpers.filter_map(|found| Some(found.about.as_ref()?.node.clone())),
                    );
                    all.preparing.push(new);
                }
            } else if let Some(run) = FoundRun::from_answers(same) {
                all.runs.push(run);
            } else {
                all.has_visitors = true;
            }
        }

        all.preparing.retain(|new| {
            let mut training = all.runs.iter().filter(|run| run.is_unfinished());
            new.name.is_none()
                || training.all(|run| {
                    run.name() != new.name
                        || env.requests().of(run.id).is_superseded_by(&env.requests().of(new.id))
                })
        });
        all
    }
}

/// Joins each run briefly, because only members learn its accuracy and its machines.
pub(crate) async fn add_details(env: &Env, runs: &mut [FoundRun], network: &ffp2p_net::Config) {
    let asked = runs.iter_mut().filter(|run| run.sweep.is_none()).take(MAX_DETAILED);
    let asked = asked.map(|run| run.observe(env, network.clone()));
    for error in join_all(asked).await.into_iter().filter_map(Result::err) {
        tracing::debug!(%error, "a run is listed without its accuracy");
    }
}

pub(crate) fn join_flags(settings: &[Setting]) -> String {
    let flags: Vec<_> = settings.iter().map(Setting::to_string).collect();
    flags.join(" ")
}

impl FoundRun {
    /// `None` if only visitors have answered. They know nothing of the run's progress, and cannot hand it over.
    fn from_answers(answers: &[Found]) -> Option<Self> {
        let members = answers
            .iter()
            .filter(|found| found.about.as_ref().is_none_or(|about| about.data.is_some()));
        let furthest = members
            .clone()
            .max_by_key(|found| found.about.as_ref().map(|about| about.progress.permille))?;
        let (sweep, first) = is_sweep(furthest.run)
            .then(|| read_header(furthest.run, &furthest.spec))
            .flatten()
            .unzip();
        let spec = first.map_or_else(
            || Spec::from_canonical(&furthest.spec).map_err(|error| error.to_string()),
            Ok,
        );
        let spec = spec.and_then(|spec| {
            if sweep.is_some() || description::is_id_of(furthest.run, &spec) {
                Ok(spec)
            } else {
                Err(format!("peer {} gave a spec of another run", furthest.peer))
            }
        });

        let descriptions = members.filter_map(|found| found.about.as_ref());
        let mut summary = Summary::default();
        for about in descriptions.clone() {
            summary.name = summary.name.or_else(|| about.run.clone());
            summary.add_machine(&about.node);
        }
        let ages =
            descriptions.map(|about| Duration::from_secs(about.age_seconds.min(u32::MAX.into())));
        let ages = MemberAges {
            oldest: ages.clone().max().unwrap_or_default(),
            newest: ages.min().unwrap_or_default(),
        };
        Some(Self {
            id: furthest.run,
            spec,
            about: furthest.about.clone(),
            summary,
            ages,
            is_attended: false,
            crowd: Crowd::default(),
            announced_seats: None,
            prepared: Prepared::default(),
            sweep,
        })
    }

    /// A run that no peer has described.
    pub(crate) fn from_spec(spec: Spec, id: Hash, summary: Summary) -> Self {
        Self {
            id,
            spec: Ok(spec),
            about: None,
            summary,
            ages: MemberAges::default(),
            is_attended: false,
            crowd: Crowd::default(),
            announced_seats: None,
            prepared: Prepared::default(),
            sweep: None,
        }
    }

    /// The numbers of training and test samples, by a peer's word.
    pub(crate) fn samples(&self) -> Option<(u32, u32)> {
        self.data()?.samples
    }

    /// The size of the run's data set, by a peer's word.
    pub(crate) fn data_bytes(&self) -> u64 {
        let (train, test) = self.samples().unwrap_or_default();
        let Ok(spec @ Spec { form, .. }) = &self.spec else { return 0 };
        let sample = form.channels * form.height * form.width;
        let pixels = (u64::from(train) + u64::from(test)).saturating_mul(sample as u64);
        spec.named_settings().jpeg_bytes.unwrap_or(pixels)
    }

    /// The progress of the whole job, once the run has been observed.
    pub(crate) fn percent(&self) -> Option<u64> {
        Some(self.prepared.job_percent(u64::from(self.about.as_ref()?.progress.permille) / 10))
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.about.is_some() && !self.is_unfinished()
    }

    /// Completes the summary as an onlooker of the run.
    async fn observe(
        &mut self,
        env: &Env,
        mut network: ffp2p_net::Config,
    ) -> Result<(), JoinError> {
        description::aim(&mut network, self.id);
        let spec = self.spec()?.clone();
        let mut observer = Observer::join(env, &spec, Role::Onlooker, network).await?;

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
        self.prepared = observer.prepared();
        observer.leave().await;
        Ok(())
    }

    /// The id that the run's stores and model have. For a sweep, it is the sweep's own.
    #[must_use]
    pub fn run_id(&self) -> Hash {
        self.spec.as_ref().ok().filter(|_| self.sweep.is_none()).map_or(self.id, Spec::run_id)
    }

    /// The run's name, if it has one.
    #[must_use]
    pub fn name(&self) -> Option<String> {
        self.summary.name.clone()
    }

    /// The run's settings.
    ///
    /// # Errors
    /// If this version cannot use them.
    pub fn spec(&self) -> Result<&Spec, JoinError> {
        self.spec.as_ref().map_err(|why| JoinError::Peer(format!("run {}: {why}", self.id.short())))
    }

    fn data(&self) -> Option<&AboutData> {
        self.about.as_ref()?.data.as_ref()
    }

    pub(crate) fn is_demonstration(&self) -> bool {
        description::is_demonstration(self.about.as_ref())
    }

    /// Whether the run is still being trained.
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        self.about.as_ref().is_some_and(|about| about.progress.permille < 1000)
    }

    /// Whether the run has room, needs no private data, and can be trained here.
    pub(crate) fn takes_helpers(&self) -> bool {
        !self.is_full()
            && self
                .spec
                .as_ref()
                .is_ok_and(|spec| !spec.data.starts_with(PRIVATE) && spec.is_trainable_here())
    }

    /// The likely values of the run's `--test-share`, from its numbers of samples.
    pub(crate) fn test_shares(&self) -> Vec<f64> {
        let Some((train, test)) = self.samples() else { return Vec::new() };
        let share = f64::from(test) / (f64::from(train) + f64::from(test));
        let mut shares = [20.0, 100.0].map(|parts| (share * parts).round() / parts).to_vec();
        shares.dedup();
        shares
    }

    pub(crate) fn is_full(&self) -> bool {
        usize::from(self.workers()) >= MAX_MACHINES
    }

    /// The number of machines that train the run.
    #[must_use]
    pub fn workers(&self) -> u16 {
        self.about.as_ref().map_or(0, |about| about.progress.workers)
    }

    /// The run's name, if it has one, and the first digits of its id.
    pub(crate) fn label(&self) -> String {
        run_label(self.summary.name.as_deref(), self.id)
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
        let what = match self.sweep {
            Some(_) => "a sweep, which `ffp2p compare` shows".to_owned(),
            None => format!("layers {}; {}", spec.network.layers, self.summary.in_words(spec)),
        };
        let mut text = format!("{}  {data}; {what}", self.label());

        if let Some(about) = &self.about {
            let progress = about.progress;
            let peers = match progress.workers {
                1 => "1 peer".to_owned(),
                workers => format!("{workers} peers"),
            };
            let state = match self.percent().unwrap_or(0) {
                100.. => "complete".to_owned(),
                percent if progress.millisteps == 0 => format!("{percent} % done"),
                percent => format!("{percent} % done, {}", speed(progress.millisteps as f64 / 1e3)),
            };
            text.push_str(&format!("; {state}, {peers}"));
        }
        if !spec.is_trainable_here() {
            text.push_str("; this machine rounds differently, and can only keep replicas");
        }
        text
    }

    pub(crate) fn report_joining(&self, sink: &mut dyn EventSink) {
        let is_usual = self.spec.as_ref().is_ok_and(Spec::is_trainable_here);
        let run = if is_usual { self.label() } else { self.in_words() };
        note(sink, Note::new(format!("joining run {run}")).headline(Topic::Joining, run));
        if is_usual {
            sink.on_note(NoteKind::Routine, &format!("run {}", self.in_words()));
        }
    }

    /// The flags that differ from their defaults.
    pub(crate) fn flags(&self) -> String {
        let Ok(spec) = &self.spec else { return String::new() };
        join_flags(&typed_settings(spec, self.data().map(|data| data.classes as usize)))
    }

    pub(crate) fn as_json(&self) -> String {
        if self.sweep.is_some() {
            let (sweep, name) = (self.id.to_string(), self.name());
            return Report::Sweep { sweep, name, percent: self.percent(), peers: self.workers() }
                .to_json();
        }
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
            percent: self.percent(),
            steps_per_second: progress.map(|progress| progress.millisteps as f64 / 1e3),
            peers: progress.map(|progress| progress.workers),
            locked: true,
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

pub(crate) fn invitation_as_json(invitation: Invitation) -> String {
    let Invitation { id, name, host_name, .. } = invitation;
    Report::Invitation { id: id.to_string(), name, machine: host_name }.to_json()
}
