//! Our requests to peers. They are bounded in number and size, and each ends in one answer or failure.

use std::collections::HashMap;

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash, NodeId};

use libp2p::request_response::{OutboundFailure, OutboundRequestId};
use tokio::sync::oneshot;

use crate::connection::remote_nodes::RemoteNodes;
use crate::error::FetchError;
use crate::event::Event;
use crate::exchange::blob_fetching::{Fetches, Outcome, WantedPart};
use crate::io::{NodeAddress, NodeIo};
use crate::wire::about::{Contribution, Described};
use crate::wire::frames::{Answer, NO_RUN, Request, RequestKind};
use crate::wire::messages::{self, PeerAddresses};

/// Blobs up to this size are hashed on the event loop, which is cheaper than a hand-off.
const VERIFY_INLINE: usize = 64 * 1024;

pub(crate) type FileReply = oneshot::Sender<Result<Bytes, FetchError>>;

pub(crate) type SpecReply = oneshot::Sender<Result<Described, FetchError>>;

/// A request in flight.
#[derive(Debug)]
enum Pending {
    Parts(Vec<WantedPart>),
    Spec(SpecReply),
    File(NodeId, FileReply),
    Contribution(oneshot::Sender<Contribution>),
    Bulletin(oneshot::Sender<Bytes>),
    Peers,
    Flush,
}

#[derive(Debug)]
pub(crate) struct Outbound {
    run: Hash,
    pending: HashMap<OutboundRequestId, Pending>,
    fetches: Fetches,
}

impl Outbound {
    /// `part` is the maximum number of blob bytes per request.
    pub(crate) fn new(run: Option<Hash>, part: u64) -> Self {
        Self { run: run.unwrap_or(NO_RUN), pending: HashMap::new(), fetches: Fetches::new(part) }
    }

    fn request(
        &mut self,
        io: &mut NodeIo<'_>,
        to: &NodeAddress,
        kind: RequestKind,
        pending: Pending,
    ) {
        let id = io.request(to, Request { run: self.run, kind });
        self.pending.insert(id, pending);
    }

    /// Asks every member to acknowledge, which shows that earlier messages have been sent.
    pub(crate) fn flush(&mut self, io: &mut NodeIo<'_>, peers: &RemoteNodes) {
        for id in peers.members() {
            self.request(io, id, RequestKind::Flush, Pending::Flush);
        }
    }

    pub(crate) fn awaits(&self, request: OutboundRequestId) -> bool {
        self.pending.contains_key(&request)
    }

    pub(crate) fn is_flushing(&self) -> bool {
        self.pending.values().any(|pending| matches!(pending, Pending::Flush))
    }

    /// Asks a member for the peers that it knows.
    pub(crate) fn ask_for_peers(&mut self, io: &mut NodeIo<'_>, id: &NodeAddress) {
        self.request(io, id, RequestKind::Peers, Pending::Peers);
    }

    /// Runs peer exchange with one member, round robin.
    pub(crate) fn ask_next_for_peers(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        round: u32,
    ) {
        let members: Vec<&NodeAddress> = peers.members().collect();
        let round = usize::try_from(round).unwrap_or(0);
        if let Some(id) = round.checked_rem(members.len()).and_then(|turn| members.get(turn)) {
            self.ask_for_peers(io, id);
        }
    }

    /// Asks a peer for the spec of `run`.
    pub(crate) fn fetch_spec(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        from: NodeId,
        run: Hash,
        reply: SpecReply,
    ) {
        match peers.address(from) {
            Some(id) => {
                let request = io.request(&id, Request { run, kind: RequestKind::Spec });
                self.pending.insert(request, Pending::Spec(reply));
            }
            // The caller may have stopped waiting.
            None => drop(reply.send(Err(FetchError::Disconnected))),
        }
    }

    /// Asks a member for its contribution. Every failure drops `reply`.
    pub(crate) fn fetch_contribution(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        from: NodeId,
        reply: oneshot::Sender<Contribution>,
    ) {
        if let Some(id) = peers.member(from) {
            self.request(io, &id, RequestKind::Contribution, Pending::Contribution(reply));
        }
    }

    /// Asks a member for its bulletin. Every failure drops `reply`.
    pub(crate) fn fetch_bulletin(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        from: NodeId,
        reply: oneshot::Sender<Bytes>,
    ) {
        if let Some(id) = peers.member(from) {
            self.request(io, &id, RequestKind::Bulletin, Pending::Bulletin(reply));
        }
    }

    /// Sends a request about a file, whose answer has one part.
    pub(crate) fn ask_about_file(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        from: NodeId,
        kind: RequestKind,
        reply: FileReply,
    ) {
        match peers.address(from) {
            Some(id) => self.request(io, &id, kind, Pending::File(from, reply)),
            None => drop(reply.send(Err(FetchError::Disconnected))),
        }
    }

    /// Queues a fetch for the next [`Outbound::request_parts`].
    pub(crate) fn fetch(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        blob: BlobRef,
        from: NodeId,
    ) {
        if peers.member(from).is_none() {
            let hash = blob.hash;
            let reason = FetchError::Disconnected;
            return io.emit(Event::FetchFailed { hash, from, reason });
        }
        if let Some(end) = self.fetches.start(blob, from) {
            report_outcomes(io, vec![end]);
        }
    }

    pub(crate) fn set_link(&mut self, bytes_per_ms: u64) {
        self.fetches.set_link(bytes_per_ms);
    }

    /// Requests the parts from `from` that are missing and may be requested now.
    pub(crate) fn request_parts(&mut self, io: &mut NodeIo<'_>, peers: &RemoteNodes, from: NodeId) {
        let Some(id) = peers.address(from) else { return };
        for wanted in self.fetches.next_requests(from) {
            let parts = wanted.iter().map(|wanted| wanted.part).collect();
            self.request(io, &id, RequestKind::Blobs(parts), Pending::Parts(wanted));
        }
    }

    /// Handles an answer. Returns any peers that it lists.
    pub(crate) fn on_answer(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        request: OutboundRequestId,
        answer: Answer,
    ) -> Vec<PeerAddresses> {
        match self.pending.remove(&request) {
            Some(Pending::Parts(wanted)) => self.on_parts(io, peers, &wanted, &answer),
            Some(Pending::Spec(reply)) => {
                io.counters.add_in(answer.payload());
                // The caller may have stopped waiting.
                let _ = reply.send(described(answer));
            }
            Some(Pending::File(from, reply)) => {
                io.counters.add_from(from, answer.payload());
                let _ = reply.send(only_part(&answer));
            }
            Some(Pending::Peers) => return listed(&answer),
            Some(Pending::Contribution(reply)) => {
                if let Answer::Contribution(contribution) = answer {
                    let _ = reply.send(contribution);
                }
            }
            Some(Pending::Bulletin(reply)) => {
                if let Answer::Bulletin(bulletin) = answer {
                    let _ = reply.send(bulletin);
                }
            }
            Some(Pending::Flush) | None => {}
        }
        Vec::new()
    }

    pub(crate) fn on_failure(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        request: OutboundRequestId,
        error: &OutboundFailure,
    ) {
        let reason = FetchError::Transfer(error.to_string());
        match self.pending.remove(&request) {
            Some(Pending::Parts(wanted)) => self.on_no_parts(io, peers, &wanted, &reason),
            Some(Pending::Spec(reply)) => {
                let _ = reply.send(Err(reason));
            }
            Some(Pending::File(_, reply)) => drop(reply.send(Err(reason))),
            Some(
                Pending::Peers | Pending::Flush | Pending::Contribution(_) | Pending::Bulletin(_),
            )
            | None => {}
        }
    }

    /// Ends every fetch from a node that is gone.
    pub(crate) fn on_gone(&mut self, io: &mut NodeIo<'_>, node: NodeId) {
        report_outcomes(io, self.fetches.peer_gone(node));
    }

    fn on_parts(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        wanted: &[WantedPart],
        answer: &Answer,
    ) {
        let Some(parts) = answer.parts() else {
            return self.on_no_parts(io, peers, wanted, &error_of(answer));
        };
        if parts.len() != wanted.len() {
            return self.on_no_parts(io, peers, wanted, &FetchError::WrongBytes);
        }

        if let Some(first) = wanted.first() {
            io.counters.add_from(first.from, answer.payload());
        }

        let mut ends = Vec::new();
        for (wanted, part) in wanted.iter().zip(parts) {
            ends.extend(match part {
                Some(bytes) => self.fetches.arrived(wanted, bytes),
                None => self.fetches.failed(wanted, FetchError::NotFound),
            });
        }
        self.after_parts(io, peers, wanted, ends);
    }

    fn on_no_parts(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        wanted: &[WantedPart],
        reason: &FetchError,
    ) {
        let ends = wanted
            .iter()
            .filter_map(|wanted| self.fetches.failed(wanted, reason.clone()))
            .collect();
        self.after_parts(io, peers, wanted, ends);
    }

    fn after_parts(
        &mut self,
        io: &mut NodeIo<'_>,
        peers: &RemoteNodes,
        wanted: &[WantedPart],
        ends: Vec<Outcome>,
    ) {
        report_outcomes(io, ends);
        if let Some(first) = wanted.first() {
            self.request_parts(io, peers, first.from);
        }
    }
}

/// Emits the outcomes of fetches. Large blobs are verified off the event loop.
fn report_outcomes(io: &mut NodeIo<'_>, ends: Vec<Outcome>) {
    let (failed, whole): (Vec<_>, Vec<_>) =
        ends.into_iter().partition(|end| matches!(end, Outcome::Failed { .. }));
    for end in failed {
        io.emit(verified(end));
    }

    let size: usize = whole.iter().map(Outcome::size).sum();
    if size <= VERIFY_INLINE {
        for end in whole {
            io.emit(verified(end));
        }
    } else {
        io.emit_later(move || whole.into_iter().map(verified).collect());
    }
}

/// Turns an outcome into an event, verifying the hash of a complete blob.
fn verified(end: Outcome) -> Event {
    match end {
        Outcome::Failed { hash, from, reason } => Event::FetchFailed { hash, from, reason },
        Outcome::Complete { blob, bytes, .. } if Hash::of(&bytes) == blob.hash => {
            Event::Fetched { blob, bytes }
        }
        Outcome::Complete { blob, from, .. } => {
            Event::FetchFailed { hash: blob.hash, from, reason: FetchError::WrongBytes }
        }
    }
}

fn listed(answer: &Answer) -> Vec<PeerAddresses> {
    let Answer::Peers(bytes) = answer else { return Vec::new() };
    messages::decode_peers(bytes)
        .inspect_err(|error| tracing::debug!("a list of peers is refused: {error}"))
        .unwrap_or_default()
}

fn only_part(answer: &Answer) -> Result<Bytes, FetchError> {
    let Some(mut parts) = answer.parts() else { return Err(error_of(answer)) };
    parts.pop().flatten().ok_or(FetchError::NotFound)
}

fn described(answer: Answer) -> Result<Described, FetchError> {
    let Answer::Spec { spec, about } = answer else { return Err(error_of(&answer)) };
    let about = messages::decode_about(&about)
        .inspect_err(|error| tracing::debug!("the description of a run is refused: {error}"));
    Ok(Described { spec, about: about.ok() })
}

/// The error for an answer that lacks the requested bytes.
fn error_of(answer: &Answer) -> FetchError {
    match answer {
        Answer::NotFound => FetchError::NotFound,
        Answer::Busy => FetchError::Busy,
        Answer::OtherRun => FetchError::OtherRun,
        Answer::Ack
        | Answer::Bulletin(_)
        | Answer::Contribution(_)
        | Answer::Parts(_)
        | Answer::CompressedParts { .. }
        | Answer::Spec { .. }
        | Answer::Peers(_) => FetchError::WrongBytes,
    }
}

#[cfg(test)]
#[path = "outbound_tests.rs"]
mod tests;
