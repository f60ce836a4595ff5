//! Predicts the time of a step on more threads than this machine has.
//!
//! The step is split for that many, and its parts are timed one after another. Memory bandwidth and shared caches are
//! ignored, so the result is an upper bound on the speed.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::ff::{Task, Workers};

/// What waking threads and waiting for them is taken to cost.
const FORK: Duration = Duration::from_micros(5);

pub(super) struct CriticalPath {
    threads: usize,
    state: Mutex<State>,
}

#[derive(Clone, Copy)]
struct State {
    /// The threads of the part that is running.
    free: usize,
    /// The predicted time at `since`.
    time: Duration,
    since: Instant,
}

impl CriticalPath {
    pub(super) fn new(threads: usize) -> Self {
        Self {
            threads,
            state: Mutex::new(State { free: threads, time: Duration::ZERO, since: Instant::now() }),
        }
    }

    /// The predicted time since it was made.
    pub(super) fn elapsed(&self) -> Duration {
        let state = self.state.lock();
        state.time + state.since.elapsed()
    }

    fn resume(&self, free: usize, time: Duration) {
        *self.state.lock() = State { free, time, since: Instant::now() };
    }
}

impl Workers for CriticalPath {
    fn count(&self) -> usize {
        self.threads
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        let free = self.state.lock().free;
        let lanes = free.min(tasks.len()).max(1);
        let mut ends = vec![self.elapsed() + if lanes > 1 { FORK } else { Duration::ZERO }; lanes];
        for task in tasks {
            self.resume(free / lanes, ends[0]);
            task();
            ends[0] = self.elapsed();
            ends.sort_unstable();
        }
        self.resume(free, ends[lanes - 1]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3600;

    #[test]
    fn parts_overlap_as_far_as_there_are_threads() {
        for (threads, hours) in [(1, 12), (2, 6), (4, 4), (16, 3)] {
            let path = &CriticalPath::new(threads);
            let part = |hours: u64| {
                Box::new(move || path.state.lock().time += Duration::from_secs(hours * HOUR))
                    as Task<'_>
            };
            let nested = || Box::new(|| path.run([1, 2, 3].map(part).into())) as Task<'_>;
            path.run(vec![nested(), nested()]);
            assert_eq!(path.elapsed().as_secs() / HOUR, hours);
        }
    }
}
