//! A profiler for the phases of a step.
//!
//! Each thread is timed separately between [`Mark`]s, so times are thread-seconds.

use std::{
    collections::{BTreeMap, HashMap},
    thread::ThreadId,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::ff::{Mark, Phase, Task, Workers};

/// The work of a thread: a layer's phase, once it is marked.
type Work = (usize, Option<Phase>);

/// Thread time by layer and phase.
pub(super) type Spent = BTreeMap<(usize, Phase), Duration>;

/// Workers that time their threads.
pub(super) struct Clocked<'a> {
    inner: &'a dyn Workers,
    times: Mutex<Times>,
}

#[derive(Default)]
struct Times {
    now: HashMap<ThreadId, (Work, Instant)>,
    spent: Spent,
}

impl Times {
    /// Ends the work of this thread, and returns it.
    fn end(&mut self) -> Work {
        let Some((work, since)) = self.now.remove(&std::thread::current().id()) else {
            return (0, None);
        };
        if let (layer, Some(phase)) = work {
            *self.spent.entry((layer, phase)).or_default() += since.elapsed();
        }
        work
    }

    fn begin(&mut self, work: Work) {
        self.now.insert(std::thread::current().id(), (work, Instant::now()));
    }
}

impl<'a> Clocked<'a> {
    pub(super) fn new(inner: &'a dyn Workers) -> Self {
        Self { inner, times: Mutex::default() }
    }

    /// The times up to now.
    pub(super) fn spent(&self) -> Spent {
        let mut times = self.times.lock();
        times.end();
        times.spent.clone()
    }
}

impl Workers for Clocked<'_> {
    fn mark(&self, mark: Mark) {
        let mut times = self.times.lock();
        let (layer, _) = times.end();
        times.begin(match mark {
            Mark::Layer(layer) => (layer, None),
            Mark::Phase(phase) => (layer, Some(phase)),
        });
    }

    fn count(&self) -> usize {
        self.inner.count()
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        let work = self.times.lock().end();
        let tasks = tasks.into_iter().map(|task| {
            Box::new(move || {
                self.times.lock().begin(work);
                task();
                self.times.lock().end();
            }) as Task<'_>
        });
        self.inner.run(tasks.collect());
        self.times.lock().begin(work);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::pool::Pool;

    #[test]
    fn time_is_attributed_to_each_threads_mark() {
        for threads in [1, 3] {
            let pool = Pool::new(threads);
            let clock = Clocked::new(&pool);
            clock.mark(Mark::Layer(2));
            clock.mark(Mark::Phase(Phase::Forward));
            let gradient = || clock.mark(Mark::Phase(Phase::Gradient));
            clock.run((0..4).map(|_| Box::new(gradient) as Task<'_>).collect());
            clock.mark(Mark::Phase(Phase::Head));
            let spent: Vec<_> = clock.spent().into_keys().collect();
            assert_eq!(spent, [(2, Phase::Forward), (2, Phase::Head), (2, Phase::Gradient)]);
        }
    }
}
