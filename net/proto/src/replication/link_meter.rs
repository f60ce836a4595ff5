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
        let before = self.0.get(&source).map_or(0, |before| before.rate);
        let has_collapsed = measured < before / COLLAPSE_FACTOR;
        let decay = if has_collapsed { 2 } else { DECAY };
        let rate = measured.max(before - before / decay);
        // The link itself may have got worse, so sources that are not asked any more fade.
        for other in self.0.values_mut() {
            other.rate -= other.rate.saturating_sub(rate) / FADE_DIVISOR;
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
        // An unknown link counts as fast, so an announced rate is not withdrawn.
        (is_clear || known.own().link.is_some()).then_some(best)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, B, Scene, chain};

    fn fetch(meter: &mut LinkMeter, scene: &Scene, rate: u64) -> Option<u64> {
        let now = scene.known.now();
        meter.add(A, 1_000 * rate, now, now.after(1_000 + LATENCY_MS));
        meter.rate(&scene.known)
    }

    #[test]
    fn queueing_hardly_lowers_the_rate_but_a_collapse_does() {
        let mut scene = Scene::new(chain(1, 40, 10));
        scene.meet_all(&[A]);
        let mut meter = LinkMeter::default();
        let rates = [1_600, 400, 1_600, 50, 50].map(|rate| fetch(&mut meter, &scene, rate));
        assert_eq!(rates, [1_600, 1_500, 1_600, 800, 400].map(Some));
    }

    #[test]
    fn one_source_among_several_is_enough_only_for_an_announced_rate() {
        let mut scene = Scene::new(chain(1, 40, 10));
        scene.meet_all(&[A, B]);
        let mut meter = LinkMeter::default();
        assert_eq!(fetch(&mut meter, &scene, 100), None);
        scene.known.set_link(Some(100));
        assert_eq!(fetch(&mut meter, &scene, 100), Some(100));
    }
}
