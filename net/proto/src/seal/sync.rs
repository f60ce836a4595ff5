//! Keeps the ledgers of peers equal.
//!
//! Results and receipts are broadcast once. A peer that has missed some notices that by a checkpoint that it cannot
//! cover, or by the digest in a heartbeat, and asks that peer for what it lacks.

use std::collections::{BTreeMap, VecDeque};

use super::ledger::{MAX_PAGE, Page};
use crate::known::Known;
use crate::outbox::Outbox;
use crate::recent::Recent;
use crate::{Message, NodeId, Time};

/// Requests within one `retry_ms`. All peers would give much the same answer.
const MAX_REQUESTS: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct LedgerSync {
    /// The latest requests.
    requests: VecDeque<(NodeId, Time)>,
    /// The digest that each peer had when it last sent all that was lacking here.
    merged: Recent<NodeId, u64>,
}

impl LedgerSync {
    /// The heartbeat of `peer` has this digest.
    pub(crate) fn compare(&mut self, peer: NodeId, digest: u64, known: &Known, out: &mut Outbox) {
        if digest != known.ledger_digest() && self.merged.get(&peer) != Some(&digest) {
            self.ask(peer, known, out);
        }
    }

    pub(crate) fn ask(&mut self, peer: NodeId, known: &Known, out: &mut Outbox) {
        self.requests.retain(|(_, at)| known.now().since(*at) < known.config().retry_ms);
        if self.requests.len() < MAX_REQUESTS && self.requests.iter().all(|(id, _)| *id != peer) {
            self.requests.push_back((peer, known.now()));
            request(peer, known, out);
        }
    }

    /// Answers a peer that has so many receipts of each machine, and asks for its own if some are lacking here.
    pub(crate) fn answer(
        &mut self,
        peer: NodeId,
        counts: Vec<(NodeId, u32)>,
        known: &Known,
        out: &mut Outbox,
    ) {
        let counts = BTreeMap::from_iter(counts);
        let ledger = known.ledger();
        let lacking = ledger.receipts().iter().filter(|receipt| {
            counts.get(&receipt.checker).is_none_or(|count| *count <= receipt.number)
        });
        let receipts = lacking.take(MAX_PAGE).cloned().collect();
        let page = Box::new(Page { tally: ledger.tally().clone(), receipts });
        out.send(peer, Message::Ledger { page, digest: known.ledger_digest() });
        if counts.get(&peer) > ledger.counts().get(&peer) {
            self.ask(peer, known, out);
        }
    }

    /// A page of `peer` was merged. If it was full and of use, more may follow.
    pub(crate) fn answered(
        &mut self,
        peer: NodeId,
        digest: u64,
        has_more: bool,
        known: &Known,
        out: &mut Outbox,
    ) {
        if has_more {
            return request(peer, known, out);
        }
        *self.merged.entry(peer) = digest;
    }

    /// Tallies of another basis were not merged, so all are worth asking for again.
    pub(crate) fn roll_back(&mut self) {
        *self = Self::default();
    }
}

fn request(peer: NodeId, known: &Known, out: &mut Outbox) {
    out.send(peer, Message::LedgerWanted(Vec::from_iter(known.ledger().counts().clone())));
}
