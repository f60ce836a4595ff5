//! A bound on what is told of others.
//!
//! Rule: what one peer can repeat without end is told so often and no more, and everything else always.

use std::time::{Duration, Instant};

use crate::events::{Event, EventSink};

/// Comings and goings, new owners, and notes that are told in a minute, at most: one peer could cause any
/// number, and fill a disk. Owners change as often as chapters end, which may take a few milliseconds.
const MAX_TOLD: [u32; 3] = [2_000, 20_000, 2_000];

/// The place of its kind there; `None` where nobody else can cause it.
#[expect(clippy::wildcard_enum_match_arm, reason = "all other events are unlimited")]
fn kind(event: &Event) -> Option<usize> {
    match event {
        Event::Peer { .. } => Some(0),
        Event::Owner { .. } | Event::ChapterOwner { .. } => Some(1),
        Event::Note { .. } => Some(2),
        _ => None,
    }
}

/// The same sink within that bound.
pub(super) fn bounded(mut sink: Box<dyn EventSink>) -> Box<dyn EventSink> {
    let (mut since, mut told) = (Instant::now(), [0_u32; 3]);
    Box::new(move |event: &Event| {
        let Some(kind) = kind(event) else { return sink.on_event(event) };
        if since.elapsed() >= Duration::from_secs(60) {
            (since, told) = (Instant::now(), [0; 3]);
        }
        told[kind] = told[kind].saturating_add(1);
        if told[kind] <= MAX_TOLD[kind] {
            sink.on_event(event);
        } else if told[kind] == MAX_TOLD[kind] + 1 {
            let what = ["comings and goings", "new owners", "notes"][kind];
            let message = format!("too many {what}: the others of this minute are left out");
            sink.on_event(&Event::Note { message });
        }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn who_comes_and_goes_without_end_hides_nothing_else() {
        let (say, told) = sync_channel(2 * MAX_TOLD[0] as usize);
        let mut sink = bounded(Box::new(move |event: &Event| drop(say.send(event.clone()))));
        let peer = Event::Peer { peer: "ab".into(), name: "ab".into(), state: "left".into() };
        (0..2 * MAX_TOLD[0]).for_each(|_| sink.on_event(&peer));
        let note = Event::Note { message: "chapter 3 was false".into() };
        sink.on_event(&note);
        let told: Vec<Event> = told.try_iter().collect();
        assert_eq!(told.len(), MAX_TOLD[0] as usize + 2);
        assert_eq!(told.last(), Some(&note));
    }
}
