//! The sink that follows a job through its stages and its run, and reports on the whole at a steady pace.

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

use super::{deadline::Deadline, estimator::Estimator};
use crate::{
    events::{Event, EventSink, Note, PROGRESS, Stage, StageProgress},
    system::activity::{Prepared, set_prepared},
};

/// The interval between reports is the elapsed time divided by `TICKS`, but at least this.
const MIN_TICK: Duration = Duration::from_millis(250);
const TICKS: u32 = 40;
/// About the time in which a node opens its store and measures its speed.
const NODE_START: Duration = Duration::from_millis(500);

struct Tracker {
    sink: Box<dyn EventSink>,
    estimator: Estimator,
    began: Instant,
    silent_for: Duration,
    deadline: Option<Deadline>,
    has_review: bool,
    /// The steps of the run, and whether any progress of it has been seen.
    steps: u64,
    has_begun: bool,
}

impl Tracker {
    fn tick(&mut self) {
        let elapsed = self.began.elapsed();
        let estimate = self.estimator.estimate(elapsed.as_secs_f64());
        // A download has its own notes, and nothing may be drawn over its question.
        if let Some(progress) = estimate
            .filter(|progress| progress.stage != Stage::Download && elapsed >= self.silent_for)
        {
            if let Some(fraction) = progress.fraction.filter(|_| progress.stage < Stage::Train) {
                set_prepared(Prepared::from_fraction(fraction));
            }
            self.sink.on_event(&Event::Stage(progress));
            // Earlier estimates know nothing of helpers.
            let is_settled = progress.stage > Stage::Features
                || progress.stage == Stage::Features && 2 * progress.done >= progress.of;
            if let (Some(deadline), Some(left)) = (&mut self.deadline, progress.seconds_left)
                && is_settled
                && let Some(message) = deadline.check(elapsed.as_secs_f64(), left)
            {
                self.sink.on_event(&Event::Note { message });
            }
        }
    }

    fn observe(&mut self, stage: Stage, done: u64, of: u64) {
        self.estimator.observe(self.began.elapsed().as_secs_f64(), stage, done, of);
    }

    /// A run that was only joined or resumed is a job of its own, which its `progress` events show.
    fn follow_run(&mut self, shards: &[u64]) {
        let Some(stage) = self.estimator.stage().filter(|stage| stage.is_run()) else { return };
        let done = shards.iter().copied().fold(0, u64::saturating_add);
        if !std::mem::replace(&mut self.has_begun, true) && done > 0 {
            self.estimator.forget_speed();
        }
        let of = self.steps.saturating_mul(shards.len() as u64);
        if done < of { self.observe(stage, done, of) } else { self.observe(Stage::Evaluate, 0, 0) }
    }
}

/// It has to come before all other sinks, because they do not pass forecasts on.
pub(crate) struct JobProgress {
    job: Arc<Mutex<Tracker>>,
    /// From the first stage on. The thread ends when the sender is dropped.
    ticker: Option<(mpsc::SyncSender<()>, JoinHandle<()>)>,
}

impl JobProgress {
    pub(crate) fn new(sink: Box<dyn EventSink>) -> Self {
        set_prepared(Prepared::default());
        let job = Tracker {
            sink,
            estimator: Estimator::default(),
            began: Instant::now(),
            silent_for: Duration::ZERO,
            deadline: None,
            has_review: false,
            steps: 0,
            has_begun: false,
        };
        Self { job: Arc::new(Mutex::new(job)), ticker: None }
    }

    /// For a command whose scripts expect nothing but the result of a short job.
    pub(crate) fn after_a_second(self) -> Self {
        self.job.lock().silent_for = PROGRESS;
        self
    }

    /// For a run on nodes, which listen for peers before their first step.
    pub(crate) fn expect_nodes(&self) {
        let listening = Duration::from_millis(ffp2p_proto::Config::default().listen_ms);
        self.job.lock().estimator.delay_run((listening + NODE_START).as_secs_f64());
    }

    /// It then says so if the job will take longer.
    pub(crate) fn expect_within(&self, time: Option<Duration>) {
        self.job.lock().deadline = time.map(|time| Deadline::new(time.as_secs_f64()));
    }

    /// Whether the page reviews the photos after the run, as a part of the job.
    pub(crate) fn with_review(self, has_review: bool) -> Self {
        self.job.lock().has_review = has_review;
        self
    }

    /// Goes on with that review, from the last report of the process that has trained.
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
            let pause = || (began.elapsed() / TICKS).clamp(MIN_TICK, PROGRESS);
            while stopped.recv_timeout(pause()) == Err(RecvTimeoutError::Timeout) {
                job.lock().tick();
            }
        });
        self.ticker = thread.ok().map(|thread| (stop, thread));
    }
}

impl EventSink for JobProgress {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events only pass through")]
    fn on_event(&mut self, event: &Event) {
        if matches!(event, Event::Stage(_)) && self.ticker.is_none() {
            self.start_ticker();
        }
        let mut job = self.job.lock();
        match *event {
            Event::Stage(StageProgress { stage, done, of, .. }) => {
                job.observe(stage, done, of);
                if stage != Stage::Download {
                    return;
                }
            }
            Event::Ready { steps, .. } => {
                job.steps = steps;
                if job.estimator.stage() < Some(Stage::Train) {
                    job.estimator = Estimator::default();
                }
            }
            Event::Progress { ref shards, .. } => job.follow_run(shards),
            Event::Done { .. } | Event::Stopped(_) => job.estimator = Estimator::default(),
            _ => {}
        }
        job.sink.on_event(event);
    }

    fn on_run_name(&mut self, name: &str) {
        self.job.lock().sink.on_run_name(name);
    }

    fn take_note(&mut self, note: Note) {
        self.job.lock().sink.take_note(note);
    }

    fn on_backward_steps(&mut self, shares: Range<f64>) {
        self.job.lock().estimator.set_backward_steps(shares);
    }

    fn on_forecast(&mut self, stage: Stage, seconds: f64) {
        let mut job = self.job.lock();
        if stage != Stage::Review || job.has_review {
            job.estimator.forecast(stage, seconds);
        }
    }
}

impl Drop for JobProgress {
    /// The sinks behind it flush when they are dropped, so the thread must let go of them first.
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.ticker.take() {
            drop(stop);
            drop(thread.join());
        }
    }
}
