//! Measures this peer's link by its fetches, in bytes per millisecond.
//!
//! A slow fetch may be the fault of either end. So the best source counts, and only once the blame is clear.
//! Until then it probes other sources, and the last clear rate stands.

use std::collections::BTreeMap;

use crate::known::{GOOD_LINK, Known};
use crate::{BlobRef, Hash, NodeId, Time};

/// Smaller transfers show only the latency.
pub(super) const MIN_BYTES: u64 = 32 << 10;
/// A busy peer answers this late on any link, ms.
const LATENCY_MS: u64 = 20;
/// A measurement expires, so that an idle peer probes again: after a minute, and this many times its own duration.
const MIN_LIFE_MS: u64 = 60_000;
const LIFE_FACTOR: u64 = 200;
/// A link is clearly better if it is this many times as fast.
const CLEAR_RATIO: u64 = 3;
/// A peer is probed at most this often, ms.
const PROBE_PAUSE_MS: u64 = 10_000;

/// Zeros, which every node that measures its link serves. They are fetched only for their time.
pub const LINK_PROBE: BlobRef = BlobRef {
    hash: Hash([
        51, 186, 221, 44, 115, 141, 191, 28, 190, 235, 243, 39, 155, 246, 218, 4, 238, 67, 153, 82,
        118, 247, 134, 239, 141, 211, 15, 183, 8, 241, 110, 149,
    ]),
    size: 128 << 10,
};

#[derive(Debug)]
struct Sample {
    rate: u64,
    until: Time,
}

#[derive(Debug, Default)]
pub(super) struct LinkMeter {
    /// By source. Only members have a sample.
    samples: BTreeMap<NodeId, Sample>,
    rate: Option<u64>,
    /// When each member was last probed, if that is recent.
    probed: BTreeMap<NodeId, Time>,
}

impl LinkMeter {
    /// `bytes` have arrived during a fetch from `source` that began at `since`.
    pub(super) fn add(&mut self, source: NodeId, bytes: u64, since: Time, now: Time) {
        if bytes < MIN_BYTES {
            return;
        }
        let ms = now.since(since);
        let measured = (bytes / ms.saturating_sub(LATENCY_MS).max(ms / 4).max(1)).max(1);
        // One slow fetch may have waited behind others.
        let rate = self.samples.get(&source).map_or(0, |before| before.rate / 2).max(measured);
        // The link itself may have got worse, so sources that are not asked any more fade.
        for other in self.samples.values_mut() {
            other.rate -= other.rate.saturating_sub(rate) / 16;
        }
        self.samples.insert(
            source,
            Sample { rate, until: now.after(ms.saturating_mul(LIFE_FACTOR).max(MIN_LIFE_MS)) },
        );
    }

    pub(super) fn rate(&mut self, known: &Known) -> Option<u64> {
        self.samples
            .retain(|id, sample| known.now() < sample.until && known.members().contains(*id));
        // Whoever is to blame, the link is at least as fast as the best fetch.
        self.rate = self.clear_rate(known).or(self.rate.and(self.rate.max(self.best())));
        self.rate
    }

    fn best(&self) -> Option<u64> {
        self.samples.values().map(|sample| sample.rate).max()
    }

    /// The best rate, if a source with a better link has confirmed it, or two sources where none is better.
    fn clear_rate(&self, known: &Known) -> Option<u64> {
        let best = self.best()?;
        let better = || {
            let workers = known.workers().map(|(id, worker)| (id, worker.link.unwrap_or(0)));
            workers.filter(|(_, link)| (*link).min(GOOD_LINK) > best.saturating_mul(CLEAR_RATIO))
        };
        let is_clear = match better().next() {
            Some(_) => better().any(|(id, _)| self.samples.contains_key(&id)),
            None => self.samples.len() >= known.workers().take(2).count(),
        };
        is_clear.then_some(best)
    }

    /// The peer to probe now: the best linked one that has not been timed.
    pub(super) fn probe(&mut self, known: &Known) -> Option<NodeId> {
        self.probed.retain(|_, at| known.now().since(*at) < PROBE_PAUSE_MS);
        // A run with smaller results does not depend on its links.
        if known.plan().most_bytes < MIN_BYTES || self.clear_rate(known).is_some() {
            return None;
        }
        let is_new = |id: &NodeId| !self.samples.contains_key(id) && !self.probed.contains_key(id);
        let untimed = known.workers().map(|(id, _)| id).filter(is_new);
        let slowness = known.link_ranks();
        // Peers differ in their order, so that they do not all ask the same one.
        let own = known.me().0[0];
        let rank = |id: &NodeId| (known.link_of(*id).is_none(), slowness(*id), id.0[0] ^ own);
        let peer = untimed.filter(|id| known.standing(*id).is_reachable()).min_by_key(rank)?;
        self.probed.insert(peer, known.now());
        Some(peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{A, B, Scene, by_chapter, chain, heartbeat};
    use crate::{Heartbeat, RunPlan};

    fn scene() -> Scene {
        let mut scene = Scene::new(RunPlan { most_bytes: 1 << 20, ..by_chapter(chain(2, 40, 10)) });
        scene.meet_all(&[A, B]);
        scene
    }

    #[test]
    fn the_probe_is_named_by_its_hash() {
        assert_eq!(Hash::of(&vec![0; LINK_PROBE.size as usize]), LINK_PROBE.hash);
    }

    #[test]
    fn peers_are_probed_until_the_rate_is_clear_and_that_rate_stands() {
        let mut scene = scene();
        let mut meter = LinkMeter::default();
        let now = scene.known.now();
        for expected in [None, Some(LINK_PROBE.size / 500)] {
            let peer = meter.probe(&scene.known).unwrap();
            meter.add(peer, LINK_PROBE.size, now, now.after(500 + LATENCY_MS));
            assert_eq!(meter.rate(&scene.known), expected);
        }
        assert_eq!(meter.probe(&scene.known), None);

        let wired = NodeId([9; 32]);
        scene.meet(
            wired,
            Heartbeat { speed: Heartbeat::pack_speeds(1, Some(GOOD_LINK)), ..heartbeat() },
        );
        assert_eq!(meter.rate(&scene.known), Some(LINK_PROBE.size / 500));
        assert_eq!(meter.probe(&scene.known), Some(wired));
        assert_eq!(meter.probe(&scene.known), None, "a peer that does not answer is left alone");
    }
}
