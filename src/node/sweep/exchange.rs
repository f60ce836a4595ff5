//! Keeps the members of a sweep informed of one another.
//!
//! Each posts a bulletin with its status and the ids of its records. After a change it nudges the others, who then read
//! the bulletin and fetch the records that they lack. They also read all bulletins in turn, so a lost nudge costs only time.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::{Event, Handle, is_node_name};
use ffp2p_proto::{
    BlobRef, Message, NodeId,
    sweep::{MAX_CLAIMS, MAX_RUNS, Status, short_key},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{MissedTickBehavior, interval, timeout},
};

use super::{
    member::Purpose,
    outcome::{Curve, MAX_RECORD_BYTES, Record},
    shared::Shared,
};
use crate::node::peers::bulletins::read_bulletin;

pub(super) const TICK: Duration = Duration::from_millis(100);

/// A helper reads one bulletin unasked in this time, however large the room is.
const POLL: Duration = Duration::from_secs(1);

/// A machine that somebody watches reads each bulletin this often.
const WATCHED_POLL: Duration = Duration::from_secs(2);

pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// A new member takes no work for this long, or else until it has heard every peer that it is connected to.
const MAX_SETTLING: Duration = Duration::from_secs(3);
const MIN_SETTLING: Duration = Duration::from_millis(200);

/// The most records that one bulletin can make a member fetch.
const MAX_LISTED: usize = MAX_RUNS * (MAX_CLAIMS + 2);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Bulletin {
    pub(super) name: String,
    pub(super) status: Status,
    pub(super) records: Vec<u64>,
    /// The curve of the run that it trains.
    pub(super) curve: Curve,
}

impl Bulletin {
    /// Whether the others must hear of this one at once. Progress and the records of others can wait.
    fn is_news_after(&self, old: &Self) -> bool {
        let essence = |Self { status, .. }: &Self| {
            let mut status = Status { permille: 0, ..status.clone() };
            status.held.retain(|_, permille| *permille == ffp2p_proto::sweep::DONE);
            status
        };
        essence(self) != essence(old)
    }
}

/// What a member is asked besides blobs. It travels as the index of a file whose hash is a mark.
#[derive(Clone, Copy, Debug)]
pub(super) enum Question {
    Record(u64),
    Parcel(u16),
}

const RECORD_MARK: [u8; 32] = [1; 32];
const PARCEL_MARK: [u8; 32] = [2; 32];

impl Question {
    pub(super) fn of(file: BlobRef) -> Option<Self> {
        match (file.hash.0, file.size) {
            (PARCEL_MARK, run) => Some(Self::Parcel(run.try_into().ok()?)),
            (hash, 0) if hash[8..] == RECORD_MARK[8..] => Some(Self::Record(short_key(&hash))),
            _ => None,
        }
    }

    fn file(self) -> BlobRef {
        let (hash, size) = match self {
            Self::Parcel(run) => (PARCEL_MARK, run.into()),
            Self::Record(id) => {
                let mut hash = RECORD_MARK;
                hash[..8].copy_from_slice(&id.to_be_bytes());
                (hash, 0)
            }
        };
        BlobRef { hash: ffp2p_proto::Hash(hash), size }
    }

    pub(super) async fn ask<T: DeserializeOwned>(self, net: &Handle, peer: NodeId) -> Option<T> {
        let bytes = timeout(ANSWER_TIMEOUT, net.fetch_index(peer, self.file())).await.ok()?.ok()?;
        let is_too_long = matches!(self, Self::Record(_)) && bytes.len() > MAX_RECORD_BYTES;
        serde_json::from_slice(&bytes).ok().filter(|_| !is_too_long)
    }
}

pub(super) fn answer(shared: &Shared, question: Question) -> Option<Bytes> {
    let json = match question {
        Question::Record(id) => serde_json::to_vec(&shared.state().record(id)?),
        Question::Parcel(run) if shared.plan.numbers().contains(&run) => {
            serde_json::to_vec(&shared.shelf.lend(run)?)
        }
        Question::Parcel(_) => return None,
    };
    json.ok().map(Bytes::from)
}

/// Reads a peer's bulletin and its new records. A peer that only fetches or looks has none.
async fn read(shared: &Shared, net: &Handle, peer: NodeId) -> Option<Bulletin> {
    let bulletin: Bulletin = serde_json::from_slice(&read_bulletin(net, peer).await?).ok()?;
    for id in bulletin.records.iter().take(MAX_LISTED) {
        if shared.state().has_seen(*id) {
            continue;
        }
        let record: Record = Question::Record(*id).ask(net, peer).await?;
        if record.id() != *id {
            return None;
        }
        shared.add_record(record);
    }
    Some(bulletin).filter(|bulletin| is_node_name(&bulletin.name))
}

/// What is known of a connected peer.
#[derive(Debug)]
struct Peer {
    /// When its bulletin was last asked for; `None` if it is due.
    asked: Option<Instant>,
    is_being_read: bool,
    is_heard: bool,
}

struct Exchange {
    shared: Arc<Shared>,
    net: Handle,
    peers: BTreeMap<NodeId, Peer>,
    readings: JoinSet<(NodeId, Option<Bulletin>)>,
    posted: Bulletin,
    polled: Instant,
    began: Instant,
}

/// Runs until the network ends.
pub(super) async fn run(shared: Arc<Shared>, net: Handle, mut events: mpsc::Receiver<Event>) {
    let now = Instant::now();
    let mut exchange = Exchange {
        shared,
        net,
        peers: BTreeMap::new(),
        readings: JoinSet::new(),
        posted: Bulletin::default(),
        polled: now,
        began: now,
    };
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            event = events.recv() => match event {
                Some(event) => exchange.on_event(&event),
                None => return,
            },
            Some(Ok((peer, bulletin))) = exchange.readings.join_next() => exchange.on_read(peer, bulletin),
            _ = ticks.tick() => exchange.on_tick(),
        }
    }
}

impl Exchange {
    fn on_event(&mut self, event: &Event) {
        if let Event::Connected(id) = event {
            self.peers.insert(*id, Peer { asked: None, is_being_read: false, is_heard: false });
        } else if let Event::Disconnected(id) = event {
            self.peers.remove(id);
            self.shared.state().remove_peer(*id);
        } else if let Event::Received { from, .. } = event
            && let Some(peer) = self.peers.get_mut(from)
        {
            peer.asked = None;
        }
    }

    fn on_read(&mut self, id: NodeId, bulletin: Option<Bulletin>) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.is_being_read = false;
        peer.is_heard = true;
        if let Some((bulletin, machine)) = bulletin.zip(self.net.machines().remove(&id)) {
            self.shared.set_peer(id, machine, bulletin);
        }
    }

    fn on_tick(&mut self) {
        let is_observer = self.shared.options.purpose == Purpose::Look;
        if !is_observer {
            self.post();
        }

        let is_watched = is_observer || self.shared.options.purpose == Purpose::Ask;
        let pause = if is_watched { WATCHED_POLL } else { POLL * self.peers.len() as u32 };
        let stalest = self
            .peers
            .values_mut()
            .filter(|peer| peer.asked.is_some_and(|at| at.elapsed() >= pause));
        if is_watched {
            stalest.for_each(|peer| peer.asked = None);
        } else if self.polled.elapsed() >= POLL
            && let Some(peer) = stalest.min_by_key(|peer| peer.asked)
        {
            self.polled = Instant::now();
            peer.asked = None;
        }

        for (id, peer) in
            self.peers.iter_mut().filter(|(_, it)| it.asked.is_none() && !it.is_being_read)
        {
            peer.asked = Some(Instant::now());
            peer.is_being_read = true;
            let (shared, net, id) = (Arc::clone(&self.shared), self.net.clone(), *id);
            self.readings.spawn(async move { (id, read(&shared, &net, id).await) });
        }

        // Only the machine that starts a sweep may well be alone in it.
        let expects_peers = self.shared.options.purpose != Purpose::Ask && self.peers.is_empty();
        let has_heard_all = !expects_peers && self.peers.values().all(|peer| peer.is_heard);
        if self.began.elapsed() >= if has_heard_all { MIN_SETTLING } else { MAX_SETTLING } {
            self.shared.settle();
        }
    }

    fn post(&mut self) {
        let bulletin = self.shared.bulletin();
        self.net.describe(self.shared.progress());
        if bulletin == self.posted {
            return;
        }

        self.net.post(serde_json::json!(bulletin).to_string().into());
        if bulletin.is_news_after(&self.posted) {
            // Members have no use for batches, so an empty list of them serves as the nudge.
            for peer in self.peers.keys() {
                self.net.send(*peer, Message::Announce(Vec::new()));
            }
        }
        self.posted = bulletin;
    }
}
