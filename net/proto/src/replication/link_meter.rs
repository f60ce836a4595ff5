//! Measures this peer's link by its fetches, in bytes per millisecond.
//!
//! A slow fetch may be the fault of either end. So the best source counts.

use std::collections::BTreeMap;

use crate::known::Known;
use crate::{NodeId, Time};

/// Smaller transfers show only the latency.
pub(super) const MIN_BYTES: u64 = 32 << 10;
/// A busy peer answers this late on any link, ms. That much of a fetch's time never lowers the rate.
const LATENCY_MS: u64 = 20;
/// A measurement expires after a minute, and this many times its own duration.
const MIN_LIFE_MS: u64 = 60_000;
const LIFE_FACTOR: u64 = 200;
/// A slow fetch has usually waited behind others, so it takes only one part in this many off the rate. A rate that
/// followed each fetch would move its peer in and out of the team, and each return costs whole checkpoints.
const DECAY: u64 = 16;
/// A fetch that is this many times as slow halves the rate.
const COLLAPSE_FACTOR: u64 = 8;
const FADE_DIVISOR: u64 = 64;

#[derive(Debug)]
struct Sample {
    rate: u64,
    until: Time,
}

/// The latest measurement of each source. Only members have one.
#[derive(Debug, Default)]
pub(super) struct LinkMeter(BTreeMap<NodeId, Sample>);

impl LinkMeter {
    /// `bytes` have arrived during a fetch from `source` that began at `since`.
    pub(super) fn add(&mut self, source: NodeId, bytes: u64, since: Time, now: Time) {
        if bytes < MIN_BYTES {
            return;
        }

        let ms = now.since(since);
        let at_least = (bytes / ms.max(1)).max(1);
        let at_most = bytes / ms.saturating_sub(LATENCY_MS).max(1);
        let before = self.0.get(&source).map_or(0, |before| before.rate);
        let has_collapsed = at_most < before / COLLAPSE_FACTOR;
        let decay = if has_collapsed { 2 } else { DECAY };
        let rate = at_most.clamp(before - before / decay, before).max(at_least);

        // The link itself may have got worse, so sources that are not asked any more fade.
        for other in self.0.values_mut() {
            other.rate -= other.rate.saturating_sub(rate) / FADE_DIVISOR;
        }
        self.0.insert(
            source,
            Sample { rate, until: now.after(ms.saturating_mul(LIFE_FACTOR).max(MIN_LIFE_MS)) },
        );
    }

    pub(super) fn expire(&mut self, known: &Known) {
        self.0.retain(|id, sample| known.now() < sample.until && known.members().contains(*id));
    }

    pub(super) fn best(&self) -> Option<u64> {
        self.0.values().map(|sample| sample.rate).max()
    }

    pub(super) fn rate_from(&self, source: NodeId) -> Option<u64> {
        self.0.get(&source).map(|sample| sample.rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, B};

    fn fetch(meter: &mut LinkMeter, source: NodeId, bytes: u64, ms: u64) -> u64 {
        meter.add(source, bytes, Time(0), Time(ms));
        meter.best().unwrap()
    }

    #[test]
    fn queueing_hardly_lowers_the_rate_but_a_collapse_does() {
        let mut meter = LinkMeter::default();
        let rates =
            [1_600, 400, 1_600, 50, 50].map(|rate| fetch(&mut meter, A, 1_000 * rate, 1_000));
        assert_eq!(rates, [1_600, 1_500, 1_600, 800, 400]);
    }

    #[test]
    fn latency_and_slow_sources_are_not_blamed_on_the_link() {
        let mut meter = LinkMeter::default();
        assert_eq!(fetch(&mut meter, A, 1_000_000, 100), 10_000);
        assert_eq!(fetch(&mut meter, A, MIN_BYTES, LATENCY_MS), 10_000);
        assert!(fetch(&mut meter, B, 1_000_000, 10_000) > 9_800);
    }
}
