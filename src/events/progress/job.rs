//! A command's tracker, which reports on the whole job at a steady pace.

use std::{
    ops::Range,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::{Gauge, Prepared, Tracker, estimator::Estimator, tracker::Deadline};
use crate::events::{Event, EventSink, Note, PROGRESS, Stage, StageProgress};

/// The interval between reports is the elapsed time divided by `TICKS`, but at least this.
const MIN_TICK: Duration = Duration::from_millis(250);
const TICKS: u32 = 40;
/// About the time in which a node opens its store and measures its speed.
const NODE_START: Duration = Duration::from_millis(500);

/// A [`Tracker`] with a thread that ticks it.
pub(crate) struct JobProgress {
    job: Arc<Mutex<Tracker<'static>>>,
    has_stages: bool,
    /// The thread ends when the sender is dropped.
    ticker: Option<(mpsc::SyncSender<()>, JoinHandle<()>)>,
}

impl JobProgress {
    pub(crate) fn new(sink: Box<dyn EventSink>) -> Self {
        let mut job = Tracker::new(sink);
        job.options.has_ticker = true;
        let mut this = Self { job: Arc::new(Mutex::new(job)), has_stages: false, ticker: None };
        this.start_ticker();
        this
    }

    /// Continues the bar of a job that another process has prepared.
    pub(crate) fn continue_from(&self, prepared: Prepared) {
        self.job.lock().options.is_prepared = true;
        self.gauge().set_prepared(prepared);
    }

    /// Stays silent for the first second, because some scripts expect nothing but the result of a short job.
    pub(crate) fn after_a_second(self) -> Self {
        self.job.lock().options.silent_for = PROGRESS;
        self
    }

    /// Adds the time in which nodes listen for peers before their first step.
    pub(crate) fn expect_nodes(&self) {
        let listening = Duration::from_millis(ffp2p_proto::Config::default().listen_ms);
        self.job.lock().estimator.delay_run((listening + NODE_START).as_secs_f64());
    }

    /// Sets a deadline. A note says so if the job will take longer.
    pub(crate) fn expect_within(&self, time: Option<Duration>) {
        self.job.lock().options.deadline = time.map(|time| Deadline::new(time.as_secs_f64()));
    }

    /// Whether the page reviews the photos after the run, as a part of the job.
    pub(crate) fn with_review(self, has_review: bool) -> Self {
        self.job.lock().options.has_review = has_review;
        self
    }

    /// Tracks the page's review of the photos, from the last report of the process that has trained.
    pub(crate) fn for_review(sink: Box<dyn EventSink>, last: Option<StageProgress>) -> Self {
        let mut this = Self::new(sink).with_review(true);
        if let Some(StageProgress { fraction: Some(fraction), seconds_left: Some(left), .. }) = last
        {
            this.job.lock().estimator = Estimator::starting_at(fraction);
            this.on_forecast(Stage::Review, left);
        }
        this
    }

    fn start_ticker(&mut self) {
        let (stop, stopped) = mpsc::sync_channel(0);
        let job = Arc::clone(&self.job);
        let began = Instant::now();
        let thread = thread::Builder::new().spawn(move || {
            loop {
                let pause = (began.elapsed() / TICKS).clamp(MIN_TICK, PROGRESS);
                if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
                job.lock().tick();
            }
        });
        self.ticker = thread.ok().map(|thread| (stop, thread));
    }

    fn stop_ticker(&mut self) {
        if let Some((stop, thread)) = self.ticker.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}

impl EventSink for JobProgress {
    fn on_event(&mut self, event: &Event) {
        // The pace counts from the first stage, however long the wait before it.
        if matches!(event, Event::Stage(_)) && !std::mem::replace(&mut self.has_stages, true) {
            self.stop_ticker();
            self.start_ticker();
        }
        self.job.lock().on_event(event);
    }

    fn on_run_name(&mut self, name: &str) {
        self.job.lock().on_run_name(name);
    }

    fn take_note(&mut self, note: Note) {
        self.job.lock().take_note(note);
    }

    fn on_backward_steps(&mut self, shares: Range<f64>) {
        self.job.lock().on_backward_steps(shares);
    }

    fn on_forecast(&mut self, stage: Stage, seconds: f64) {
        self.job.lock().on_forecast(stage, seconds);
    }

    fn gauge(&self) -> Gauge {
        self.job.lock().gauge()
    }
}

impl Drop for JobProgress {
    /// The sinks behind it flush when they are dropped, so the thread must let go of them first.
    fn drop(&mut self) {
        self.stop_ticker();
    }
}
