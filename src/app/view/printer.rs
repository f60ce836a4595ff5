//! The thread that prints events: sentences above the board, or plain lines with a summary every few seconds.
//!
//! Rule: never query the cursor. Reading the answer swallows typed input and stops a background job.

use std::{
    mem::take,
    sync::mpsc::RecvTimeoutError,
    time::{Duration, Instant},
};

use console::{Term, truncate_str};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use parking_lot::Mutex;

use super::{
    board::{Board, Compact},
    brief::Brief,
    layout::columns,
    output::{escaped, is_terminal, print},
    queue::{Item, Receiver},
    sentences::sentence,
};
use crate::{
    events::{Event, Note},
    model::report::quality::EpochScore,
};

/// The minimum time between two redraws.
const TICK: Duration = Duration::from_millis(200);

/// A tick this long means that the process was suspended (Ctrl-Z), and the shell has written to the terminal.
const SUSPENDED: Duration = Duration::from_secs(3);

/// Seconds from the first progress event to the first summary.
const FIRST_SUMMARY: f64 = 1.0;

/// Seconds between summaries.
const SUMMARY_INTERVAL: f64 = 5.0;

/// How much of a run is shown, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// Every sentence, and a summary every few seconds.
    Lines,
    /// Every sentence, above the board.
    Board,
    /// A few lines, above a smaller board.
    Brief,
}

impl Style {
    /// The style with every sentence that suits standard output.
    pub(super) fn detect() -> Self {
        if is_terminal() { Self::Board } else { Self::Lines }
    }
}

/// Prints until the queue is closed.
pub(super) fn run(style: Style, queue: &Receiver) {
    let has_board = style != Style::Lines;
    let brief = (style == Style::Brief).then(Brief::default);
    let mut printer = Printer { has_board, brief, ..Printer::default() };
    let started = Instant::now();
    let mut next_draw = started;
    let mut is_open = true;

    while is_open {
        let waiting = Instant::now();
        let item = queue.receive(TICK);
        if waiting.elapsed() > SUSPENDED {
            SCREEN.lock().detach();
        }

        let now = started.elapsed().as_secs_f64();
        match item {
            Ok(Item::Event(event)) => {
                let event = printer.since_enter(event, now);
                printer.apply(&event, now);
            }
            Ok(Item::Note(note)) => printer.note(note, now),
            // Already escaped by the logger, and possibly coloured.
            Ok(Item::Log(lines)) => printer.pending += &lines,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                printer.finish(now);
                is_open = false;
            }
        }
        if let lost @ 1.. = queue.take_lost() {
            printer.push(&format!("{lost} lines were left out, because the terminal was too slow"));
        }

        if !has_board {
            print(&printer.take_lines(now));
        } else if let mut terminal = SCREEN.lock()
            && ((Instant::now() >= next_draw && terminal.questions == 0) || !is_open)
        {
            terminal.draw(&printer.take_lines(now), |columns, rows| {
                printer.live_lines(now, columns, rows)
            });
            next_draw = Instant::now() + TICK;
        }
    }
    SCREEN.lock().detach();
}

static SCREEN: Mutex<Terminal> = Mutex::new(Terminal { bar: None, columns: 0, questions: 0 });

/// While this lives, the board is off the screen and sentences are held back, so that the user can read and type.
#[derive(Debug)]
pub(crate) struct Question(());

impl Question {
    pub(crate) fn begin() -> Self {
        let mut terminal = SCREEN.lock();
        terminal.questions += 1;
        if let Some(bar) = terminal.bar.take() {
            bar.finish_and_clear();
        }
        Self(())
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        SCREEN.lock().questions -= 1;
    }
}

/// Chooses the lines that scroll. Times are in seconds.
#[derive(Debug, Default)]
struct Printer {
    has_board: bool,
    /// Chooses the lines in the brief style; `None` in the others.
    brief: Option<Brief>,
    board: Board,
    compact: Compact,
    is_finished: bool,
    epochs: Epochs,
    pending: String,
    next_summary: Option<f64>,
    last_summary: String,
    /// When a helper last waited for a run. Its job begins there.
    began: f64,
}

impl Printer {
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events only have a sentence")]
    fn apply(&mut self, event: &Event, now: f64) {
        self.board.apply(event, now);
        // A table must not be wrapped like a sentence.
        if let Some(brief) = self.brief.as_mut().filter(|_| !matches!(event, Event::Comparison(_)))
        {
            self.compact.apply(event);
            for line in brief.apply(event) {
                self.pending += &line.render(columns());
            }
            return;
        }

        if let Some(line) = self.epochs.apply(event, now) {
            self.push(&line);
        }
        match event {
            Event::Eval { .. } | Event::Metrics { .. } => return,
            Event::ChapterOwner { from: None, .. } if self.has_board => return,
            Event::Progress { .. } | Event::Stage(_) => {
                _ = self.next_summary.get_or_insert(now + FIRST_SUMMARY)
            }
            Event::Done { .. } => self.push_summary(now),
            _ => {}
        }
        if let Some(line) = sentence(event) {
            self.push(&line);
        }
    }

    /// Makes the time in `done` include the preparation, for which the user has also waited.
    fn since_enter(&mut self, mut event: Event, now: f64) -> Event {
        if let Event::Done { seconds, .. } = &mut event {
            *seconds = seconds.max(now - self.began);
        } else if matches!(event, Event::Waiting { .. }) && self.board.summary(now).is_none() {
            self.began = now;
        }
        event
    }

    fn note(&mut self, note: Note, now: f64) {
        let Some(brief) = &mut self.brief else {
            return self.apply(&Event::Note { message: note.message }, now);
        };
        for headline in note.into_headlines() {
            self.compact.on_headline(&headline);
            self.pending.extend(brief.line_of(headline).map(|line| line.render(columns())));
        }
    }

    /// The lines that are redrawn.
    fn live_lines(&self, now: f64, columns: usize, rows: usize) -> Vec<String> {
        let Some(brief) = &self.brief else { return self.board.render(now, columns, rows) };
        if self.is_finished {
            return Vec::new();
        }
        let receivers = brief.receivers().map(|line| line.render(columns)).unwrap_or_default();
        let mut lines = Vec::from_iter(receivers.lines().take(1).map(str::to_owned));
        lines.extend(self.compact.render(
            &self.board,
            now,
            columns,
            rows.saturating_sub(lines.len()),
        ));
        lines
    }

    fn push(&mut self, line: &str) {
        self.pending += &escaped(line);
        self.pending.push('\n');
    }

    fn push_summary(&mut self, now: f64) {
        if !self.has_board
            && let Some(summary) = self.board.summary(now)
            && summary != self.last_summary
        {
            self.push(&summary);
            self.last_summary = summary;
        }
    }

    fn take_lines(&mut self, now: f64) -> String {
        if self.next_summary.is_some_and(|next| now >= next) && !self.board.is_done() {
            self.next_summary = Some(now + SUMMARY_INTERVAL);
            self.push_summary(now);
        }
        take(&mut self.pending)
    }

    fn finish(&mut self, now: f64) {
        if let Some(line) = self.epochs.finish() {
            self.push(&line);
        }
        self.next_summary = Some(now);
        self.board.end_job();
        self.is_finished = true;
        self.pending.extend(
            self.brief.as_ref().and_then(Brief::receivers).map(|line| line.render(columns())),
        );
    }
}

/// Rows that the board's text leaves free: the latest scrolling line and the cursor.
const RESERVED_ROWS: usize = 2;

/// The part of the terminal that is redrawn: the board, which `indicatif` draws below the lines that scroll.
#[derive(Debug, Default)]
struct Terminal {
    /// The board on the screen, with its text as the message.
    bar: Option<ProgressBar>,
    /// The width that the board was drawn for.
    columns: usize,
    questions: usize,
}

impl Terminal {
    /// Prints `scrolling`, and below it the lines that `board` gives for so many columns and rows.
    fn draw(&mut self, scrolling: &str, board: impl FnOnce(usize, usize) -> Vec<String>) {
        let (rows, columns) = Term::stdout().size();
        self.resize(columns.into());
        let rows = usize::from(rows).saturating_sub(RESERVED_ROWS);
        let text: String = board(self.columns, rows)
            .iter()
            .map(|line| format!("{}\n", truncate_str(line, self.columns, "")))
            .collect();

        // `ProgressBar::println` pads lines instead of ending them, which garbles copied or reflowed text.
        if (!scrolling.is_empty() || text.is_empty())
            && let Some(bar) = self.bar.take()
        {
            bar.finish_and_clear();
        }
        print(scrolling);
        if text != self.bar.as_ref().map(ProgressBar::message).unwrap_or_default() {
            self.bar.get_or_insert_with(new_bar).set_message(text);
            // At the right edge, an echoed key such as ^C would wrap and shift the board.
            print("\r");
        }
    }

    /// Leaves the board on the screen. The next one is drawn below it.
    fn detach(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.set_draw_target(ProgressDrawTarget::hidden());
        }
    }

    /// Erases the board if the width changed. Terminals reflow it as one long line, so `indicatif` would erase the
    /// wrong rows.
    fn resize(&mut self, columns: usize) {
        let before = std::mem::replace(&mut self.columns, columns);
        if before != columns
            && let Some(bar) = &self.bar
        {
            let cells = bar.message().lines().count() * before;
            print("\r\x1b[J");
            let _ = Term::stdout().clear_last_lines(cells / columns.max(1));
            self.detach();
        }
    }
}

fn new_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{msg}");
    let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
    // This target has no rate limit, so the message is always the text on the screen.
    let target = ProgressDrawTarget::term_like(Box::new(Term::buffered_stdout()));
    ProgressBar::with_draw_target(Some(100), target).with_style(style)
}

/// Every epoch up to this one gets a line; later only round ones do: 30, 40, ... 100, 200, ...
const ALL_EPOCHS_UNTIL: u64 = 20;

/// After this many seconds without a line, any epoch gets one.
const MAX_EPOCH_SILENCE: f64 = 30.0;

/// Thins out the epoch lines of long runs. The last epoch is always printed.
#[derive(Debug, Default)]
struct Epochs {
    latest: u64,
    /// The line of the latest epoch, if it was left out.
    held: Option<String>,
    printed_at: Option<f64>,
    is_over: bool,
}

impl Epochs {
    /// The text about epochs to print for an event at `now` seconds.
    fn apply(&mut self, event: &Event, now: f64) -> Option<String> {
        if matches!(event, Event::Saved { .. } | Event::Done { .. } | Event::Stopped(_)) {
            return self.finish();
        }
        let EpochScore { epoch, .. } = EpochScore::of_event(event)?;
        let line = sentence(event)?;

        let is_round = epoch <= ALL_EPOCHS_UNTIL || epoch.is_multiple_of(10u64.pow(epoch.ilog10()));
        // Machines score at the same time, so epochs may come out of order.
        let is_latest = epoch >= self.latest;
        let is_due = self.is_over || self.printed_at.is_none_or(|at| now - at >= MAX_EPOCH_SILENCE);
        let is_printed = is_round || (is_latest && is_due);
        if is_latest {
            self.latest = epoch;
            self.held = (!is_printed).then(|| line.clone());
        }
        if !is_printed {
            return None;
        }

        Some(match (self.printed_at.replace(now), event) {
            (None, Event::Eval { goodness_accuracy, last_layer_accuracy, .. }) => {
                let legend =
                    epoch_legend(goodness_accuracy.is_some(), last_layer_accuracy.is_some());
                format!("{legend}\n{line}")
            }
            _ => line,
        })
    }

    /// The line of the last epoch, unless it was printed.
    fn finish(&mut self) -> Option<String> {
        self.is_over = true;
        self.held.take()
    }
}

fn epoch_legend(has_goodness: bool, has_last_layer: bool) -> String {
    let second = if has_goodness {
        r#", "goodness" that of trying each label in turn"#
    } else if has_last_layer {
        r#", "last layer" that of its last layer alone"#
    } else {
        ""
    };
    format!(r#"after each pass over the data, "softmax" is the model's accuracy{second}"#)
}

#[cfg(test)]
pub(super) mod tests {
    use super::{
        super::board::tests::{progress, ready},
        *,
    };

    fn last(printer: &mut Printer, now: f64) -> String {
        printer.finish(now);
        printer.take_lines(now)
    }

    pub(in crate::app::view) fn done() -> Event {
        Event::Done {
            model: "ab".into(),
            seconds: 2.0,
            bytes_in: 0,
            bytes_out: 0,
            gossip_in: 0,
            trained: Vec::new(),
            store: None,
        }
    }

    #[test]
    fn lines_come_soon_then_every_few_seconds_and_at_the_end() {
        let mut printer = Printer::default();
        printer.apply(&ready("", 1, 1000), 0.0);
        printer.apply(&progress(&[0], 1), 0.0);
        assert_eq!(printer.take_lines(0.0), "run 00 alone\n");
        let mut printed = Vec::new();
        for tenth in 1..=120 {
            let now = f64::from(tenth) / 10.0;
            printer.apply(&progress(&[tenth as u64 * 8], 1), now);
            let due = printer.take_lines(now);
            if !due.is_empty() {
                printed.push((tenth, due));
            }
        }
        let at: Vec<i32> = printed.iter().map(|(tenth, _)| *tenth).collect();
        assert_eq!(at, [10, 60, 110]);
        assert_eq!(printed[1].1, "48 % of 1,000 steps, 80 steps/s, about 7 s left\n");
        printer.apply(&done(), 12.5);
        let last = last(&mut printer, 13.0);
        assert!(last.starts_with("100 % of 1,000 steps\ndone in 2.0 s"), "{last}");
    }

    #[test]
    fn a_run_that_was_stopped_says_how_far_it_came() {
        let mut printer = Printer::default();
        printer.apply(&ready("", 1, 1000), 0.0);
        printer.apply(&progress(&[0], 1), 0.0);
        printer.apply(&progress(&[500], 1), 0.5);
        let expected = "run 00 alone\n50 % of 1,000 steps, 1,000 steps/s, about 1 s left\n";
        assert_eq!(last(&mut printer, 0.6), expected);
        // An unchanged summary is not repeated.
        assert_eq!(last(&mut printer, 0.7), "");
        printer.apply(&progress(&[500], 1), 20.0);
        assert_eq!(printer.take_lines(20.0), "");
        assert_eq!(last(&mut Printer::default(), 0.0), "");
    }

    #[test]
    fn the_board_replaces_summaries_and_ends_with_the_run() {
        let mut printer = Printer { has_board: true, ..Printer::default() };
        printer.apply(&ready("", 2, 10), 0.0);
        printer.apply(&progress(&[5, 4], 2), 0.0);
        printer.apply(&Event::Note { message: "a\x1b[2Jb".into() }, 0.1);
        assert_eq!(printer.take_lines(9.0), "run 00 alone\na\\u001b[2Jb\n");
        printer.apply(&done(), 9.0);
        assert!(printer.board.render(9.0, 80, 24).is_empty());
    }

    fn printed(count: u64, seconds_each: f64) -> Vec<String> {
        let mut epochs = Epochs::default();
        let eval = |epoch| Event::Eval {
            epoch,
            samples: 20,
            softmax_accuracy: 0.85,
            goodness_accuracy: None,
            last_layer_accuracy: None,
        };
        let mut lines: Vec<_> = (1..=count)
            .filter_map(|at| epochs.apply(&eval(at), at as f64 * seconds_each))
            .collect();
        lines.extend(epochs.finish());
        lines
    }

    #[test]
    fn fast_epochs_are_thinned_out_and_the_last_is_printed_once() {
        let lines = printed(203, 0.1);
        assert_eq!(lines[29..], ["epoch 203: softmax 85.00 % of 20 test samples"]);
        assert_eq!(lines.concat().matches("accuracy").count(), 1);
        assert_eq!(printed(200, 0.1).len(), 29);
        assert_eq!(printed(50, MAX_EPOCH_SILENCE).len(), 50);
    }
}
