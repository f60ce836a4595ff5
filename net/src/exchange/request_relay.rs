//! Tells each peer who has asked for its run, and for ours.
//!
//! Peers of other runs are told too. A laptop that wakes up in a stopped run has nobody else to learn it from.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ffp2p_proto::Hash;
use libp2p::PeerId;
use tokio::time::Instant;

use crate::connection::peers::Peers;
use crate::exchange::run_requests::RunRequests;
use crate::io::Io;
use crate::wire::frames::{Request, RequestKind};

/// Unchanged records are sent again after this long, in case they were lost.
const REPEAT: Duration = Duration::from_secs(20);

#[derive(Debug)]
struct Sent {
    records: Bytes,
    at: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct RequestRelay {
    requests: RunRequests,
    /// By peer and run. The limit on connections bounds it.
    sent: BTreeMap<(PeerId, Hash), Sent>,
}

impl RequestRelay {
    pub(crate) fn share(&mut self, requests: RunRequests) {
        self.requests = requests;
    }

    pub(crate) fn on_records(&self, run: Hash, records: &[u8]) {
        self.requests.merge(run, records);
    }

    pub(crate) fn on_gone(&mut self, peer: &PeerId) {
        self.sent.retain(|(to, _), _| to != peer);
    }

    pub(crate) fn send_news(&mut self, io: &mut Io, peers: &Peers, now: Instant) {
        let mut encoded = BTreeMap::<Hash, Bytes>::new();
        for id in peers.ids() {
            let Some(greeting) = peers.get(&id).and_then(|peer| peer.greeting()) else { continue };
            for run in [peers.own().run, greeting.run].into_iter().flatten() {
                let records =
                    encoded.entry(run).or_insert_with(|| self.requests.to_bytes(run).into());
                let is_current = |sent: &Sent| sent.records == *records && now < sent.at + REPEAT;
                if !records.is_empty() && !self.sent.get(&(id, run)).is_some_and(is_current) {
                    self.sent.insert((id, run), Sent { records: records.clone(), at: now });
                    io.request(
                        &id,
                        Request { run, kind: RequestKind::RunRequests(records.clone()) },
                    );
                }
            }
        }
    }
}
