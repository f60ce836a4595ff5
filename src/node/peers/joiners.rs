//! Delays a node's exit while joining machines still fetch the data set or the model.

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use ffp2p_net::Event;
use ffp2p_proto::NodeId;

use crate::node::sharing::Demand;

/// Time allowed between a machine's survey and its fetch, and between its fetch and its join.
const GRACE: Duration = Duration::from_secs(10);

/// The longest total delay.
const MAX_WAIT: Duration = Duration::from_secs(3600);

const MAX_SURVEYING: usize = 64;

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
