//! Who has fetched the data or the model from this node.

use std::collections::{BTreeSet, VecDeque};

use ffp2p_proto::NodeId;
use parking_lot::Mutex;

/// Fetches that are remembered. After that the oldest is forgotten, and would be reported again.
const MAX_FETCHES: usize = 4096;

/// What a peer has fetched, in whole or in part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fetched {
    Data,
    /// Weights, or what they computed.
    Model,
}

impl Fetched {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Model => "model",
        }
    }
}

type Fetch = (NodeId, Fetched);

#[derive(Debug, Default)]
struct Table {
    known: BTreeSet<Fetch>,
    order: VecDeque<Fetch>,
    /// How many at the end of `order` have not been taken.
    new: usize,
}

/// Written by the threads that serve blobs, and read by the node.
#[derive(Debug, Default)]
pub(crate) struct FetchLog(Mutex<Table>);

impl FetchLog {
    pub(super) fn record(&self, peer: NodeId, what: Fetched) {
        let mut table = self.0.lock();
        if !table.known.insert((peer, what)) {
            return;
        }
        table.order.push_back((peer, what));
        table.new = (table.new + 1).min(MAX_FETCHES);
        if table.order.len() > MAX_FETCHES
            && let Some(oldest) = table.order.pop_front()
        {
            table.known.remove(&oldest);
        }
    }

    /// The fetches since the last call.
    pub(crate) fn take_new(&self) -> Vec<Fetch> {
        let mut table = self.0.lock();
        let old = table.order.len() - std::mem::take(&mut table.new);
        table.order.range(old..).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: usize) -> NodeId {
        NodeId(ffp2p_proto::Hash::of(&number.to_le_bytes()).0)
    }

    #[test]
    fn each_fetch_is_reported_once_even_when_the_table_is_full() {
        let log = FetchLog::default();
        for what in [Fetched::Data, Fetched::Data, Fetched::Model] {
            log.record(peer(0), what);
        }
        assert_eq!(log.take_new(), [(peer(0), Fetched::Data), (peer(0), Fetched::Model)]);
        log.record(peer(0), Fetched::Data);
        assert_eq!(log.take_new(), []);
        for number in 1..2 * MAX_FETCHES {
            log.record(peer(number), Fetched::Data);
            assert_eq!(log.take_new(), [(peer(number), Fetched::Data)]);
        }
        assert_eq!(log.0.lock().known.len(), MAX_FETCHES);
    }
}
