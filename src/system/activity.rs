//! Whether a command is at work, so that it can keep the machine awake.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

use super::context::{Context, is_paused};

#[derive(Debug, Default)]
struct Activity {
    workers: AtomicUsize,
    has_transferred: AtomicBool,
}

fn activity() -> Arc<Activity> {
    Context::current().state()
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
