//! Progress of a whole job. Stages report to a [`Progress`], and a [`Tracker`] makes one bar and one estimate of that.

mod estimator;
mod gauge;
mod job;
mod tracker;

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Event, EventSink, Stage, StageProgress};
use crate::env::{Cancelled, Env};
pub(crate) use gauge::{Gauge, Prepared, percent_of_steps};
pub(crate) use job::JobProgress;
pub(crate) use tracker::Tracker;

const MIN_INTERVAL: Duration = Duration::from_millis(100);

struct State<'a> {
    sink: &'a mut dyn EventSink,
    latest: Option<(Stage, Instant)>,
}

/// Where stages report, from any thread. A report is also where a job pauses or is cancelled.
pub(crate) struct Progress<'a> {
    state: Mutex<State<'a>>,
    env: Env,
}

impl<'a> Progress<'a> {
    pub(crate) fn new(env: &Env, sink: &'a mut dyn EventSink) -> Self {
        Self { state: Mutex::new(State { sink, latest: None }), env: env.clone() }
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.state.lock().latest.is_some()
    }

    pub(crate) fn begin(&self, stage: Stage) -> Result<(), Cancelled> {
        self.report(stage, 0, 0)
    }

    pub(crate) fn report(&self, stage: Stage, done: usize, of: usize) -> Result<(), Cancelled> {
        self.env.check()?;

        let mut state = self.state.lock();
        if done < of
            && let Some((latest, at)) = state.latest
            && latest == stage
            && at.elapsed() < MIN_INTERVAL
        {
            return Ok(());
        }
        state.latest = Some((stage, Instant::now()));
        state.sink.on_event(&Event::Stage(StageProgress {
            stage,
            done: done as u64,
            of: of as u64,
            fraction: None,
            seconds_left: None,
        }));
        Ok(())
    }

    /// Begins a stage, and returns the callback for its counts.
    pub(crate) fn watch(
        &self,
        stage: Stage,
    ) -> Result<impl FnMut(usize, usize) -> Result<(), Cancelled>, Cancelled> {
        self.begin(stage)?;
        Ok(move |done, of| self.report(stage, done, of))
    }

    /// Begins a stage of a command that is never interrupted, and returns the callback for its counts.
    #[cfg(feature = "cli")]
    pub(crate) fn follow(&self, stage: Stage) -> impl FnMut(usize, usize) {
        _ = self.begin(stage);
        move |done, of| _ = self.report(stage, done, of)
    }

    pub(crate) fn forecast(&self, stage: Stage, seconds: f64) {
        self.state.lock().sink.on_forecast(stage, seconds);
    }

    pub(crate) fn with_sink<T>(&self, work: impl FnOnce(&mut dyn EventSink) -> T) -> T {
        work(self.state.lock().sink)
    }
}

impl Drop for Progress<'_> {
    /// Ends the last stage, unless it was cancelled or a run goes on with it.
    fn drop(&mut self) {
        if let Some((stage, _)) = self.state.get_mut().latest
            && !stage.is_run()
            && !self.env.control().is_cancelled()
        {
            // A cancellation at this moment is found by the next check.
            _ = self.report(stage, 1, 1);
        }
    }
}
