//! Whether this process is paused, whether it is at work, and how far. That holds for all its threads and runs.

use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering::Relaxed};

static IS_PAUSED: AtomicBool = AtomicBool::new(false);
static WORKING: AtomicUsize = AtomicUsize::new(0);
static JOB_PERMILLE: AtomicU16 = AtomicU16::new(0);
static HAS_TRANSFERRED: AtomicBool = AtomicBool::new(false);

pub(crate) fn set_paused(is_paused: bool) {
    IS_PAUSED.store(is_paused, Relaxed);
}

pub(crate) fn is_paused() -> bool {
    IS_PAUSED.load(Relaxed)
}

pub(crate) fn set_job_progress(fraction: f64) {
    JOB_PERMILLE.store((1000.0 * fraction) as u16, Relaxed);
}

pub(crate) fn job_permille() -> u16 {
    JOB_PERMILLE.load(Relaxed)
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
