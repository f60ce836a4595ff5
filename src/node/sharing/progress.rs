//! Tells the user how a download goes, and what it waits for.

use std::time::{Duration, Instant};

use crate::{
    cache::SharingError,
    events::{Event, EventSink, notes::WaitReporter},
    text::megabytes,
};

const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// A download that gets no byte for this long says so.
const STALLED: Duration = Duration::from_secs(6);

/// A download that may give up does so after this long without a byte.
const GIVE_UP: Duration = Duration::from_secs(20);

/// Whether a download waits for its holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Patience {
    /// Only peers have the file.
    Endless,
    /// The download gives up only if there are peers and none of them has the file, which may be had elsewhere.
    WhileOffered,
    /// The caller has other sources to try.
    Short,
}

pub(super) struct Progress<'a> {
    sink: &'a mut dyn EventSink,
    name: &'a str,
    patience: Patience,
    notes: WaitReporter,
    last_byte: Instant,
    reported: Instant,
    began: Instant,
    /// The bytes since then.
    arrived: u64,
    here: String,
}

impl<'a> Progress<'a> {
    pub(super) fn new(name: &'a str, patience: Patience, sink: &'a mut dyn EventSink) -> Self {
        let now = Instant::now();
        let notes = WaitReporter::default();
        Self {
            sink,
            name,
            patience,
            notes,
            last_byte: now,
            reported: now,
            began: now,
            arrived: 0,
            here: String::new(),
        }
    }

    pub(super) fn sink(&mut self) -> &mut dyn EventSink {
        self.sink
    }

    /// The index is here, and the pieces follow.
    pub(super) fn begin(&mut self) {
        self.last_byte = Instant::now();
        self.reported = self.last_byte;
        self.began = self.last_byte;
    }

    pub(super) fn arrived(&mut self, bytes: u64) {
        self.last_byte = Instant::now();
        self.arrived += bytes;
    }

    /// Nothing is asked for, so silence is no stall.
    pub(super) fn rest(&mut self) {
        self.last_byte = Instant::now();
        self.reported = self.last_byte;
    }

    pub(super) fn is_due(&self) -> bool {
        self.last_byte > self.reported && self.reported.elapsed() >= REPORT_INTERVAL
    }

    pub(super) fn report(&mut self, bytes: u64, of: u64, peers: usize) {
        let seconds = self.began.elapsed().as_secs_f64().max(1e-3);
        let bytes_per_second = (self.arrived as f64 / seconds) as u64;
        self.reported = Instant::now();
        self.here = format!(", {} of {} are here", megabytes(bytes), megabytes(of));
        let data = self.name.to_owned();
        self.sink.on_event(&Event::Fetching { data, bytes, of, bytes_per_second, peers });
    }

    /// Says if the download is stalled, and fails if it should give up. `is_unknown` means that all peers lack the file.
    pub(super) fn check(&mut self, is_unknown: bool) -> Result<(), SharingError> {
        let Self { name, here, .. } = self;
        let silence = self.last_byte.elapsed();
        let gives_up = match self.patience {
            Patience::Endless => false,
            Patience::WhileOffered => is_unknown && silence >= GIVE_UP,
            Patience::Short => silence >= if is_unknown { STALLED } else { GIVE_UP },
        };
        if gives_up {
            return Err(SharingError::GivenUp);
        }
        let message = (silence >= STALLED).then(|| {
            format!("fetching {name}: no machine that has it answers{here}; waiting for one")
        });
        self.notes.update(self.sink, message);
        Ok(())
    }
}
