//! A fetch delivers a verified blob or fails; it never hangs.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Event, FetchError, MAX_BLOB};
use ffp2p_proto::{BlobRef, Hash};
use tempfile::tempdir;

use crate::support::{Blobs, TIMEOUT, content, name, pair};

fn holding(blobs: &[(Hash, Bytes)]) -> Blobs {
    Blobs(blobs.iter().cloned().collect::<BTreeMap<_, _>>())
}

#[tokio::test]
async fn blobs_of_every_size_arrive() {
    let temp = tempdir().unwrap();
    let sizes = [0, 1, 1 << 20, (1 << 20) + 1, 5_000_000];
    let all: Vec<_> =
        sizes.map(content).into_iter().map(|bytes| (Hash::of(&bytes), bytes)).collect();
    let (mut a, b) = pair(temp.path(), holding(&all)).await;
    for (_, bytes) in &all {
        a.handle.fetch(name(bytes), b.id());
    }
    for (_, bytes) in all {
        a.wait_for(Event::Fetched { blob: name(&bytes), bytes }).await;
    }
    assert!(a.handle.traffic().bytes_in > 5_000_000);
    assert!(b.handle.traffic().bytes_out > 5_000_000);
}

struct Images(Bytes);

impl BlobSource for Images {
    fn get(&self, _: &Hash) -> Option<Bytes> {
        Some(self.0.clone())
    }

    fn image_width(&self, _: &Hash) -> Option<usize> {
        Some(140)
    }
}

#[tokio::test]
async fn images_travel_compressed_and_arrive_unchanged() {
    let temp = tempdir().unwrap();
    let bytes: Bytes = (0..1_500_000_u32).map(|at| (at % 140 + at / 700) as u8).collect();
    let (mut a, b) = pair(temp.path(), Images(bytes.clone())).await;
    let part = a.handle.fetch_part(b.id(), Hash::of(&bytes), 77, 500_000).await;
    assert_eq!(part, Ok(bytes.slice(77..500_077)));
    a.handle.fetch(name(&bytes), b.id());
    a.wait_for(Event::Fetched { blob: name(&bytes), bytes }).await;
    assert!(a.handle.traffic().bytes_in < 400_000);
}

#[tokio::test]
async fn wrong_bytes_are_rejected() {
    let temp = tempdir().unwrap();
    let small = content(1000);
    let large = content(3_000_000);
    let lies = [
        (Hash::of(&small), Bytes::from(vec![0; small.len()])),
        (Hash::of(&large), Bytes::from(vec![0; large.len()])),
    ];
    let (mut a, b) = pair(temp.path(), holding(&lies)).await;
    for bytes in [small, large] {
        a.handle.fetch(name(&bytes), b.id());
        let hash = Hash::of(&bytes);
        let reason = FetchError::WrongBytes;
        a.wait_for(Event::FetchFailed { hash, from: b.id(), reason }).await;
    }
}

#[tokio::test]
async fn a_blob_that_a_peer_does_not_have_fails() {
    let temp = tempdir().unwrap();
    let short = content(100);
    let (mut a, b) = pair(temp.path(), holding(&[(Hash::of(&short), short.clone())])).await;
    let missing = name(&content(99));
    let longer = BlobRef { size: 101, ..name(&short) };
    let huge = BlobRef { size: MAX_BLOB + 1, ..name(&short) };
    for (blob, reason) in [
        (missing, FetchError::NotFound),
        (longer, FetchError::NotFound),
        (huge, FetchError::TooLarge(MAX_BLOB + 1)),
    ] {
        a.handle.fetch(blob, b.id());
        a.wait_for(Event::FetchFailed { hash: blob.hash, from: b.id(), reason }).await;
    }
    let nobody = ffp2p_proto::NodeId([0; 32]);
    a.handle.fetch(missing, nobody);
    let reason = FetchError::Disconnected;
    a.wait_for(Event::FetchFailed { hash: missing.hash, from: nobody, reason }).await;
}

/// A source that blocks each request until it is released.
#[derive(Clone, Default)]
struct Slow(Arc<(Mutex<Gate>, Condvar)>);

#[derive(Default)]
struct Gate {
    was_asked: bool,
    is_released: bool,
}

impl BlobSource for Slow {
    fn get(&self, _: &Hash) -> Option<Bytes> {
        let (state, changed) = &*self.0;
        let mut state = state.lock().unwrap();
        state.was_asked = true;
        changed.notify_all();
        drop(changed.wait_timeout_while(state, TIMEOUT, |gate| !gate.is_released).unwrap());
        None
    }
}

impl Slow {
    fn wait_until_asked(&self) {
        let (state, changed) = &*self.0;
        let wait =
            changed.wait_timeout_while(state.lock().unwrap(), TIMEOUT, |gate| !gate.was_asked);
        let (_state, wait) = wait.unwrap();
        assert!(!wait.timed_out(), "the blob was not requested");
    }

    fn release(&self) {
        let (state, changed) = &*self.0;
        state.lock().unwrap().is_released = true;
        changed.notify_all();
    }
}

#[tokio::test]
async fn a_peer_that_leaves_during_a_fetch_fails_it_at_once() {
    let temp = tempdir().unwrap();
    let slow = Slow::default();
    let (mut a, b) = pair(temp.path(), slow.clone()).await;
    let from = b.id();
    let blobs = [name(&content(10)), name(&content(20))];
    for blob in blobs {
        a.handle.fetch(blob, from);
    }
    let asked = slow.clone();
    tokio::task::spawn_blocking(move || asked.wait_until_asked()).await.unwrap();
    b.handle.shutdown().await;
    for blob in blobs {
        let reason = FetchError::Disconnected;
        a.wait_for(Event::FetchFailed { hash: blob.hash, from, reason }).await;
    }
    slow.release();
}
