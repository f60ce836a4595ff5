//! Scores epochs and does checks in short slices between training steps.

use crate::Output;
use crate::sim::events::Event;

/// The time that scoring gets at once, microseconds.
const SLICE_US: u64 = 20_000;

#[derive(Debug)]
pub(crate) enum Background {
    Score(Box<Output>),
    /// A check, with the event that answers it.
    Check(Event),
}

#[derive(Debug)]
struct Job {
    work: Background,
    /// The time that it still takes alone, microseconds.
    left_us: u64,
}

/// The work beside training.
#[derive(Debug, Default)]
pub(crate) struct Scorer {
    /// The jobs; the last one had the latest slice.
    jobs: Vec<Job>,
    /// Whether the score takes turns with the training.
    hurries: bool,
    /// The time by which it has delayed the current training job, microseconds.
    delay: u64,
}

impl Scorer {
    /// Begins a job, which takes `us` microseconds alone. Returns whether it is the only one.
    pub(crate) fn begin(&mut self, job: Background, us: u64) -> bool {
        self.hurries &= matches!(job, Background::Check(_));
        self.jobs.push(Job { work: job, left_us: us });

        self.jobs.len() == 1
    }

    pub(crate) fn stop_checks(&mut self) {
        for job in self.jobs.iter_mut().filter(|job| matches!(job.work, Background::Check(_))) {
            job.left_us = 0;
        }
    }

    pub(crate) fn hurry(&mut self) {
        self.hurries = true;
    }

    /// Gives the next job a slice; returns the time until the next one, microseconds, or `None` if a job
    /// is done.
    pub(crate) fn slice(&mut self, trains: bool, check_yields: bool) -> Option<u64> {
        if self.jobs.last()?.left_us == 0 {
            return None;
        }

        let next = self.jobs.iter().position(|job| match job.work {
            Background::Score(_) => !trains || self.hurries,
            Background::Check(_) => !trains || !check_yields,
        });
        let Some(next) = next else { return Some(SLICE_US) };
        self.jobs.rotate_left(next + 1);
        let job = self.jobs.last_mut()?;
        let slice = job.left_us.min(SLICE_US);
        job.left_us -= slice;
        let delay = if trains { slice } else { 0 };
        self.delay += delay;
        (slice > 0).then_some(slice + delay)
    }

    /// The finished job, and whether another follows.
    pub(crate) fn take(&mut self) -> (Option<Background>, bool) {
        (self.jobs.pop().map(|job| job.work), !self.jobs.is_empty())
    }

    /// Takes the time by which training was delayed since it was last asked for, microseconds.
    pub(crate) fn take_delay(&mut self) -> u64 {
        std::mem::take(&mut self.delay)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scoring_takes_only_idle_time_until_it_is_hurried() {
        let mut scoring = Scorer::default();
        assert_eq!(scoring.slice(true, false), None);
        scoring.begin(Background::Score(Box::new(Output::HurryScore)), 2 * SLICE_US);
        assert_eq!((scoring.slice(true, false), scoring.take_delay()), (Some(SLICE_US), 0));
        scoring.hurry();
        assert_eq!(
            (scoring.slice(true, false), scoring.take_delay()),
            (Some(2 * SLICE_US), SLICE_US)
        );
        assert_eq!((scoring.slice(false, false), scoring.take_delay()), (Some(SLICE_US), 0));
        assert_eq!(scoring.slice(false, false), None);
        assert!(scoring.take().0.is_some() && scoring.take().0.is_none());
    }

    #[test]
    fn jobs_share_the_time_equally() {
        for order in [[2, 50], [50, 2]] {
            let mut scoring = Scorer::default();
            for slices in order {
                scoring.begin(Background::Score(Box::new(Output::HurryScore)), slices * SLICE_US);
            }
            let mut until_done = || {
                let slices = std::iter::from_fn(|| scoring.slice(false, false)).count();
                (slices, scoring.take().1)
            };
            let first = until_done();
            let second = until_done();
            assert!(matches!(first, (3 | 4, true)), "{first:?}");
            assert_eq!(second, (52 - first.0, false));
        }
    }
}
