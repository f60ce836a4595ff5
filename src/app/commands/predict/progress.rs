//! How far `predict` has come: its bar, the figure for `ffp2p status`, and advice for a long job.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
    sync::Once,
    time::{Duration, Instant},
};

use ffp2p_files::output_file;
use parking_lot::Mutex;

use super::{destination::Destination, sharing::flag_for};
use crate::{
    app::{
        cli::PredictArgs,
        view::{self, Counter},
    },
    env::Env,
    events::{
        Stage,
        progress::{Gauge, Prepared},
    },
    model::{Model, bulk::Count},
    text::duration,
};

/// A job is long if this much is left once its speed is known.
const LONG_JOB: Duration = Duration::from_secs(120);
const WARM_UP: Duration = Duration::from_secs(5);

const DISK_BLOCK: u64 = 4096;
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(2);
const UNSAVED: &str = "the cache is full or read-only, so an interruption would lose the new answers; free some space, or name another disk in XDG_CACHE_HOME";

pub(super) struct Progress {
    counter: Counter,
    gauge: Gauge,
    /// The flag that would share the work, until it has been mentioned.
    advice: Mutex<Option<&'static str>>,
    out: Option<PathBuf>,
    unsaved_warning: Once,
    disk_checked: Mutex<Option<Instant>>,
}

impl Progress {
    pub(super) fn new(model: &Model, args: &PredictArgs) -> Self {
        let noun = if model.spec.form.table.is_empty() { "photos" } else { "rows" };
        let file = Destination::of(args).and_then(Destination::file);
        // Drawing the bar between so many lines would slow them down.
        let scrolls_fast =
            flag_for(model).is_none() && file.is_none() && view::layout::is_terminal();
        let gauge = Gauge::default();
        gauge.set_stage(Some(Stage::Predict));
        Self {
            counter: Counter::new("Predicting", noun, !args.json && !scrolls_fast),
            gauge,
            out: file.map(Path::to_owned),
            unsaved_warning: Once::new(),
            disk_checked: Mutex::default(),
            advice: Mutex::new(if args.is_shared() || args.json { None } else { flag_for(model) }),
        }
    }

    pub(super) fn counter(&self) -> Counter {
        self.counter.clone()
    }

    pub(super) fn gauge(&self) -> Gauge {
        self.gauge.clone()
    }

    /// A job goes on without its journal. It is cancelled if its result could not be saved either.
    fn on_unsaved(&self) {
        // The advice is to interrupt the job.
        self.advice.lock().take();
        if self.is_out_full() {
            Env::process().control().cancel();
        } else if self.out.is_some() || self.counter.elapsed() >= WARM_UP {
            self.unsaved_warning.call_once(|| self.counter.above(|| view::remark(UNSAVED)));
        }
    }

    pub(super) fn mention_pause(&self) {
        if Env::process().is_paused() {
            self.counter.above(|| {
                view::remark("this machine is paused: the job waits until `ffp2p resume`")
            });
        }
    }

    fn is_out_full(&self) -> bool {
        let mut checked = self.disk_checked.lock();
        if checked.is_some_and(|at| at.elapsed() < DISK_CHECK_INTERVAL) {
            return false;
        }
        *checked = Some(Instant::now());
        let error = self.out.as_ref().and_then(|out| output_file::check(out, DISK_BLOCK).err());
        error.is_some_and(|error| {
            matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        })
    }

    pub(super) fn update(&self, Count { done, of, computed, is_unsaved }: Count) {
        let counter = &self.counter;
        counter.set(done as u64, of as u64);
        self.gauge.raise_prepared(Prepared::from_fraction(done as f64 / of.max(1) as f64));
        if computed == 0 {
            counter.forget_speed();
        }
        if is_unsaved {
            self.on_unsaved();
        }
        self.mention_pause();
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
