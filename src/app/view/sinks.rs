//! The sinks that show a run on standard output.
//!
//! Rule: text is written by its own thread, so a blocked terminal never stalls training.

use std::{
    sync::mpsc::{Receiver, sync_channel},
    thread::JoinHandle,
    time::Duration,
};

use serde::Serialize;
use serde_json::json;

use super::{
    errors::{are_messages_events, complain, remark},
    output::line,
    printer::{self, Style},
    queue::{Item, Log, Sender, queue},
};
use crate::events::{Event, EventSink, Headline, Note, Topic};

const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// JSON lines if `json` is set, the board if the terminal supports it, plain lines otherwise.
#[must_use]
pub fn for_stdout(json: bool) -> Box<dyn EventSink> {
    if json { Box::new(JsonLines) } else { Box::new(TextView::start(Style::detect())) }
}

/// As [`for_stdout`], but a terminal gets only the few lines that matter, unless `verbose` is set.
pub(crate) fn for_command(json: bool, verbose: bool) -> Box<dyn EventSink> {
    if json || verbose || Style::detect() == Style::Lines {
        return for_stdout(json);
    }
    Box::new(TextView::start(Style::Brief))
}

/// One JSON object a line.
#[derive(Clone, Copy, Debug, Default)]
pub struct JsonLines;

fn note_as_json(note: &Note) -> String {
    #[derive(Serialize)]
    struct Tagged<'a> {
        event: &'static str,
        #[serde(flatten)]
        note: &'a Note,
    }
    serde_json::to_string(&Tagged { event: "note", note }).unwrap_or_default()
}

/// JSON lines for the `ffp2p` that has started this one. Their notes keep their headlines.
pub(crate) fn for_parent() -> Box<dyn EventSink> {
    Box::new(ParentLines)
}

struct ParentLines;

impl EventSink for ParentLines {
    fn take_note(&mut self, note: Note) {
        line(&note_as_json(&note));
    }

    fn on_event(&mut self, event: &Event) {
        JsonLines.on_event(event);
    }
}

impl EventSink for JsonLines {
    fn take_note(&mut self, note: Note) {
        line(&note_as_json(&Note { headlines: None, ..note.clone() }));
        if are_messages_events() {
            for Headline { topic, text } in note.into_headlines() {
                if topic == Topic::Warning {
                    complain(&text);
                } else if topic == Topic::Remark {
                    remark(&text);
                }
            }
        }
    }

    fn on_event(&mut self, event: &Event) {
        line(&with_legacy_names(event));
        if let Event::ChapterOwner { chapter, peer, term, .. } = event {
            let turn = json!({ "event": "turn", "chapter": chapter, "peer": peer, "term": term });
            line(&turn.to_string());
        }
    }
}

/// Repeats `shard` and `shards` as `row` and `rows`, for older scripts.
fn with_legacy_names(event: &Event) -> String {
    let mut text = event.to_json();
    let fields = json!(event);
    for (now, before) in [("shard", "row"), ("shards", "rows")] {
        if let Some(value) = fields.get(now) {
            text.insert_str(text.len() - 1, &format!(",\"{before}\":{value}"));
        }
    }
    text
}

/// Prints sentences above a live board, or as plain lines with a summary every few seconds.
///
/// Dropping it waits up to two seconds for the remaining output.
#[derive(Debug)]
pub struct TextView {
    /// Taken on drop, to close the queue.
    sender: Option<Sender>,
    /// Disconnected when all is written.
    written: Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

impl TextView {
    /// Shows the board. The terminal must support escape sequences.
    #[must_use]
    pub fn board() -> Self {
        Self::start(Style::Board)
    }

    /// Prints plain lines, for files and pipes.
    #[must_use]
    pub fn lines() -> Self {
        Self::start(Style::Lines)
    }

    fn start(style: Style) -> Self {
        let (sender, receiver) = queue();
        let (end, written) = sync_channel(0);
        Log::redirect((style != Style::Lines).then(|| sender.clone()));
        let thread = std::thread::spawn(move || {
            printer::run(style, &receiver);
            drop(end);
        });
        Self { sender: Some(sender), written, thread: Some(thread) }
    }
}

impl EventSink for TextView {
    fn take_note(&mut self, note: Note) {
        if let Some(sender) = &self.sender {
            sender.send(Item::Note(note));
        }
    }

    fn on_event(&mut self, event: &Event) {
        if let Some(sender) = &self.sender {
            sender.send(Item::Event(event.clone()));
        }
    }
}

impl Drop for TextView {
    fn drop(&mut self) {
        Log::redirect(None);
        self.sender = None;
        // A join with a timeout.
        let _ = self.written.recv_timeout(FLUSH_TIMEOUT);
        let thread = self.thread.take().filter(JoinHandle::is_finished);
        if thread.is_some_and(|thread| thread.join().is_err()) {
            complain("the thread that writes to the terminal failed; some lines are missing");
        }
    }
}
