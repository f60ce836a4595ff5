//! Training threads.
//!
//! `--nice` affects only the training and scoring threads, so that heartbeats stay on time.
//!
//! Rule: their number and their priority change how long a step takes, never its result.

mod priority;

use rayon::iter::{IntoParallelRefIterator as _, ParallelIterator as _};

use self::priority::{give_way, lower_priority};
use crate::ff::{Mark, Task, Workers};

/// A pool of training threads.
#[derive(Debug)]
pub struct Pool {
    /// `None` where the caller's own thread does all the work.
    threads: Option<rayon::ThreadPool>,
    nice: bool,
}

impl Pool {
    /// A pool of `threads` threads; one thread means the caller's own.
    ///
    /// If threads cannot be started, the calling thread does all the work.
    #[must_use]
    pub fn new(threads: usize) -> Self {
        Self::with(threads, false)
    }

    /// As [`Pool::new`]; with `nice`, the threads get the lowest priority.
    #[must_use]
    pub fn with(threads: usize, nice: bool) -> Self {
        if threads <= 1 {
            return Self { threads: None, nice };
        }
        let builder = rayon::ThreadPoolBuilder::new()
            .num_threads(threads)
            .start_handler(move |_| lower_priority(nice))
            .thread_name(|n| format!("train-{n}"));
        match builder.build() {
            Ok(pool) => Self { threads: Some(pool), nice },
            Err(error) => {
                tracing::warn!(%error, threads, "no extra threads; training with one");
                Self { threads: None, nice }
            }
        }
    }

    /// Runs `work` outside the pool, but with the pool's priority.
    pub(crate) fn aside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        if !self.nice {
            return work();
        }

        // Use a new thread, because a lowered priority cannot be raised again.
        let work = || {
            lower_priority(true);
            work()
        };
        let ended = std::thread::scope(|scope| scope.spawn(work).join());
        ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// Runs `work` on a pool thread, where frequent calls of [`Workers::run`] are cheaper.
    pub fn inside<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        match &self.threads {
            Some(pool) => pool.install(work),
            None => self.aside(work),
        }
    }

    /// Applies `work` to each item in parallel, and keeps their order.
    pub(crate) fn map<T: Sync, U: Send>(
        &self,
        items: &[T],
        work: impl Fn(&T) -> U + Sync,
    ) -> Vec<U> {
        match &self.threads {
            Some(pool) => pool.install(|| items.par_iter().map(&work).collect()),
            None => items.iter().map(work).collect(),
        }
    }
}

impl Workers for Pool {
    fn mark(&self, _: Mark) {
        if self.nice {
            give_way();
        }
    }

    fn count(&self) -> usize {
        self.threads.as_ref().map_or(1, rayon::ThreadPool::current_num_threads)
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        match &self.threads {
            // The calling thread takes one task, even if it is not part of the pool.
            Some(pool) => pool.in_place_scope(|scope| {
                let mut tasks = tasks.into_iter();
                let own = tasks.next();
                for task in tasks {
                    scope.spawn(move |_| task());
                }
                if let Some(task) = own {
                    task();
                }
            }),
            None => {
                for task in tasks {
                    task();
                }
            }
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::sync::Mutex;

    use super::{priority::LOWEST, *};

    fn priority() -> Option<i32> {
        rustix::process::getpriority_process(None).ok()
    }

    #[test]
    fn nice_lowers_only_the_training_threads() {
        let before = priority();
        let cases = [
            (1, true, Some(LOWEST)),
            (3, true, Some(LOWEST)),
            (1, false, before),
            (3, false, before),
        ];
        for (threads, nice, expected) in cases {
            let pool = Pool::with(threads, nice);
            assert_eq!(pool.inside(priority), expected);
            assert_eq!(pool.aside(priority), expected);
            let seen = Mutex::new(Vec::new());
            let task = || Box::new(|| seen.lock().unwrap().push(priority())) as Task<'_>;
            pool.inside(|| pool.run(vec![task(), task(), task()]));
            assert_eq!(seen.into_inner().unwrap(), [expected; 3]);
            assert_eq!(priority(), before);
        }
    }
}
