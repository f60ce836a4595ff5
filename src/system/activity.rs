//! Whether a command is at work, so that it can keep the machine awake.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

static WORKERS: AtomicUsize = AtomicUsize::new(0);
static HAS_TRANSFERRED: AtomicBool = AtomicBool::new(false);

/// Records that a part of a large file was sent or received.
pub(crate) fn note_transfer() {
    HAS_TRANSFERRED.store(true, Relaxed);
}

/// Whether the process computes, or has transferred something since the last call.
pub(crate) fn take_is_busy(is_paused: bool) -> bool {
    HAS_TRANSFERRED.swap(false, Relaxed) || (WORKERS.load(Relaxed) > 0 && !is_paused)
}

/// The process computes while one of these exists, unless it is paused.
#[derive(Debug)]
pub(crate) struct Working(());

impl Working {
    pub(crate) fn new() -> Self {
        WORKERS.fetch_add(1, Relaxed);
        Self(())
    }
}

impl Drop for Working {
    fn drop(&mut self) {
        WORKERS.fetch_sub(1, Relaxed);
    }
}
