//! What belongs to one job: its threads, its cache and its control.
//!
//! Released functions have no parameter for it, so they find it through their thread, as Tokio finds its runtime.
//!
//! Rule: a thread that works for a job enters its context. Any other has that of the process, which a command uses.

use std::{
    any::Any,
    cell::RefCell,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::control::{CONTROL_POLL, JobControl};

/// The cache folders of jobs that the process remembers.
const MAX_JOB_CACHES: usize = 256;

static PROCESS: LazyLock<Mutex<Context>> = LazyLock::new(Mutex::default);

thread_local! {
    static ENTERED: RefCell<Option<Context>> = const { RefCell::new(None) };
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Context {
    max_threads: Option<usize>,
    /// `None` for the user's.
    cache: Option<Arc<Path>>,
    /// At most one value of each type.
    state: Arc<Mutex<Vec<Arc<dyn Any + Send + Sync>>>>,
    /// Empty for a job.
    job_caches: Arc<[PathBuf]>,
    control: JobControl,
    /// Whether [`Context::cancellable`] is waiting for this work.
    is_cancellable: bool,
}

/// The work has ended early.
#[derive(Debug)]
pub(crate) struct Cancelled;

impl Context {
    pub(crate) fn current() -> Self {
        ENTERED.with_borrow(Clone::clone).unwrap_or_else(|| PROCESS.lock().clone())
    }

    /// For a program's job. Without a `cache`, it shares the user's, and what the process has loaded from that.
    pub(crate) fn for_job(
        max_threads: Option<usize>,
        cache: Option<&Path>,
        control: &JobControl,
    ) -> Self {
        let mut process = PROCESS.lock();
        if let Some(cache) = cache {
            let earlier = process.job_caches.iter().filter(|other| *other != cache).cloned();
            let all = std::iter::once(cache.to_owned()).chain(earlier);
            process.job_caches = all.take(MAX_JOB_CACHES).collect();
        }
        Self {
            max_threads,
            cache: cache.map(Arc::from),
            state: if cache.is_some() { Arc::default() } else { Arc::clone(&process.state) },
            control: control.child(),
            ..Self::default()
        }
    }

    /// For a command's `--threads`.
    pub(crate) fn limit_process_threads(threads: usize) {
        PROCESS.lock().max_threads.get_or_insert(threads);
    }

    pub(crate) fn max_threads(&self) -> Option<usize> {
        self.max_threads
    }

    pub(crate) fn cache(&self) -> Option<&Path> {
        self.cache.as_deref()
    }

    /// The caches of this process's jobs, the latest first. The models that they have returned still need their networks.
    pub(crate) fn job_caches(&self) -> &[PathBuf] {
        &self.job_caches
    }

    pub(crate) fn control(&self) -> &JobControl {
        &self.control
    }

    /// The one value of this type that lives as long as the cache is in use. The type is private to its module.
    pub(crate) fn state<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut all = self.state.lock();
        let known = all.iter().find_map(|value| Arc::clone(value).downcast().ok());
        known.unwrap_or_else(|| {
            let value = Arc::<T>::default();
            all.push(value.clone());
            value
        })
    }

    pub(crate) fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        /// Also after a panic, because the thread may be used again.
        struct Restore(Option<Context>);
        impl Drop for Restore {
            fn drop(&mut self) {
                ENTERED.set(self.0.take());
            }
        }
        let _restore = Restore(ENTERED.replace(Some(self.clone())));
        work()
    }

    /// Enters it for the life of a pool's thread.
    pub(crate) fn adopt_thread(&self) {
        ENTERED.set(Some(Self { is_cancellable: false, ..self.clone() }));
    }

    /// Runs `work`, which pauses or ends at each [`Context::pause_or_cancel`].
    ///
    /// It ends by unwinding, without a panic's message. Stages answer some errors with a weaker network or an untuned
    /// setting, and may store that choice, so a cancellation must not reach them as an error.
    pub(crate) fn cancellable<T>(&self, work: impl FnOnce() -> T) -> Result<T, Cancelled> {
        let context = Self { is_cancellable: true, ..self.clone() };
        let work = || {
            context.pause_or_cancel();
            context.enter(work)
        };
        match catch_unwind(AssertUnwindSafe(work)) {
            Ok(result) => Ok(result),
            Err(payload) if payload.is::<Cancelled>() => Err(Cancelled),
            Err(payload) => resume_unwind(payload),
        }
    }

    /// Long work calls this wherever its files are in order. It does nothing outside [`Context::cancellable`].
    pub(crate) fn pause_or_cancel(&self) {
        if !self.is_cancellable || thread::panicking() {
            return;
        }
        if !self.control.wait_to_continue() && cfg!(panic = "unwind") {
            resume_unwind(Box::new(Cancelled));
        }
    }
}

/// Whether this thread's job is paused.
pub(crate) fn is_paused() -> bool {
    let control = Context::current().control;
    control.is_paused() && !control.is_cancelled()
}

/// A sleep that does not delay a cancellation.
pub(crate) fn sleep(duration: Duration) {
    let context = Context::current();
    let began = Instant::now();
    while let Some(left) = duration.checked_sub(began.elapsed()) {
        context.pause_or_cancel();
        thread::sleep(left.min(CONTROL_POLL));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cancellation_ends_a_paused_sleep_and_leaves_the_context() {
        let control = JobControl::new();
        let result = Context::for_job(None, Some(Path::new("own")), &control).cancellable(|| {
            control.pause();
            assert!(is_paused());
            control.cancel();
            sleep(Duration::MAX);
        });
        assert!(result.is_err());
        assert_eq!(Context::current().cache(), None);
    }

    #[test]
    fn only_jobs_with_the_users_cache_share_their_state() {
        let state = |cache| Context::for_job(None, cache, &JobControl::new()).state::<u8>();
        assert!(Arc::ptr_eq(&state(None), &Context::current().state()));
        assert!(!Arc::ptr_eq(&state(None), &state(Some(Path::new("own")))));
    }
}
