//! Whether this process is paused, whether it is at work, and how far. That holds for all its threads and runs.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering::Relaxed},
};

use super::context::{Context, is_paused};

static PREPARED: AtomicU16 = AtomicU16::new(0);

#[derive(Debug, Default)]
struct Activity {
    workers: AtomicUsize,
    has_transferred: AtomicBool,
}

fn activity() -> Arc<Activity> {
    Context::current().state()
}

/// The part of a job's bar that the stages before its run have filled. The run's steps fill the rest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Prepared {
    permille: u16,
}

impl Prepared {
    pub(crate) fn from_permille(permille: u16) -> Self {
        Self { permille: permille.min(999) }
    }

    pub(crate) fn from_fraction(fraction: f64) -> Self {
        Self::from_permille((1000.0 * fraction) as u16)
    }

    pub(crate) fn permille(self) -> u16 {
        self.permille
    }

    /// The percentage of the job that is done, given that of its steps.
    pub(crate) fn job_percent(self, percent_of_steps: u64) -> u64 {
        let before = u64::from(self.permille);
        (100 * before + (1000 - before) * percent_of_steps.min(100)) / 1000
    }
}

/// How far the preparation has come, for the job that this process works on or waits for.
pub(crate) fn prepared() -> Prepared {
    Prepared::from_permille(PREPARED.load(Relaxed))
}

pub(crate) fn set_prepared(prepared: Prepared) {
    PREPARED.store(prepared.permille, Relaxed);
}

/// For reports of other machines, which may be out of date.
pub(crate) fn raise_prepared(prepared: Prepared) {
    PREPARED.fetch_max(prepared.permille, Relaxed);
}

/// Records that a part of a large file was sent or received.
pub(crate) fn note_transfer() {
    activity().has_transferred.store(true, Relaxed);
}

/// Whether the process computes, or has transferred something since the last call.
pub(crate) fn take_is_busy() -> bool {
    let activity = activity();
    activity.has_transferred.swap(false, Relaxed)
        || activity.workers.load(Relaxed) > 0 && !is_paused()
}

/// The process computes while one of these exists, unless it is paused.
#[derive(Debug)]
pub(crate) struct Working(Arc<Activity>);

impl Working {
    pub(crate) fn new() -> Self {
        let activity = activity();
        activity.workers.fetch_add(1, Relaxed);
        Self(activity)
    }
}

impl Drop for Working {
    fn drop(&mut self) {
        self.0.workers.fetch_sub(1, Relaxed);
    }
}
