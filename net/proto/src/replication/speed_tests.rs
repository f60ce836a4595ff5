//! Measures this peer's link by its fetches, and tests it by fetching blobs of zeros, which every worker serves.
//!
//! Learning of a slow link from a task would hold up all peers, and an idle peer would never learn that its link has
//! recovered. Tests run in rounds, and only while the link is not known to be fast enough.
//!
//! Before its first lease, a worker tests its link by fetching blobs of zeros, which every worker serves. It repeats
//! the test while the link seems slow. Federated runs have no such tests.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::known::Known;
use crate::placement::team::result_rate;
use crate::{BlobRef, Hash, NodeId, Time};

/// The sizes of the tests with one peer. Small ones spare a slow link, and large ones outweigh the latency.
const SIZES: [u64; 3] = [MIN_BYTES, 4 * MIN_BYTES, 16 * MIN_BYTES];
/// The peers that get the smallest test at once, since some of them may be slow themselves.
const PARALLEL_TESTS: u64 = 3;
/// A larger test must be expected to end within this time, ms.
const MAX_TEST_MS: u64 = 300;
const MAX_PEERS_PER_ROUND: usize = 8;
/// The time between rounds doubles within these bounds, ms.
const FIRST_PAUSE_MS: u64 = 2_000;
const MAX_PAUSE_MS: u64 = 64_000;
/// A round ends once a transfer takes less than one part in this many of the training.
const AMPLE_FACTOR: u64 = 50;
/// No further round begins while a transfer takes less than one part in this many of the training.
const ADEQUATE_FACTOR: u64 = 10;
/// One rate is clearly above another if it is this many times as high.
const CLEAR_FACTOR: u64 = 3;

/// The blobs for each of [`SIZES`]. Parallel tests need different hashes, so their lengths differ.
static BLOBS: LazyLock<[Vec<BlobRef>; 3]> = LazyLock::new(|| {
    SIZES.map(|size| {
        let count = if size == MIN_BYTES { PARALLEL_TESTS } else { 1 };
        (size..size + count)
            .map(|size| BlobRef { hash: Hash::of(&vec![0; size as usize]), size })
            .collect()
    })
});

/// The number of zeros to serve for `hash`, if it names a speed test. See [`State::measure_link`](crate::State::measure_link).
pub fn speed_test_len(hash: &Hash) -> Option<usize> {
    BLOBS.iter().flatten().find(|blob| blob.hash == *hash).map(|blob| blob.size as usize)
}

#[derive(Debug, Default)]
pub(super) struct SpeedTests {
    /// The tests that each peer has had in this round.
    counts: BTreeMap<NodeId, usize>,
    round_ends: Option<Time>,
    pause_ms: u64,
}

impl SpeedTests {
    /// The next test to begin, given the tests that are `running`.
    pub(super) fn next(
        &mut self,
        known: &Known,
        meter: &LinkMeter,
        running: &[(Hash, NodeId)],
    ) -> Option<(BlobRef, NodeId)> {
        let rate = meter.best().unwrap_or(0);
        if !self.open_round(known, rate) {
            return None;
        }

        // If a peer with a faster link delivers slowly, further peers would too.
        let is_own_fault = rate > 0
            && self.counts.keys().any(|id| known.link_of(*id).unwrap_or(0) / CLEAR_FACTOR > rate);
        let has_room = !is_own_fault && self.counts.len() < MAX_PEERS_PER_ROUND;
        let peers = known.keepers().map(|(id, _)| id).filter(|id| known.is_linked(*id));
        let tests = peers.filter_map(|id| {
            let count = self.counts.get(&id).copied().unwrap_or(0);
            let blob = BLOBS.get(count)?.iter().find(|blob| {
                running.iter().all(|(hash, peer)| *hash != blob.hash && *peer != id)
            })?;
            let is_worthwhile = match count {
                0 => has_room && known.link_of(id).is_none_or(|link| link >= rate / CLEAR_FACTOR),
                _ => meter.rate_from(id) == Some(rate) && blob.size / MAX_TEST_MS <= rate,
            };
            is_worthwhile.then_some((*blob, id))
        });

        let slowness = known.link_ranks();
        // Peers differ in their order, so that they do not all ask the same one.
        let (blob, peer) =
            tests.min_by_key(|(_, id)| (slowness(*id), id.0[0] ^ known.me().0[0]))?;

        *self.counts.entry(peer).or_default() += 1;
        if self.round_ends.is_none() {
            self.pause_ms = (2 * self.pause_ms).clamp(FIRST_PAUSE_MS, MAX_PAUSE_MS);
            self.round_ends = Some(known.now().after(self.pause_ms));
        }
        Some((blob, peer))
    }

    /// Begins a new round if one is due. Returns whether tests are wanted now.
    fn open_round(&mut self, known: &Known, rate: u64) -> bool {
        let may_train =
            known.takes_work() && !known.plan().is_private() && !known.open_chapters().is_empty();
        let is_over = self.round_ends.is_some_and(|end| known.now() >= end);
        let factor = if is_over { ADEQUATE_FACTOR } else { AMPLE_FACTOR };
        let is_wanted = may_train && rate / factor <= result_rate(known);
        if is_wanted && is_over {
            self.round_ends = None;
            self.counts.clear();
        }
        is_wanted
    }
}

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

/// The latest rate of each source, in bytes per millisecond. Only members have one.
///
/// A slow fetch may be the fault of either end, so the best source counts.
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
    use crate::testing::{A, B, Scene, by_chapter, chain};

    /// The sizes of the tests in the next `seconds`, over a link of `rate`.
    fn tests_during(seconds: u64, rate: u64, branch_bytes: u64) -> Vec<u64> {
        let mut scene = Scene::new(by_chapter(chain(1, 40, 10)));
        scene.known.expect_branch_bytes(branch_bytes);
        let mut meter = LinkMeter::default();
        let mut tests = SpeedTests::default();
        let mut sizes = Vec::new();
        for _ in 0..seconds {
            scene.meet_all(&[A]);
            while let Some((blob, from)) = tests.next(&scene.known, &meter, &[]) {
                assert_eq!(speed_test_len(&blob.hash), Some(blob.size as usize));
                meter.add(from, blob.size, Time(0), Time(blob.size / rate));
                sizes.push(blob.size);
            }
            scene.wait(1_000);
        }
        sizes
    }

    #[test]
    fn tests_grow_as_far_as_the_link_bears_and_the_run_needs() {
        assert_eq!(tests_during(1, 250, 1 << 30), SIZES[..1]);
        assert_eq!(tests_during(1, 5_000, 1 << 30), SIZES);
        assert_eq!(tests_during(600, 5_000, 1), SIZES[..1]);
    }

    #[test]
    fn a_weak_link_is_tested_again_about_once_a_minute() {
        let [early, all] = [60, 700].map(|seconds| tests_during(seconds, 250, 1 << 30).len());
        assert_eq!((early, all - early), (5, 10));
    }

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
