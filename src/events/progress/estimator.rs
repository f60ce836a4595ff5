//! One bar and one estimate for all stages of a job. Times are in seconds.
//!
//! Rule: the bar never goes back, and it stands still if the work does. A stage fills only its share of the bar,
//! which comes from the forecasts alone, because a busy machine slows the later stages too.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
};

use crate::events::{Stage, StageProgress};

/// A forecast weighs as much as a measurement of this many seconds, within these shares of its stage.
const FORECAST_SECONDS: f64 = 4.0;
const MIN_FORECAST_WEIGHT: f64 = 0.05;
const MAX_FORECAST_WEIGHT: f64 = 0.3;
/// The speed is that of the latest marks, which are at least this far apart.
const MARK_INTERVAL: f64 = 0.5;
const MAX_MARKS: usize = 180;
/// A stage has stalled after this long without an advance, and so many of its usual pauses.
const STALL_SECONDS: f64 = 20.0;
const STALL_PAUSES: f64 = 4.0;
/// Between two advances, the clock takes at most this share off what is left of a stage.
const MAX_EXTRAPOLATION: f64 = 0.9;
const MIN_LEFT: f64 = 0.3;
/// The share of the remaining bar for a short stage without a forecast, and for reading the files.
const SHORT_STAGE: f64 = 0.03;
const READING: f64 = 0.15;
/// Within a stage, the bar is at most this far ahead of the count.
const MAX_LEAD: f64 = 0.25;

#[derive(Clone, Copy, Debug)]
struct Mark {
    at: f64,
    share: f64,
}

#[derive(Debug, Default)]
pub(super) struct Estimator {
    latest: Option<StageProgress>,
    /// The advances of the latest stage.
    marks: VecDeque<Mark>,
    /// The expected seconds of the latest stage and of those after it.
    forecasts: BTreeMap<Stage, f64>,
    /// The pause between the start of a run and its first step.
    run_delay: f64,
    /// The shares of a fine-tuning's steps that take twice as long as the others.
    backward_steps: Range<f64>,
    fraction: f64,
    /// Where the bar stood when the count of the latest stage began.
    stage_start: f64,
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

    pub(super) fn set_backward_steps(&mut self, shares: Range<f64>) {
        self.backward_steps = shares;
    }

    fn share_of_work(&self, stage: Stage, share_of_steps: f64) -> f64 {
        if stage != Stage::FineTune {
            return share_of_steps;
        }
        let Range { start, end } = self.backward_steps;
        let backward = share_of_steps.max(start).min(end) - start;
        (share_of_steps + backward) / (1.0 + end - start)
    }

    /// Keeps the next count from being an advance: the work before it was done earlier, or elsewhere.
    pub(super) fn forget_speed(&mut self) {
        self.marks.clear();
    }

    pub(super) fn observe(&mut self, now: f64, stage: Stage, done: u64, of: u64) {
        // The time before a stage's first count went into its setup. A run's setup takes `run_delay`.
        let is_new_count =
            self.latest.is_some_and(|latest| latest.of != of && (latest.of > 0 || !stage.is_run()));
        if self.stage() != Some(stage) || is_new_count {
            if self.is_over() {
                self.fraction = 0.0;
            }
            self.stage_start = self.fraction;
            self.forecasts.retain(|planned, _| *planned >= stage);
            self.marks.clear();
        }
        self.latest = Some(StageProgress { stage, done, of, fraction: None, seconds_left: None });

        let share = self.share_of_work(stage, done as f64 / of.max(1) as f64);
        if self.marks.back().is_some_and(|last| share <= last.share) {
            return;
        }
        let mut newest = self.marks.iter().rev();
        if let (Some(last), Some(before)) = (newest.next(), newest.next())
            && last.at - before.at < MARK_INTERVAL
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
        let with_delay = later.map(|(stage, seconds)| {
            seconds + if stage.is_run() && *seconds > 0.0 { self.run_delay } else { 0.0 }
        });
        with_delay.sum()
    }

    /// Whether the latest stage is complete, and no other is expected.
    fn is_over(&self) -> bool {
        self.latest.is_some_and(|latest| latest.of > 0 && latest.done >= latest.of)
            && self.later_seconds() <= 0.0
    }

    /// The time to the end of the job; `None` if it is unknown, or the stage has stalled.
    fn seconds_left(&self, now: f64) -> Option<f64> {
        let first = self.marks.front()?;
        let last = self.marks.back()?;
        let seconds = (last.at - first.at).max(0.0);
        let share = last.share - first.share;
        let later = self.later_seconds();
        let whole = match self.forecasts.get(&self.stage()?) {
            Some(forecast) => {
                let weight =
                    (FORECAST_SECONDS / forecast).clamp(MIN_FORECAST_WEIGHT, MAX_FORECAST_WEIGHT);
                (seconds + weight * forecast) / (share + weight)
            }
            None if share > 0.0 => seconds / share,
            None if later > 0.0 => 0.0,
            None => return None,
        };

        let left = whole * (1.0 - last.share);
        let silence = now - last.at;
        let pause = if share > 0.0 { seconds / (self.marks.len() - 1) as f64 } else { whole / 2.0 };
        if silence > STALL_SECONDS.max(STALL_PAUSES * pause) {
            return None;
        }
        Some((left - silence.min(MAX_EXTRAPOLATION * left) + later).max(MIN_LEFT))
    }

    /// The part of the remaining bar that belongs to the stage under way.
    fn share_of_bar(&self, stage: Stage) -> f64 {
        match self.forecasts.get(&stage) {
            Some(&own) if own > 0.0 => own / (own + self.later_seconds()),
            _ if stage >= Stage::Train => 1.0,
            None if stage == Stage::Features => 1.0,
            _ if stage == Stage::Decode => READING,
            _ => SHORT_STAGE,
        }
    }

    fn advance(&mut self, stage: Stage, passed: f64, left: f64) {
        let width = (1.0 - self.stage_start) * self.share_of_bar(stage);
        let counted = self.marks.back().map_or(0.0, |mark| mark.share);
        let limit = self.stage_start + width * (counted + MAX_LEAD).min(1.0);

        let left_of_stage = (left - self.later_seconds()).max(MIN_LEFT);
        let by_job = (1.0 - self.fraction) * passed / (passed + left);
        let by_stage =
            (self.stage_start + width - self.fraction) * passed / (passed + left_of_stage);
        self.fraction += by_job.min(by_stage).min(limit - self.fraction).max(0.0);
    }

    /// Moves the bar at the speed that fills it in the time that is left. `None` while nothing is under way.
    pub(super) fn estimate(&mut self, now: f64) -> Option<StageProgress> {
        let passed = now - std::mem::replace(&mut self.estimated_at, now);
        if self.is_over() {
            return None;
        }

        let latest = self.latest?;
        let seconds_left =
            if latest.stage == Stage::Download { None } else { self.seconds_left(now) };
        if let Some(left) = seconds_left {
            self.advance(latest.stage, passed, left);
        }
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
    fn on_a_busy_machine_a_stage_fills_only_its_share() {
        let mut estimator = Estimator::default();
        estimator.forecast(Stage::Load, 1.0);
        estimator.forecast(Stage::Features, 3.0);
        estimator.forecast(Stage::FineTune, 12.0);
        let mut now = 0.0;
        for (stage, of, most) in [
            (Stage::Scan, 0, 0.03),
            (Stage::Decode, 80, 0.18),
            (Stage::Load, 0, 0.23),
            (Stage::Features, 80, 0.39),
        ] {
            for done in 0..80 {
                now += 1.0;
                estimator.observe(now, stage, done.min(of), of);
                let fraction = estimator.estimate(now).unwrap().fraction.unwrap();
                assert!(fraction <= most, "{fraction} while {stage}");
            }
        }
        assert!(estimator.fraction > 0.25);
    }

    #[test]
    fn steps_without_a_backward_pass_are_expected_to_be_fast() {
        let mut estimator = Estimator::default();
        estimator.set_backward_steps(0.1..0.7);
        estimator.observe(0.0, Stage::FineTune, 0, 10);
        let mut now = 0.0;
        for step in 0..9 {
            now += if (1..7).contains(&step) { 2.0 } else { 1.0 };
            estimator.observe(now, Stage::FineTune, step + 1, 10);
            let left = estimator.estimate(now).unwrap().seconds_left.unwrap();
            assert!((now + left - 16.0).abs() < 0.01, "{left} after step {step}");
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
