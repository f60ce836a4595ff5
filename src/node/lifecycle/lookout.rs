//! Keeps track of the runs on the network, for a search of seconds or beside a node all day.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_net::{
    Config, Described, Event, Found, Handle, NoBlobs, PeerInfo, Refusal, Rejection, Report, Room,
};
use ffp2p_proto::{Hash, NodeId, queue::Claim, seats::Seats};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::{
    env::Env,
    node::{
        JoinError, NodeError,
        joining::{
            discovery::{Discovery, FoundRun},
            network::start_node,
        },
    },
};

/// In each tick, the new peers are asked for their run.
pub(crate) const TICK: Duration = Duration::from_millis(250);

/// One peer is asked again this often, so that a full room costs no more traffic.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// A machine on standby asks no further members about their run, once this many have answered.
const STANDBY_INFORMANTS: usize = 3;

/// A machine on standby asks less often if the answers would exceed this many bytes in [`ASK_AGAIN`], because they repeat the run's spec.
const STANDBY_BYTES: usize = 8 << 10;
const MAX_STANDBY_PAUSE: Duration = Duration::from_secs(20);

/// Extra time for a discovered but busy peer to describe its run.
const ANSWER_GRACE: Duration = Duration::from_secs(6);

#[derive(Debug, Default)]
struct Seen {
    /// The latest answer of each connected node, and its time.
    answers: BTreeMap<NodeId, (Found, Instant)>,
    endpoints: Vec<PeerInfo>,
    /// The latest refusal because of a version.
    mismatch: Option<Refusal>,
    /// Whether a connection has failed since this was last reset.
    has_failure: bool,
    /// The run in which this machine waits for a seat.
    standby: Option<Hash>,
}

impl Seen {
    fn pause(&self) -> Duration {
        let of_standby = self.answers.values().find(|(found, _)| Some(found.run) == self.standby);
        let parts = of_standby.map_or(0, |(found, _)| found.spec.len() / STANDBY_BYTES);
        (ASK_AGAIN * (1 + parts as u32)).min(MAX_STANDBY_PAUSE)
    }

    /// The members that have described the run in which this machine waits.
    fn informants(&self) -> impl Iterator<Item = NodeId> {
        let answers = self.answers.values().map(|(found, _)| found);
        answers
            .filter(|found| Some(found.run) == self.standby)
            .filter(|found| found.about.as_ref().is_some_and(|about| about.data.is_some()))
            .map(|found| found.peer)
    }
}

/// Asks the connected peers for their runs, until it is dropped.
#[derive(Debug)]
pub(crate) struct Lookout {
    env: Env,
    net: Handle,
    seen: Arc<Mutex<Seen>>,
    /// `None` beside a node.
    room: Option<Room>,
    tasks: JoinSet<()>,
}

impl Lookout {
    /// Looks through a running node. The peers of its `own` run are not asked.
    pub(crate) fn beside(env: &Env, net: &Handle, own: Option<Hash>) -> Self {
        let seen = Arc::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(keep_asking(net.clone(), own, Arc::clone(&seen)));
        Self { env: env.clone(), net: net.clone(), seen, room: None, tasks }
    }

    /// Looks through a node of its own, which has no run.
    pub(crate) async fn open(env: &Env, network: &Config) -> Result<Self, JoinError> {
        let config = Config { run: None, visits: true, ..network.clone() };
        let (net, mut events) =
            start_node(env, config, Arc::new(NoBlobs)).await.map_err(NodeError::from)?;
        let mut lookout = Self::beside(env, &net, None);
        lookout.room = Some(network.room.clone());
        let seen = Arc::clone(&lookout.seen);
        lookout.tasks.spawn(async move {
            while let Some(event) = events.recv().await {
                let mut seen = seen.lock();
                seen.has_failure |=
                    matches!(event, Event::KeptOut { .. } | Event::NotReached { .. });
                if let Event::Refused { reason: reason @ Refusal::OtherVersion { .. }, .. } = event
                {
                    seen.mismatch = Some(reason);
                } else if let Event::KeptOut { why: why @ Rejection::OtherVersion, .. } = event {
                    seen.mismatch = Some(Refusal::Handshake(why));
                }
            }
        });
        Ok(lookout)
    }

    /// Ends the node of [`Lookout::open`].
    pub(crate) async fn close(self) {
        self.net.shutdown().await;
    }

    /// Asks only a few members of this run, so that waiting machines cost it little.
    pub(crate) fn set_standby(&self, run: Option<Hash>) {
        self.seen.lock().standby = run;
    }

    pub(crate) fn net(&self) -> &Handle {
        &self.net
    }

    /// Listens for `wait`, but only for `further` after the first answer. Peers that were heard get more time to answer.
    pub(crate) async fn listen(&self, wait: Duration, further: Duration) -> Discovery {
        let has_answer = self.until_answer(wait, further).await;
        let mut report = self.net.report().await;
        let has_met_a_run = report.iter().flat_map(|it| &it.met).any(|met| met.run.is_some());
        if !has_answer && report.as_ref().is_some_and(Report::expects_answers) {
            self.until_answer(ANSWER_GRACE, further).await;
            report = self.net.report().await;
        }
        let locked =
            report.as_ref().filter(|_| self.seeks_room()).map(Report::locked).unwrap_or_default();
        Discovery { locked, has_met_a_run, report, ..self.discovery() }
    }

    async fn until_answer(&self, wait: Duration, further: Duration) -> bool {
        let mut deadline = Instant::now() + wait;
        while Instant::now() < deadline {
            if self.has_answer() || (self.seeks_room() && !self.newly_locked().await.is_empty()) {
                deadline = deadline.min(Instant::now() + further);
            }
            tokio::time::sleep(TICK / 4).await;
        }
        self.has_answer()
    }

    /// Whether another room may be the one that the user means.
    fn seeks_room(&self) -> bool {
        self.room.as_ref().is_some_and(|room| !room.has_members())
    }

    /// Whether a peer is in a run that nobody has described yet.
    pub(super) fn lacks_an_answer(&self) -> bool {
        let seen = self.seen.lock();
        let mut runs = seen.endpoints.iter().flat_map(|peer| &peer.runs);
        runs.any(|run| seen.answers.values().all(|(found, _)| found.run != *run))
    }

    fn has_answer(&self) -> bool {
        !self.seen.lock().answers.is_empty()
    }

    /// The addresses of nodes in other rooms, if a connection has failed since the last call.
    pub(crate) async fn newly_locked(&self) -> Vec<String> {
        if !std::mem::take(&mut self.seen.lock().has_failure) {
            return Vec::new();
        }
        self.net.report().await.map(|report| report.locked()).unwrap_or_default()
    }

    /// Whether a peer that has asked for this run is in it.
    pub(crate) fn is_attended(&self, run: Hash) -> bool {
        let requests = self.env.requests().of(run);
        self.seen.lock().endpoints.iter().any(|peer| {
            peer.runs.contains(&run) && requests.requesters().any(|key| *key == peer.machine.key())
        })
    }

    /// Whether a peer works on this job that has not asked for it.
    pub(super) fn has_helpers(&self, job: Hash) -> bool {
        let requests = self.env.requests().of(job);
        self.seen.lock().endpoints.iter().any(|peer| match peer.offer {
            Some(_) => peer.seats.iter().any(|(id, _)| *id == job),
            None => peer.runs.contains(&job) && requests.get(&peer.machine.key()).is_none(),
        })
    }

    pub(crate) fn discovery(&self) -> Discovery {
        let seen = self.seen.lock();
        let mut answers = Vec::new();
        for (mut found, at) in seen.answers.values().cloned() {
            if let Some(about) = &mut found.about {
                about.age_seconds = about.age_seconds.saturating_add(at.elapsed().as_secs());
            }
            answers.push(found);
        }
        let mut idle: Vec<_> = seen
            .endpoints
            .iter()
            .filter(|peer| peer.is_idle)
            .map(|peer| peer.name.clone())
            .collect();
        let mismatch =
            seen.mismatch.as_ref().map(|why| format!("a machine here has another version: {why}"));
        drop(seen);

        idle.sort();
        let mut all = Discovery { idle, mismatch, ..Discovery::from_answers(&self.env, answers) };
        for run in &mut all.runs {
            run.is_attended = self.is_attended(run.id);
        }
        count_crowds(&self.env, &mut all.runs, &self.seen.lock().endpoints);
        all
    }
}

/// Sorts the connected processes into the members of each run and the helpers that wait.
fn count_crowds(env: &Env, runs: &mut [FoundRun], endpoints: &[PeerInfo]) {
    let unfinished = runs.iter().filter(|run| run.is_unfinished() && !run.is_demonstration());
    let unfinished = Vec::from_iter(unfinished.map(|run| (run.id, run.is_attended)));
    for run in runs {
        let requests = env.requests().of(run.id);
        let claim = Claim { requests: &requests, is_attended: run.is_attended };
        let keeps_helpers = |other: &Hash| {
            unfinished.iter().any(|&(id, is_attended)| {
                id == *other
                    && !Claim { requests: &env.requests().of(id), is_attended }.is_behind(claim)
            })
        };
        for peer in endpoints {
            let mut nodes = peer.seats.iter().filter(|(id, _)| *id == run.id).peekable();
            if nodes.peek().is_some() {
                run.crowd.members.push(peer.offer.unwrap_or_default());
                let announced = nodes.filter_map(|(_, seats)| *seats).chain(run.announced_seats);
                run.announced_seats = announced.reduce(Seats::most_generous);
            } else if !peer.seats.iter().any(|(id, _)| keeps_helpers(id)) {
                run.crowd.waiting.extend(peer.offer);
            }
        }
    }
}

async fn keep_asking(net: Handle, own: Option<Hash>, seen: Arc<Mutex<Seen>>) {
    // `None` while a question is open.
    let mut answered = BTreeMap::<NodeId, Option<Instant>>::new();
    let mut asked_again = Instant::now();
    let mut questions = JoinSet::new();
    while let (Some(peers), Some(endpoints)) = tokio::join!(net.peers(), net.endpoints()) {
        seen.lock().endpoints = endpoints;
        while let Some(Ok(peer)) = questions.try_join_next() {
            answered.insert(peer, Some(Instant::now()));
        }
        answered.retain(|peer, _| peers.contains_key(peer));
        seen.lock().answers.retain(|peer, _| peers.contains_key(peer));

        let stalest = answered.iter().filter_map(|(peer, at)| Some(((*at)?, *peer))).min();
        if let Some((_, peer)) = stalest
            && asked_again.elapsed() >= seen.lock().pause()
        {
            asked_again = Instant::now();
            answered.remove(&peer);
        }

        let standby = seen.lock().standby;
        let informants = Vec::from_iter(seen.lock().informants());
        let mut wanted_informants = STANDBY_INFORMANTS.saturating_sub(informants.len());
        // Machines differ in their order, so that they do not all ask the same members.
        let mut peers = Vec::from_iter(peers);
        peers.sort_by_key(|(peer, _)| peer.0[0] ^ net.id().0[0]);
        for (peer, run) in peers {
            let Some(run) = run else { continue };
            if Some(run) == own || answered.contains_key(&peer) {
                continue;
            }
            if Some(run) == standby && !informants.contains(&peer) {
                let Some(left) = wanted_informants.checked_sub(1) else { continue };
                wanted_informants = left;
            }

            answered.insert(peer, None);
            let net = net.clone();
            let seen = Arc::clone(&seen);
            questions.spawn(async move {
                if let Ok(Described { spec, about }) = net.fetch_spec(peer, run).await {
                    seen.lock()
                        .answers
                        .insert(peer, (Found { run, spec, peer, about }, Instant::now()));
                }
                peer
            });
        }
        tokio::time::sleep(TICK).await;
    }
}
