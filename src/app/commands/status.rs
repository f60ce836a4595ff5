//! `ffp2p status`: shows a job's progress and, once it is trained, its peers and their shards.
//!
//! Rule: it transfers a few kilobytes, whatever the model's size.

use std::time::Duration;

use ffp2p_net::{AboutData, Contribution};
use ffp2p_proto::{Audits, Config, Kept, MAX_MEMBERS, PeerView, Role, Snapshot};
use serde_json::json;

use super::{
    compare,
    shared::{access::unlocking, error::CommandError},
};
use crate::{
    app::{
        cli::StatusArgs,
        view::{
            layout::{self, RunRow, StatusLine, Table, run_table},
            line, sentence, time_spent, trained,
        },
    },
    data::{kind_of, listed_names},
    env::Env,
    events::{
        Stage,
        report_parts::{DataStatus, PeerStatus, ShardStatus},
        reports::Report,
    },
    model::{
        eval_event,
        report::quality::{EpochScore, Quality, percent},
    },
    node::{
        description::{self, preparation::Preparation},
        joining::{
            discovery::{FoundRun, join_flags},
            network::Online,
            observer::Observer,
        },
        lifecycle::overview::{Overview, Subject, overview},
        sweep::looking::look,
        time_shares,
    },
    spec::{Setting, Spec, typed_settings},
    store::kept::catalogue::SoloJob,
    text::duration,
};

pub(super) const TAKES_NO_HELP: &str = "no machine can join `ffp2p train`; to get help, stop it and type `ffp2p join` with the same flags";

const HEARTBEATS: u64 = 3;

/// How long the peers are listened to: a few heartbeats at their slowest rate.
fn listen_time() -> Duration {
    Duration::from_millis(HEARTBEATS * Config::default().heartbeat_interval_ms(MAX_MEMBERS))
}

/// The state of a run as its peers report it.
struct Status<'a> {
    run: &'a FoundRun,
    spec: &'a Spec,
    observer: &'a Observer,
    around: &'a Overview,
    snapshot: Snapshot,
    data: Option<&'a AboutData>,
}

pub(super) fn run(args: StatusArgs) -> Result<(), CommandError> {
    let env = Env::process();
    let mut network = args.network.visitor()?;
    Online::start(env, &network)?.block_on(async {
        let around = unlocking(&mut network, async |network| {
            overview(env, network, args.run.as_deref()).await
        })
        .await?;
        let run = match &around.subject {
            Subject::Run(run) => run,
            Subject::Preparation(job) => {
                Outline::from_preparation(job).print(&around, &args);
                return Ok(());
            }
            Subject::Solo(job) => {
                Outline::from_solo(job).print(&around, &args);
                return Ok(());
            }
            Subject::Nothing(search) => return Err(report_idle(search, &around, args.json)),
        };

        if run.sweep.is_some() {
            if let Some(member) = look(env, run.id, Some(run), &network).await? {
                compare::print(&member.comparison(), args.json, args.verbose);
            }
            if !args.json {
                around.lines.iter().for_each(|text| line(text));
            }
            return Ok(());
        }
        description::aim(&mut network, run.id);
        let spec = run.spec()?;
        let observer = Observer::listen(env, spec, network, listen_time()).await?;
        let data = observer.descriptions().values().find_map(|about| about.data.as_ref());
        let status = Status {
            run,
            spec,
            around: &around,
            observer: &observer,
            snapshot: observer.snapshot(),
            data,
        };

        if layout::is_wanted(args.json, args.verbose) {
            status.print_tables();
        } else {
            line(&if args.json { status.report().to_json() } else { status.details() });
        }
        observer.leave().await;
        Ok(())
    })
}

/// The error of a room in which no job is running. Scripts get the facts as well.
fn report_idle(search: &str, around: &Overview, is_json: bool) -> CommandError {
    if is_json {
        let report = Report::Idle {
            idle_helpers: around.idle_helpers.clone(),
            jobs: around.jobs.clone(),
            stopped_runs: around.stopped_runs.clone(),
        };
        line(&report.to_json());
    }
    let lines = [search].into_iter().chain(around.lines.iter().map(String::as_str));
    CommandError::NothingYet(Vec::from_iter(lines).join("\n"))
}

/// The status of a job that has no run on the network.
struct Outline {
    row: RunRow,
    stage: Option<Stage>,
    words: String,
    json: String,
    notes: Vec<String>,
}

impl Outline {
    fn from_preparation(job: &Preparation) -> Self {
        let helpers = Vec::from_iter(job.helpers.iter().cloned());
        let mut notes = Vec::new();
        if !helpers.is_empty() {
            notes.push(format!(
                "the {} are shared with {}",
                job.results_noun(),
                listed_names(&helpers)
            ));
        }
        let why =
            if job.is_prediction() { "it collects the answers" } else { "it prepares the data" };
        if let Some(name) = &job.machine {
            notes.push(format!("{name} has to stay: {why}"));
        }

        Self {
            row: RunRow::from_preparation(job),
            stage: job.stage,
            words: job.in_words(),
            json: job.as_json(),
            notes,
        }
    }

    fn from_solo(job: &SoloJob) -> Self {
        Self {
            row: RunRow::from_solo(job),
            stage: job.state.stage,
            words: job.in_words(),
            json: job.as_json(),
            notes: vec![TAKES_NO_HELP.to_owned()],
        }
    }

    fn print(self, around: &Overview, args: &StatusArgs) {
        let notes = self.notes.iter().chain(&around.lines);
        if args.json {
            line(&self.json);
        } else if layout::is_wanted(args.json, args.verbose) {
            run_table([self.row]).print();
            line("");
            if let Some(stage) = self.stage {
                StatusLine::new("Stage", stage.to_string()).print();
            }
            for note in notes {
                StatusLine::note(note).print();
            }
        } else {
            line(&self.words);
            for note in notes {
                line(note);
            }
        }
    }
}

impl Status<'_> {
    fn percent(&self) -> u64 {
        let percent = self.observer.percent_done(self.spec, &self.snapshot);
        if self.snapshot.open_checks > 0 { percent.min(99) } else { percent }
    }

    /// The settings that differ from their defaults.
    fn typed(&self) -> Vec<Setting> {
        let classes = self.data.map(|data| data.classes as usize);
        typed_settings(self.spec, classes)
    }

    /// Seconds since the oldest worker joined.
    fn age(&self) -> Option<u64> {
        self.workers().filter_map(|peer| self.age_of(peer)).max()
    }

    fn age_of(&self, peer: &PeerView) -> Option<u64> {
        Some(self.observer.descriptions().get(&peer.id)?.age_seconds)
    }

    fn workers(&self) -> impl Iterator<Item = &PeerView> {
        self.snapshot.peers.iter().filter(|peer| matches!(peer.role, Role::Worker | Role::Paused))
    }

    /// The workers of the machine that has started the run. If none is known to have, the oldest worker's counts.
    fn starters(&self) -> Vec<&PeerView> {
        let requests = Env::process().requests().of(self.run.id);
        let machines = self.observer.machines();
        let has_asked = |peer: &&PeerView| {
            machines
                .get(&peer.id)
                .is_some_and(|machine| requests.requesters().any(|key| key == machine))
        };
        let candidates =
            self.workers().filter(|peer| requests.first().is_none() || has_asked(peer));
        let Some(oldest) = candidates.max_by_key(|peer| self.age_of(peer)) else {
            return Vec::new();
        };
        if requests.first().is_none() {
            return vec![oldest];
        }
        self.workers().filter(|peer| machines.get(&peer.id) == machines.get(&oldest.id)).collect()
    }

    fn first_can_leave(&self) -> bool {
        let starters = self.starters();
        let others = self
            .workers()
            .filter(|peer| !peer.leaving && starters.iter().all(|starter| starter.id != peer.id))
            .collect::<Vec<_>>();
        others.iter().any(|peer| self.observer.has_data(peer.id))
            && others.iter().any(|peer| self.observer.has_fit_files(peer.id))
    }

    fn leaving_advice(&self) -> Option<String> {
        let name = self
            .observer
            .name(self.starters().into_iter().max_by_key(|peer| self.age_of(peer))?.id);
        let is_training =
            self.snapshot.shards.iter().any(|shard| shard.done < self.spec.network.steps);
        if !is_training || self.spec.run_plan().is_private() {
            None
        } else if self.first_can_leave() {
            Some(format!("{name} can leave: another machine has all the data"))
        } else {
            Some(format!("{name} has to stay until another machine has all the data"))
        }
    }

    /// The sum of the peers' own audit counts.
    fn audits(&self) -> Audits {
        self.snapshot.peers.iter().fold(Audits::default(), |sum, peer| Audits {
            checked: sum.checked.saturating_add(peer.audits.checked),
            unchecked: sum.unchecked.saturating_add(peer.audits.unchecked),
            probed: sum.probed.saturating_add(peer.audits.probed),
        })
    }

    fn report(&self) -> Report {
        let Self { spec, snapshot, .. } = self;
        let peers: Vec<_> = snapshot.peers.iter().skip(1).map(|peer| self.peer(peer)).collect();
        let shards: Vec<_> = snapshot
            .shards
            .iter()
            .map(|shard| ShardStatus {
                shard: shard.shard.0,
                row: shard.shard.0,
                peer: shard.owner.map(|(peer, _)| peer.to_string()),
                name: shard.owner.map(|(peer, _)| self.observer.name(peer)),
                term: shard.owner.map(|(_, term)| term.0),
                step: shard.done,
                checkpoint: shard.checkpoint.map(|(step, _)| step),
                copies: shard.checkpoint.map(|(_, copies)| copies),
            })
            .collect();
        let data = self.data;
        let samples = data.and_then(|data| data.samples);
        let typed = self.typed().into_iter().map(|flag| (flag.flag, flag.value));

        Report::Status {
            run: spec.run_id().to_string(),
            steps: spec.network.steps,
            percent: self.percent(),
            data: DataStatus {
                id: spec.data.clone(),
                kind: kind_of(&spec.data).to_owned(),
                form: data.map(|data| data.form.clone()),
                classes: spec.network.classes,
                train: samples.map(|(train, _)| train),
                test: samples.map(|(_, test)| test),
            },
            layers: spec.network.layers.clone(),
            objective: spec.network.objective,
            flags: typed.collect(),
            age_seconds: self.age(),
            audits: self.audits(),
            peers,
            first_can_leave: self.first_can_leave(),
            idle_helpers: self.around.idle_helpers.clone(),
            declined: self.around.declined.clone(),
            stopped_runs: self.around.stopped_runs.clone(),
            jobs: self.around.jobs.clone(),
            shards: shards.clone(),
            rows: shards,
            bytes_in: self.observer.traffic().bytes_in,
            bytes_out: self.observer.traffic().bytes_out,
        }
    }

    fn peer(&self, peer: &PeerView) -> PeerStatus {
        let pace = self.observer.pace(peer.id);
        let contribution = self.observer.contribution(peer.id);
        PeerStatus {
            peer: peer.id.to_string(),
            name: self.observer.name(peer.id),
            role: match peer.role {
                Role::Worker => "worker",
                Role::Paused => "paused",
                Role::Observer | Role::Onlooker => "observer",
            },
            leaving: peer.leaving,
            age_seconds: self.age_of(peer),
            mmacs_per_second: peer.speed,
            link_mbit: pace.as_ref().and_then(|pace| pace.link_mbit),
            idle: pace.and_then(|pace| pace.idle),
            share: contribution.map(Contribution::share),
            speedup: contribution.and_then(Contribution::speedup),
            time: contribution.map(time_shares),
            awaited: contribution.and_then(|done| self.awaited(done)),
            has_data: self.observer.has_data(peer.id),
            batch_bytes: peer.kept.batches,
            checkpoint_bytes: peer.kept.checkpoints,
            on_disk: peer.kept.on_disk,
            full: peer.kept.full,
            audits: peer.audits,
        }
    }

    fn awaited(&self, by: Contribution) -> Option<String> {
        by.awaited().map(|peer| self.observer.name(peer))
    }

    fn quality(&self) -> Option<Quality> {
        let event = eval_event(self.spec, self.snapshot.scores.last()?);
        EpochScore::of_event(&event).map(|score| score.quality)
    }

    fn print_tables(&self) {
        let run = RunRow {
            percent_done: self.percent(),
            quality: self.quality(),
            machines: self.workers().count(),
            ..RunRow::from_live(self.run)
        };
        run_table([run]).print();
        line("");

        let mut machines =
            Table::new(["MACHINE", "STATE", "GFLOP/S", "LINK", "TRAINED"], "GFLOP/S");
        let mut notes = Vec::new();
        let mut workers = Vec::from_iter(self.workers());
        workers.sort_by_cached_key(|peer| self.observer.name(peer.id));
        for peer in workers {
            let PeerStatus { name, link_mbit, idle, share, .. } = self.peer(peer);
            notes.extend(idle.map(|why| format!("{name} is idle: {why}")));
            let link = link_mbit.map_or_else(|| "-".to_owned(), |mbit| format!("{mbit:.1} Mbit/s"));
            machines.push([
                name,
                role_of(peer).to_owned(),
                format!("{:.1}", gflops(peer)),
                link,
                percent(share),
            ]);
        }
        machines.print();
        line("");

        if let Some(data) = self.data {
            StatusLine::new("Data", description::in_words(data)).print();
        }
        StatusLine::new("Layers", self.spec.network.layers.to_string()).print();
        notes.extend(self.leaving_advice());
        for note in notes.iter().chain(&self.around.lines) {
            StatusLine::note(note).print();
        }
    }

    fn details(&self) -> String {
        let Self { spec, snapshot, .. } = self;
        let mut lines = self.header();
        let width = self.workers().map(|peer| self.observer.name(peer.id).chars().count()).max();
        let width = width.unwrap_or(0).max("nobody".len());

        for peer in self.workers() {
            let role = role_of(peer);
            let name = self.observer.name(peer.id);
            let speed = gflops(peer);
            lines.push(format!(
                "node {name:width$}  {role:7}  {speed:6.1} GFLOP/s{}",
                storage(&peer.kept)
            ));
            if let Some(pace) = self.observer.pace(peer.id) {
                let link = pace.link_mbit.map(|mbit| format!("fetches at {mbit:.1} Mbit/s"));
                let both = link.into_iter().chain(pace.idle.map(|why| format!("idle: {why}")));
                lines.extend(both.map(|text| format!("     {:width$}  {text}", "")));
            }
            if let Some(done) = self.observer.contribution(peer.id) {
                let time = time_spent(&time_shares(done), self.awaited(done).as_deref());
                let both = [trained(done.share(), done.speedup())].into_iter().chain(time);
                lines.extend(both.map(|text| format!("     {:width$}  {text}", "")));
            }
        }

        for shard in &snapshot.shards {
            let owner =
                shard.owner.map_or_else(|| "nobody".to_owned(), |(id, _)| self.observer.name(id));
            let checkpoint = match shard.checkpoint {
                None => "no checkpoint yet".to_owned(),
                Some((step, 1)) => format!("checkpoint at {step}, one holder"),
                Some((step, holders)) => format!("checkpoint at {step}, {holders} holders"),
            };
            let number = shard.shard;
            let done = shard.done;
            let steps = spec.network.steps;
            lines.push(format!(
                "shard {number:3}  {owner:width$}  step {done:>6}/{steps}  {checkpoint}"
            ));
        }

        lines.extend(self.leaving_advice());
        let Audits { checked, probed, .. } = self.audits();
        let open = snapshot.open_checks;
        lines.push(format!(
            "checks: {checked} of all layers, {probed} of the first, {open} still due"
        ));
        if let Some(score) = snapshot.scores.last() {
            lines.extend(sentence(&eval_event(spec, score)));
        }
        lines.extend(self.around.lines.iter().cloned());
        lines.join("\n")
    }

    fn header(&self) -> Vec<String> {
        let Self { spec, data, .. } = self;
        let age =
            self.age().map_or_else(String::new, |age| format!(", up for {}", duration(age as f64)));
        let percent = self.percent();
        let progress =
            if percent == 100 { "complete".to_owned() } else { format!("{percent} % done") };
        let data = data.map_or_else(|| kind_of(&spec.data).to_owned(), description::in_words);
        let objective = json!(spec.network.objective);
        let objective = objective.as_str().unwrap_or_default();
        let typed = self.typed();
        let typed =
            if typed.is_empty() { "all at their defaults".to_owned() } else { join_flags(&typed) };
        let name = self.run.name().map_or_else(String::new, |name| format!(", named {name}"));
        vec![
            format!("run {}, {progress}{age}{name}", spec.run_id().short()),
            format!("data {data}"),
            format!("layers {}, trained for {objective}", &spec.network.layers),
            format!("flags {typed}"),
        ]
    }
}

fn role_of(peer: &PeerView) -> &'static str {
    match peer.role {
        _ if peer.leaving => "leaving",
        Role::Paused => "paused",
        Role::Worker | Role::Observer | Role::Onlooker => "worker",
    }
}

fn gflops(peer: &PeerView) -> f64 {
    peer.speed as f64 / 500.0
}

fn storage(kept: &Kept) -> String {
    let batches = kept.batches as f64 / 1e6;
    let checkpoints = kept.checkpoints as f64 / 1e6;
    let on_disk = if kept.on_disk { ", also in its store" } else { "" };
    let full = if kept.full { ", no room for more" } else { "" };
    format!("  keeps {batches:.1} MB of batches, {checkpoints:.1} MB of checkpoints{on_disk}{full}")
}
