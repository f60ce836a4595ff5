//! Threads as an argument: the caller owns them, the mathematics only names independent work.
//!
//! Rule: work is split along independent outputs only, so a result never depends on how many
//! workers there are or on which of them finishes first.

/// One independent piece of work.
pub type Task<'a> = Box<dyn FnOnce() + Send + 'a>;

/// A profiling mark: the work that a thread starts now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// Work for this layer.
    Layer(usize),
    /// This part of a step.
    Phase(Phase),
}

/// The parts of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// Products with the weights, and the labels' share of them.
    Forward,
    /// Bias, ReLU, dropout, goodness, and outputs of mean square 1.
    Normalization,
    /// Gradients of the pre-activations, bias and peer normalisation.
    Directions,
    /// The logits of the head, and their error.
    Head,
    /// Products that give the gradient of weights and head.
    Gradient,
    /// The update of weights and head.
    Optimizer,
    /// Activations as bytes, or rounded as bytes would be.
    Encoding,
}

/// Runs independent pieces of work; the result never depends on how.
pub trait Workers: Sync {
    /// A hook for profiling and pacing, called when a thread starts another kind of work.
    fn mark(&self, _mark: Mark) {}

    /// A point at which the caller may pause this thread for other work.
    fn turn(&self) {}

    /// The number of threads, at least 1.
    fn count(&self) -> usize;

    /// Runs every task to its end, in any order, before it returns.
    fn run<'a>(&self, tasks: Vec<Task<'a>>);
}

/// The calling thread alone, in order.
#[derive(Debug, Clone, Copy, Default)]
pub struct Inline;

impl Workers for Inline {
    fn count(&self) -> usize {
        1
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        for task in tasks {
            task();
        }
    }
}

/// With one part each, performance cores would wait for efficiency cores. Dual-core processors have only one kind.
const PARTS_PER_THREAD: usize = 2;

/// The size of one part of `total` items, rounded up to a multiple of `unit`.
pub(crate) fn share(total: usize, unit: usize, workers: &dyn Workers) -> usize {
    let threads = workers.count().max(1);
    let parts = if threads > 2 { PARTS_PER_THREAD * threads } else { threads };
    let share = total.div_ceil(parts);
    share.next_multiple_of(unit).max(1)
}

/// The columns of one part, for light work on each row of a matrix. Narrower parts would not fill the vector loops.
pub(crate) fn column_share(columns: usize, workers: &dyn Workers) -> usize {
    const UNIT: usize = 128;
    share(columns, UNIT, workers)
}

/// The workers inside one of several parts that run at once. Their count is the number of slices that each part needs
/// to give all threads equal work.
pub(crate) struct Nested<'a> {
    all: &'a dyn Workers,
    slices: usize,
}

/// Thinner slices would spend their time on reading the weights.
const MAX_SLICES: usize = 8;

impl<'a> Nested<'a> {
    pub(crate) fn new(all: &'a dyn Workers, parts: usize) -> Self {
        let threads = all.count().max(1);
        let is_even =
            |slices: &usize| 7 * (parts * slices).next_multiple_of(threads) <= 8 * parts * slices;
        Self { all, slices: (1..MAX_SLICES).find(is_even).unwrap_or(MAX_SLICES) }
    }
}

impl Workers for Nested<'_> {
    fn count(&self) -> usize {
        self.slices
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        self.all.run(tasks);
    }
}

/// As [`each`], with the results in the order of the parts.
pub(crate) fn map<T: Send, U: Send>(
    workers: &dyn Workers,
    parts: impl Iterator<Item = T>,
    work: impl Fn(T) -> U + Sync,
) -> Vec<U> {
    let parts: Vec<T> = parts.collect();
    let mut results: Vec<Option<U>> = parts.iter().map(|_| None).collect();
    each(workers, parts.into_iter().zip(&mut results), |(part, result)| *result = Some(work(part)));
    results.into_iter().flatten().collect()
}

/// Runs `work` on every part. A single worker needs no allocation.
pub(crate) fn each<T: Send>(
    workers: &dyn Workers,
    parts: impl Iterator<Item = T>,
    work: impl Fn(T) + Sync,
) {
    let work = &work;
    if workers.count() <= 1 {
        parts.for_each(work);
    } else {
        workers.run(parts.map(|part| Box::new(move || work(part)) as Task<'_>).collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Scoped;

    #[test]
    fn every_part_is_done_once() {
        for count in 1..4 {
            let mut marks = [0u32; 37];
            let size = share(marks.len(), 4, &Scoped(count));
            assert_eq!(size % 4, 0);
            each(&Scoped(count), marks.chunks_mut(size), |part| {
                part.iter_mut().for_each(|mark| *mark += 1);
            });
            assert!(marks.iter().all(|&mark| mark == 1));
        }
    }

    #[test]
    fn inline_keeps_the_order() {
        let order = std::sync::Mutex::new(Vec::new());
        let first = || order.lock().unwrap().push(1);
        let second = || order.lock().unwrap().push(2);
        Inline.run(vec![Box::new(first), Box::new(second)]);
        assert_eq!(order.into_inner().unwrap(), [1, 2]);
    }
}
