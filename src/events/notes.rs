//! Notes on loading data and on other slow tasks.

use std::time::{Duration, Instant};

use super::{Event, EventSink};
use crate::{data::Data, text::thousands};

/// The start of the notes on the progress of reading.
pub(crate) const READING_FILES: &str = "reading files";

pub(crate) fn note(sink: &mut dyn EventSink, message: impl Into<String>) {
    sink.on_event(&Event::Note { message: message.into() });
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
