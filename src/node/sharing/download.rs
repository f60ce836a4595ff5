//! Downloads a large file from all peers that have pieces of it.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, FetchError, Handle, RunInfo, StartError};
use ffp2p_proto::{
    BlobRef, Hash, NodeId, Time,
    requests::MachineKey,
    transfer::{PIECE, Request, Schedule, keepers::Keepers},
};
use tokio::{
    task::JoinSet,
    time::{Instant, Interval, MissedTickBehavior, interval, timeout},
};

use super::{
    fetch_manifest_pages,
    incoming::{BlockIndexes, Incoming, Unfinished, Verifier},
    progress::Progress,
    spool::Spool,
};
use crate::{
    cache::SharingError, data::manifest::Manifest, env::Env, node::joining::network::start_node,
    system::activity::note_transfer,
};

/// In each tick, one peer is asked for the index, or those that are due are asked what they have.
const TICK: Duration = Duration::from_millis(200);

/// A peer is asked again after this long for each peer, so that a full room costs no more traffic.
const ASK_AGAIN: Duration = Duration::from_millis(700);

/// A download on demand asks only the keepers regularly. Other peers are asked this many times less often.
const ON_DEMAND_SLOWDOWN: u32 = 4;

/// Keepers are asked as often as in a room of this many nodes.
const KEEPER_TURNS: u32 = 16;

/// A request for blocks is sized to take a fraction of a second.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

type Answer = Result<Bytes, FetchError>;

async fn in_time(answer: impl Future<Output = Answer>) -> Option<Bytes> {
    timeout(REQUEST_TIMEOUT, answer).await.ok()?.ok()
}

/// What happened while the pieces are fetched.
enum Step {
    Tick,
    /// A reader has asked for blocks.
    Demand,
    Holdings(NodeId, Option<Bytes>),
    Blocks(Request, Option<Bytes>),
    BlockIndex(usize, Option<Bytes>),
}

pub(super) struct Download<'a> {
    visit: &'a Visit,
    file: Hash,
    progress: Progress<'a>,
    began: Instant,
    ticks: Interval,
    /// When each connected peer is to be asked next; `None` while it need not be.
    due: BTreeMap<NodeId, Option<Instant>>,
    index: Bytes,
    /// Who fetches the whole file, once it has readers that do without.
    keepers: Option<Keepers>,
    /// Whether the download is on demand, and knows a peer that has the whole file.
    is_served: bool,
}

impl<'a> Download<'a> {
    pub(super) fn new(visit: &'a Visit, file: Hash, progress: Progress<'a>) -> Self {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            visit,
            file,
            progress,
            began: Instant::now(),
            ticks,
            due: BTreeMap::new(),
            index: Bytes::new(),
            keepers: None,
            is_served: false,
        }
    }

    async fn update_peers(&mut self) -> Result<(), SharingError> {
        let peers = self.visit.sources().await.ok_or(SharingError::Stopped)?;

        self.due.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            self.due.entry(peer).or_insert(Some(self.began));
        }
        Ok(())
    }

    /// The peer whose turn it is. It has no further one until [`Download::ask_later`].
    fn next_peer(&mut self) -> Option<NodeId> {
        let (due, peer) = self.due.iter().filter_map(|(peer, due)| Some(((*due)?, *peer))).min()?;
        if due > Instant::now() {
            return None;
        }
        self.due.insert(peer, None);
        Some(peer)
    }

    fn ask_later(&mut self, peer: NodeId) {
        let peers = self.due.len() as u32;
        let turns = match &self.keepers {
            Some(keepers)
                if self
                    .visit
                    .net()
                    .machines()
                    .get(&peer)
                    .is_some_and(|machine| keepers.watches(machine)) =>
            {
                peers.min(KEEPER_TURNS)
            }
            Some(_) if self.is_served => peers * ON_DEMAND_SLOWDOWN,
            Some(_) | None => peers,
        };
        let later = Instant::now() + ASK_AGAIN * turns;
        if let Some(due) = self.due.get_mut(&peer) {
            due.get_or_insert(later);
        }
    }

    /// Lets the schedule fetch the whole file, or only what is read.
    fn choose_extent(&mut self, schedule: &mut Schedule) {
        let now = self.now();
        let Some((keepers, me)) = self.keepers.as_mut().zip(self.visit.machine()) else { return };
        // A machine may have several nodes in the run.
        let mut room = BTreeMap::new();
        for (peer, machine) in self.visit.net().machines() {
            if machine != me && self.due.contains_key(&peer) {
                let lacking = room.entry(machine).or_insert(usize::MAX);
                *lacking = schedule.lacking_at(peer).min(*lacking);
            }
        }

        let is_keeper = keepers.decide(&room, schedule.lacking(), now);
        let is_on_demand = !is_keeper && self.visit.incoming().has_readers.load(Relaxed);
        schedule.set_on_demand(is_on_demand);
        let is_served = is_on_demand && schedule.whole_holder().is_some();
        if std::mem::replace(&mut self.is_served, is_served) && !is_served {
            // What the others have by now has become of interest.
            for due in self.due.values_mut().flatten() {
                *due = self.began;
            }
        }
    }

    /// The first index that `parse` accepts. `size` is that of the file, or 0 for a set, whose manifest tells.
    pub(super) async fn index<T>(
        &mut self,
        size: u64,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> Result<T, SharingError> {
        let file = BlobRef { hash: self.file, size };
        let mut answers = JoinSet::<(NodeId, Answer)>::new();
        let mut lacking = BTreeSet::new();
        loop {
            tokio::select! {
                _ = self.ticks.tick() => {
                    self.update_peers().await?;
                    if let Some(peer) = self.next_peer() {
                        let net = self.visit.net().clone();
                        answers.spawn(async move {
                            let ask = |file| net.fetch_index(peer, file);
                            let answer = if size == 0 { fetch_manifest_pages(file.hash, ask).await } else { ask(file).await };
                            (peer, answer)
                        });
                    }
                }
                Some(Ok((peer, answer))) = answers.join_next() => {
                    if let Ok(bytes) = answer && let Some(index) = parse(&bytes) {
                        self.index = bytes;
                        // This peer is the first to be asked for its pieces.
                        for due in self.due.values_mut() {
                            *due = Some(Instant::now());
                        }
                        self.due.insert(peer, Some(self.began));
                        return Ok(index);
                    }
                    lacking.insert(peer);
                    self.ask_later(peer);
                }
            }
            lacking.retain(|peer| self.due.contains_key(peer));
            self.progress.check(!lacking.is_empty() && lacking.len() == self.due.len())?;
        }
    }

    /// Fills `spool` with the `len` bytes of the file.
    pub(super) async fn pieces(
        mut self,
        mut spool: Spool,
        len: u64,
        manifest: Option<&Manifest>,
        verifies: Verifier<'_>,
    ) -> Result<Spool, SharingError> {
        let is_resumed = spool.resize(len, self.progress.sink()).map_err(SharingError::NoRoom)?;
        let schedule = Schedule::new(len, self.visit.net().id());
        let hashes = manifest.into_iter().flat_map(Manifest::hashes).enumerate();
        let pieces = hashes
            .map(|(number, hash)| BlobRef { hash: Hash(hash), size: schedule.piece_len(number) });
        let mut file = Unfinished {
            file: self.file,
            index: self.index.clone(),
            is_set: manifest.is_some(),
            image_width: manifest.and_then(Manifest::image_width),
            blocks: BlockIndexes::new(pieces.collect()),
            spool,
            schedule,
        };
        if is_resumed {
            file.resume(len, verifies).map_err(SharingError::NoRoom)?;
        }
        if self.visit.incoming().has_readers.load(Relaxed) {
            let count = len.div_ceil(PIECE) as usize;
            self.keepers = self.visit.machine().map(|me| Keepers::new(self.file, me, count));
        }

        let incoming = &self.visit.incoming().file;
        *incoming.lock() = Some(file);
        let fetched = self.fetch_all(len, verifies).await;
        let file = incoming.lock().take();
        fetched.and(file.map(|file| file.spool).ok_or(SharingError::Stopped))
    }

    async fn fetch_all(&mut self, len: u64, verifies: Verifier<'_>) -> Result<(), SharingError> {
        let mut tasks = JoinSet::new();
        let hash = self.file;
        self.progress.begin();
        self.ticks.reset_immediately();
        loop {
            let step = tokio::select! {
                _ = self.ticks.tick() => Step::Tick,
                () = self.visit.incoming().demand.notified() => Step::Demand,
                Some(Ok(step)) = tasks.join_next() => step,
            };
            if matches!(step, Step::Tick) {
                self.update_peers().await?;
                while let Some(peer) = self.next_peer() {
                    let net = self.visit.net().clone();
                    tasks.spawn(async move {
                        Step::Holdings(peer, net.fetch_missing(peer, hash).await.ok())
                    });
                }
            }

            let mut incoming = self.visit.incoming().file.lock();
            let file = incoming.as_mut().ok_or(SharingError::Stopped)?;
            self.apply(step, file, verifies).map_err(SharingError::NoRoom)?;
            let schedule = &mut file.schedule;
            if self.progress.is_due() || schedule.is_done() {
                self.progress.report(schedule.received(), len, schedule.holders().max(1));
            }
            if schedule.is_done() {
                return Ok(());
            }
            if schedule.is_idle() {
                self.progress.rest();
            }
            self.progress.check(false)?;

            while let Some(holder) = schedule.whole_holder()
                && let Some((number, piece)) = file.blocks.next_request()
            {
                let net = self.visit.net().clone();
                tasks.spawn(async move {
                    Step::BlockIndex(number, in_time(net.fetch_index(holder, piece)).await)
                });
            }
            while let Some(request) = schedule.next_request(self.now()) {
                let net = self.visit.net().clone();
                tasks.spawn(async move {
                    let answer =
                        net.fetch_part(request.from, hash, request.offset, request.len as u32);
                    Step::Blocks(request, in_time(answer).await)
                });
            }
        }
    }

    fn apply(
        &mut self,
        step: Step,
        file: &mut Unfinished,
        verifies: Verifier<'_>,
    ) -> io::Result<()> {
        match step {
            Step::Tick => {
                file.schedule.retain_holders(|peer| self.due.contains_key(&peer));
                self.choose_extent(&mut file.schedule);
            }
            Step::Demand => {}
            Step::Holdings(peer, Some(missing)) => {
                file.schedule.set_holder(peer, &missing);
                self.choose_extent(&mut file.schedule);
                if !missing.is_empty() {
                    self.ask_later(peer);
                }
            }
            Step::Holdings(peer, None) => {
                file.schedule.retain_holders(|holder| holder != peer);
                self.ask_later(peer);
            }
            Step::Blocks(request, Some(bytes)) => {
                note_transfer();
                self.progress.arrived(request.len);
                file.spool.write(request.offset, &bytes, self.progress.sink())?;
                if let Some(number) = file.schedule.arrived(request, self.now()) {
                    let is_right = verifies(number, &file.read_piece(number)?);
                    file.schedule.verdict(number, is_right);
                }
            }
            Step::BlockIndex(number, answer) => file.blocks.on_answer(number, answer.as_deref()),
            Step::Blocks(request, None) => {
                file.schedule.failed(request, self.now());
                self.ask_later(request.from);
            }
        }
        Ok(())
    }

    fn now(&self) -> Time {
        Time(self.began.elapsed().as_millis() as u64)
    }
}

/// A node that only asks and fetches, and so needs no events. It ends when it is dropped; [`Visit::end`] also waits until it has.
#[derive(Clone, Debug)]
pub(crate) struct Visit {
    net: Handle,
    run: Option<Hash>,
    /// This machine, unless the visit borrows a node.
    machine: Option<MachineKey>,
    incoming: Arc<Incoming>,
}

impl Visit {
    pub(crate) async fn start(
        env: &Env,
        network: &Config,
        run: RunInfo,
    ) -> Result<Self, StartError> {
        Self::start_with(env, network, run, Arc::default()).await
    }

    /// Starts a visit whose unfinished download can be read from `incoming`.
    pub(super) async fn start_with(
        env: &Env,
        network: &Config,
        run: RunInfo,
        incoming: Arc<Incoming>,
    ) -> Result<Self, StartError> {
        let id = Some(run.id);
        let config = Config { run: Some(run), visits: true, ..network.clone() };
        let (net, _) =
            start_node(env, config, Arc::clone(&incoming) as Arc<dyn BlobSource>).await?;
        Ok(Self { net, run: id, machine: Some(network.machine.id().key()), incoming })
    }

    /// Uses the connections of a member of `run`.
    pub(crate) fn from_member(net: Handle, run: Hash) -> Self {
        Self { net, run: Some(run), machine: None, incoming: Arc::default() }
    }

    /// Uses a node without a run, whose requests go to the archives of its peers.
    pub(crate) fn to_archives(net: Handle) -> Self {
        Self { net, run: None, machine: None, incoming: Arc::default() }
    }

    pub(crate) fn net(&self) -> &Handle {
        &self.net
    }

    /// The peers that answer our requests for files; `None` once the network has ended.
    pub(super) async fn sources(&self) -> Option<BTreeSet<NodeId>> {
        if self.run.is_none() {
            return Some(self.net.endpoints().await?.iter().map(|peer| peer.key).collect());
        }
        let peers = self.net.peers().await?.into_iter();
        Some(peers.filter(|(_, run)| *run == self.run).map(|(peer, _)| peer).collect())
    }

    pub(super) fn machine(&self) -> Option<MachineKey> {
        self.machine
    }

    pub(super) fn incoming(&self) -> &Incoming {
        &self.incoming
    }

    pub(crate) async fn end(self) {
        self.net.shutdown().await;
    }
}
