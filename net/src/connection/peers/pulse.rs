//! Decides when a peer is pinged, and when its connection is in doubt or dead. Performs no I/O.
//!
//! libp2p's own pings cannot skip a busy connection, or slow down in a large room.
//!
//! Rule: anything that the peer sends answers a ping, and only an unanswered ping counts against it. Silence alone is normal.

use std::time::Duration;

use tokio::time::Instant;

/// The silence before a ping, among few peers.
const MIN_SILENCE: Duration = Duration::from_secs(2);

/// Among more peers, the silence is at least this long for each, so that a node pings equally often in any room.
const SILENCE_PER_PEER: Duration = Duration::from_millis(160);

/// Each pair adds up to 255 of these to [`SILENCE_PER_PEER`]. Otherwise a room that has started together would ping in bursts.
const JITTER: Duration = Duration::from_micros(750);

/// A busy connection is pinged at this multiple of the longest silence, to keep its round trip up to date.
const BUSY_FACTOR: u32 = 8;

/// A connection is dead once a ping has been unanswered this long. TCP would keep backing off, even after the link is restored.
const TIMEOUT: Duration = Duration::from_secs(6);

/// The silence after which one of `peers` connections is pinged. `pair` is random, and equal at both ends.
pub(super) fn longest_silence(peers: usize, pair: u8) -> Duration {
    let each = SILENCE_PER_PEER + JITTER * pair.into();
    MIN_SILENCE.max(each.saturating_mul(peers as u32))
}

#[derive(Debug)]
pub(crate) struct Pulse {
    /// When the peer last sent anything.
    heard: Instant,
    /// When the last ping was sent.
    pinged: Option<Instant>,
    /// Whether nothing has come since the last ping.
    is_waiting: bool,
    /// Whether gossip has brought a broadcast of the peer that the connection has not, since the peer was last heard.
    has_missed: bool,
}

impl Pulse {
    pub(super) fn new(now: Instant) -> Self {
        Self { heard: now, pinged: None, is_waiting: false, has_missed: false }
    }

    pub(crate) fn hear(&mut self, now: Instant) {
        *self = Self { pinged: self.pinged, ..Self::new(now) };
    }

    pub(crate) fn miss(&mut self) {
        self.has_missed = true;
    }

    /// Returns whether a ping is to be sent: one at a time is enough.
    pub(crate) fn ping(&mut self, now: Instant) -> bool {
        if self.is_waiting {
            return false;
        }
        self.pinged = Some(now);
        self.is_waiting = true;
        true
    }

    /// Stops waiting for a ping that may have been lost with another connection.
    pub(crate) fn forget_ping(&mut self) {
        self.pinged = None;
        self.is_waiting = false;
    }

    /// Restarts the wait for a ping, because this node could not read an answer.
    pub(super) fn extend_ping(&mut self, now: Instant) {
        if self.is_waiting {
            self.pinged = Some(now);
        }
    }

    pub(super) fn round_trip(&self, now: Instant) -> Option<Duration> {
        self.pinged.map(|at| now - at)
    }

    pub(super) fn is_ping_due(&self, silence: Duration, now: Instant) -> bool {
        now >= self.heard + silence
            || self.pinged.is_none_or(|at| now >= at + BUSY_FACTOR * silence)
    }

    fn has_waited(&self, time: Duration, now: Instant) -> bool {
        self.is_waiting && self.pinged.is_some_and(|at| now >= at + time)
    }

    /// Whether frames may not reach the peer, given `patience` for a ping.
    pub(super) fn is_in_doubt(&self, patience: Duration, now: Instant) -> bool {
        self.has_missed || self.has_waited(patience, now)
    }

    pub(super) fn is_dead(&self, now: Instant) -> bool {
        self.has_waited(TIMEOUT, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_pings_equally_often_in_any_large_room() {
        assert_eq!([1, 5].map(|peers| longest_silence(peers, u8::MAX)), [MIN_SILENCE; 2]);
        assert_eq!(longest_silence(64, 7), 4 * longest_silence(16, 7));
    }

    #[test]
    fn a_silent_connection_is_pinged_and_a_busy_one_rarely() {
        let start = Instant::now();
        let mut pulse = Pulse::new(start);
        let mut pings_while = |seconds: std::ops::Range<u64>, is_busy: bool| {
            let mut pings = 0;
            for now in seconds.map(|second| start + Duration::from_secs(second)) {
                let pings_now = pulse.is_ping_due(MIN_SILENCE, now) && pulse.ping(now);
                pings += u32::from(pings_now);
                if is_busy || pings_now {
                    pulse.hear(now);
                }
                assert!(!pulse.is_dead(now));
            }
            pings
        };
        assert_eq!([pings_while(0..32, true), pings_while(32..64, false)], [2, 16]);
    }

    #[test]
    fn only_an_unanswered_ping_counts_against_a_connection() {
        let start = Instant::now();
        let now = start + 100 * TIMEOUT;
        let mut pulse = Pulse::new(start);
        assert!(!pulse.is_dead(now) && !pulse.is_in_doubt(Duration::ZERO, now));
        assert!(pulse.ping(now) && !pulse.ping(now + MIN_SILENCE));
        assert!(pulse.is_in_doubt(Duration::ZERO, now) && !pulse.is_in_doubt(MIN_SILENCE, now));
        assert!(!pulse.is_dead(now + TIMEOUT / 2) && pulse.is_dead(now + TIMEOUT));
        pulse.miss();
        pulse.hear(now);
        assert!(!pulse.is_dead(now + TIMEOUT) && !pulse.is_in_doubt(Duration::ZERO, now));
    }
}
