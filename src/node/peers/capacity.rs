//! How many machines a run takes: a newcomer leaves if the run is full, and helpers outside learn how many are wanted.
//!
//! Only older nodes count, so that simultaneous newcomers do not all leave.
//!
//! Rule: only a few members say how many are wanted, because each change goes to every waiting helper. The helpers take the
//! highest number, so a member that lies can only let more of them in.

use std::{collections::BTreeMap, sync::OnceLock};

use ffp2p_net::{About, Event, Handle};
use ffp2p_proto::{
    Config, Hash, NodeId, Pace, RunPlan,
    phases::Seat,
    seats::{SPARE_WORKERS, Seats},
};
use tokio::{task::JoinSet, time::Instant};

use crate::{node::error::MAX_MACHINES, train::sim::useful_machines};

/// Maximum requests over the node's lifetime.
const MAX_REQUESTS: usize = 4 * MAX_MACHINES;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Peer {
    Connected,
    Asked,
    /// The peer trains, and started before this node.
    Older,
}

/// The peers of the run, bounded by the connections.
#[derive(Debug)]
pub(crate) struct Capacity {
    run: Hash,
    started: Instant,
    peers: BTreeMap<NodeId, Peer>,
    requests: usize,
    answers: JoinSet<Option<NodeId>>,
}

impl Capacity {
    pub(crate) fn new(run: Hash) -> Self {
        Self {
            run,
            started: Instant::now(),
            peers: BTreeMap::new(),
            requests: 0,
            answers: JoinSet::new(),
        }
    }

    pub(crate) fn on_network(&mut self, event: &Event) {
        if let Event::Connected(peer) = event {
            self.peers.insert(*peer, Peer::Connected);
        } else if let Event::Disconnected(peer) = event {
            self.peers.remove(peer);
        }
    }

    /// Asks the peers for their ages, if there are enough of them to fill the run.
    pub(crate) fn ask(&mut self, net: &Handle) {
        if self.peers.len() < MAX_MACHINES {
            return;
        }
        let unasked = self.peers.iter_mut().filter(|(_, state)| **state == Peer::Connected);
        for (&peer, state) in unasked.take(MAX_REQUESTS - self.requests) {
            *state = Peer::Asked;
            self.requests += 1;
            let net = net.clone();
            let run = self.run;
            let started = self.started;
            self.answers.spawn(async move {
                let About { data, age_seconds, .. } = net.fetch_spec(peer, run).await.ok()?.about?;
                (data.is_some() && age_seconds > started.elapsed().as_secs()).then_some(peer)
            });
        }
    }

    /// Whether the run was full before this node joined.
    pub(crate) fn is_full(&mut self) -> bool {
        while let Some(answer) = self.answers.try_join_next() {
            if let Ok(Some(peer)) = answer {
                self.peers.entry(peer).and_modify(|state| *state = Peer::Older);
            }
        }
        self.peers.values().filter(|state| **state == Peer::Older).count() >= MAX_MACHINES
    }
}

/// The workers with the smallest keys that speak for the run, besides the machines that have asked for it.
const SPEAKERS: usize = 2;

/// Tells the helpers outside a run how many machines it wants.
#[derive(Debug)]
pub(crate) struct Seating {
    plan: RunPlan,
    /// Computed on first use, because that takes a while and most members never need it.
    useful_workers: OnceLock<u16>,
    spare_workers: u16,
    has_asked: bool,
}

impl Seating {
    pub(crate) fn new(plan: RunPlan, config: &Config, has_asked: bool) -> Self {
        let replicas = u8::try_from(config.replicas).unwrap_or(u8::MAX);
        let spare_workers = SPARE_WORKERS.max(replicas.into());
        Self { plan, useful_workers: OnceLock::new(), spare_workers, has_asked }
    }

    /// Announces the seats of a run with this many `members`, if that falls to this node. Returns its own seat.
    pub(crate) fn update(
        &self,
        net: &Handle,
        paces: &[Pace],
        members: usize,
        is_keeper: bool,
    ) -> Option<Seat> {
        let seat = Seat::among(paces, net.id(), self.spare_workers);
        let place = paces.iter().filter(|pace| pace.peer < net.id()).count();
        if self.has_asked || (seat.is_some() && place < SPEAKERS) {
            let useful = self.useful_workers.get_or_init(|| useful_machines(&self.plan) as u16);
            net.set_seats(Some(Seats::of(paces, members, *useful, self.spare_workers)));
        } else {
            net.set_seats(None);
        }
        seat.map(|seat| Seat { is_keeper, ..seat })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_full_while_64_older_nodes_are_there() {
        let mut capacity = Capacity::new(Hash([0; 32]));
        (0..70).for_each(|number| capacity.on_network(&Event::Connected(NodeId([number; 32]))));
        assert!(!capacity.is_full(), "visitors and later nodes do not count");
        capacity.peers.values_mut().take(MAX_MACHINES).for_each(|state| *state = Peer::Older);
        assert!(capacity.is_full());
        capacity.on_network(&Event::Disconnected(NodeId([0; 32])));
        assert!(!capacity.is_full());
    }
}
