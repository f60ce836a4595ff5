//! Rate-limits the events that a peer can trigger, so that it cannot fill the disk with logs.

use std::time::{Duration, Instant};

use crate::events::{Event, EventSink, Note};

/// Limits for membership changes, owner changes, notes and fetches. Owners change with every chapter,
/// which may take only milliseconds.
const MAX_PER_MINUTE: [u32; 4] = [2_000, 20_000, 2_000, 2_000];

const NOTES: usize = 2;

/// The event's index in [`MAX_PER_MINUTE`]; `None` if it is unlimited.
#[expect(clippy::wildcard_enum_match_arm, reason = "all other events are unlimited")]
fn kind(event: &Event) -> Option<usize> {
    match event {
        Event::Peer { .. } => Some(0),
        Event::Owner { .. } | Event::ChapterOwner { .. } => Some(1),
        Event::Note { .. } => Some(NOTES),
        Event::Fetched { .. } => Some(3),
        _ => None,
    }
}

struct RateLimited {
    sink: Box<dyn EventSink>,
    since: Instant,
    emitted: [u32; 4],
}

pub(super) fn rate_limited(sink: Box<dyn EventSink>) -> Box<dyn EventSink> {
    Box::new(RateLimited { sink, since: Instant::now(), emitted: [0; 4] })
}

impl EventSink for RateLimited {
    fn take_note(&mut self, note: Note) {
        if self.admits(NOTES) {
            self.sink.take_note(note);
        }
    }

    fn on_event(&mut self, event: &Event) {
        if kind(event).is_none_or(|kind| self.admits(kind)) {
            self.sink.on_event(event);
        }
    }
}

impl RateLimited {
    fn admits(&mut self, kind: usize) -> bool {
        let Self { sink, since, emitted } = self;
        if since.elapsed() >= Duration::from_secs(60) {
            *since = Instant::now();
            *emitted = [0; 4];
        }
        emitted[kind] = emitted[kind].saturating_add(1);
        if emitted[kind] == MAX_PER_MINUTE[kind] + 1 {
            let what = ["comings and goings", "new owners", "notes", "fetches"][kind];
            let message = format!("too many {what}: the others of this minute are left out");
            sink.on_event(&Event::Note { message });
        }
        emitted[kind] <= MAX_PER_MINUTE[kind]
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn a_flood_of_one_kind_hides_no_other_events() {
        let (sender, emitted) = sync_channel(2 * MAX_PER_MINUTE[0] as usize);
        let mut sink =
            rate_limited(Box::new(move |event: &Event| drop(sender.send(event.clone()))));
        let peer = Event::Peer { peer: "ab".into(), name: "ab".into(), state: "left".into() };
        (0..2 * MAX_PER_MINUTE[0]).for_each(|_| sink.on_event(&peer));
        let note = Event::Note { message: "chapter 3 was false".into() };
        sink.on_event(&note);
        let emitted: Vec<Event> = emitted.try_iter().collect();
        assert_eq!(emitted.len(), MAX_PER_MINUTE[0] as usize + 2);
        assert_eq!(emitted.last(), Some(&note));
    }
}
