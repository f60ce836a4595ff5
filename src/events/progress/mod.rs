//! Progress of a whole job. Stages report to a [`Progress`], and a [`JobProgress`] makes one bar and one estimate of that.

mod deadline;
mod estimator;
mod job;

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Event, EventSink, Stage, StageProgress};
pub(crate) use job::JobProgress;

const MIN_INTERVAL: Duration = Duration::from_millis(100);

struct State<'a> {
    sink: &'a mut dyn EventSink,
    latest: Option<(Stage, Instant)>,
}

/// Where stages report, from any thread.
pub(crate) struct Progress<'a>(Mutex<State<'a>>);

impl<'a> Progress<'a> {
    pub(crate) fn new(sink: &'a mut dyn EventSink) -> Self {
        Self(Mutex::new(State { sink, latest: None }))
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.0.lock().latest.is_some()
    }

    pub(crate) fn begin(&self, stage: Stage) {
        self.report(stage, 0, 0);
    }

    pub(crate) fn report(&self, stage: Stage, done: usize, of: usize) {
        let mut state = self.0.lock();
        let is_recent =
            |(latest, at): (Stage, Instant)| latest == stage && at.elapsed() < MIN_INTERVAL;
        if done < of && state.latest.is_some_and(is_recent) {
            return;
        }
        state.latest = Some((stage, Instant::now()));
        state.sink.on_event(&Event::Stage(StageProgress {
            stage,
            done: done as u64,
            of: of as u64,
            fraction: None,
            seconds_left: None,
        }));
    }

    /// Begins a stage, and returns the callback for its counts.
    pub(crate) fn watch(&self, stage: Stage) -> impl FnMut(usize, usize) {
        self.begin(stage);
        move |done, of| self.report(stage, done, of)
    }

    pub(crate) fn forecast(&self, stage: Stage, seconds: f64) {
        self.0.lock().sink.on_forecast(stage, seconds);
    }

    pub(crate) fn with_sink<T>(&self, work: impl FnOnce(&mut dyn EventSink) -> T) -> T {
        work(self.0.lock().sink)
    }
}

impl Drop for Progress<'_> {
    /// Ends the last stage, unless a run goes on with it.
    fn drop(&mut self) {
        let latest = self.0.get_mut().latest.map(|(stage, _)| stage);
        if let Some(stage) = latest.filter(|stage| !stage.is_run()) {
            self.report(stage, 1, 1);
        }
    }
}
