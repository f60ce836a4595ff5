//! The background thread that writes and deletes checkpoints.
//!
//! The queue is bounded by the live checkpoints, because deleting one cancels its pending write.
//! The first error or panic stops the thread and is reported once.

use std::{
    collections::{BTreeSet, VecDeque},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    thread::JoinHandle,
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_proto::{Checkpoint, Hash, Page, ShardId};
use parking_lot::{Condvar, Mutex};

use super::{disk::Disk, error::StoreError, ledger::LedgerFile};

/// A node rests this many times as long as it has written. With very short chapters, most checkpoints are obsolete by then.
const REST_FACTOR: u32 = 30;
const MAX_REST: Duration = Duration::from_secs(3);

enum Task {
    Keep(Checkpoint, Bytes),
    Forget(Hash),
    /// Only the ledger has changed.
    #[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only nodes have a ledger"))]
    Ledger,
}

impl Task {
    fn keeps(&self, hash: Hash) -> bool {
        matches!(self, Self::Keep(checkpoint, _) if checkpoint.blob.hash == hash)
    }

    fn keeps_shard(&self, shard: ShardId) -> bool {
        matches!(self, Self::Keep(checkpoint, _) if checkpoint.shard == shard)
    }
}

#[derive(Default)]
struct Backlog {
    tasks: VecDeque<Task>,
    /// The ledger's changes since it was last written. They go before any task.
    ledger: Option<Page>,
    /// The blobs on disk once the queue has drained.
    kept: BTreeSet<Hash>,
    /// Whether a task is running.
    busy: bool,
    /// The callers that wait for the queue to drain.
    flushing: usize,
    may_rest: bool,
    closed: bool,
}

impl Backlog {
    fn has_work(&self) -> bool {
        self.busy || !self.tasks.is_empty()
    }

    /// Queues a write, unless the checkpoint is already stored or queued.
    fn keep(&mut self, checkpoint: Checkpoint, bytes: Bytes) -> bool {
        let hash = checkpoint.blob.hash;
        let is_new = !self.closed && self.kept.insert(hash);
        if is_new {
            // A pending delete must not run after this write.
            self.tasks.retain(|task| !matches!(task, Task::Forget(pending) if *pending == hash));
            self.tasks.push_back(Task::Keep(checkpoint, bytes));
        }
        is_new
    }

    /// Cancels a pending write. The shard's next write takes its position, or the deletes in
    /// between could leave the shard without a checkpoint.
    fn cancel_write(&mut self, hash: Hash) -> bool {
        let Some(waiting) = self.tasks.iter().position(|task| task.keeps(hash)) else {
            return false;
        };
        let Some(Task::Keep(checkpoint, _)) = self.tasks.remove(waiting) else { return false };
        let mut later = waiting..self.tasks.len();
        if let Some(next) = later.find(|&at| self.tasks[at].keeps_shard(checkpoint.shard))
            && let Some(task) = self.tasks.remove(next)
        {
            self.tasks.insert(waiting, task);
        }
        true
    }
}

#[derive(Default)]
struct Queue {
    backlog: Mutex<Backlog>,
    wakeup: Condvar,
    hurry: Condvar,
    idle: Condvar,
}

impl Queue {
    /// Waits, unless somebody needs the queue drained. Returns the number of tasks then.
    fn rest(&self, time: Duration) -> usize {
        let mut backlog = self.backlog.lock();
        self.hurry.wait_while_for(
            &mut backlog,
            |backlog| backlog.may_rest && backlog.flushing == 0 && !backlog.closed,
            time,
        );
        backlog.tasks.len()
    }

    /// The next task, with the ledger's changes; `None` when the queue is closed and empty.
    fn next(&self) -> Option<(Task, Option<Page>)> {
        let mut backlog = self.backlog.lock();
        backlog.busy = false;
        if backlog.tasks.is_empty() {
            self.idle.notify_all();
        }
        self.wakeup.wait_while(&mut backlog, |backlog| backlog.tasks.is_empty() && !backlog.closed);
        let task = backlog.tasks.pop_front();
        backlog.busy = task.is_some();
        Some((task?, backlog.ledger.take()))
    }
}

const PANICKED: StoreError = StoreError::Panicked("thread that writes checkpoints");

/// Closes the queue when the thread ends, however it ends.
struct CloseOnDrop(Arc<Queue>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        let mut backlog = self.0.backlog.lock();
        backlog.closed = true;
        backlog.busy = false;
        backlog.tasks.clear();
        self.0.idle.notify_all();
    }
}

pub(crate) struct Writer {
    queue: Arc<Queue>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").field("waiting", &self.queue.backlog.lock().tasks.len()).finish()
    }
}

impl Writer {
    /// Starts the thread; `kept` is already on disk. `failed` is called on the first error.
    pub(crate) fn start(
        disk: Disk,
        kept: BTreeSet<Hash>,
        failed: impl FnOnce(StoreError) + Send + 'static,
    ) -> Self {
        let backlog = Backlog { kept, ..Backlog::default() };
        let queue = Arc::new(Queue { backlog: Mutex::new(backlog), ..Queue::default() });
        let own = Arc::clone(&queue);
        let thread = std::thread::spawn(move || {
            let guard = CloseOnDrop(own);
            let written = catch_unwind(AssertUnwindSafe(|| write(&disk, &guard.0)));
            drop(guard);
            if let Err(error) = written.unwrap_or(Err(PANICKED)) {
                failed(error);
            }
        });
        Self { queue, thread: Mutex::new(Some(thread)) }
    }

    /// From now on it writes in bursts, with rests in between.
    #[cfg(feature = "net")]
    pub(crate) fn with_rests(self) -> Self {
        self.queue.backlog.lock().may_rest = true;
        self
    }

    /// Queues a write.
    pub(crate) fn keep(&self, checkpoint: Checkpoint, bytes: Bytes) {
        if self.queue.backlog.lock().keep(checkpoint, bytes) {
            self.queue.wakeup.notify_one();
        }
    }

    /// Queues a page of the ledger, which adds to those before it.
    #[cfg(feature = "net")]
    pub(crate) fn keep_ledger(&self, page: Page) {
        let mut backlog = self.queue.backlog.lock();
        if backlog.closed {
            return;
        }
        backlog.ledger.get_or_insert_default().append(page);
        if !backlog.tasks.iter().any(|task| matches!(task, Task::Ledger)) {
            backlog.tasks.push_back(Task::Ledger);
            self.queue.wakeup.notify_one();
        }
    }

    /// Queues a delete.
    pub(crate) fn forget(&self, hash: Hash) {
        let mut backlog = self.queue.backlog.lock();
        if backlog.closed || !backlog.kept.remove(&hash) {
            return;
        }
        if !backlog.cancel_write(hash) {
            backlog.tasks.push_back(Task::Forget(hash));
            self.queue.wakeup.notify_one();
        }
    }

    /// Waits until the queue has drained.
    pub(crate) fn flush(&self) {
        let mut backlog = self.queue.backlog.lock();
        backlog.flushing += 1;
        self.queue.hurry.notify_one();
        self.queue.idle.wait_while(&mut backlog, |backlog| backlog.has_work());
        backlog.flushing -= 1;
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.queue.backlog.lock().has_work()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.queue.backlog.lock().closed
    }

    /// Drains the queue and joins the thread. Later tasks are ignored.
    pub(crate) fn close(&self) -> Result<(), StoreError> {
        self.queue.backlog.lock().closed = true;
        self.queue.wakeup.notify_one();
        self.queue.hurry.notify_one();
        let thread = self.thread.lock().take();
        thread.map_or(Ok(()), JoinHandle::join).map_err(|_| PANICKED)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!(%error, "a writer that was never closed");
        }
    }
}

fn write(disk: &Disk, queue: &Queue) -> Result<(), StoreError> {
    let mut burst = 0_usize;
    let mut worked = Duration::ZERO;
    let mut ledger = LedgerFile::new(disk.run());
    while let Some((task, page)) = queue.next() {
        let began = Instant::now();
        if let Some(page) = page {
            ledger.add(page)?;
        }
        match task {
            Task::Keep(checkpoint, bytes) => disk.keep(&checkpoint, &bytes)?,
            Task::Forget(hash) => disk.forget(hash)?,
            Task::Ledger => {}
        }
        worked += began.elapsed();
        burst = burst.saturating_sub(1);
        if burst == 0 {
            burst = queue.rest((REST_FACTOR * std::mem::take(&mut worked)).min(MAX_REST));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::disk_tests::{checkpoint, spec};

    #[test]
    fn a_slow_disk_always_holds_a_checkpoint() {
        let blob = |step: u64| Bytes::from(step.to_string());
        let keep = |step: u64| Task::Keep(checkpoint(step, &blob(step)), blob(step));
        let hash = |step: u64| Hash::of(&blob(step));
        // The second is being written while the next two come, each of which replaces the one before it.
        let tasks =
            VecDeque::from([keep(3), Task::Forget(hash(1)), keep(4), Task::Forget(hash(2))]);
        let mut backlog = Backlog { tasks, ..Backlog::default() };
        assert!(backlog.cancel_write(hash(3)));
        assert!(backlog.tasks[0].keeps(hash(4)), "before what it replaces is forgotten");
        assert_eq!(backlog.tasks.len(), 3);
        assert!(!backlog.cancel_write(hash(3)));
        // Storing a checkpoint again cancels its pending delete.
        assert!(backlog.keep(checkpoint(1, &blob(1)), blob(1)) && backlog.cancel_write(hash(4)));
        assert!(backlog.tasks[0].keeps(hash(1)) && backlog.tasks.len() == 2);
    }

    #[test]
    fn the_final_contents_match_the_requests() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), &spec()).unwrap();
        let writer = Writer::start(disk, BTreeSet::new(), |error| panic!("{error}"));
        let blob = |step: u64| Bytes::from(step.to_string());
        for step in 0..200 {
            writer.keep(checkpoint(step, &blob(step)), blob(step));
            writer.forget(Hash::of(&blob(step.saturating_sub(3))));
            writer.forget(Hash::of(b"a batch that was never kept"));
        }
        writer.flush();
        assert!(writer.queue.backlog.lock().tasks.is_empty());
        writer.close().unwrap();
        writer.flush();
        let disk = Disk::open(folder.path(), &spec()).unwrap();
        let steps: Vec<u64> =
            disk.checkpoints().unwrap().iter().map(|(checkpoint, _)| checkpoint.step).collect();
        assert_eq!(steps, [197, 198, 199]);
    }

    #[test]
    fn a_failure_is_reported_once() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(folder.path(), &spec()).unwrap();
        std::fs::remove_dir_all(folder.path()).unwrap();
        let (sender, errors) = std::sync::mpsc::sync_channel(8);
        let writer = Writer::start(disk, BTreeSet::new(), move |error| sender.send(error).unwrap());
        for step in 1..4 {
            let bytes = Bytes::from(vec![step as u8]);
            writer.keep(checkpoint(step, &bytes), bytes);
        }
        writer.close().unwrap();
        assert_eq!(errors.iter().count(), 1);
    }
}
