//! Estimates a run's speed and time left with an exponential moving average.
//!
//! The estimate of `indicatif` does not suit a shared run: steps arrive in bursts, a takeover rolls a shard back, and a
//! joining node learns of many steps at once.

use crate::events::progress::percent_of_steps;

/// The time constant of the average, in seconds.
const WINDOW: f64 = 60.0;

/// The maximum decay per advance, so that a slow run averages about ten steps.
const MAX_DECAY: f64 = 0.1;

/// A run has stalled after this many seconds without a step, or this many average advances if that is longer.
const STALL_SECONDS: f64 = 30.0;
const STALL_ADVANCES: f64 = 10.0;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Estimate {
    NotStarted,
    Unmeasured,
    /// Steps of the run per second, and seconds to its last step.
    Running {
        per_second: f64,
        left: f64,
    },
    /// Seconds since the last step.
    Stalled(f64),
    Complete,
}

/// Averages a run's speed over its advances. An advance is an observation with new steps.
#[derive(Clone, Debug, Default)]
pub(super) struct SpeedEstimator {
    /// Steps done, per shard.
    shards: Vec<u64>,
    /// The time of the last advance, or of the first observation.
    at: f64,
    /// Decaying sums over the advances: of their steps, their seconds and their number.
    steps: f64,
    seconds: f64,
    advances: f64,
    /// Whether only the first advance is known. It includes start-up time, so the second replaces it.
    is_warm_up: bool,
}

impl SpeedEstimator {
    /// Records each shard's steps at `now` seconds. A shard's first report may be old work by other peers, so it counts
    /// only if the run is trained `alone`.
    pub(super) fn observe(&mut self, now: f64, shards: &[u64], alone: bool) {
        if self.shards.len() != shards.len() {
            *self = Self { shards: shards.to_vec(), at: now, ..Self::default() };
            return;
        }

        let mut gained = 0;
        let mut is_new = false;
        for (&before, &done) in self.shards.iter().zip(shards) {
            if alone || before > 0 {
                gained += done.saturating_sub(before);
            }
            is_new |= before == 0 && done > 0;
        }
        self.shards.copy_from_slice(shards);

        if gained > 0 {
            let taken = (now - self.at).clamp(1e-3, self.stall_limit());
            let kept = (-(taken / WINDOW).min(MAX_DECAY)).exp();
            let is_first = self.advances == 0.0;
            if std::mem::replace(&mut self.is_warm_up, is_first) {
                self.steps = 0.0;
                self.seconds = 0.0;
                self.advances = 0.0;
            }
            self.steps = self.steps * kept + gained as f64 / shards.len() as f64;
            self.seconds = self.seconds * kept + taken;
            self.advances = self.advances * kept + 1.0;
        }
        if gained > 0 || is_new {
            self.at = now;
        }
    }

    fn stall_limit(&self) -> f64 {
        if self.advances == 0.0 {
            return f64::INFINITY;
        }
        STALL_SECONDS.max(STALL_ADVANCES * self.seconds / self.advances)
    }

    fn is_complete(&self, steps: u64) -> bool {
        !self.shards.is_empty() && self.shards.iter().all(|done| *done >= steps)
    }

    /// The state of a run of `steps` steps at `now` seconds.
    pub(super) fn estimate(&self, now: f64, steps: u64) -> Estimate {
        if self.is_complete(steps) {
            return Estimate::Complete;
        }
        if self.shards.iter().all(|done| *done == 0) {
            return Estimate::NotStarted;
        }
        if self.advances == 0.0 {
            return Estimate::Unmeasured;
        }
        if now - self.at > self.stall_limit() {
            return Estimate::Stalled(now - self.at);
        }
        let per_second = self.steps / self.seconds;
        let open: u64 = self.shards.iter().map(|done| steps.saturating_sub(*done)).sum();
        Estimate::Running { per_second, left: open as f64 / self.shards.len() as f64 / per_second }
    }

    /// The progress of all shards, rounded down.
    pub(super) fn percent(&self, steps: u64) -> u64 {
        if self.is_complete(steps) {
            return 100;
        }
        percent_of_steps(self.shards.iter().copied(), steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running(speed: &SpeedEstimator, now: f64, steps: u64) -> (f64, f64) {
        let Estimate::Running { per_second, left } = speed.estimate(now, steps) else {
            panic!("{:?}", speed.estimate(now, steps));
        };
        (per_second, left)
    }

    /// A single shard, observed every second until `end`.
    fn sampled(end: u64, done: impl Fn(u64) -> u64) -> SpeedEstimator {
        let mut speed = SpeedEstimator::default();
        (0..=end).for_each(|second| speed.observe(second as f64, &[done(second)], true));
        speed
    }

    #[test]
    fn a_steady_run_is_estimated_after_a_second() {
        for end in [1, 2, 10, 1000] {
            let (per_second, left) = running(&sampled(end, |at| at * 7), end as f64, 70_000);
            assert!((per_second - 7.0).abs() < 1e-9);
            assert!((left - (70_000.0 / 7.0 - end as f64)).abs() < 1e-6, "{end}: {left}");
        }
    }

    #[test]
    fn a_slow_start_does_not_count_for_long() {
        let speed = sampled(3, |at| [0, 1, 101, 201][at as usize]);
        let (per_second, left) = running(&speed, 3.0, 1201);
        assert!((per_second - 100.0).abs() < 1e-9 && (left - 10.0).abs() < 1e-9);
    }

    #[test]
    fn slow_steps_are_averaged_over_several() {
        // 12 steps a minute, and a step every 10 minutes.
        for (seconds, end) in [(5, 100), (600, 6000)] {
            let speed = sampled(end, |at| at / seconds);
            for late in [0, seconds / 2, seconds - 1] {
                let (per_second, _) = running(&speed, (end + late) as f64, 1000);
                assert!((per_second * seconds as f64 - 1.0).abs() < 1e-9, "{per_second}");
            }
        }
        // One slow step does not halve the speed.
        let mut speed = sampled(3000, |at| at / 100);
        speed.observe(3200.0, &[31], true);
        let (per_second, _) = running(&speed, 3200.0, 1000);
        assert!(per_second > 0.0085 && per_second < 0.01, "{per_second}");
    }

    #[test]
    fn a_lasting_change_is_followed() {
        let fast_then_slow = |at: u64| if at < 300 { at * 100 } else { 30_000 + (at - 300) * 10 };
        let (per_second, _) = running(&sampled(600, fast_then_slow), 600.0, 1_000_000);
        assert!((per_second - 10.0).abs() < 2.0, "{per_second}");
    }

    #[test]
    fn a_stall_is_reported_and_forgotten() {
        let mut speed = sampled(100, |at| at * 10);
        assert_eq!(speed.estimate(129.0, 5000), speed.estimate(100.0, 5000));
        assert_eq!(speed.estimate(400.0, 5000), Estimate::Stalled(300.0));
        (0..30).for_each(|at| speed.observe(3700.0 + at as f64, &[1010 + at * 10], true));
        let (per_second, _) = running(&speed, 3730.0, 5000);
        assert!(per_second > 6.0 && per_second < 10.0, "{per_second}");
    }

    #[test]
    fn a_rollback_adds_time_but_keeps_the_speed() {
        let mut speed = SpeedEstimator::default();
        (0..=100).for_each(|at| speed.observe(at as f64, &[1 + at * 10, 1 + at * 10], false));
        let (before, left) = running(&speed, 100.0, 2000);
        speed.observe(101.0, &[1001, 501], false);
        let (after, more) = running(&speed, 101.0, 2000);
        assert_eq!(before, after);
        assert!((more - left - 25.0).abs() < 1.0, "{left} {more}");
    }

    #[test]
    fn earlier_work_does_not_count_as_speed() {
        let mut speed = SpeedEstimator::default();
        speed.observe(0.0, &[0, 0], false);
        assert_eq!(speed.estimate(0.0, 1000), Estimate::NotStarted);
        speed.observe(1.0, &[500, 0], false);
        assert_eq!(speed.estimate(1.0, 1000), Estimate::Unmeasured);
        speed.observe(2.0, &[510, 400], false);
        speed.observe(3.0, &[520, 410], false);
        let (per_second, _) = running(&speed, 3.0, 1000);
        assert!((per_second - 10.0).abs() < 1e-9, "{per_second}");
        // Steps restored from a store do not count either.
        let mut speed = SpeedEstimator::default();
        speed.observe(0.0, &[900], true);
        speed.observe(1.0, &[910], true);
        assert_eq!(running(&speed, 1.0, 1000), (10.0, 9.0));
    }

    #[test]
    fn the_whole_run_is_all_shards() {
        let mut speed = SpeedEstimator::default();
        speed.observe(0.0, &[600, 0, 0], false);
        assert_eq!(speed.percent(600), 33);
        speed.observe(0.0, &[600, 600, 599], false);
        assert_eq!((speed.percent(600), speed.percent(0)), (99, 100));
        speed.observe(0.0, &[600, 600, 600], false);
        assert_eq!(speed.estimate(0.0, 600), Estimate::Complete);
        assert_eq!(SpeedEstimator::default().percent(5), 0);
        assert_eq!(SpeedEstimator::default().estimate(0.0, 5), Estimate::NotStarted);
    }
}
