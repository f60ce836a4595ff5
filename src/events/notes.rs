//! Notes on loading data and on other slow tasks.

use std::time::{Duration, Instant};

use super::{Event, EventSink, NoteKind};
use crate::data::{Data, Remark};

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

/// Passes on an event, and the kind of a note.
pub(crate) fn forward(sink: &mut dyn EventSink, event: &Event, kind: Option<NoteKind>) {
    match (event, kind) {
        (Event::Note { message }, Some(kind)) => sink.on_note(kind, message),
        _ => sink.on_event(event),
    }
}

pub(crate) fn report_data(sink: &mut dyn EventSink, data: &Data) {
    let Some(message) = data.found() else { return };
    note(sink, message);
    sink.on_event(&Event::Warnings {
        data: data.remarks().iter().filter_map(Remark::warning_about_data).collect(),
        split: data.remarks().iter().filter_map(Remark::warning_about_split).collect(),
    });
}
