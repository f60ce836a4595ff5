//! Keeps the members of a sweep informed of one another.
//!
//! Each posts a bulletin with its status and the ids of its records. After a change it nudges the others, who then read
//! the bulletin and fetch the records that they lack. They also read all bulletins in turn, so a lost nudge costs only time.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use ffp2p_net::{Event, Handle, is_node_name};
use ffp2p_proto::{
    Message, NodeId,
    sweep::{MAX_CLAIMS, MAX_RUNS},
};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{MissedTickBehavior, interval},
};

use super::{
    messages::{Bulletin, Question, TICK},
    options::Purpose,
    outcome::Record,
    shared::Shared,
};
use crate::node::peers::bulletins::read_bulletin;

/// A helper reads one bulletin unasked in this time, however large the room is.
const POLL: Duration = Duration::from_secs(1);

/// A machine that somebody watches reads each bulletin this often.
const WATCHED_POLL: Duration = Duration::from_secs(2);

/// A new member takes no work for this long, or else until it has heard every peer that it is connected to.
const MAX_SETTLING: Duration = Duration::from_secs(3);
const MIN_SETTLING: Duration = Duration::from_millis(200);

/// The most records that one bulletin can make a member fetch.
const MAX_LISTED: usize = MAX_RUNS * (MAX_CLAIMS + 2);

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
            for peer in self.peers.keys() {
                self.net.send(*peer, Message::Posted);
            }
        }
        self.posted = bulletin;
    }
}
