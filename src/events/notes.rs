//! Notes on loading data and on other slow tasks.

use std::time::{Duration, Instant};

use super::{Event, EventSink};
use crate::{data::Data, text::thousands};

/// The start of the notes on the progress of reading.
const READING_FILES: &str = "reading files";

pub(crate) fn note(sink: &mut dyn EventSink, message: impl Into<String>) {
    sink.on_event(&Event::Note { message: message.into() });
}

/// Keeps a wait from being silent: a note when it begins, and then an event every few seconds.
#[derive(Debug, Default)]
pub(crate) struct WaitReporter {
    /// What is waited for, and since when.
    wait: Option<(String, Instant)>,
    next_report: Duration,
}

impl WaitReporter {
    const INTERVAL: Duration = Duration::from_secs(8);

    /// For a wait that has had its note.
    pub(crate) fn after_note(message: &str) -> Self {
        Self { wait: Some((message.to_owned(), Instant::now())), next_report: Self::INTERVAL }
    }

    /// To be called regularly; with `None` while nothing is waited for.
    pub(crate) fn update(&mut self, sink: &mut dyn EventSink, message: Option<String>) {
        self.wait.take_if(|(last, _)| Some(&*last) != message.as_ref());
        let Some(message) = message else { return };
        match self.wait.as_ref().map(|(_, began)| began.elapsed()) {
            None => {
                note(sink, &message);
                *self = Self::after_note(&message);
            }
            Some(waited) if waited >= self.next_report => {
                self.next_report = waited + Self::INTERVAL;
                sink.on_event(&Event::Waiting { message, seconds: waited.as_secs() });
            }
            Some(_) => {}
        }
    }
}

/// Goes on reporting a wait that has had its note, until `work` is done.
#[cfg(feature = "net")]
pub(crate) async fn remind_during<T>(
    work: impl Future<Output = T>,
    message: String,
    sink: &mut dyn EventSink,
) -> T {
    let mut reporter = WaitReporter::after_note(&message);
    let mut work = std::pin::pin!(work);
    loop {
        if let Ok(result) = tokio::time::timeout(WaitReporter::INTERVAL, &mut work).await {
            return result;
        }
        reporter.update(sink, Some(message.clone()));
    }
}

pub(crate) fn report_data(sink: &mut dyn EventSink, data: &Data) {
    if let Some(message) = data.found() {
        note(sink, message);
    }
}

pub(crate) fn file_progress(sink: &mut dyn EventSink) -> impl FnMut(usize, usize) {
    progress_notes(sink, READING_FILES)
}

/// A progress callback. It reports after a second, then whenever the elapsed time has doubled or a while has passed.
pub(crate) fn progress_notes(sink: &mut dyn EventSink, task: &str) -> impl FnMut(usize, usize) {
    const FIRST_REPORT: Duration = Duration::from_secs(1);
    const MAX_PAUSE: Duration = Duration::from_secs(10);
    let mut began = Instant::now();
    let mut next_report = FIRST_REPORT;
    let mut done_before = 0;
    move |done, of| {
        // Photos are read a second time for their features.
        if done < done_before {
            began = Instant::now();
            next_report = FIRST_REPORT;
        }
        done_before = done;
        let passed = began.elapsed();
        if passed < next_report || done == 0 {
            return;
        }
        next_report = passed + passed.min(MAX_PAUSE);
        let left = passed.as_secs_f64() / done as f64 * of.saturating_sub(done) as f64;
        let done = thousands(done as u64);
        let of = thousands(of as u64);
        note(sink, format!("{task}: {done} of {of}, about {left:.0} s left"));
    }
}
