//! Training threads.
//!
//! `--nice` affects only the training and scoring threads, so that heartbeats stay on time.
//!
//! Linux compares priorities only within one terminal session or cgroup. So there a thread also sleeps whenever it has
//! competed for a core with a program of ordinary priority.
//!
//! Rule: their number and their priority change how long a step takes, never its result.

use std::{
    cell::Cell,
    fs, thread,
    time::{Duration, Instant},
};

use rayon::iter::{IntoParallelRefIterator as _, ParallelIterator as _};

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
        let ended = thread::scope(|scope| {
            let worker = scope.spawn(|| {
                lower_priority(true);
                work()
            });
            worker.join()
        });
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

/// The highest `nice` value.
#[cfg(unix)]
const LOWEST: i32 = 19;

/// The work between two checks. The kernel counts in steps of 10 ms.
const SLICE: Duration = Duration::from_millis(100);
const TICK: Duration = Duration::from_millis(10);

/// The sleep after a contested slice, which leaves the other program about 95 % of the core.
const REST: Duration = Duration::from_millis(900);

/// On Linux and Windows this affects only the calling thread; elsewhere it may affect the process.
fn lower_priority(nice: bool) {
    #[cfg(unix)]
    let lower = || rustix::process::setpriority_process(None, LOWEST);
    #[cfg(windows)]
    let lower = || {
        use thread_priority::{ThreadPriority, WinAPIThreadPriority};
        ThreadPriority::Os(WinAPIThreadPriority::Idle.into()).set_for_current()
    };
    if nice && let Err(error) = lower() {
        tracing::warn!(%error, "--nice: the priority stays as it is");
    }
}

/// Running totals of the scheduler.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    /// This thread's wait for a core.
    waited: Duration,
    /// The time of all programs of ordinary priority.
    ordinary: Duration,
}

impl Load {
    fn read() -> Option<Self> {
        let number = |path, at| {
            fs::read_to_string(path).ok()?.split_whitespace().nth(at)?.parse::<u64>().ok()
        };
        Some(Self {
            waited: Duration::from_nanos(number("/proc/thread-self/schedstat", 1)?),
            ordinary: Duration::from_millis(number("/proc/stat", 1)?)
                .saturating_mul(TICK.as_millis() as u32),
        })
    }

    /// Both are needed: nice threads also wait for each other, and other programs may have cores of their own.
    fn is_contested(self, before: Self, elapsed: Duration) -> bool {
        let is_much = |now: Duration, then| now.saturating_sub(then) > elapsed / 4;
        is_much(self.waited, before.waited) && is_much(self.ordinary, before.ordinary)
    }
}

/// Sleeps if another program wants this thread's core. It is cheap enough to be called in every step.
fn give_way() {
    thread_local!(static LAST: Cell<Option<(Instant, Option<Load>)>> = const { Cell::new(None) });
    let last = LAST.get();
    if !cfg!(target_os = "linux") || last.is_some_and(|(since, _)| since.elapsed() < SLICE) {
        return;
    }
    let mut load = Load::read();
    if let (Some((since, Some(before))), Some(now)) = (last, load)
        && now.is_contested(before, since.elapsed())
    {
        thread::sleep(REST);
        load = Load::read();
    }
    LAST.set(Some((Instant::now(), load)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_for_an_ordinary_program_is_a_contest() {
        let contested = |waited, ordinary| {
            let [waited, ordinary] = [waited, ordinary].map(Duration::from_millis);
            Load { waited, ordinary }.is_contested(Load::default(), SLICE)
        };
        assert!(contested(50, 50));
        assert!(!contested(50, 10) && !contested(2, 300));
    }
}

#[cfg(all(test, target_os = "linux"))]
mod pool_tests {
    use std::sync::Mutex;

    use super::{LOWEST, *};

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
