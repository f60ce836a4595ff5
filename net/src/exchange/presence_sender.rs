//! Keeps each peer up to date on our nodes, and on who has asked for its runs and ours.
//!
//! Peers of other runs are told too. A laptop that wakes up in a stopped run has nobody else to learn it from.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::Hash;
use ffp2p_proto::seats::Offer;
use libp2p::PeerId;
use libp2p::request_response::OutboundRequestId;

use crate::connection::peers::{Peer, Peers};
use crate::io::Io;
use crate::nodes::Nodes;
use crate::wire::frames::{Envelope, NO_RUN, Request, RequestKind};
use crate::wire::limits::MAX_PRESENCE;
use crate::wire::messages::encode_presence;
use crate::wire::messages::{ListedNode, Presence};
use crate::wire::node_id::Slot;

/// Bytes of the records in a presence. The rest of it is for its nodes and the ids of runs.
const MAX_RECORD_BYTES: usize = MAX_PRESENCE - 16 * 1024;

/// What a peer has been told.
#[derive(Debug, Default)]
struct Told {
    /// The revision of our nodes, and the number of the peer's presence, when this was last checked.
    checked: Option<(u64, Option<u64>)>,
    nodes: Option<Vec<ListedNode>>,
    offer: Option<Offer>,
    /// The hash of each run's records.
    records: BTreeMap<Hash, Hash>,
    unanswered: Option<OutboundRequestId>,
    has_failed: bool,
}

impl Told {
    /// What the peer is to be told now, if anything. That then counts as told.
    fn news(&mut self, peer: &Peer, nodes: &Nodes) -> Option<Presence> {
        let mut listed = nodes.listed();
        let own: BTreeSet<Hash> = listed.iter().filter_map(|node| node.run).collect();
        let runs = own.iter().copied().chain(peer.runs()).chain(nodes.requests().pinned());

        let earlier = std::mem::take(&mut self.records);
        let mut room = MAX_RECORD_BYTES;
        let mut records = Vec::new();
        let mut has_news = false;
        for run in runs {
            let bytes = nodes.requests().to_bytes(run);
            let hash = Hash::of(&bytes);
            if bytes.len() > room || self.records.insert(run, hash).is_some() || bytes.is_empty() {
                continue;
            }
            let is_new = earlier.get(&run) != Some(&hash);
            has_news |= is_new;
            if is_new || own.contains(&run) {
                room -= bytes.len();
                records.push((run, bytes));
            }
        }

        let is_helper = peer.presence().is_some_and(|presence| presence.offer.is_some());
        for node in &mut listed {
            if !is_helper || node.run.is_some_and(|run| peer.stays_in(run)) {
                node.seats = None;
            }
        }

        has_news |= self.nodes.replace(listed.clone()).as_ref() != Some(&listed);
        let offer = nodes.offer();
        has_news |= std::mem::replace(&mut self.offer, offer) != offer;
        has_news.then_some(Presence { number: 0, nodes: listed, offer, records })
    }
}

#[derive(Debug, Default)]
pub(crate) struct PresenceSender {
    sent: u64,
    /// What each peer has been told. The limit on connections bounds it.
    told: BTreeMap<PeerId, Told>,
}

impl PresenceSender {
    pub(crate) fn send_news(&mut self, io: &mut Io, peers: &Peers, nodes: &Nodes) {
        let revision = nodes.revision();
        for (id, peer) in peers.greeted() {
            let told = self.told.entry(*id).or_default();
            let state = (revision, peer.presence().map(|presence| presence.number));
            if told.unanswered.is_some() || told.checked.replace(state) == Some(state) {
                continue;
            }

            let Some(news) = told.news(peer, nodes) else { continue };
            self.sent += 1;
            match encode_presence(&Presence { number: self.sent, ..news }) {
                Ok(bytes) => {
                    let request =
                        Request { run: NO_RUN, kind: RequestKind::Presence(bytes.into()) };
                    let envelope = Envelope { from: Slot::default(), to: Slot::default(), request };
                    told.unanswered = Some(io.request(id, envelope));
                }
                Err(error) => tracing::error!("a peer is not told of our nodes: {error}"),
            }
        }
    }

    /// Returns whether `request` was a presence.
    pub(crate) fn on_answer(&mut self, peer: &PeerId, request: OutboundRequestId) -> bool {
        let Some(told) = self.awaiting(peer, request) else { return false };
        told.unanswered = None;
        true
    }

    pub(crate) fn on_failure(&mut self, peer: &PeerId, request: OutboundRequestId) {
        if let Some(told) = self.awaiting(peer, request) {
            told.has_failed = true;
        }
    }

    /// Starts over with the peers whose presence was lost.
    pub(crate) fn retry(&mut self) {
        self.told.retain(|_, told| !told.has_failed);
    }

    pub(crate) fn is_sending(&self) -> bool {
        self.told.values().any(|told| told.unanswered.is_some() && !told.has_failed)
    }

    /// Forgets what a peer was told, at every change of its connections. They may have overlapped here and not there, and
    /// then the peer has forgotten us.
    pub(crate) fn start_over(&mut self, peer: &PeerId) {
        self.told.remove(peer);
    }

    fn awaiting(&mut self, peer: &PeerId, request: OutboundRequestId) -> Option<&mut Told> {
        self.told.get_mut(peer).filter(|told| told.unanswered == Some(request))
    }
}
