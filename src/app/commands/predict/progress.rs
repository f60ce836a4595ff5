//! How far `predict` has come: its bar, the figure for `ffp2p status`, and advice for a long job.

use std::time::Duration;

use parking_lot::Mutex;

use super::sharing::flag_for;
use crate::{
    app::{
        cli::PredictArgs,
        view::{self, Counter},
    },
    events::{
        Stage,
        progress::{Gauge, Prepared},
    },
    model::{Model, bulk::Count},
    system::context::is_paused,
    text::duration,
};

/// A job is long if this much is left once its speed is known.
const LONG_JOB: Duration = Duration::from_secs(120);
const WARM_UP: Duration = Duration::from_secs(5);

pub(super) struct Progress {
    counter: Counter,
    gauge: Gauge,
    /// The flag that would share the work, until it has been mentioned.
    advice: Mutex<Option<&'static str>>,
}

impl Progress {
    pub(super) fn new(model: &Model, args: &PredictArgs) -> Self {
        let noun = if model.spec.form.table.is_empty() { "photos" } else { "rows" };
        let gauge = Gauge::default();
        gauge.set_stage(Some(Stage::Predict));
        Self {
            counter: Counter::new("Predicting", noun, !args.json),
            gauge,
            advice: flag_for(model).filter(|_| !args.is_shared() && !args.json).into(),
        }
    }

    pub(super) fn counter(&self) -> Counter {
        self.counter.clone()
    }

    pub(super) fn gauge(&self) -> Gauge {
        self.gauge.clone()
    }

    pub(super) fn update(&self, Count { done, of, computed }: Count) {
        let counter = &self.counter;
        counter.set(done as u64, of as u64);
        self.gauge.raise_prepared(Prepared::from_fraction(done as f64 / of.max(1) as f64));
        if computed == 0 {
            counter.forget_speed();
        }
        if is_paused() {
            counter.above(|| {
                view::remark("this machine is paused: the job waits until `ffp2p resume`")
            });
        }
        let left = counter.time_left();
        if counter.elapsed() >= WARM_UP
            && left >= LONG_JOB
            && let Some(flag) = self.advice.lock().take()
        {
            let left = duration(left.as_secs_f64());
            let advice = format!(
                "about {left} are left. To use the machines that run `ffp2p join`, press Ctrl-C and add {flag}: the answers so far are kept"
            );
            counter.above(|| view::remark(&advice));
        }
    }
}
