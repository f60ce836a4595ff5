//! Measures this peer's link by its fetches, in bytes per millisecond.
//!
//! A slow fetch may be the fault of either end. So the best source counts, and only once the blame is clear.

use std::collections::BTreeMap;

use crate::known::Known;
use crate::{NodeId, Time};

/// Smaller transfers show only the latency.
pub(super) const MIN_BYTES: u64 = 32 << 10;
/// A busy peer answers this late on any link, ms.
const LATENCY_MS: u64 = 20;
/// A measurement expires, so that an idle peer is tried again: after a minute, and this many times its own duration.
const MIN_LIFE_MS: u64 = 60_000;
const LIFE_FACTOR: u64 = 200;
/// A link is clearly better if it is this many times as fast.
const BETTER_LINK_FACTOR: u64 = 3;

#[derive(Debug)]
struct Sample {
    rate: u64,
    until: Time,
}

/// By source. Only members have a sample.
#[derive(Debug, Default)]
pub(super) struct LinkMeter(BTreeMap<NodeId, Sample>);

impl LinkMeter {
    /// `bytes` have arrived during a fetch from `source` that began at `since`.
    pub(super) fn add(&mut self, source: NodeId, bytes: u64, since: Time, now: Time) {
        if bytes < MIN_BYTES {
            return;
        }
        let ms = now.since(since);
        let measured = (bytes / ms.saturating_sub(LATENCY_MS).max(ms / 4).max(1)).max(1);
        // One slow fetch may have waited behind others.
        let rate = self.0.get(&source).map_or(0, |before| before.rate / 2).max(measured);
        // The link itself may have got worse, so sources that are not asked any more fade.
        for other in self.0.values_mut() {
            other.rate -= other.rate.saturating_sub(rate) / 16;
        }
        self.0.insert(
            source,
            Sample { rate, until: now.after(ms.saturating_mul(LIFE_FACTOR).max(MIN_LIFE_MS)) },
        );
    }

    pub(super) fn rate(&mut self, known: &Known) -> Option<u64> {
        self.0.retain(|id, sample| known.now() < sample.until && known.members().contains(*id));
        let best = self.0.values().map(|sample| sample.rate).max()?;
        let better = || {
            known
                .workers()
                .filter(|(_, worker)| worker.link > Some(best.saturating_mul(BETTER_LINK_FACTOR)))
        };
        let is_clear = match better().next() {
            Some(_) => better().any(|(id, _)| self.0.contains_key(&id)),
            None => self.0.len() >= known.workers().take(2).count(),
        };
        is_clear.then_some(best)
    }
}
