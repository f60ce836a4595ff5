//! Turns a node's activity into events for its sink.

mod effort;
mod names;
mod network;
mod rate_limit;
mod takeovers;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::Path,
    time::Duration,
};

use ffp2p_net::{Contribution, Link, Traffic};
use ffp2p_proto::{
    Audits, Checkpoint, Hash, Lease, NodeId, Notice, Pace, Role, RunPlan, Seal, ShardId, Snapshot,
    Task,
};
use tokio::time::Instant;

use super::sharing::Fetched;
use crate::{
    events::checks::{Checks, FAULTY_HERE, FAULTY_PEER},
    events::{
        Event, EventSink, Former, LinkTraffic, MachinePace, Note, NoteKind, StepRate, Stopped,
        ready,
    },
    ff::Objective,
    model::eval_event,
    spec::Spec,
    text::shard_label,
};
use effort::Effort;
use network::NetworkNotes;
use takeovers::{Reason, Takeover, Takeovers};

pub(crate) use effort::time_shares;
pub(crate) use names::Names;

const MAX_PACES: usize = 64;

pub(super) struct Reporter {
    sink: Box<dyn EventSink>,
    spec: Spec,
    me: NodeId,
    names: Names,
    network: NetworkNotes,
    plan: RunPlan,
    takeovers: Takeovers,
    started: Instant,
    rate: StepRate,
    /// Whether the node was reported to be ready.
    is_ready: bool,
    has_trained: bool,
    /// The load under which each shard's last step was done here.
    loads: BTreeMap<ShardId, u64>,
    /// Steps done here, per shard.
    own_steps: Vec<u64>,
    effort: Effort,
    last_pace: Option<Event>,
    /// Chapters trained here, per shard.
    chapters: Vec<u64>,
    /// The counts of each node as last reported.
    audits: BTreeMap<NodeId, Audits>,
    paused: BTreeSet<NodeId>,
    /// Progress is no longer reported once this is set.
    is_complete: bool,
}

impl Reporter {
    pub(super) fn new(sink: Box<dyn EventSink>, spec: Spec, me: NodeId, name: String) -> Self {
        let mut names = Names::new(me, name);
        names.came(me);
        let plan = spec.run_plan();
        let zeros = vec![0; plan.shard_count()];
        Self {
            sink: rate_limit::rate_limited(sink),
            effort: Effort::new(&plan),
            plan,
            spec,
            me,
            names,
            network: NetworkNotes::default(),
            takeovers: Takeovers::default(),
            started: Instant::now(),
            rate: StepRate::start(),
            is_ready: false,
            has_trained: false,
            loads: BTreeMap::new(),
            own_steps: zeros.clone(),
            chapters: zeros,
            audits: BTreeMap::new(),
            last_pace: None,
            paused: BTreeSet::new(),
            is_complete: false,
        }
    }

    pub(super) fn note(&mut self, note: impl Into<Note>) {
        self.sink.take_note(note.into());
    }

    /// Emits a note that starts with the peer's name.
    pub(super) fn note_about(&mut self, peer: NodeId, text: &str) {
        let name = self.names.of(peer);
        self.note(format!("{name} {text}"));
    }

    pub(super) fn restored(&mut self, kept: &[u64], checkpoints: usize) {
        self.sink.on_event(&Event::Restored { shards: kept.to_vec(), checkpoints });
    }

    /// Reports the node as ready the first time, and an address change after that.
    fn on_listening(&mut self, addresses: &[SocketAddr]) {
        let listen: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        if std::mem::replace(&mut self.is_ready, true) {
            let now = if listen.is_empty() { "nowhere".to_owned() } else { listen.join(", ") };
            return self.note(format!("the network has changed: this node listens on {now}"));
        }
        let peer = self.me.to_string();
        let name = self.names.of(self.me);
        for event in ready(&self.spec, peer, name, listen) {
            self.sink.on_event(&event);
        }
    }

    /// Reports a network event that does not concern the state machine.
    pub(super) fn on_network(&mut self, event: ffp2p_net::Event) {
        if let ffp2p_net::Event::Listening(addresses) = &event {
            self.on_listening(addresses);
        } else if let ffp2p_net::Event::Greeted { peer, name } = event {
            if self.names.learn(peer, name) {
                self.sink.on_event(&self.peer_event(peer, "joined"));
            }
        } else if let Some(note) = self.network.of(event, self.is_complete || self.effort.is_shared)
        {
            self.note(note);
        }
    }

    fn peer_event(&self, peer: NodeId, state: &str) -> Event {
        Event::Peer { peer: peer.to_string(), name: self.names.of(peer), state: state.to_owned() }
    }

    fn former(&self, peer: NodeId, reason: Reason) -> Former {
        Former {
            peer: peer.to_string(),
            name: self.names.of(peer),
            own: self.names.is_own(peer),
            reason: reason.map(str::to_owned),
        }
    }

    pub(super) fn scores(&mut self, events: &[Event]) {
        for event in events {
            self.sink.on_event(event);
        }
    }

    pub(super) fn traffic(&mut self, traffic: Traffic, links: Vec<(NodeId, Link)>) {
        self.sink.on_event(&traffic_event(self.me, self.names.of(self.me), traffic, links));
    }

    pub(super) fn fetched(&mut self, peer: NodeId, what: Fetched) {
        let by = self.names.of_machine(peer);
        let what = what.name().to_owned();
        self.sink.on_event(&Event::Fetched { by, what });
    }

    pub(super) fn takeovers(&mut self, snapshot: &Snapshot) {
        let is_sharded = self.spec.network.shards_per_layer > 1;
        let all = self.spec.network.shards();
        for Takeover { shards, by, from } in self.takeovers.due(|id| reason_to_yield(snapshot, id))
        {
            let places = shards.iter().map(|(id, _)| match all.get(usize::from(id.0)) {
                Some(shard) => shard_label(shard.layer, shard.index, is_sharded),
                None => String::new(),
            });
            self.sink.on_event(&Event::Takeover {
                shards: shards.iter().map(|(shard, _)| shard.0).collect(),
                places: places.collect(),
                terms: shards.iter().map(|(_, term)| term.0).collect(),
                peer: by.to_string(),
                name: self.names.of(by),
                own: self.names.is_own(by),
                from: from.map(|(peer, reason)| self.former(peer, reason)),
            });
        }
    }

    /// Reports the nodes that have paused or resumed since the last call, including this one.
    pub(super) fn pauses(&mut self, snapshot: &Snapshot) {
        let pausing = snapshot.peers.iter().filter(|peer| peer.role == Role::Paused);
        let now: BTreeSet<NodeId> = pausing.map(|peer| peer.id).collect();
        let before = std::mem::replace(&mut self.paused, now);
        for peer in &snapshot.peers {
            if peer.role == Role::Worker && before.contains(&peer.id) {
                self.sink.on_event(&self.peer_event(peer.id, "resumed"));
            }
        }
        for peer in self.paused.difference(&before) {
            self.sink.on_event(&self.peer_event(*peer, "paused"));
        }
    }

    /// Reports the run's progress, and returns it for peers.
    pub(super) fn progress(&mut self, snapshot: &Snapshot) -> ffp2p_net::Progress {
        for peer in self.names.overdue() {
            self.sink.on_event(&self.peer_event(peer, "joined"));
        }

        self.pauses(snapshot);
        let shards: Vec<u64> = snapshot.shards.iter().map(|shard| shard.done).collect();
        let peers = snapshot.peers.iter().filter(|peer| peer.role == Role::Worker).count();
        let workers = u16::try_from(peers).unwrap_or(u16::MAX);
        if self.is_complete {
            return ffp2p_net::Progress { permille: 1000, workers, millisteps: 0 };
        }

        self.effort.progress(&shards, self.started.elapsed());
        self.takeovers(snapshot);
        self.audits(snapshot);
        let steps_per_second = self.rate.report(&shards);
        let all = (self.spec.network.steps * shards.len() as u64).max(1);
        // A newcomer to a complete run fetches no data, and so could not help with open checks.
        let permille = (shards.iter().sum::<u64>() * 1000 / all).min(999) as u16;

        let owners = snapshot.shards.iter().map(|shard| match shard.owner {
            Some((owner, _)) => (owner.to_string(), self.names.of(owner)),
            None => (String::new(), String::new()),
        });
        let (owners, names) = owners.unzip();
        self.sink.on_event(&Event::Progress {
            steps_per_second,
            shards,
            peer: self.me.to_string(),
            owners,
            names,
            peers,
            own_steps: self.own_steps.clone(),
        });
        let millisteps = (steps_per_second * 1e3) as u64;
        ffp2p_net::Progress { permille, workers, millisteps }
    }

    pub(super) fn set_spans_hosts(&mut self, spans_hosts: bool) {
        self.effort.spans_hosts = spans_hosts;
    }

    pub(super) fn paces(&mut self, paces: &[Pace]) {
        let machines = paces.iter().take(MAX_PACES).map(MachinePace::of).collect();
        let speedup = self.contribution().speedup().map(|speedup| (10.0 * speedup).round() / 10.0);
        let event = Event::Pace { machines, speedup };
        if self.effort.is_shared && !self.is_complete && self.last_pace.as_ref() != Some(&event) {
            self.sink.on_event(self.last_pace.insert(event));
        }
    }

    /// Counts a local step. Reports the node's first step, and the first after each shard load.
    pub(super) fn step(&mut self, shard: ShardId, load: u64, step: u64, took: Duration) {
        self.effort.step(shard, took, self.started.elapsed());
        if let Some(count) = self.own_steps.get_mut(usize::from(shard.0)) {
            *count += 1;
        }

        if !std::mem::replace(&mut self.has_trained, true) {
            let seconds = self.started.elapsed().as_secs_f64();
            self.sink.on_event(&Event::Training { shard: shard.0, step, seconds });
        }

        let is_model = usize::from(shard.0) < self.spec.network.shards().len();
        if is_model && self.loads.insert(shard, load) != Some(load) {
            self.sink.on_event(&Event::Taken { shard: shard.0, step });
        }
    }

    /// Counts a chapter of so many shards as if its branches had been trained one by one.
    pub(super) fn whole_chapter(&mut self, chapter: u64, shards: usize, took: Duration) {
        let plan = self.spec.run_plan();
        let steps = plan.chapter_start(chapter)..plan.chapter_start(chapter + 1);
        for shard in plan.shards().take(shards) {
            let each = took / (shards * steps.clone().count()) as u32;
            // Real loads count up from 1.
            let load = u64::MAX - chapter;
            for step in steps.clone() {
                self.step(shard, load, step, each);
            }
            for _ in 0..plan.branches_of(chapter) {
                self.chapter(shard);
            }
        }
    }

    /// Notes the time of each activity, until the run is complete.
    pub(super) fn time(&mut self, spent: Vec<Duration>) {
        if !self.is_complete {
            self.effort.spent = spent;
        }
    }

    pub(super) fn awaits(&mut self, peer: Option<NodeId>) {
        self.effort.awaits(peer, self.started.elapsed());
    }

    pub(super) fn contribution(&self) -> Contribution {
        self.effort.contribution()
    }

    /// Counts a locally trained chapter.
    pub(super) fn chapter(&mut self, shard: ShardId) {
        if let Some(count) = self.chapters.get_mut(usize::from(shard.0)) {
            *count += 1;
        }
    }

    pub(super) fn saved(&mut self, file: &Path, model: Hash) {
        let file = file.display().to_string();
        let model = model.to_string();
        self.sink.on_event(&Event::Saved { file, model });
    }

    /// The run is complete; its model is in `store`, if there is one.
    pub(super) fn done(&mut self, model: Hash, traffic: Traffic, store: Option<&str>) {
        self.effort
            .progress(&vec![self.spec.network.steps; self.own_steps.len()], self.started.elapsed());
        if !std::mem::replace(&mut self.is_complete, true) && self.effort.is_shared {
            let name = self.names.of(self.me);
            let own = self.contribution();
            let share = own.share();
            let speedup = own.speedup();
            let time = time_shares(own);
            let awaited = own.awaited().map(|peer| self.names.of(peer));
            self.sink.on_event(&Event::Contribution {
                name,
                own: true,
                share,
                speedup,
                time,
                awaited,
            });
        }

        self.sink.on_event(&Event::Done {
            model: model.to_string(),
            seconds: self.started.elapsed().as_secs_f64(),
            bytes_in: traffic.bytes_in,
            bytes_out: traffic.bytes_out,
            gossip_in: traffic.gossip_in,
            trained: self.chapters[..self.spec.network.shards().len()].to_vec(),
            store: store.map(str::to_owned),
        });
    }

    /// The node was stopped before the run was complete, with `kept` steps of each shard in `store`.
    pub(super) fn stopped(&mut self, snapshot: &Snapshot, kept: &[u64], store: Option<&str>) {
        self.sink.on_event(&Event::Stopped(Stopped {
            shards: snapshot.shards.iter().map(|shard| shard.done).collect(),
            kept: kept.to_vec(),
            steps: self.spec.network.steps,
            alone: is_alone(snapshot),
            store: store.map(str::to_owned),
        }));
    }

    /// Reports the audit counts that have changed. A node vouches only for its own; those of peers are unverified.
    fn audits(&mut self, snapshot: &Snapshot) {
        let before = std::mem::take(&mut self.audits);
        for peer in &snapshot.peers {
            let audits = peer.audits;
            self.audits.insert(peer.id, audits);
            if before.get(&peer.id).copied().unwrap_or_default() != audits {
                self.sink.on_event(&Event::Audits {
                    peer: peer.id.to_string(),
                    checked: audits.checked,
                    unchecked: audits.unchecked,
                    probed: audits.probed,
                });
            }
        }
    }

    /// Reports what the model's seal says.
    pub(super) fn sealed(&mut self, snapshot: &Snapshot, seal: &Seal) {
        self.audits(snapshot);
        // Every node ends with this event, even if the checks fell to others.
        if let Some(own) = snapshot.peers.first()
            && own.audits == Audits::default()
        {
            let peer = own.id.to_string();
            self.sink.on_event(&Event::Audits { peer, checked: 0, unchecked: 0, probed: 0 });
        }
        self.sink.on_note(NoteKind::Routine, &format!("sealed: {}", Checks::of(seal, &self.plan)));
    }

    /// Reports a notice from the state machine. The shell handles completion.
    pub(super) fn on_notice(&mut self, notice: Notice) {
        let event = match notice {
            // An observer that comes or goes makes no difference to the run.
            Notice::PeerJoined { role: Role::Observer | Role::Onlooker, .. }
            | Notice::PeerLeft { role: Role::Observer | Role::Onlooker, .. }
            | Notice::Complete(_) => return,
            Notice::PeerJoined { peer, .. } => {
                self.network.on_arrival();
                self.effort.is_shared = true;
                self.takeovers.joined(peer);
                if !self.names.came(peer) {
                    return;
                }
                self.peer_event(peer, "joined")
            }
            Notice::PeerLeft { peer, goodbye, .. } => {
                self.network.on_departure(goodbye);
                self.takeovers.left(peer, goodbye);
                if !self.names.left(peer) {
                    return;
                }
                self.peer_event(peer, if goodbye { "left" } else { "silent" })
            }
            Notice::Owner(lease) => self.owner_event(lease),
            Notice::Chapter(checkpoint) => self.chapter_event(checkpoint),
            Notice::Score(score) => eval_event(&self.spec, &score),
            Notice::Discarded { chapter } => {
                self.is_complete = false;
                return self.note(format!(
                    "a result was wrong, so the run is trained again from chapter {chapter} on"
                ));
            }
            Notice::Faulty(peer) if self.names.is_own(peer) => return self.note(FAULTY_HERE),
            Notice::Faulty(peer) => {
                return self.note_about(peer, FAULTY_PEER);
            }
            Notice::Undecided { chapter } => {
                return self.note(format!(
                    "chapter {chapter} gave two different results, and the machines that are here cannot decide, so the model gets no seal; let another machine join, which decides"
                ));
            }
            Notice::Blame { peer, reason } => {
                return self.note_about(peer, &format!("sent {reason}; ignored"));
            }
        };
        self.sink.on_event(&event);
    }

    fn owner_event(&mut self, lease: Lease) -> Event {
        let peer = lease.owner.to_string();
        let term = lease.term.0;
        let name = self.names.of(lease.owner);
        let own = self.names.is_own(lease.owner);
        match lease.task {
            Task::Shard(shard) => {
                self.takeovers.assign(shard, lease);
                Event::Owner { shard: shard.0, peer, name, own, term }
            }
            Task::Branch { chapter, branch } => {
                let from = self.takeovers.assign_branch(lease.task, lease.owner);
                let from = from.map(|(peer, reason)| self.former(peer, reason));
                // Scripts expect the field in softmax runs, whose number of branches depends on their length.
                let network = &self.spec.network;
                let branch = (network.branches > 1 || network.objective == Objective::Softmax)
                    .then_some(branch);
                Event::ChapterOwner { chapter, branch, peer, name, own, term, from }
            }
        }
    }

    fn chapter_event(&self, checkpoint: Checkpoint) -> Event {
        Event::Chapter {
            shard: checkpoint.shard.0,
            chapter: self.plan.chapter_ending(checkpoint.step),
            loss: checkpoint.loss_micro as f64 / 1e6,
            peer: checkpoint.by.to_string(),
        }
    }
}

/// Why a node that is still present gives up its work.
fn reason_to_yield(snapshot: &Snapshot, id: NodeId) -> Reason {
    let peer = snapshot.peers.iter().find(|peer| peer.id == id)?;
    if peer.leaving { Some("leaving") } else { (peer.role == Role::Paused).then_some("paused") }
}

/// Whether no other node trains, now or after a pause.
pub(super) fn is_alone(snapshot: &Snapshot) -> bool {
    !snapshot.peers.iter().skip(1).any(|peer| matches!(peer.role, Role::Worker | Role::Paused))
}

/// Only the busiest links are listed, to keep logs small in large runs.
const MAX_LINKS: usize = 16;

fn traffic_event(
    me: NodeId,
    name: String,
    traffic: Traffic,
    mut links: Vec<(NodeId, Link)>,
) -> Event {
    links
        .sort_by_key(|(peer, link)| (Reverse(link.bytes_in.saturating_add(link.bytes_out)), *peer));
    links.truncate(MAX_LINKS);
    let links = links.into_iter().map(|(peer, link)| LinkTraffic {
        peer: peer.to_string(),
        bytes_in: link.bytes_in,
        bytes_out: link.bytes_out,
        round_trip_ms: link.round_trip.as_micros() as f64 / 1e3,
    });
    let Traffic { bytes_in, bytes_out, .. } = traffic;
    Event::Traffic { peer: me.to_string(), name, bytes_in, bytes_out, links: links.collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_busiest_links_are_reported() {
        let link = |at: u8| {
            let round_trip = Duration::from_micros(1500);
            (NodeId([at; 32]), Link { bytes_in: at.into(), bytes_out: 1, round_trip })
        };
        let links = (0..40).map(link).collect();
        let event = traffic_event(NodeId([99; 32]), "attic".to_owned(), Traffic::default(), links);
        let Event::Traffic { links, .. } = event else { panic!("{event:?}") };
        assert_eq!(links.len(), MAX_LINKS);
        assert_eq!((links[0].bytes_in, links[0].round_trip_ms), (39, 1.5));
    }
}
