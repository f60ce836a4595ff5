//! A member of a run that takes no work and has no store: it reads the run's state and fetches checkpoints.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use ffp2p_net::{About, BlobSource, Contribution, Event, Handle, ReceiptKey, Traffic};
use ffp2p_proto::{
    Checkpoint, Config, FitCommand, Hash, Input, Message, NodeId, Notice, Output, Role, Seal,
    ShardId, Snapshot, State, Time, transfer::PIECE,
};
use tokio::{sync::mpsc, task::JoinSet, time::Instant};

use super::network::start_node;
use crate::{
    cache::sets::hash_in,
    env::Env,
    events::{
        EventSink, MachinePace,
        progress::{Gauge, Prepared, percent_of_steps},
    },
    node::{
        BlobStore, JoinError, Names, NodeError,
        description::run_info,
        input_of,
        peers::announcement::JobShare,
        quick_fit,
        sharing::{Downloads, Visit},
    },
    spec::Spec,
};

/// What a peer has said about itself.
#[derive(Debug)]
struct PeerAnswer {
    peer: NodeId,
    about: Option<About>,
    contribution: Option<Contribution>,
    has_data: bool,
}

#[derive(Debug)]
pub(crate) struct Observer {
    env: Env,
    run: Hash,
    /// The run, once its quick model is wanted.
    tuning: Option<Box<Spec>>,
    role: Role,
    state: State,
    net: Handle,
    events: mpsc::Receiver<Event>,
    store: Arc<BlobStore>,
    started: Instant,
    names: Names,
    /// Pending requests for the peers' descriptions.
    requests: JoinSet<PeerAnswer>,
    descriptions: BTreeMap<NodeId, About>,
    contributions: BTreeMap<NodeId, Contribution>,
    /// The run's data set, if machines fetch it, and the peers that need no more of it.
    set: Option<Hash>,
    with_data: BTreeSet<NodeId>,
    /// The final checkpoints, until [`Self::step`] returns them.
    complete: Option<Vec<Checkpoint>>,
    downloads: Downloads,
    job_share: JobShare,
}

impl Observer {
    /// Joins the run in a role that takes no work.
    pub(crate) async fn join(
        env: &Env,
        spec: &Spec,
        role: Role,
        mut network: ffp2p_net::Config,
    ) -> Result<Self, JoinError> {
        let store = Arc::new(BlobStore::default());
        let name = network.name.clone();
        let blobs = Arc::clone(&store) as Arc<dyn BlobSource>;
        let info = run_info(spec, &network, None, None);
        let run = network.run.insert(info).id;
        let (net, events) = start_node(env, network, blobs).await.map_err(NodeError::from)?;

        let mut state =
            State::with_plan(net.id(), role, spec.run_plan(), Config::default(), Time(0));
        state.sign_with(Box::new(ReceiptKey::default()));
        Ok(Self {
            env: env.clone(),
            run,
            tuning: None,
            role,
            state,
            names: Names::new(net.id(), name),
            job_share: JobShare::new(net.clone(), Gauge::default()),
            downloads: Downloads::new(env, Visit::from_member(net.clone(), run)),
            net,
            events,
            store,
            started: Instant::now(),
            requests: JoinSet::new(),
            descriptions: BTreeMap::new(),
            contributions: BTreeMap::new(),
            set: if spec.run_plan().is_private() { None } else { hash_in(&spec.data) },
            with_data: BTreeSet::new(),
            complete: None,
        })
    }

    /// Joins as an onlooker, and returns after listening for `time`.
    pub(crate) async fn listen(
        env: &Env,
        spec: &Spec,
        network: ffp2p_net::Config,
        time: Duration,
    ) -> Result<Self, JoinError> {
        let mut observer = Self::join(env, spec, Role::Onlooker, network).await?;
        observer.expect_quick_model(spec);
        while observer.elapsed() < time {
            observer.step().await?;
        }
        Ok(observer)
    }

    /// With a late fit, the run then counts as complete only with its quick model.
    pub(crate) fn expect_quick_model(&mut self, spec: &Spec) {
        quick_fit::expect(&self.env, &mut self.state, spec, &self.store);
        self.tuning = Some(Box::new(spec.clone()));
    }

    /// Whether any machine has the quick model, or can make it.
    pub(crate) fn is_quick_model_in_reach(&self) -> bool {
        self.snapshot().peers.iter().any(|peer| self.state.has_fit_files(peer.id))
    }

    /// Handles one event. Returns the final checkpoints once all are fetched.
    pub(crate) async fn step(&mut self) -> Result<Option<Vec<Checkpoint>>, JoinError> {
        self.step_filtered(Some).await?;
        Ok(self.complete.take())
    }

    /// Handles one event, unless `filter` takes it.
    async fn step_filtered(
        &mut self,
        filter: impl FnOnce(Event) -> Option<Event>,
    ) -> Result<(), JoinError> {
        let wakeup = self.started + Duration::from_millis(self.state.next_wakeup().0);
        let input = tokio::select! {
            event = self.events.recv() => {
                let event = event.ok_or(NodeError::Stopped("network"))?;
                filter(event).and_then(|event| self.receive(event))
            }
            Some(answer) = self.requests.join_next() => {
                let PeerAnswer { peer, about, contribution, has_data } = answer.map_err(|error| {
                    JoinError::Peer(format!("a question to a peer failed: {error}"))
                })?;
                if has_data {
                    self.with_data.insert(peer);
                }
                self.descriptions.extend(about.map(|about| (peer, about)));
                self.contributions.extend(contribution.map(|contribution| (peer, contribution)));
                None
            }
            Some(event) = self.downloads.next() => self.receive(event),
            () = tokio::time::sleep_until(wakeup) => Some(Input::Wakeup),
        };

        let now = Time(self.elapsed().as_millis() as u64);
        let outputs = input.map_or_else(Vec::new, |input| self.state.handle(input, now));
        self.execute(outputs);
        self.job_share.update();
        if let (Some(FitCommand::Adopt(blob)), Some(spec)) =
            (self.state.take_fit_command(), &self.tuning)
        {
            self.state.on_fit(quick_fit::adopt(&self.env, spec, &self.store, blob));
        }
        Ok(())
    }

    fn receive(&mut self, event: Event) -> Option<Input> {
        self.job_share.on_network(&event);
        if let Event::Connected(peer) = event
            && self.role == Role::Onlooker
        {
            let net = self.net.clone();
            let run = self.run;
            let set = self.set;
            self.requests.spawn(async move {
                let described = net.fetch_spec(peer, run).await.ok();
                let about = described.and_then(|described| described.about);
                let contribution = net.fetch_contribution(peer).await;
                let has_data = match set {
                    Some(set) => net
                        .fetch_missing(peer, set)
                        .await
                        .is_ok_and(|missing| missing.iter().all(|bits| *bits == 0)),
                    None => true,
                };
                PeerAnswer { peer, about, contribution, has_data }
            });
        }

        match input_of(event, &self.store) {
            Ok(input) => Some(input),
            Err(event) => {
                if let Event::Greeted { peer, name } = *event {
                    self.names.learn(peer, name);
                }
                None
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "an observer does not train or store")]
    fn execute(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Broadcast(message) => self.net.broadcast(message),
                Output::Send { to, message } => self.net.send(to, message),
                Output::Fetch { blob, from } if blob.size > PIECE => self.downloads.add(blob, from),
                Output::Fetch { blob, from } => self.net.fetch(blob, from),
                Output::Drop(hash) => self.store.remove(hash),
                Output::Notify(Notice::Complete(checkpoints)) => self.complete = Some(checkpoints),
                Output::Notify(Notice::PeerJoined { peer, role: Role::Worker | Role::Paused }) => {
                    self.names.came(peer);
                }
                _ => {}
            }
        }
    }

    /// Fetches each checkpoint from one of its holders. Returns `None` if no holder delivers one of them.
    /// They come whole and all at once: their holders soon discard them, so nothing could be resumed.
    pub(crate) async fn gather(
        &mut self,
        all: Vec<(Checkpoint, Vec<NodeId>)>,
    ) -> Result<Option<BTreeMap<ShardId, Bytes>>, JoinError> {
        let net = self.net.clone();
        let count = all.len();
        let ask = |(checkpoint, mut holders): (Checkpoint, Vec<NodeId>)| {
            net.fetch(checkpoint.blob, holders.pop()?);
            Some((checkpoint.blob.hash, (checkpoint, holders)))
        };
        let mut open: BTreeMap<Hash, _> = all.into_iter().filter_map(ask).collect();
        let mut found = BTreeMap::new();

        while !open.is_empty() {
            self.step_filtered(|event| {
                if let Event::Fetched { blob, bytes } = &event
                    && let Some((checkpoint, _)) = open.remove(&blob.hash)
                {
                    found.insert(checkpoint.shard, bytes.clone());
                } else if let Event::FetchFailed { hash, .. } = &event
                    && let Some(remaining) = open.remove(hash)
                {
                    open.extend(ask(remaining));
                } else {
                    return Some(event);
                }
                None
            })
            .await?;
        }
        Ok((found.len() == count).then_some(found))
    }

    /// Returns whether bytes of the model have arrived since the last call.
    pub(crate) fn report_downloads(&mut self, sink: &mut dyn EventSink) -> bool {
        self.downloads.report(sink)
    }

    pub(crate) fn prepared(&self) -> Prepared {
        self.job_share.prepared()
    }

    /// The progress of the whole job, at the time of `snapshot`.
    pub(crate) fn percent_done(&self, spec: &Spec, snapshot: &Snapshot) -> u64 {
        let shards = snapshot.shards.iter().map(|shard| shard.done);
        self.prepared().job_percent(percent_of_steps(shards, spec.network.steps))
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        self.state.snapshot()
    }

    /// The seal of the checkpoints that [`Self::step`] has returned.
    pub(crate) fn seal(&self) -> Option<Seal> {
        self.state.seal()
    }

    pub(crate) fn pace(&self, peer: NodeId) -> Option<MachinePace> {
        self.state.paces().iter().find(|pace| pace.peer == peer).map(MachinePace::of)
    }

    pub(crate) fn store(&self) -> &BlobStore {
        &self.store
    }

    /// The display name of a node.
    pub(crate) fn name(&self, node: NodeId) -> String {
        self.names.of(node)
    }

    /// The peers' descriptions of themselves. Only an onlooker requests them.
    pub(crate) fn descriptions(&self) -> &BTreeMap<NodeId, About> {
        &self.descriptions
    }

    /// What the peer has done for the run. Only an onlooker asks.
    pub(crate) fn contribution(&self, node: NodeId) -> Option<Contribution> {
        self.contributions.get(&node).copied()
    }

    /// Whether the peer needs no more of the data set. Only an onlooker asks.
    pub(crate) fn has_data(&self, node: NodeId) -> bool {
        self.with_data.contains(&node)
    }

    /// Whether the peer has the quick model or can make it, if the run needs one.
    pub(crate) fn has_fit_files(&self, node: NodeId) -> bool {
        self.state.has_fit_files(node)
    }

    /// The machine of each connected node.
    pub(crate) fn machines(&self) -> BTreeMap<NodeId, ffp2p_proto::requests::MachineKey> {
        self.net.machines()
    }

    pub(crate) fn traffic(&self) -> Traffic {
        self.net.traffic()
    }

    pub(crate) async fn leave(mut self) {
        self.requests.shutdown().await;
        self.net.broadcast(Message::Goodbye);
        self.net.shutdown().await;
    }
}
