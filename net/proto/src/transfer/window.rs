//! How many bytes of a transfer may be on their way.
//!
//! As in LEDBAT, the window grows while answers come nearly as fast as on an idle link, and shrinks when they queue.
//! Heartbeats and a running training therefore wait little behind a transfer.

use std::collections::VecDeque;

use super::{BLOCK, PIECE};
use crate::Time;

const MIN_BYTES: u64 = 2 * BLOCK;
const MAX_BYTES: u64 = 4 * PIECE;

/// The delay that a transfer may add.
const TARGET_MS: u64 = 100;

const MINUTE_MS: u64 = 60_000;

/// Older answers are forgotten, because the route may have changed (RFC 6817).
const HISTORY_MS: u64 = 10 * MINUTE_MS;

/// The fastest answer within a minute.
#[derive(Debug)]
struct Minimum {
    since: Time,
    took_ms: u64,
}

/// How long one holder's answers take on an idle link.
#[derive(Debug, Default)]
pub(super) struct BaseDelay(VecDeque<Minimum>);

impl BaseDelay {
    /// Records an answer, and returns how much longer it took than the fastest recent one.
    pub(super) fn observe(&mut self, took_ms: u64, now: Time) -> u64 {
        self.0.retain(|minimum| now.since(minimum.since) < HISTORY_MS);
        if let Some(latest) = self.0.back_mut()
            && now.since(latest.since) < MINUTE_MS
        {
            latest.took_ms = latest.took_ms.min(took_ms);
        } else {
            self.0.push_back(Minimum { since: now, took_ms });
        }
        took_ms - self.0.iter().map(|minimum| minimum.took_ms).fold(took_ms, u64::min)
    }
}

#[derive(Debug)]
pub struct Window {
    bytes: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self { bytes: MIN_BYTES }
    }
}

impl Window {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Several requests share the window, so that the link stays busy between them.
    pub fn blocks_per_request(&self) -> u32 {
        (self.bytes / 4 / BLOCK).max(1) as u32
    }

    pub fn answered(&mut self, len: u64, queued_ms: u64) {
        let bytes = if queued_ms <= TARGET_MS {
            self.bytes + len / 2
        } else {
            self.bytes.saturating_sub(len / 2)
        };
        self.bytes = bytes.clamp(MIN_BYTES, MAX_BYTES);
    }

    pub fn failed(&mut self) {
        self.bytes = (self.bytes / 2).max(MIN_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Schedule, *};
    use crate::NodeId;

    /// The window after `holder` alone has answered for this long, each time after `delay_ms`.
    fn window_after(
        schedule: &mut Schedule,
        holder: u8,
        delay_ms: u64,
        period: std::ops::Range<u64>,
    ) -> u64 {
        let holder = NodeId([holder; 32]);
        schedule.set_holder(holder, &[]);
        schedule.retain_holders(|peer| peer == holder);
        for now in period.step_by(1000) {
            let request = schedule.next_request(Time(now)).unwrap();
            schedule.arrived(request, Time(now + delay_ms));
        }
        schedule.window.bytes()
    }

    fn after_a_fast_minute() -> Schedule {
        let mut schedule = Schedule::new(1000 * PIECE, NodeId([0; 32]));
        assert_eq!(window_after(&mut schedule, 1, 2, 0..MINUTE_MS), MAX_BYTES);
        schedule
    }

    #[test]
    fn a_lasting_delay_becomes_the_new_base() {
        let mut schedule = after_a_fast_minute();
        assert_eq!(window_after(&mut schedule, 1, 300, MINUTE_MS..HISTORY_MS), MIN_BYTES);
        assert_eq!(
            window_after(&mut schedule, 1, 300, HISTORY_MS..HISTORY_MS + MINUTE_MS),
            MAX_BYTES
        );
    }

    #[test]
    fn a_distant_holder_is_not_compared_with_a_near_one() {
        let mut schedule = after_a_fast_minute();
        assert_eq!(window_after(&mut schedule, 2, 300, MINUTE_MS..2 * MINUTE_MS), MAX_BYTES);
    }
}
