//! Enforces the limit on machines per run: a newcomer leaves if the run is full.
//!
//! Only older nodes count, so that simultaneous newcomers do not all leave.

use std::collections::BTreeMap;

use ffp2p_net::{About, Event, Handle};
use ffp2p_proto::{Hash, NodeId};
use tokio::{task::JoinSet, time::Instant};

use crate::node::error::MAX_MACHINES;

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
