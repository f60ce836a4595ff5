//! What an endpoint tells a peer about its nodes, whenever that changes.
//!
//! Rule: a node comes together with the requests for its run. So a peer knows the allow list before it can fetch anything.

use ffp2p_proto::Hash;
use ffp2p_proto::seats::{Offer, Seats};
use serde::{Deserialize, Serialize};

use crate::wire::node_id::Slot;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedNode {
    pub(crate) slot: Slot,
    /// `None` while it looks for a run.
    pub(crate) run: Option<Hash>,
    /// Whether it only looks or fetches.
    pub(crate) visits: bool,
    /// Only for helpers outside its run.
    pub(crate) seats: Option<Seats>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Presence {
    /// One with a lower number was overtaken.
    pub(crate) number: u64,
    pub(crate) nodes: Vec<ListedNode>,
    /// `None` unless it helps with any run.
    pub(crate) offer: Option<Offer>,
    /// Signed requests, by run.
    pub(crate) records: Vec<(Hash, Vec<u8>)>,
}
