//! Spreads independent pieces of work over a few threads. The results do not depend on their number.

use std::{
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

/// More would only wait for memory.
const MAX_THREADS: usize = 4;

/// Below this many cells of a table, threads cost more than they save.
const FEW_CELLS: usize = 100_000;

/// The result of each of `count` pieces, which have so many `cells` in all. `watch` gets the number of a piece
/// that this thread has finished.
pub(crate) fn map<T: Send + Sync>(
    count: usize,
    cells: usize,
    work: impl Fn(usize) -> T + Sync,
    watch: &mut dyn FnMut(usize),
) -> Vec<T> {
    let threads = if cells < FEW_CELLS { 1 } else { cores().min(MAX_THREADS) };
    map_on(threads, count, work, watch)
}

pub(crate) fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// As [`map`], on so many threads.
pub(crate) fn map_on<T: Send + Sync>(
    threads: usize,
    count: usize,
    work: impl Fn(usize) -> T + Sync,
    watch: &mut dyn FnMut(usize),
) -> Vec<T> {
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
            watch(piece);
        }
    });
    results.into_iter().filter_map(OnceLock::into_inner).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_their_order() {
        for cells in [0, FEW_CELLS] {
            assert!(map(500, cells, |piece| piece, &mut |_| {}).into_iter().eq(0..500));
        }
    }
}
