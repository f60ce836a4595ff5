//! When a node leaves its run: early for another one, or late because machines are joining.
//!
//! Rule: by itself it leaves only a run that has just begun, for one with the same settings.

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::Event;
use ffp2p_proto::{
    Checkpoint, Hash, NodeId, Span,
    phases::{Seat, Standing},
};

use crate::{
    events::progress::Prepared, node::sharing::Demand, spec::Spec, store::kept::summary::Summary,
    store::seal::SealedModel,
};

/// How long a node counts as new: enough to find its peers, and too short to lose much work.
pub(crate) const JOIN_WINDOW: Duration = Duration::from_secs(30);

/// After this long a node stays with its peers: in another group it would have to trust strangers' work.
const SETTLED: Duration = Duration::from_secs(5);

/// Another run that matches the node's flags, and in which it should restart.
#[derive(Debug)]
pub(crate) struct Move {
    pub(crate) spec: Spec,
    /// The run's id on the network.
    pub(crate) id: Hash,
    pub(crate) name: Option<String>,
}

#[derive(Debug)]
pub(crate) enum Departure {
    Move(Box<Move>),
    /// The machine's lifecycle has called it away, perhaps from a complete run.
    Recalled(Option<Box<Finished>>),
}

/// How the machine's lifecycle calls a node out of its run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dismissal {
    /// Whether all requests for the run are withdrawn.
    pub(crate) is_stopped: bool,
    /// Whether no other run follows.
    pub(crate) is_last: bool,
}

#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) checkpoints: Vec<(Checkpoint, Bytes)>,
    pub(crate) provenance: Vec<Span>,
    pub(crate) seal: SealedModel,
    /// The run's summary, which has only the accuracy.
    pub(crate) summary: Summary,
}

/// What the machine's lifecycle has to know about its node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OwnState {
    pub(crate) standing: Standing,
    pub(crate) is_durable: bool,
    pub(crate) is_leaving: bool,
    pub(crate) progress: ffp2p_net::Progress,
    pub(crate) prepared: Prepared,
    pub(crate) seat: Option<Seat>,
}

/// Tests whether a spec matches the node's flags.
pub(crate) struct Fits(pub(crate) Box<dyn Fn(&Spec) -> bool + Send + Sync>);

impl Fits {
    pub(crate) fn accepts(&self, spec: &Spec) -> bool {
        self.0(spec)
    }
}

/// The facts that decide what a node would lose by leaving.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeStatus {
    pub(crate) age: Duration,
    pub(crate) is_alone: bool,
    pub(crate) is_durable: bool,
    pub(crate) has_private_data: bool,
    pub(crate) is_training: bool,
}

impl NodeStatus {
    pub(crate) fn is_new(self) -> bool {
        self.age < JOIN_WINDOW
    }

    pub(crate) fn allows_move(self) -> bool {
        if !self.is_training {
            false
        } else if self.is_alone {
            self.is_new() || self.is_durable
        } else if self.has_private_data {
            self.is_new()
        } else {
            self.age < SETTLED
        }
    }
}

impl OwnState {
    /// A demonstration is not archived, so its finished model must be safe in the store. The next run would also
    /// replace the file of `--out`.
    pub(crate) fn allows_giving_way(self, has_out: bool) -> bool {
        self.standing == Standing::Unfinished || (self.is_durable && !has_out)
    }
}

/// Time allowed between a machine's survey and its fetch, and between its fetch and its join.
const GRACE: Duration = Duration::from_secs(10);

/// The longest total delay.
const MAX_WAIT: Duration = Duration::from_hours(1);

const MAX_SURVEYING: usize = 64;

/// Delays a node's exit while joining machines still fetch the data set or the model.
#[derive(Debug)]
pub(crate) struct Joiners {
    /// `None` if a newcomer needs nothing from this node, or the node stays anyway.
    demand: Option<Arc<Demand>>,
    /// Peers without a run, and when they connected.
    surveying: VecDeque<(NodeId, Instant)>,
    fetched: Option<Instant>,
    /// When the delay began.
    waiting: Option<Instant>,
}

impl Joiners {
    pub(crate) fn new(demand: Option<Arc<Demand>>) -> Self {
        Self { demand, surveying: VecDeque::new(), fetched: None, waiting: None }
    }

    pub(crate) fn on_network(&mut self, event: &Event) {
        if let Event::Connected(peer) | Event::OtherRun { peer, .. } = event {
            self.surveying.retain(|(surveyor, _)| surveyor != peer);
        } else if let (Event::Greeted { peer, .. }, None) = (event, self.waiting) {
            // Ignored during the delay, or repeated `ffp2p runs` would keep the node alive.
            self.surveying.push_front((*peer, Instant::now()));
            self.surveying.truncate(MAX_SURVEYING);
        }
    }

    fn are_expected(&mut self) -> bool {
        let Some(demand) = &self.demand else { return false };
        let wants_model =
            demand.checkpoints.swap(false, Ordering::Relaxed) && self.waiting.is_some();
        if demand.inputs.swap(false, Ordering::Relaxed) || wants_model {
            self.fetched = Some(Instant::now());
        }
        let last = self.fetched.max(self.surveying.front().map(|(_, at)| *at));
        last.is_some_and(|at| at.elapsed() < GRACE)
            && self.waiting.is_none_or(|since| since.elapsed() < MAX_WAIT)
    }

    /// Called when the model is complete. Returns whether the exit must be delayed.
    pub(crate) fn hold(&mut self) -> bool {
        if self.are_expected() {
            self.waiting.get_or_insert_with(Instant::now);
        } else {
            self.waiting = None;
        }
        self.waiting.is_some()
    }

    /// To be called regularly; true once, when the wait is over.
    pub(crate) fn release(&mut self) -> bool {
        !self.are_expected() && self.waiting.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_demonstration_gives_way_unless_its_finished_model_would_be_lost() {
        let state = |standing, is_durable| OwnState { standing, is_durable, ..OwnState::default() };
        assert!(state(Standing::Unfinished, false).allows_giving_way(true));
        assert!(state(Standing::Complete, true).allows_giving_way(false));
        assert!(!state(Standing::Complete, false).allows_giving_way(false), "it is in memory only");
        assert!(
            !state(Standing::Complete, true).allows_giving_way(true),
            "its file would be replaced"
        );
    }

    #[test]
    fn a_node_that_has_settled_with_peers_does_not_move() {
        let age = 100 * JOIN_WINDOW;
        let status = NodeStatus {
            age,
            is_alone: false,
            is_durable: false,
            has_private_data: false,
            is_training: true,
        };
        assert!(!status.allows_move());
    }
}
