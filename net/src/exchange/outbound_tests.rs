//! Requests are bounded, and every one of them ends once.

use bytes::Bytes;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::*;
use crate::MAX_CHUNK;
use crate::connection::peers::Peers;
use crate::io::{Io, Port};
use crate::wire::greeting::Greeting;
use crate::wire::node_id::Slot;

const RUN: Option<Hash> = Some(Hash([7; 32]));

/// An outbound duty with one connected member.
struct Fixture {
    outbound: Outbound,
    io: Io,
    events: mpsc::Receiver<Event>,
    port: Port,
    peers: RemoteNodes,
    node: NodeId,
}

impl Fixture {
    fn new() -> Self {
        Self::with_peer_in(RUN)
    }

    fn with_peer_in(run: Option<Hash>) -> Self {
        let (mut io, _) = Io::for_tests();
        let now = Instant::now();
        let mut endpoints = Peers::new(Greeting::new("own", "lab"));
        endpoints.add_for_tests(1, &"/ip4/10.0.0.1/tcp/1".parse().unwrap(), run, false, now);
        let mut peers = RemoteNodes::new(RUN, now);
        peers.update(&mut Port::new(Slot(0)).0.on(&mut io), &endpoints, now);
        let (port, events) = Port::new(Slot(0));
        let node = NodeId([1; 32]);
        Self { outbound: Outbound::new(RUN, MAX_CHUNK as u64), io, events, port, peers, node }
    }

    fn fetch(&mut self, bytes: &'static [u8]) -> BlobRef {
        let blob = BlobRef { hash: Hash::of(bytes), size: bytes.len() as u64 };
        self.outbound.fetch(&mut self.port.on(&mut self.io), &self.peers, blob, self.node);
        self.outbound.request_parts(&mut self.port.on(&mut self.io), &self.peers, self.node);
        blob
    }

    /// Answers the only pending request.
    fn answer(&mut self, answer: Answer) -> Vec<PeerAddresses> {
        assert_eq!(self.outbound.pending.len(), 1);
        let id = *self.outbound.pending.keys().next().unwrap();
        self.outbound.on_answer(&mut self.port.on(&mut self.io), &self.peers, id, answer)
    }

    fn failed(&mut self, hash: Hash, reason: FetchError) {
        let failed = Event::FetchFailed { hash, from: self.node, reason };
        assert_eq!(self.events.try_recv(), Ok(failed));
    }
}

fn parts(parts: &[&'static [u8]]) -> Answer {
    Answer::Parts(parts.iter().map(|part| Some(Bytes::from_static(part))).collect())
}

#[tokio::test]
async fn a_fetched_blob_is_verified() {
    let mut fixture = Fixture::new();
    let blob = fixture.fetch(b"bytes");
    fixture.answer(parts(&[b"bytes"]));
    let bytes = Bytes::from_static(b"bytes");
    assert_eq!(fixture.events.try_recv(), Ok(Event::Fetched { blob, bytes }));
    let blob = fixture.fetch(b"other");
    fixture.answer(parts(&[b"wrong"]));
    fixture.failed(blob.hash, FetchError::WrongBytes);
    assert!(fixture.outbound.pending.is_empty());
}

#[tokio::test]
async fn each_answer_without_the_bytes_has_its_failure() {
    for (answer, reason) in [
        (Answer::NotFound, FetchError::NotFound),
        (Answer::OtherRun, FetchError::OtherRun),
        (Answer::Ack, FetchError::WrongBytes),
        (Answer::Parts(vec![None]), FetchError::NotFound),
        (parts(&[b"by", b"tes"]), FetchError::WrongBytes),
        (parts(&[b"short"]), FetchError::WrongBytes),
    ] {
        let mut fixture = Fixture::new();
        let blob = fixture.fetch(b"longer bytes");
        fixture.answer(answer);
        fixture.failed(blob.hash, reason);
        assert!(fixture.events.try_recv().is_err() && fixture.outbound.pending.is_empty());
    }
}

#[tokio::test]
async fn a_busy_peer_is_asked_once_more() {
    let mut fixture = Fixture::new();
    let blob = fixture.fetch(b"bytes");
    fixture.answer(Answer::Busy);
    assert!(fixture.events.try_recv().is_err());
    fixture.answer(Answer::Busy);
    fixture.failed(blob.hash, FetchError::Busy);
}

#[tokio::test]
async fn a_fetch_from_a_peer_that_is_not_of_the_run_fails_at_once() {
    let mut fixture = Fixture::with_peer_in(None);
    let blob = fixture.fetch(b"bytes");
    fixture.failed(blob.hash, FetchError::Disconnected);
    assert!(fixture.outbound.pending.is_empty());
}

#[tokio::test]
async fn fetches_from_a_peer_that_is_gone_fail_once() {
    let mut fixture = Fixture::new();
    let blob = fixture.fetch(b"bytes");
    fixture.outbound.on_gone(&mut fixture.port.on(&mut fixture.io), fixture.node);
    fixture.failed(blob.hash, FetchError::Disconnected);
    fixture.answer(parts(&[b"bytes"]));
    assert!(fixture.events.try_recv().is_err());
}

#[tokio::test]
async fn listed_peers_are_returned_and_garbage_lists_nobody() {
    let mut fixture = Fixture::new();
    let listed = [PeerAddresses { node: NodeId([3; 32]), addresses: Vec::new() }];
    fixture.outbound.ask_next_for_peers(&mut fixture.port.on(&mut fixture.io), &fixture.peers, 5);
    let bytes = messages::encode_peers(&listed).unwrap();
    assert_eq!(fixture.answer(Answer::Peers(bytes.into())), listed);
    let member = fixture.peers.member(fixture.node).unwrap();
    fixture.outbound.ask_for_peers(&mut fixture.port.on(&mut fixture.io), &member);
    assert!(fixture.answer(Answer::Peers(Bytes::from_static(b"?"))).is_empty());
}

#[tokio::test]
async fn a_spec_comes_with_its_description_if_that_can_be_read() {
    let mut fixture = Fixture::new();
    let (reply, mut answer) = oneshot::channel();
    fixture.outbound.fetch_spec(
        &mut fixture.port.on(&mut fixture.io),
        &fixture.peers,
        fixture.node,
        Hash([1; 32]),
        reply,
    );
    let spec = Bytes::from_static(b"spec");
    fixture.answer(Answer::Spec { spec: spec.clone(), about: Bytes::from_static(b"?") });
    assert_eq!(answer.try_recv().unwrap(), Ok(Described { spec, about: None }));
    let (reply, mut answer) = oneshot::channel();
    fixture.outbound.fetch_spec(
        &mut fixture.port.on(&mut fixture.io),
        &fixture.peers,
        NodeId([0; 32]),
        Hash([1; 32]),
        reply,
    );
    assert_eq!(answer.try_recv().unwrap(), Err(FetchError::Disconnected));
}
