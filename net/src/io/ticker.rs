//! The timer of the periodic work. It slows down while no connection comes, goes or fails.

use std::time::Duration;

use tokio::time::Instant;

/// Timer resolution. Each tick wakes the whole swarm.
pub(crate) const TICK: Duration = Duration::from_millis(250);

/// In a calm network, only every so many ticks take place.
const CALM_STRIDE: u32 = 4;

/// The network is calm this long after its last change. That is longer than the pauses between dials.
const CALM_AFTER: Duration = Duration::from_secs(12);

#[derive(Debug)]
pub(crate) struct Ticker {
    /// The number of the next tick; skipped ones count.
    number: u32,
    due: Instant,
    changed: Instant,
}

impl Ticker {
    pub(crate) fn new(now: Instant) -> Self {
        Self { number: 1, due: now, changed: now }
    }

    pub(crate) fn due(&self) -> Instant {
        self.due
    }

    pub(crate) fn note_change(&mut self, now: Instant) {
        self.changed = now;
        self.due = self.due.min(now + TICK);
    }

    /// Returns the number of the tick that was due, and plans the next one.
    pub(crate) fn tick(&mut self, now: Instant) -> u32 {
        let number = self.number;
        let is_calm = now >= self.changed + CALM_AFTER;
        let stride = if is_calm && number.is_multiple_of(CALM_STRIDE) { CALM_STRIDE } else { 1 };
        self.number = number.wrapping_add(stride);
        self.due = now + stride * TICK;
        number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_calm_network_gets_only_the_ticks_of_whole_seconds() {
        let mut ticker = Ticker::new(Instant::now());
        let numbers: Vec<u32> = (0..54).map(|_| ticker.tick(ticker.due())).collect();
        assert_eq!(numbers[49..], [50, 51, 52, 56, 60]);
        let now = ticker.due() - 3 * TICK;
        ticker.note_change(now);
        assert_eq!(ticker.due(), now + TICK);
        assert_eq!([(); 2].map(|()| ticker.tick(ticker.due())), [64, 65]);
    }
}
