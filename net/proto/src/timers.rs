//! The times of the next tick and the next heartbeat.

use crate::Time;

pub(crate) const TICK_MS: u64 = 100;

#[derive(Debug)]
pub(crate) struct Timers {
    next_beat: Time,
    /// The time of the last heartbeat; `None` while one is due at once.
    last_beat: Option<Time>,
    last_tick: Time,
    next_tick: Time,
    beats: u64,
    is_finished: bool,
}

impl Timers {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            next_beat: now,
            last_beat: None,
            last_tick: now,
            next_tick: now,
            beats: 0,
            is_finished: false,
        }
    }

    pub(crate) fn next(&self) -> Time {
        self.next_beat.min(self.next_tick)
    }

    pub(crate) fn tick(&mut self, now: Time) {
        self.last_tick = now;
        self.next_tick = now.after(TICK_MS);
        if self.is_finished {
            // Nothing is due any more, and no heartbeat either.
            self.next_beat = self.next_tick;
        }
    }

    /// Makes a tick due, `pause_ms` after the last one.
    pub(crate) fn tick_soon(&mut self, pause_ms: u64) {
        self.next_tick = self.next_tick.min(self.last_tick.after(pause_ms));
    }

    /// Skips the ticks before the next heartbeat, except for one at `deadline`.
    pub(crate) fn skip_ticks(&mut self, deadline: Option<Time>) {
        self.next_tick = deadline.unwrap_or(self.next_beat);
    }

    /// Makes a heartbeat due, because others wait for its news.
    pub(crate) fn beat_now(&mut self, now: Time) {
        self.next_beat = now;
        self.last_beat = None;
    }

    pub(crate) fn is_beat_urgent(&self) -> bool {
        self.last_beat.is_none()
    }

    /// Whether a heartbeat is due, `pause_ms` after the last one.
    pub(crate) fn beat(&mut self, now: Time, pause_ms: u64) -> bool {
        if self.is_finished {
            return false;
        }
        let is_due = self.last_beat.is_none_or(|last| now.since(last) >= pause_ms);
        if is_due {
            self.last_beat = Some(now);
        }
        self.next_beat = self.last_beat.unwrap_or(now).after(pause_ms);
        is_due
    }

    pub(crate) fn next_heartbeat(&mut self) -> u64 {
        self.beats += 1;
        self.beats
    }

    pub(crate) fn finish(&mut self) {
        self.is_finished = true;
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.is_finished
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_is_due_in_its_time_or_at_once_and_not_after_the_end() {
        let mut timers = Timers::new(Time(7));
        assert!(timers.beat(Time(7), 500) && !timers.beat(Time(500), 500));
        timers.tick(Time(500));
        assert_eq!(timers.next(), Time(507));
        timers.beat_now(Time(500));
        assert!(timers.beat(Time(500), 500));
        timers.finish();
        timers.tick(Time(2_000));
        assert!(!timers.beat(Time(2_000), 500));
        assert_eq!(timers.next(), Time(2_000 + TICK_MS));
        assert_eq!([timers.next_heartbeat(), timers.next_heartbeat()], [1, 2]);
    }

    #[test]
    fn a_peer_is_woken_for_the_next_look_or_the_next_heartbeat() {
        let mut timers = Timers::new(Time(0));
        timers.tick(Time(0));
        assert!(timers.beat(Time(0), 30) && timers.next() == Time(30));
        assert!(!timers.beat(Time(30), 500) && timers.next() == Time(TICK_MS));
        timers.tick(Time(TICK_MS));
        assert_eq!((timers.next(), timers.is_finished()), (Time(2 * TICK_MS), false));
    }
}
