//! Computes the owner's audits on a thread of their own, so that helpers get their pieces meanwhile.

use std::{
    collections::VecDeque,
    iter,
    panic::resume_unwind,
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
    time::Instant,
};

use ffp2p_proto::Hash;

/// The inputs and audits that the thread has at a time. Both of its channels have room for all, so neither side blocks the other.
const MAX_UNDER_WAY: usize = 1024;

/// Computes the results of inputs on this machine, one after the other.
pub(super) type Compute = dyn Fn(&[&[u8]]) -> Vec<u8> + Send + Sync;

pub(super) struct Audit {
    pub(super) key: Hash,
    pub(super) row: Vec<u8>,
    pub(super) took_us: u64,
}

/// Dropping an auditor ends its thread, and waits for the batch that is under way.
pub(super) struct Auditor {
    /// The leases bound them: nothing is dealt out while the backlog is long.
    queued: VecDeque<(Hash, Vec<u8>)>,
    inputs: mpsc::SyncSender<(Hash, Vec<u8>)>,
    audits: mpsc::Receiver<Audit>,
    thread: Option<JoinHandle<()>>,
    under_way: usize,
}

impl Auditor {
    /// A delivery has about one audited photo, so up to `batch_len` are computed together, to keep all threads busy.
    pub(super) fn start(compute: Arc<Compute>, batch_len: usize) -> Self {
        let (inputs, waiting) = mpsc::sync_channel::<(Hash, Vec<u8>)>(MAX_UNDER_WAY);
        let (done, audits) = mpsc::sync_channel(MAX_UNDER_WAY);
        let thread = thread::spawn(move || {
            while let Ok(first) = waiting.recv() {
                let (keys, inputs): (Vec<_>, Vec<_>) =
                    iter::once(first).chain(waiting.try_iter()).take(batch_len).unzip();
                let began = Instant::now();
                let rows = compute(&Vec::from_iter(inputs.iter().map(Vec::as_slice)));
                let took_us = began.elapsed().as_micros() as u64 / keys.len() as u64;

                for (key, row) in keys.iter().zip(rows.chunks(rows.len() / keys.len())) {
                    if done.send(Audit { key: *key, row: row.to_vec(), took_us }).is_err() {
                        return;
                    }
                }
            }
        });
        Self { queued: VecDeque::new(), inputs, audits, thread: Some(thread), under_way: 0 }
    }

    pub(super) fn add(&mut self, key: Hash, input: Vec<u8>) {
        self.queued.push_back((key, input));
        self.feed();
    }

    fn feed(&mut self) {
        while self.under_way < MAX_UNDER_WAY
            && let Some(input) = self.queued.pop_front()
        {
            self.under_way += 1;
            // If the thread has panicked, `next` says so.
            drop(self.inputs.send(input));
        }
    }

    /// The audits that have not been taken.
    pub(super) fn backlog(&self) -> usize {
        self.queued.len() + self.under_way
    }

    /// The next finished audit. It waits for one as long as the backlog exceeds `max_backlog`.
    pub(super) fn next(&mut self, max_backlog: usize) -> Option<Audit> {
        let audit = if self.backlog() > max_backlog {
            let audit = self.audits.recv();
            if audit.is_err()
                && let Some(Err(panic)) = self.thread.take().map(JoinHandle::join)
            {
                resume_unwind(panic);
            }
            audit.ok()?
        } else {
            self.audits.try_recv().ok()?
        };
        self.under_way -= 1;
        self.feed();
        Some(audit)
    }
}

impl Drop for Auditor {
    fn drop(&mut self) {
        // The thread ends when it finds either channel closed.
        self.audits = mpsc::sync_channel(0).1;
        self.inputs = mpsc::sync_channel(0).0;
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}
