//! Computes the owner's audits on a thread of their own, so that helpers get their pieces meanwhile.

use std::{
    iter,
    panic::resume_unwind,
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
    time::Instant,
};

use ffp2p_proto::Hash;

use crate::system::context::Context;

/// Computes the results of inputs on this machine, one after the other.
pub(super) type Compute = dyn Fn(&[&[u8]]) -> Vec<u8> + Send + Sync;

pub(super) struct Audit {
    pub(super) key: Hash,
    pub(super) row: Vec<u8>,
    pub(super) took_us: u64,
}

/// Its thread ends with it, after the batch that is under way.
pub(super) struct Auditor {
    inputs: mpsc::Sender<(Hash, Vec<u8>)>,
    audits: mpsc::Receiver<Audit>,
    thread: Option<JoinHandle<()>>,
    backlog: usize,
}

impl Auditor {
    /// A delivery has about one audited photo, so up to `batch_len` are computed together, to keep all threads busy.
    pub(super) fn start(compute: Arc<Compute>, batch_len: usize) -> Self {
        let (inputs, waiting) = mpsc::channel::<(Hash, Vec<u8>)>();
        let (done, audits) = mpsc::channel();
        let context = Context::current();
        let thread = thread::spawn(move || {
            context.adopt_thread();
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
        Self { inputs, audits, thread: Some(thread), backlog: 0 }
    }

    pub(super) fn add(&mut self, key: Hash, input: Vec<u8>) {
        self.backlog += 1;
        // If the thread has panicked, `next` says so.
        drop(self.inputs.send((key, input)));
    }

    /// The audits that have not been taken.
    pub(super) fn backlog(&self) -> usize {
        self.backlog
    }

    /// The next finished audit. It waits for one as long as the backlog exceeds `max_backlog`.
    pub(super) fn next(&mut self, max_backlog: usize) -> Option<Audit> {
        let audit = if self.backlog > max_backlog {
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
        self.backlog -= 1;
        Some(audit)
    }
}
