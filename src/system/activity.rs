//! Whether this process is paused, and whether it is at work. Both hold for all its threads and runs.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

static IS_PAUSED: AtomicBool = AtomicBool::new(false);
static WORKING: AtomicUsize = AtomicUsize::new(0);
static HAS_TRANSFERRED: AtomicBool = AtomicBool::new(false);

pub(crate) fn set_paused(is_paused: bool) {
    IS_PAUSED.store(is_paused, Relaxed);
}

pub(crate) fn is_paused() -> bool {
    IS_PAUSED.load(Relaxed)
}

/// Records that a part of a large file was sent or received.
pub(crate) fn note_transfer() {
    HAS_TRANSFERRED.store(true, Relaxed);
}

/// Whether the process computes, or has transferred something since the last call.
pub(crate) fn take_is_busy() -> bool {
    HAS_TRANSFERRED.swap(false, Relaxed) || WORKING.load(Relaxed) > 0 && !is_paused()
}

/// The process computes while one of these exists, unless it is paused.
#[derive(Debug)]
pub(crate) struct Working(());

impl Working {
    pub(crate) fn new() -> Self {
        WORKING.fetch_add(1, Relaxed);
        Self(())
    }
}

impl Drop for Working {
    fn drop(&mut self) {
        WORKING.fetch_sub(1, Relaxed);
    }
}
