//! A node's content-addressed blob store.
//!
//! Over the memory budget, blobs spill to a temporary file. Checkpoints are also persisted, and are
//! read from disk if the spill file fails. Writes run on background threads, so a slow disk does
//! not delay heartbeats.
//!
//! Rule: a private blob is never served, whichever hash a peer requests.
//! Rule: observers can hold back [`MAX_RETAINED_STEPS`] steps, and no more.

mod table;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::{BlobSource, cut};
use ffp2p_proto::{Checkpoint, Hash, NodeId, Page};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::{
    data::memory,
    spec::{Spec, checkpoint::checkpoints_len},
    store::{Disk, StoreError, Writer, read_blob},
    train::memory::branch_batches_len,
};
use table::{Location, Shared, Spill};

/// Blobs may take the machine's memory divided by this.
const MEMORY_DIVISOR: u64 = 16;

/// A notification for the node's loop.
#[derive(Debug)]
pub(super) enum StoreEvent {
    /// A stored blob has become unreadable.
    Lost(Hash),
    /// Checkpoints can no longer be persisted.
    WriteFailed(StoreError),
}

/// A node's blobs; by default all in memory.
#[derive(Debug, Default)]
pub(crate) struct BlobStore {
    shared: Arc<Shared>,
    spill: Option<Arc<Spill>>,
    spilling: Mutex<Option<JoinHandle<()>>>,
    disk: Option<Writer>,
    /// The folder of persisted checkpoints.
    folder: Option<PathBuf>,
    events: Option<mpsc::Sender<StoreEvent>>,
    retention: Mutex<Retention>,
}

impl BlobStore {
    /// Opens the store. Also returns the checkpoints restored from `disk`.
    pub(super) fn open(
        disk: Option<Disk>,
        events: mpsc::Sender<StoreEvent>,
    ) -> Result<(Self, Vec<Checkpoint>), StoreError> {
        let store = match Spill::create(disk.as_ref().map(Disk::blobs)) {
            Ok(spill) => Self::with_spill(spill, events.clone()),
            Err(error) => {
                tracing::warn!(%error, "no temporary file could be made: all blobs stay in memory");
                Self::default()
            }
        };
        let Some(disk) = disk else { return Ok((store, Vec::new())) };
        let restored = disk.checkpoints()?;
        let checkpoints = restored.iter().map(|(checkpoint, _)| *checkpoint).collect();
        let store = store.with_disk(disk, restored, move |error| {
            // Sending fails only after the node has stopped.
            let _ = events.blocking_send(StoreEvent::WriteFailed(error));
        });
        Ok((store, checkpoints))
    }

    fn with_spill(spill: Spill, events: mpsc::Sender<StoreEvent>) -> Self {
        let shared = Arc::<Shared>::default();
        let spill = Arc::new(spill);
        let own = Arc::clone(&shared);
        let file = Arc::clone(&spill);
        let thread = std::thread::spawn(move || own.spill(&file));

        Self {
            shared,
            spill: Some(spill),
            spilling: Mutex::new(Some(thread)),
            disk: None,
            folder: None,
            events: Some(events),
            retention: Mutex::default(),
        }
    }

    /// Adds persistence and the restored checkpoints. `failed` is called on the first write error.
    fn with_disk(
        mut self,
        disk: Disk,
        restored: Vec<(Checkpoint, Bytes)>,
        failed: impl FnOnce(StoreError) + Send + 'static,
    ) -> Self {
        let on_disk = restored.iter().map(|(checkpoint, _)| checkpoint.blob.hash).collect();
        for (checkpoint, bytes) in restored {
            self.insert(checkpoint.blob.hash, bytes);
        }
        self.folder = Some(disk.blobs().to_owned());
        self.disk = Some(Writer::start(disk, on_disk, failed).with_rests());
        self
    }

    /// Inserts a blob that peers may fetch. The caller guarantees the hash.
    pub(crate) fn insert(&self, hash: Hash, bytes: Bytes) {
        self.put(hash, bytes, true);
    }

    /// Inserts a blob that is never served. Its name need not be its hash.
    pub(super) fn insert_private(&self, hash: Hash, bytes: Bytes) {
        self.put(hash, bytes, false);
    }

    fn put(&self, hash: Hash, bytes: Bytes, is_public: bool) {
        self.retention.lock().needed(hash);
        let mut blobs = self.shared.blobs.lock();
        blobs.insert(hash, bytes, is_public);
        let fits = blobs.fits();
        drop(blobs);
        if !fits {
            self.shared.wakeup.notify_one();
        }
    }

    /// Reads a blob for local use, even a private one.
    pub(super) fn read(&self, hash: &Hash) -> Option<Bytes> {
        self.find(hash, false)
    }

    /// Whether a blob is stored and not known to be lost.
    pub(super) fn has(&self, hash: &Hash) -> bool {
        let blobs = self.shared.blobs.lock();
        blobs.all.get(hash).is_some_and(|blob| !matches!(blob.location, Location::Lost(_)))
    }

    /// Simulates the loss of a blob after `put` insertions. Returns whether it did.
    #[cfg(test)]
    pub(super) fn lose_one(&self, put: u64, which: usize) -> bool {
        let mut blobs = self.shared.blobs.lock();
        let hash = blobs.all.keys().nth(which % blobs.all.len().max(1)).copied();
        let Some(hash) = hash else { return false };
        if blobs.count < put {
            return false;
        }
        blobs.remove(&hash);
        blobs.all.insert(hash, table::Blob { location: Location::Lost(1), is_public: true });
        true
    }

    fn find(&self, hash: &Hash, only_public: bool) -> Option<Bytes> {
        let blobs = self.shared.blobs.lock();
        let blob = blobs.all.get(hash).filter(|blob| blob.is_public || !only_public)?;
        let (extent, size) = match &blob.location {
            Location::Memory(_, bytes) => return Some(bytes.clone()),
            Location::File(extent) => (Some(*extent), extent.size()),
            Location::Lost(size) => (None, *size),
        };
        let is_public = blob.is_public;

        // Hold the lock, so that the extent is not reused during the read.
        let read = extent.and_then(|extent| logged(hash, self.spill.as_ref()?.read(extent)));
        drop(blobs);
        if let Some(extent) = extent {
            if let Some(bytes) = read
                && extent.matches(&bytes)
            {
                return Some(bytes);
            }
            tracing::warn!(%hash, "a blob could not be read back");
            self.shared.blobs.lock().lose(hash, extent);
        }

        let folder = self.folder.as_ref();
        let saved = folder.and_then(|folder| read_blob(folder, *hash, size).ok().flatten());
        if let Some(bytes) = &saved {
            self.put(*hash, bytes.clone(), is_public);
        } else if let Some(events) = &self.events {
            // If the queue is full, the next read reports the loss.
            drop(events.try_send(StoreEvent::Lost(*hash)));
        }
        saved
    }

    /// Removes a blob, also from disk.
    pub(crate) fn remove(&self, hash: Hash) {
        if !self.retention.lock().retains(hash) {
            self.shared.blobs.lock().remove(&hash);
        }
        if let Some(disk) = &self.disk {
            disk.forget(hash);
        }
    }

    /// Persists a checkpoint, if the store has a disk.
    pub(super) fn keep(&self, checkpoint: Checkpoint) {
        self.retention.lock().add(checkpoint);
        if let (Some(disk), Some(bytes)) = (&self.disk, self.get(&checkpoint.blob.hash)) {
            disk.keep(checkpoint, bytes);
        }
    }

    pub(super) fn keep_ledger(&self, page: Page) {
        if let Some(disk) = &self.disk {
            disk.keep_ledger(page);
        }
    }

    /// Raises the memory budget for a large run. That goes further if the node has its machine to itself.
    pub(super) fn make_room_for(&self, spec: &Spec, has_siblings: bool) {
        let memory = memory::room().filter(|_| !has_siblings).unwrap_or(0);
        let (checkpoints, batches) = (checkpoints_len(&spec.network), branch_batches_len(spec));
        self.shared.blobs.lock().make_room_for(checkpoints, batches, memory / MEMORY_DIVISOR);
    }

    /// The checkpoints that an observer is fetching stay, even if they are removed.
    pub(super) fn set_observer(&self, peer: NodeId, is_observer: bool) {
        self.retention.lock().set_observer(peer, is_observer);
    }

    /// Removes the checkpoints that stayed for a peer that is done.
    pub(super) fn expire(&self) {
        let expired = self.retention.lock().expired(Instant::now());
        for hash in &expired {
            self.shared.blobs.lock().remove(hash);
        }
    }

    /// Waits until everything is on disk.
    pub(super) fn flush(&self) {
        if let Some(disk) = &self.disk {
            disk.flush();
        }
    }

    /// Whether the store has a disk that has not failed.
    pub(super) fn is_durable(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| !disk.is_closed())
    }

    /// Flushes and joins the background threads. Later checkpoints are not persisted.
    pub(super) fn close(&self) -> Result<(), StoreError> {
        let written = self.disk.as_ref().map_or(Ok(()), Writer::close);
        self.end_spilling()?;
        written
    }

    fn end_spilling(&self) -> Result<(), StoreError> {
        self.shared.blobs.lock().closed = true;
        self.shared.wakeup.notify_one();
        let thread = self.spilling.lock().take();
        let ended = thread.map_or(Ok(()), JoinHandle::join);
        ended.map_err(|_| StoreError::Panicked("thread that moves blobs to the temporary file"))
    }
}

impl Drop for BlobStore {
    fn drop(&mut self) {
        if let Err(error) = self.end_spilling() {
            tracing::error!(%error, "a store that was never closed");
        }
    }
}

impl BlobSource for BlobStore {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        self.find(hash, true)
    }

    fn on_served(&self, hash: &Hash, to: NodeId) {
        self.retention.lock().served(hash, to, Instant::now());
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        let blobs = self.shared.blobs.lock();
        let read = match &blobs.all.get(hash).filter(|blob| blob.is_public)?.location {
            Location::Memory(_, bytes) => return cut(bytes, offset, len),
            Location::File(extent) => {
                let part = extent.part(offset, u64::from(len))?;
                logged(hash, self.spill.as_ref()?.read(part))
            }
            Location::Lost(_) => None,
        };
        drop(blobs);
        read.or_else(|| cut(&self.get(hash)?, offset, len))
    }
}

fn logged(hash: &Hash, read: std::io::Result<Bytes>) -> Option<Bytes> {
    read.inspect_err(|error| tracing::warn!(%error, %hash, "a blob cannot be read back")).ok()
}

const MAX_RETAINED_STEPS: usize = 2;

/// A fetch that asks for nothing for this long has ended.
const QUIET: Duration = Duration::from_secs(60);

/// Keeps the checkpoints of a step while an observer fetches them, which on a slow link outlasts many chapters.
#[derive(Debug, Default)]
struct Retention {
    /// The members that take no work.
    observers: BTreeSet<NodeId>,
    checkpoints: BTreeMap<Hash, Checkpoint>,
    /// When an observer was last sent a part of each step.
    fetched: BTreeMap<u64, Instant>,
    /// Checkpoints that only peers still need.
    retained: BTreeSet<Hash>,
}

impl Retention {
    fn set_observer(&mut self, peer: NodeId, is_observer: bool) {
        if is_observer {
            self.observers.insert(peer);
        } else {
            self.observers.remove(&peer);
        }
    }

    /// The node needs this blob (again).
    fn needed(&mut self, hash: Hash) {
        self.retained.remove(&hash);
    }

    fn add(&mut self, checkpoint: Checkpoint) {
        self.needed(checkpoint.blob.hash);
        self.checkpoints.insert(checkpoint.blob.hash, checkpoint);
    }

    fn served(&mut self, hash: &Hash, to: NodeId, now: Instant) {
        if let Some(Checkpoint { step, .. }) = self.checkpoints.get(hash)
            && self.observers.contains(&to)
            && (self.fetched.len() < MAX_RETAINED_STEPS || self.fetched.contains_key(step))
        {
            self.fetched.insert(*step, now);
        }
    }

    /// The node no longer needs this blob. Returns whether it has to stay.
    fn retains(&mut self, hash: Hash) -> bool {
        let stays = self
            .checkpoints
            .get(&hash)
            .is_some_and(|checkpoint| self.fetched.contains_key(&checkpoint.step));
        if stays {
            self.retained.insert(hash);
        } else {
            self.checkpoints.remove(&hash);
        }
        stays
    }

    /// The retained checkpoints whose fetch has ended.
    fn expired(&mut self, now: Instant) -> Vec<Hash> {
        self.fetched.retain(|_, last| !self.observers.is_empty() && now - *last < QUIET);

        let retained = std::mem::take(&mut self.retained);
        retained.into_iter().filter(|hash| !self.retains(*hash)).collect()
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod retention_tests {
    use ffp2p_proto::{BlobRef, ShardId};

    use super::*;

    fn checkpoint(hash: Hash, step: u64) -> Checkpoint {
        let blob = BlobRef { hash, size: 25 };
        Checkpoint {
            shard: ShardId(0),
            step,
            blob,
            by: NodeId([0; 32]),
            loss_micro: 0,
            basis: 0,
            from: 0,
        }
    }

    #[test]
    fn a_step_stays_while_an_observer_fetches_any_of_it() {
        let mut retention = Retention::default();
        let now = Instant::now();
        let observer = NodeId([1; 32]);
        let worker = NodeId([2; 32]);
        let hash = |step: u8, shard: u8| Hash([10 * step + shard; 32]);
        retention.set_observer(observer, true);
        for step in 1..=4 {
            (0..2).for_each(|shard| retention.add(checkpoint(hash(step, shard), step.into())));
            retention.served(&hash(step, 0), if step == 1 { worker } else { observer }, now);
        }
        assert_eq!(
            [1, 2, 3, 4].map(|step| retention.retains(hash(step, 1))),
            [false, true, true, false]
        );
        retention.served(&hash(3, 1), observer, now + QUIET / 2);
        assert_eq!(retention.expired(now + QUIET), [hash(2, 1)]);
        assert!(retention.retains(hash(3, 0)));
        retention.needed(hash(3, 0));
        retention.set_observer(observer, false);
        assert_eq!(retention.expired(now + QUIET), [hash(3, 1)]);
    }
}
