//! One bar and one estimate for all stages of a job. Times are in seconds.
//!
//! Rule: the bar never goes back, and it stands still if the work does.

use std::collections::{BTreeMap, VecDeque};

use crate::events::{Stage, StageProgress};

/// A forecast weighs as much as a measurement of this share of its stage.
const FORECAST_WEIGHT: f64 = 0.05;
/// The speed is that of the latest marks, which are at least this far apart.
const MARK_INTERVAL: f64 = 0.5;
const MAX_MARKS: usize = 180;
/// A stage has stalled after this long without an advance, and so many of its usual pauses.
const STALL_SECONDS: f64 = 20.0;
const STALL_PAUSES: f64 = 4.0;
/// Between two advances, the clock takes at most this share off what is left of a stage.
const MAX_EXTRAPOLATION: f64 = 0.9;
const MIN_LEFT: f64 = 0.3;

#[derive(Clone, Copy, Debug)]
struct Mark {
    at: f64,
    share: f64,
}

#[derive(Debug, Default)]
pub(super) struct Estimator {
    latest: Option<StageProgress>,
    /// The advances of that stage.
    marks: VecDeque<Mark>,
    /// For that stage and the later ones.
    forecasts: BTreeMap<Stage, f64>,
    /// The pause between the start of a run and its first step.
    run_delay: f64,
    fraction: f64,
    estimated_at: f64,
}

impl Estimator {
    pub(super) fn starting_at(fraction: f64) -> Self {
        Self { fraction, ..Self::default() }
    }

    pub(super) fn stage(&self) -> Option<Stage> {
        self.latest.map(|latest| latest.stage)
    }

    pub(super) fn forecast(&mut self, stage: Stage, seconds: f64) {
        self.forecasts.insert(stage, seconds);
    }

    pub(super) fn delay_run(&mut self, seconds: f64) {
        self.run_delay = seconds;
    }

    /// The next count is no advance: the work before it was done earlier, or elsewhere.
    pub(super) fn forget_speed(&mut self) {
        self.marks.clear();
    }

    pub(super) fn observe(&mut self, now: f64, stage: Stage, done: u64, of: u64) {
        if self
            .latest
            .is_none_or(|latest| latest.stage != stage || latest.of > 0 && latest.of != of)
        {
            if self.is_over() {
                self.fraction = 0.0;
            }
            self.forecasts.retain(|planned, _| *planned >= stage);
            self.marks.clear();
        }
        self.latest = Some(StageProgress { stage, done, of, fraction: None, seconds_left: None });
        let share = done as f64 / of.max(1) as f64;
        if self.marks.back().is_some_and(|last| share <= last.share) {
            return;
        }
        let mut newest = self.marks.iter().rev();
        if newest
            .next()
            .zip(newest.next())
            .is_some_and(|(last, before)| last.at - before.at < MARK_INTERVAL)
        {
            self.marks.pop_back();
        }
        if self.marks.len() == MAX_MARKS {
            self.marks.pop_front();
        }
        let delay = if stage.is_run() && done == 0 { self.run_delay } else { 0.0 };
        self.marks.push_back(Mark { at: now + delay, share });
    }

    fn later_seconds(&self) -> f64 {
        let later = self.forecasts.iter().filter(|(stage, _)| Some(**stage) > self.stage());
        let with_delay = |(stage, seconds): (&Stage, &f64)| {
            seconds + if stage.is_run() && *seconds > 0.0 { self.run_delay } else { 0.0 }
        };
        later.map(with_delay).sum()
    }

    /// Whether its stage is complete, and no other is expected.
    fn is_over(&self) -> bool {
        self.latest.is_some_and(|latest| latest.of > 0 && latest.done >= latest.of)
            && self.later_seconds() <= 0.0
    }

    /// `None` if nothing tells, or the stage has stalled.
    fn seconds_left(&self, now: f64) -> Option<f64> {
        let first = self.marks.front()?;
        let last = self.marks.back()?;
        let seconds = (last.at - first.at).max(0.0);
        let share = last.share - first.share;
        let later = self.later_seconds();
        let whole = match self.forecasts.get(&self.stage()?) {
            Some(forecast) => (seconds + FORECAST_WEIGHT * forecast) / (share + FORECAST_WEIGHT),
            None if share > 0.0 => seconds / share,
            None if later > 0.0 => 0.0,
            None => return None,
        };
        let left = whole * (1.0 - last.share);
        let silence = now - last.at;
        let pause = if share > 0.0 { seconds / (self.marks.len() - 1) as f64 } else { whole / 2.0 };
        let has_stalled = silence > STALL_SECONDS.max(STALL_PAUSES * pause);
        (!has_stalled).then(|| (left - silence.min(MAX_EXTRAPOLATION * left) + later).max(MIN_LEFT))
    }

    /// Moves the bar at the speed that fills it in the time that is left. `None` while nothing is under way.
    pub(super) fn estimate(&mut self, now: f64) -> Option<StageProgress> {
        let passed = now - std::mem::replace(&mut self.estimated_at, now);
        let latest = self.latest.filter(|_| !self.is_over())?;
        let seconds_left = self.seconds_left(now).filter(|_| latest.stage != Stage::Download);
        self.fraction +=
            seconds_left.map_or(0.0, |left| (1.0 - self.fraction) * passed / (passed + left));
        Some(StageProgress { fraction: Some(self.fraction), seconds_left, ..latest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measurements_correct_a_poor_forecast_and_the_bar_keeps_moving() {
        for error in [0.5, 1.0, 2.0] {
            let mut estimator = Estimator::default();
            estimator.forecast(Stage::Features, 70.0 * error);
            estimator.forecast(Stage::Train, 30.0);
            let mut before = 0.0;
            for second in 1..100 {
                let now = second as f64;
                match second {
                    ..70 => estimator.observe(now, Stage::Features, second / 5, 14),
                    _ => estimator.observe(now, Stage::Train, second - 70, 30),
                }
                let found = estimator.estimate(now).unwrap();
                let ratio = found.seconds_left.unwrap() / (100.0 - now);
                assert!(second < 25 || (0.8..1.2).contains(&ratio), "{error} at {second}: {ratio}");
                assert!(found.fraction.unwrap() > before);
                before = found.fraction.unwrap();
            }
            assert!((0.97..1.0).contains(&before));
        }
    }

    #[test]
    fn the_wait_before_a_run_counts_once() {
        let mut estimator = Estimator::default();
        estimator.delay_run(2.0);
        estimator.forecast(Stage::Features, 4.0);
        estimator.forecast(Stage::Train, 4.0);
        for second in 0..10_u64 {
            let now = second as f64;
            match second {
                ..4 => estimator.observe(now, Stage::Features, second, 4),
                _ => estimator.observe(now, Stage::Train, second.saturating_sub(6), 4),
            }
            let left = estimator.estimate(now).unwrap().seconds_left.unwrap();
            assert!((now + left - 10.0).abs() < 0.01, "{left} at {second}");
        }
    }

    #[test]
    fn a_stalled_job_promises_nothing_and_a_finished_one_is_silent() {
        let mut estimator = Estimator::default();
        (0..10).for_each(|done| estimator.observe(done as f64, Stage::Train, done, 100));
        let running = estimator.estimate(9.0).unwrap();
        let stalled = estimator.estimate(60.0).unwrap();
        assert_eq!((stalled.fraction, stalled.seconds_left), (running.fraction, None));
        estimator.observe(61.0, Stage::Train, 100, 100);
        assert_eq!(estimator.estimate(61.0), None);
    }
}
