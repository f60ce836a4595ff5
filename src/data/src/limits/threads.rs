//! Spreads independent pieces of work over a few threads, at once or in batches. The results do not depend on their number.

use std::{
    mem::take,
    panic::resume_unwind,
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread::{self, Scope, ScopedJoinHandle},
};

use super::memory;

/// More would only wait for memory.
const MAX_THREADS: usize = 4;

/// Below this many cells of a table, threads cost more than they save.
const FEW_CELLS: usize = 100_000;

/// The result of each of `count` pieces, which have so many `cells` in all.
pub(crate) fn map<T: Send + Sync>(
    count: usize,
    cells: usize,
    work: impl Fn(usize) -> T + Sync,
) -> Vec<T> {
    map_on(threads_for(cells), count, work)
}

/// As [`map`]. `watch` gets the number of each piece that this thread finishes. After its first error, no thread
/// begins another piece.
pub(crate) fn try_map<T: Send + Sync, E>(
    count: usize,
    cells: usize,
    work: impl Fn(usize) -> T + Sync,
    watch: &mut dyn FnMut(usize) -> Result<(), E>,
) -> Result<Vec<T>, E> {
    try_map_on(threads_for(cells), count, work, watch)
}

fn threads_for(cells: usize) -> usize {
    if cells < FEW_CELLS { 1 } else { cores().min(MAX_THREADS) }
}

pub(crate) fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// As [`map`], on so many threads.
pub(crate) fn map_on<T: Send + Sync>(
    threads: usize,
    count: usize,
    work: impl Fn(usize) -> T + Sync,
) -> Vec<T> {
    let Ok(results) = try_map_on(threads, count, work, &mut |_| Ok::<_, !>(()));
    results
}

fn try_map_on<T: Send + Sync, E>(
    threads: usize,
    count: usize,
    work: impl Fn(usize) -> T + Sync,
    watch: &mut dyn FnMut(usize) -> Result<(), E>,
) -> Result<Vec<T>, E> {
    let results: Vec<OnceLock<T>> = (0..count).map(|_| OnceLock::new()).collect();
    let next = AtomicUsize::new(0);
    let step = || {
        let piece = next.fetch_add(1, Ordering::Relaxed);
        results.get(piece)?.get_or_init(|| work(piece));
        Some(piece)
    };
    thread::scope(|scope| {
        for _ in 1..threads.min(count) {
            // If no thread can be started, this one does all.
            drop(thread::Builder::new().spawn_scoped(scope, || while step().is_some() {}));
        }
        while let Some(piece) = step() {
            if let Err(error) = watch(piece) {
                next.store(count, Ordering::Relaxed);
                return Err(error);
            }
        }
        Ok(())
    })?;
    Ok(results.into_iter().filter_map(OnceLock::into_inner).collect())
}

/// The files and the bytes that a thread gets at a time.
pub(crate) const BATCH: usize = 32;
const BATCH_BYTES: usize = 8 << 20;

/// A thread may hold a large photo.
const THREAD_BYTES: u64 = 300 << 20;

/// As many of these threads as the free memory allows.
pub fn decoding_threads(threads: usize) -> usize {
    memory::room().map_or(threads, |room| threads.min((room / THREAD_BYTES) as usize)).max(1)
}

/// Works on files in batches: the caller reads one batch while other threads work on the one before.
///
/// Files come back with their results, in the order in which they were pushed.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct ParallelPass<'scope, 'env, File, Output> {
    scope: &'scope Scope<'scope, 'env>,
    threads: usize,
    work: &'env (dyn Fn(&File) -> Output + Sync),
    batch: Vec<File>,
    batch_bytes: usize,
    running: Option<ScopedJoinHandle<'scope, Vec<(File, Output)>>>,
}

impl<'scope, 'env, File: Send + Sync, Output: Send + Sync>
    ParallelPass<'scope, 'env, File, Output>
{
    /// A pass that applies `work` to each file.
    pub fn new(
        scope: &'scope Scope<'scope, 'env>,
        threads: usize,
        work: &'env (dyn Fn(&File) -> Output + Sync),
    ) -> Self {
        Self { scope, threads, work, batch: Vec::new(), batch_bytes: 0, running: None }
    }

    /// Adds a file of so many `bytes`. If that fills a batch, it returns the one before.
    pub fn push(&mut self, file: File, bytes: usize) -> Vec<(File, Output)> {
        self.batch.push(file);
        self.batch_bytes += bytes;
        if self.batch.len() < BATCH * self.threads && self.batch_bytes < BATCH_BYTES * self.threads
        {
            return Vec::new();
        }
        let done = self.join();
        self.running = Some(self.scope.spawn(self.take_batch()));
        done
    }

    /// Completes and returns all remaining files.
    pub fn drain(&mut self) -> Vec<(File, Output)> {
        let mut done = self.join();
        done.extend(self.take_batch()());
        done
    }

    fn take_batch(
        &mut self,
    ) -> impl FnOnce() -> Vec<(File, Output)> + use<'scope, 'env, File, Output> {
        let Self { threads, work, .. } = *self;
        let batch = take(&mut self.batch);
        self.batch_bytes = 0;
        move || {
            let results = map_on(threads, batch.len(), |at| work(&batch[at]));
            batch.into_iter().zip(results).collect()
        }
    }

    fn join(&mut self) -> Vec<(File, Output)> {
        let Some(thread) = self.running.take() else { return Vec::new() };
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_their_order() {
        for cells in [0, FEW_CELLS] {
            assert!(map(500, cells, |piece| piece).into_iter().eq(0..500));
        }
    }

    #[test]
    fn an_error_of_the_watch_stops_all_threads() {
        let caller = thread::current().id();
        let has_failed = OnceLock::new();
        let done = AtomicUsize::new(0);
        let work = |_| {
            if thread::current().id() != caller {
                has_failed.wait();
                thread::sleep(std::time::Duration::from_millis(10));
            }
            done.fetch_add(1, Ordering::Relaxed);
        };
        let result = try_map_on(3, 5000, work, &mut |_| {
            has_failed.set(()).unwrap();
            Err("enough")
        });
        assert_eq!(result, Err("enough"));
        assert!(done.into_inner() < 5000);
    }
}
