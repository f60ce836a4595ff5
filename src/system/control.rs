//! Pausing and cancelling a job.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// How often waiting work looks at its control.
pub(crate) const CONTROL_POLL: Duration = Duration::from_millis(100);

/// Pauses, resumes or cancels jobs from any thread. Its clones control the same jobs.
///
/// ```
/// # #[cfg(feature = "net")] {
/// use ffp2p::{Event, Job, JobControl, JobError};
///
/// let control = JobControl::new();
/// let job = Job::new("digits:500+100").in_memory().controlled_by(&control);
/// let result = job.train(|_: &Event| control.cancel());
/// assert!(matches!(result, Err(JobError::Cancelled)));
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct JobControl(Arc<Flags>);

#[derive(Debug, Default)]
struct Flags {
    is_paused: AtomicBool,
    is_cancelled: AtomicBool,
    /// The checks until the one that cancels; 0 if none does.
    checks_left: AtomicU64,
    parent: Option<JobControl>,
}

impl JobControl {
    /// A control that is neither paused nor cancelled.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// A control that follows this one, and can also be cancelled alone.
    pub(crate) fn child(&self) -> Self {
        Self(Arc::new(Flags { parent: Some(self.clone()), ..Flags::default() }))
    }

    /// Stops computing until [`JobControl::resume`]. Once a shared run has begun, its other machines go on.
    pub fn pause(&self) {
        self.set_paused(true);
    }

    /// Ends a pause.
    pub fn resume(&self) {
        self.set_paused(false);
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.0.is_paused.store(is_paused, Relaxed);
    }

    /// Ends the jobs, even paused ones. Downloads, features and checkpoints are kept, so with a new control they resume.
    pub fn cancel(&self) {
        self.0.is_cancelled.store(true, Relaxed);
    }

    /// For tests: cancels when the jobs check their control for the `number`th time from now.
    #[doc(hidden)]
    pub fn cancel_at_check(&self, number: u64) {
        self.0.checks_left.store(number, Relaxed);
    }

    fn count_check(&self) {
        if self.0.checks_left.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)) == Ok(1) {
            self.cancel();
        }
        if let Some(parent) = &self.0.parent {
            parent.count_check();
        }
    }

    /// Whether it is paused.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.0.is_paused.load(Relaxed) || self.0.parent.as_ref().is_some_and(Self::is_paused)
    }

    /// Whether it has been cancelled.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.0.is_cancelled.load(Relaxed) || self.0.parent.as_ref().is_some_and(Self::is_cancelled)
    }

    /// Blocks during a pause. Returns false if the work is cancelled.
    pub(crate) fn wait_to_continue(&self) -> bool {
        self.count_check();
        while self.is_paused() && !self.is_cancelled() {
            std::thread::sleep(CONTROL_POLL);
        }
        !self.is_cancelled()
    }
}
