//! The timestamped events of a run so far, which the server streams to the page.
//!
//! Rule: memory is bounded. Transient events are thinned out first.

use std::{sync::Arc, time::Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::log::{is_transient, timed};
use crate::events::Event;

/// The events that are kept: enough for 1,000 chapters on 64 machines.
const MAX_LINES: usize = 1 << 18;

const MAX_BYTES: usize = 64 << 20;
const MAX_BATCH: usize = 1 << 12;

#[derive(Debug)]
pub(super) struct History {
    began: Mutex<Instant>,
    /// The name of the run.
    name: Mutex<Option<String>>,
    lines: Mutex<Lines>,
    /// Publishes the latest line number; `None` once closed.
    next: Mutex<Option<watch::Sender<u64>>>,
    updates: watch::Receiver<u64>,
}

#[derive(Debug, Default)]
struct Lines {
    all: Vec<Line>,
    bytes: usize,
    next: u64,
    /// The number of lines of earlier runs.
    earlier: u64,
}

/// An event, and its number from 1.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) number: u64,
    pub(super) text: Arc<str>,
    is_transient: bool,
}

impl History {
    pub(super) fn new() -> Self {
        let (next, updates) = watch::channel(0);
        Self {
            began: Mutex::new(Instant::now()),
            name: Mutex::default(),
            lines: Mutex::default(),
            next: Mutex::new(Some(next)),
            updates,
        }
    }

    /// Forgets the run so far. The numbers of lines go on.
    pub(super) fn restart(&self) {
        *self.began.lock() = Instant::now();
        *self.name.lock() = None;
        let mut lines = self.lines.lock();
        *lines = Lines { next: lines.next, earlier: lines.next, ..Lines::default() };
    }

    pub(super) fn is_of_earlier_run(&self, number: u64) -> bool {
        (1..=self.lines.lock().earlier).contains(&number)
    }

    pub(super) fn set_name(&self, name: &str) {
        self.name.lock().get_or_insert_with(|| name.to_owned());
    }

    pub(super) fn add(&self, event: &Event) {
        self.add_at(event, self.began.lock().elapsed().as_millis());
    }

    /// Adds an event that happened `at` milliseconds after the start.
    pub(super) fn add_at(&self, event: &Event, at: u128) {
        let text: Arc<str> = timed(event, at, self.name.lock().as_deref()).into();
        let is_transient = is_transient(event);
        let mut lines = self.lines.lock();
        lines.next += 1;
        let line = Line { number: lines.next, text, is_transient };
        lines.bytes += line.text.len();
        lines.all.push(line);
        if lines.all.len() > MAX_LINES || lines.bytes > MAX_BYTES {
            lines.thin();
        }
        if let Some(next) = &*self.next.lock() {
            next.send_replace(lines.next);
        }
    }

    /// The next batch of lines after this number.
    pub(super) fn after(&self, number: u64) -> Vec<Line> {
        let lines = self.lines.lock();
        let from = lines.all.partition_point(|line| line.number <= number);
        lines.all[from..].iter().take(MAX_BATCH).cloned().collect()
    }

    /// Signals new lines, and closes after the last.
    pub(super) fn updates(&self) -> watch::Receiver<u64> {
        self.updates.clone()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.next.lock().is_none()
    }

    pub(super) fn close(&self) {
        self.next.lock().take();
    }
}

impl Lines {
    /// Drops every second transient line, then old lines if that is not enough.
    fn thin(&mut self) {
        let mut odd = false;
        self.all.retain(|line| {
            odd ^= line.is_transient;
            !line.is_transient || odd
        });
        self.bytes = self.all.iter().map(|line| line.text.len()).sum();

        // The first lines describe the run, so they stay.
        let first = (self.all.len() / 64).max(1).min(self.all.len());
        let most = MAX_LINES / 4 * 3;
        let mut dropped = 0;
        for line in &self.all[first..] {
            if self.all.len() - dropped <= most && self.bytes <= MAX_BYTES / 4 * 3 {
                break;
            }
            self.bytes -= line.text.len();
            dropped += 1;
        }
        self.all.drain(first..first + dropped);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(number: usize) -> Event {
        Event::Note { message: number.to_string() }
    }

    #[test]
    fn lines_come_in_order_with_their_times_and_end() {
        let history = History::new();
        history.add(&note(1));
        let line = history.after(0).remove(0).text;
        assert!(
            line.starts_with("{\"at\":")
                && line.ends_with(",\"event\":\"note\",\"message\":\"1\"}")
        );
        history.add(&note(2));
        let numbers =
            |after| history.after(after).iter().map(|line| line.number).collect::<Vec<_>>();
        assert_eq!((numbers(0), numbers(1), numbers(2)), (vec![1, 2], vec![2], vec![]));
        let updates = history.updates();
        assert!(updates.has_changed().is_ok());
        history.close();
        assert!(updates.has_changed().is_err());
    }

    #[test]
    fn thinning_bounds_the_size_and_keeps_the_start() {
        let mut lines = Lines::default();
        for number in 1..=MAX_LINES as u64 + 1 {
            lines.all.push(Line { number, text: "".into(), is_transient: number % 4 == 0 });
        }
        lines.thin();
        let most = MAX_LINES / 4 * 3;
        assert!(lines.all.len() <= most, "{}", lines.all.len());
        assert_eq!((lines.all[0].number, lines.all[1].number), (1, 2));
        assert!(lines.all.is_sorted_by_key(|line| line.number));
        let long: Arc<str> = " ".repeat(MAX_BYTES / 8).into();
        let line = |number| Line { number, text: Arc::clone(&long), is_transient: false };
        let mut lines = Lines { all: (1..=9).map(line).collect(), ..Lines::default() };
        lines.thin();
        assert_eq!(
            lines.all.iter().map(|line| line.number).collect::<Vec<_>>(),
            [1, 5, 6, 7, 8, 9]
        );
    }
}
