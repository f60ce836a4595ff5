//! Spreads background fetches over time: replicas, and checkpoints to score.
//!
//! Shards end a chapter together, and fetching everything at once would delay training. The pauses are
//! short enough to finish before the next chapter does.

use std::collections::BTreeMap;

use crate::known::Known;
use crate::{Hash, ShardId, Time};

/// The longest pause, in fetch times per peer. Peers often fetch from the same maker.
const PAUSE_PER_FETCH: u64 = 9;

/// All due blobs are requested within this time, however long a chapter is, ms.
const MAX_PACE_MS: u64 = 24_000;

/// Until a chapter has been timed, all due blobs are requested within this time, ms.
const FIRST_PACE_MS: u64 = 12_000;

/// A margin for chapters that end early, ms. Chapters under 2 s get no pauses.
const ROOM_MS: u64 = 1_500;

/// A background fetch that has not ended.
#[derive(Clone, Copy, Debug)]
struct Fetch {
    hash: Hash,
    since: Time,
}

/// The furthest known checkpoint of a shard.
#[derive(Clone, Copy, Debug)]
struct Furthest {
    step: u64,
    known_since: Time,
}

#[derive(Debug)]
pub(crate) struct Pacing {
    under_way: Option<Fetch>,
    /// When the last blob came or failed.
    last_ended: Time,
    /// How long the last fetch took.
    last_took_ms: u64,
    /// The peak of the current backlog.
    most: u64,
    furthest: BTreeMap<ShardId, Furthest>,
    /// The last observed chapter time; `u64::MAX` until there is one.
    chapter_ms: u64,
}

impl Pacing {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            under_way: None,
            last_ended: now,
            last_took_ms: 0,
            most: 0,
            furthest: BTreeMap::new(),
            chapter_ms: u64::MAX,
        }
    }

    pub(crate) fn due(&mut self, count: usize) {
        self.most = if count == 0 { 0 } else { self.most.max(count as u64) };
    }

    pub(crate) fn chapter_ms(&self) -> u64 {
        self.chapter_ms
    }

    /// The time for requesting the whole backlog.
    pub(crate) fn pace_ms(&self) -> u64 {
        if self.chapter_ms == u64::MAX {
            return FIRST_PACE_MS;
        }
        (self.chapter_ms / 4 * 3).saturating_sub(ROOM_MS).min(MAX_PACE_MS)
    }

    /// Whether another blob may be asked for now, where `peers` peers fetch.
    fn is_due(&self, now: Time, peers: u64) -> bool {
        let share = self.pace_ms() / self.most.max(1);
        match self.under_way {
            // A silent peer must not block the rest.
            Some(fetch) => now.since(fetch.since) >= share,
            None => {
                let longest_pause = self.last_took_ms.saturating_mul(PAUSE_PER_FETCH * peers);
                let rest_of_share = share.saturating_sub(self.last_took_ms);
                now.since(self.last_ended) >= longest_pause.min(rest_of_share)
            }
        }
    }

    pub(crate) fn asked(&mut self, hash: Hash, now: Time) {
        self.under_way = Some(Fetch { hash, since: now });
    }

    /// A fetch succeeded or failed.
    pub(crate) fn ended(&mut self, hash: Hash, now: Time) {
        if let Some(fetch) = self.under_way.take_if(|fetch| fetch.hash == hash) {
            self.last_ended = now;
            self.last_took_ms = now.since(fetch.since);
        }
    }

    /// The furthest known checkpoint of `shard` is that of `step`.
    fn note(&mut self, shard: ShardId, step: u64, chapter_steps: u64, now: Time) {
        if let Some(before) = self.furthest.get(&shard) {
            if before.step == step {
                return;
            }
            if before.step < step {
                let chapters = ((step - before.step) / chapter_steps.max(1)).max(1);
                self.chapter_ms = now.since(before.known_since) / chapters;
            }
        }
        self.furthest.insert(shard, Furthest { step, known_since: now });
    }

    /// Measures the chapter time.
    pub(crate) fn update(&mut self, known: &Known) {
        for shard in known.plan().shards() {
            if let Some(latest) = known.checkpoints().latest(shard) {
                let step = latest.checkpoint.step;
                self.note(shard, step, known.plan().chapter_steps, known.now());
            }
        }
    }

    /// Whether a background fetch may start. There are no pauses while a peer is leaving, when scores
    /// fall behind, or after training.
    pub(crate) fn may_ask(&self, known: &Known) -> bool {
        let others = known.workers().count() as u64;
        self.is_due(known.now(), others.max(1))
            || known.members().iter().any(|(_, member)| member.leaving)
            || known.own().scoring.is_behind()
            || known.is_trained()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHAPTER_MS: u64 = 10_000;
    const STEPS: u64 = 10;

    /// The moments at which `count` blobs were asked for, if `peers` peers fetch and a blob takes `took` ms.
    fn asked_at(peers: u64, count: u64, took: u64) -> Vec<u64> {
        let mut pacing = Pacing::new(Time(0));
        let mut now = 2 * CHAPTER_MS;
        let mut asked = Vec::new();
        for chapter in 1..=2 {
            let step = chapter * STEPS;
            pacing.note(ShardId(0), step, STEPS, Time(chapter * CHAPTER_MS));
        }
        while (asked.len() as u64) < count {
            pacing.due(count as usize - asked.len());
            if pacing.is_due(Time(now), peers) {
                let hash = Hash([asked.len() as u8; 32]);
                pacing.asked(hash, Time(now));
                asked.push(now - 2 * CHAPTER_MS);
                now += took;
                pacing.ended(hash, Time(now));
            }
            now += 1;
        }
        asked
    }

    #[test]
    fn a_pause_follows_the_fetch() {
        for (peers, pause) in [(1, 100), (4, 370), (40, 6_000 / 4)] {
            let asked = asked_at(peers, 4, 10);
            let gaps = asked.array_windows().map(|[before, after]| after - before);
            assert!(gaps.clone().all(|gap| (pause..pause + 10).contains(&gap)), "{asked:?}");
        }
    }

    #[test]
    fn all_are_asked_for_within_a_chapter() {
        for took in [10, 100, 300] {
            for count in 1..30 {
                let asked = asked_at(3, count, took);
                assert!(asked.last().is_some_and(|last| *last < CHAPTER_MS), "{asked:?}");
            }
        }
    }

    #[test]
    fn short_chapters_leave_no_time_for_pauses() {
        let mut pacing = Pacing::new(Time(0));
        for chapter in 0..2 {
            pacing.note(ShardId(0), chapter, 1, Time(chapter * 2_000));
        }
        pacing.due(4);
        pacing.asked(Hash([1; 32]), Time(2_000));
        assert!(pacing.is_due(Time(2_000), 3));
        pacing.ended(Hash([1; 32]), Time(2_300));
        assert!(pacing.is_due(Time(2_300), 3));
    }

    #[test]
    fn a_silent_holder_is_not_awaited() {
        let mut pacing = Pacing::new(Time(0));
        pacing.due(4);
        assert!(pacing.is_due(Time(0), 1));
        pacing.asked(Hash([1; 32]), Time(0));
        let share = FIRST_PACE_MS / 4;
        assert!(!pacing.is_due(Time(share - 1), 1) && pacing.is_due(Time(share), 1));
        pacing.ended(Hash([1; 32]), Time(10));
        assert!(!pacing.is_due(Time(99), 1) && pacing.is_due(Time(100), 1));
    }

    #[test]
    fn only_observed_chapters_are_timed() {
        let mut pacing = Pacing::new(Time(0));
        pacing.note(ShardId(1), 4 * STEPS, STEPS, Time(20));
        assert_eq!(pacing.chapter_ms, u64::MAX, "they passed before this peer was here");
        pacing.note(ShardId(1), 6 * STEPS, STEPS, Time(4_020));
        assert_eq!(pacing.chapter_ms, 2_000);
        pacing.note(ShardId(1), 6 * STEPS, STEPS, Time(9_000));
        assert_eq!(pacing.chapter_ms, 2_000, "the same again tells nothing");
        pacing.note(ShardId(1), 60 * STEPS, STEPS, Time(9_000));
        pacing.note(ShardId(1), 7 * STEPS, STEPS, Time(10_000));
        pacing.note(ShardId(1), 8 * STEPS, STEPS, Time(13_000));
        assert_eq!(pacing.chapter_ms, 3_000, "one that is gone is forgotten");
    }
}
