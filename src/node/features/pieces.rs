//! The pieces that are leased to a helper, from their download to their features.
//!
//! Rule: they stay in memory, and only as long as their lease. Only what the link can deliver soon is requested, so
//! bulletins never wait long behind photos.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Handle};
use ffp2p_proto::{
    BlobRef, Hash, NodeId,
    transfer::{BLOCK, Window},
};
use futures::{StreamExt as _, stream::FuturesOrdered};
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use super::{HelperState, POLL_INTERVAL, PieceResult};
use crate::backbone::Task;

/// Fetched pieces that wait for the processor. Further ones would often be taken back unused.
const MAX_READY: usize = 1;

/// An answer may take this much longer than one for a large file, so the download of a data set gives way.
const EXTRA_QUEUE_DELAY: Duration = Duration::from_millis(300);

#[derive(Debug)]
enum Progress {
    Missing,
    Ready(Bytes),
    Computing,
    Done { hash: Hash, features: Bytes },
}

#[derive(Debug, Default)]
pub(super) struct Pieces {
    /// The oldest lease first.
    leased: Mutex<Vec<(BlobRef, Progress)>>,
    last_received: Mutex<Option<Instant>>,
    may_fetch: Notify,
    has_arrived: Notify,
}

impl BlobSource for Pieces {
    fn get(&self, wanted: &Hash) -> Option<Bytes> {
        self.leased.lock().iter().find_map(|(_, progress)| {
            let Progress::Done { hash, features } = progress else { return None };
            (hash == wanted).then(|| features.clone())
        })
    }
}

impl Pieces {
    /// Forgets the pieces whose lease has ended, and adds the new ones.
    pub(super) fn renew(&self, leases: &[BlobRef]) {
        let mut leased = self.leased.lock();
        leased.retain(|(piece, _)| leases.contains(piece));
        for new in leases {
            if leased.iter().all(|(piece, _)| piece.hash != new.hash) {
                leased.push((*new, Progress::Missing));
            }
        }
        self.may_fetch.notify_one();
    }

    pub(super) async fn next_arrival(&self) {
        self.has_arrived.notified().await;
    }

    pub(super) fn has_received_within(&self, time: Duration) -> bool {
        self.last_received.lock().is_some_and(|at| at.elapsed() < time)
    }

    /// The first piece that has arrived. It then counts as begun.
    pub(super) fn begin(&self) -> Option<(Hash, Bytes)> {
        let (hash, inputs) = self.leased.lock().iter().find_map(|(piece, progress)| {
            let Progress::Ready(inputs) = progress else { return None };
            Some((piece.hash, inputs.clone()))
        })?;
        self.advance(hash, Progress::Computing);
        self.may_fetch.notify_one();
        Some((hash, inputs))
    }

    pub(super) fn finish(&self, piece: Hash, features: Bytes) {
        self.advance(piece, Progress::Done { hash: Hash::of(&features), features });
    }

    pub(super) fn state(&self, task: &Task) -> HelperState {
        let mut results = Vec::new();
        for (piece, progress) in self.leased.lock().iter() {
            if let Progress::Done { hash, .. } = progress {
                results.push(PieceResult { piece: piece.hash, features: *hash });
            }
        }
        HelperState { task: task.clone(), results }
    }

    /// Never returns. A piece is asked for again as long as it is leased.
    pub(super) async fn keep_fetching(self: Arc<Self>, net: Handle, owner: NodeId) {
        let mut window = Window::default();
        loop {
            let Some(piece) = self.next_to_fetch() else {
                self.may_fetch.notified().await;
                continue;
            };
            if let Some(inputs) = self.fetch(&net, owner, piece, &mut window).await {
                self.advance(piece.hash, Progress::Ready(inputs));
                self.has_arrived.notify_one();
            } else {
                window.failed();
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    fn advance(&self, hash: Hash, progress: Progress) {
        if let Some((_, before)) =
            self.leased.lock().iter_mut().find(|(piece, _)| piece.hash == hash)
        {
            *before = progress;
        }
    }

    fn next_to_fetch(&self) -> Option<BlobRef> {
        let leased = self.leased.lock();
        let ready = leased.iter().filter(|(_, progress)| matches!(progress, Progress::Ready(_)));
        let (piece, _) =
            leased.iter().find(|(_, progress)| matches!(progress, Progress::Missing))?;
        (ready.count() < MAX_READY).then_some(*piece)
    }

    /// The inputs of a piece; `None` if the fetch fails, or if the lease ends first.
    async fn fetch(
        &self,
        net: &Handle,
        owner: NodeId,
        piece: BlobRef,
        window: &mut Window,
    ) -> Option<Bytes> {
        let mut inputs = Vec::new();
        let mut requested = 0;
        let mut answers = FuturesOrdered::new();
        while self.leased.lock().iter().any(|(leased, _)| *leased == piece) {
            while requested < piece.size.min(inputs.len() as u64 + window.bytes()) {
                let len =
                    (u64::from(window.blocks_per_request()) * BLOCK).min(piece.size - requested);
                let answer = net.fetch_part(owner, piece.hash, requested, len as u32);
                let asked = Instant::now();
                answers.push_back(async move { (answer.await, asked.elapsed()) });
                requested += len;
            }
            let Some((part, took)) = answers.next().await else {
                return (Hash::of(&inputs) == piece.hash).then(|| inputs.into());
            };
            let part = part.ok()?;
            *self.last_received.lock() = Some(Instant::now());
            window.answered(
                part.len() as u64,
                took.saturating_sub(EXTRA_QUEUE_DELAY).as_millis() as u64,
            );
            inputs.extend_from_slice(&part);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downloads_stay_one_piece_ahead_of_the_processor() {
        let leases = [1, 2, 3].map(|byte| BlobRef { hash: Hash([byte; 32]), size: 1 });
        let pieces = Pieces::default();
        pieces.renew(&leases);
        assert_eq!((pieces.next_to_fetch(), pieces.begin()), (Some(leases[0]), None));
        pieces.advance(leases[0].hash, Progress::Ready(Bytes::new()));
        assert_eq!(pieces.next_to_fetch(), None);
        assert!(pieces.begin().is_some());
        assert_eq!(pieces.next_to_fetch(), Some(leases[1]));
        pieces.renew(&[leases[0], leases[2]]);
        assert_eq!(pieces.next_to_fetch(), Some(leases[2]));
    }
}
