//! The sink that follows a job through its stages and its run, keeps its gauge, and says when the job is late.

use std::{
    mem::replace,
    ops::Range,
    time::{Duration, Instant},
};

use super::{
    estimator::Estimator,
    gauge::{Gauge, Prepared, percent_of_steps},
};
use crate::{
    events::{Event, EventSink, JobState, Note, Stage, StageProgress},
    text::duration,
};

#[derive(Default)]
pub(super) struct Options {
    /// Whether `stage` events come from [`Tracker::tick`], instead of passing through.
    pub(super) has_ticker: bool,
    pub(super) silent_for: Duration,
    pub(super) deadline: Option<Deadline>,
    pub(super) has_review: bool,
    /// Whether another process has prepared the job, so that the stages here fill nothing.
    pub(super) is_prepared: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Preparing,
    Ready,
    Training,
    Ended,
}

/// The sink that tracks a job. It has to come before all other sinks, because they do not pass forecasts on.
pub(crate) struct Tracker<'a> {
    pub(super) options: Options,
    pub(super) estimator: Estimator,
    sink: Box<dyn EventSink + 'a>,
    gauge: Gauge,
    reported: JobState,
    began: Instant,
    phase: Phase,
    /// The steps of the run.
    steps: u64,
}

impl<'a> Tracker<'a> {
    pub(crate) fn new(sink: Box<dyn EventSink + 'a>) -> Self {
        Self {
            options: Options::default(),
            estimator: Estimator::default(),
            sink,
            gauge: Gauge::default(),
            reported: JobState::default(),
            began: Instant::now(),
            phase: Phase::Preparing,
            steps: 0,
        }
    }

    pub(super) fn tick(&mut self) {
        let estimate = self.estimate();
        self.report();

        let Some(progress) = estimate else { return };
        let elapsed = self.began.elapsed();
        // A download has its own notes, and nothing may be drawn over its question.
        if progress.stage == Stage::Download || elapsed < self.options.silent_for {
            return;
        }
        self.sink.on_event(&Event::Stage(progress));

        // Earlier estimates know nothing of helpers.
        let is_settled = progress.stage > Stage::Features
            || (progress.stage == Stage::Features && 2 * progress.done >= progress.of);
        if let (Some(deadline), Some(left)) = (&mut self.options.deadline, progress.seconds_left)
            && is_settled
            && let Some(message) = deadline.check(elapsed.as_secs_f64(), left)
        {
            self.sink.on_event(&Event::Note { message });
        }
    }

    /// Estimates the job's progress. Before the run, this also moves the gauge.
    fn estimate(&mut self) -> Option<StageProgress> {
        let progress = self.estimator.estimate(self.began.elapsed().as_secs_f64())?;
        let awaits_run = progress.stage.is_run() && progress.done == 0;
        if self.phase == Phase::Preparing && !awaits_run {
            self.gauge.set_stage(Some(progress.stage));
            if !self.options.is_prepared
                && let Some(fraction) = progress.fraction
            {
                self.gauge.set_prepared(Prepared::from_fraction(fraction));
            }
        }
        Some(progress)
    }

    /// Sends a `job` event if the gauge has changed.
    ///
    /// A name alone is no news: scripts expect a short job to begin with `ready`, and any job to end with `done`.
    fn report(&mut self) {
        let state = self.gauge.state();
        let is_news = state.percent != self.reported.percent || state.stage != self.reported.stage;
        if is_news && self.phase != Phase::Ended && self.began.elapsed() >= self.options.silent_for
        {
            self.reported = state.clone();
            self.sink.on_event(&Event::Job(state));
        }
    }

    fn observe(&mut self, stage: Stage, done: u64, of: u64) {
        self.estimator.observe(self.began.elapsed().as_secs_f64(), stage, done, of);
    }

    fn follow_run(&mut self, shards: &[u64]) {
        let is_first = replace(&mut self.phase, Phase::Training) != Phase::Training;
        self.gauge.on_steps(percent_of_steps(shards.iter().copied(), self.steps));
        self.report();

        // A run that was only joined or resumed has no stages to estimate.
        let Some(stage) = self.estimator.stage().filter(|stage| stage.is_run()) else { return };
        let done = shards.iter().copied().fold(0, u64::saturating_add);
        if is_first && done > 0 {
            self.estimator.forget_speed();
        }
        let of = self.steps.saturating_mul(shards.len() as u64);
        if done < of { self.observe(stage, done, of) } else { self.observe(Stage::Evaluate, 0, 0) }
    }
}

impl EventSink for Tracker<'_> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events only pass through")]
    fn on_event(&mut self, event: &Event) {
        match *event {
            Event::Stage(StageProgress { stage, done, of, .. }) => {
                self.observe(stage, done, of);
                if !self.options.has_ticker {
                    self.estimate();
                    self.report();
                } else if stage != Stage::Download {
                    return;
                }
            }
            // From a node in another process.
            Event::Job(JobState { percent, .. }) => return self.gauge.raise_percent(percent),
            Event::Ready { steps, .. } => {
                self.steps = steps;
                if self.phase == Phase::Preparing {
                    self.phase = Phase::Ready;
                }
                if self.estimator.stage() < Some(Stage::Train) {
                    self.estimator = Estimator::default();
                }
            }
            Event::Progress { ref shards, .. } => self.follow_run(shards),
            Event::Saved { .. } => self.phase = Phase::Ended,
            Event::Done { .. } | Event::Stopped(_) => {
                self.phase = Phase::Ended;
                self.estimator = Estimator::default();
            }
            _ => {}
        }
        self.sink.on_event(event);
    }

    fn on_run_name(&mut self, name: &str) {
        self.gauge.set_name(Some(name.to_owned()));
        self.sink.on_run_name(name);
    }

    fn take_note(&mut self, note: Note) {
        self.sink.take_note(note);
    }

    fn on_backward_steps(&mut self, shares: Range<f64>) {
        self.estimator.set_backward_steps(shares);
    }

    fn on_forecast(&mut self, stage: Stage, seconds: f64) {
        if stage != Stage::Review || self.options.has_review {
            self.estimator.forecast(stage, seconds);
        }
    }

    fn gauge(&self) -> Gauge {
        self.gauge.clone()
    }
}

/// A delay counts once it exceeds this share of the time, and has lasted for [`PATIENCE`] of it.
const DELAY_TOLERANCE: f64 = 0.15;
const PATIENCE: f64 = 0.05;
const MIN_PATIENCE: f64 = 5.0;
const MAX_PATIENCE: f64 = 120.0;

/// Notices when a job will miss its `--time`. All times are seconds since its start.
#[derive(Debug)]
pub(super) struct Deadline {
    asked: f64,
    /// The end that the user was last told.
    promised: f64,
    late_since: Option<f64>,
}

impl Deadline {
    pub(super) fn new(asked: f64) -> Self {
        Self { asked, promised: asked, late_since: None }
    }

    /// The note that is due, given the time that is `left`.
    pub(super) fn check(&mut self, now: f64, left: f64) -> Option<String> {
        let end = now + left;
        let is_late = end > (1.0 + DELAY_TOLERANCE) * self.promised;
        self.late_since = is_late.then(|| self.late_since.unwrap_or(now));
        self.late_since.take_if(|since| {
            now - *since >= (PATIENCE * self.asked).clamp(MIN_PATIENCE, MAX_PATIENCE)
        })?;
        self.promised = end;
        Some(format!(
            "at this speed the run ends in about {}, {} later than --time asked; more machines would help",
            duration(left),
            duration(end - self.asked)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_jobs_of_one_process_have_their_own_percentages() {
        let mut shown = [Vec::new(), Vec::new()];
        let mut jobs = shown.each_mut().map(|shown| {
            let sink = |event: &Event| {
                if let Event::Job(state) = event {
                    shown.push(state.percent);
                }
            };
            Tracker { steps: 10, ..Tracker::new(Box::new(sink)) }
        });
        jobs[0].gauge().raise_prepared(Prepared::from_permille(600));
        for done in [1, 1, 5] {
            jobs.iter_mut().for_each(|job| job.follow_run(&[done]));
        }
        drop(jobs);
        assert_eq!(shown, [[64, 80], [10, 50]]);
    }

    #[test]
    fn a_lasting_delay_is_reported_once() {
        let mut deadline = Deadline::new(1000.0);
        let end_at = |now| if (100..130).contains(&now) || now >= 400 { 1600 } else { 1050 };
        let notes = Vec::from_iter((0..1600).filter_map(|now: u32| {
            Some((now, deadline.check(now.into(), (end_at(now) - now).into())?))
        }));
        let [(450, note)] = &notes[..] else { panic!("{notes:?}") };
        assert!(note.contains("19 min, 10 min later"), "{note}");
    }
}
