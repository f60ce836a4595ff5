//! Peers that announce checkpoints or changes and do not deliver them.
//!
//! The network may be at fault, so such a peer is not blamed. It is asked last, and if it keeps
//! failing, its offers and leases are ignored for a pause that doubles each time.
//!
//! Nobody gives up a running branch for a change that is only announced.

use std::collections::BTreeSet;

use crate::known::Known;
use crate::recent::{Backoff, Recent};
use crate::{BlobRef, Hash, NodeId, ShardId, Time};

/// Failed fetches in a row after which a peer is ignored.
const MAX_FAILURES: u32 = 5;

/// The least time that the failed fetches must span, ms: parallel fetches fail together.
const FAILING_MS: u64 = 2_000;

/// Faster links than this many bytes per ms count as equal. That also limits what a peer gains by boasting.
pub(crate) const GOOD_LINK: u64 = 25_000;

/// The failed fetches since a peer's last delivery.
#[derive(Debug, Default)]
struct Failures {
    count: u32,
    /// The time of the first failure.
    since: Option<Time>,
}

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    failures: Recent<NodeId, Failures>,
    ignored: Backoff,
}

impl Known {
    /// Whether the offers of `peer` are ignored for now.
    pub(in crate::known) fn withholds(&self, peer: NodeId) -> bool {
        self.trust.deliveries.ignored.is_paused(peer, self.now)
    }

    pub(crate) fn note_delivery(&mut self, peer: NodeId) {
        self.trust.deliveries.failures.retain(|id| *id != peer);
    }

    /// A fetch from `peer` failed. Only current work counts: older blobs may just have been dropped.
    pub(crate) fn note_failed_fetch(&mut self, hash: Hash, peer: NodeId) {
        let first = self.open_chapters().start;
        let is_current_checkpoint = self
            .checkpoints
            .held_by(peer)
            .any(|held| held.blob.hash == hash && held.step >= self.start(held.shard));
        let is_current = is_current_checkpoint
            || self
                .changes
                .held_by(peer)
                .any(|held| held.blob.hash == hash && held.chapter >= first);
        if !is_current || !self.connectivity.is_linked(peer) {
            return;
        }

        let failures = self.trust.deliveries.failures.entry(peer);
        failures.count = failures.count.saturating_add(1);
        let since = *failures.since.get_or_insert(self.now);
        if self.now.since(since) >= FAILING_MS && failures.count >= MAX_FAILURES {
            self.trust.deliveries.ignored.pause(peer, self.now);
            self.checkpoints.forget_peer(peer);
            self.changes.forget_peer(peer);
        }
    }

    /// Whether this peer, or another, is on Wi-Fi.
    pub(crate) fn is_wireless(&self, id: NodeId) -> bool {
        if id == self.me {
            self.own.is_wireless
        } else {
            self.members.get(id).is_some_and(|it| it.is_wireless)
        }
    }

    /// Ranks peers by their links, the best first. Similar ones rank equally, so that they share the load.
    pub(crate) fn link_ranks(&self) -> impl Fn(NodeId) -> u32 {
        let best = self
            .workers()
            .filter_map(|(_, worker)| worker.link)
            .chain(self.own.link)
            .max()
            .unwrap_or(0)
            .min(GOOD_LINK);
        move |id| self.link_of(id).map_or(0, |link| (best / link).checked_ilog(3).unwrap_or(0))
    }

    /// The expected time for `id` to fetch the checkpoints from which training continues, ms.
    pub(crate) fn catch_up_ms(&self, id: NodeId) -> u64 {
        let times = self.plan.model_shards().filter_map(|shard| self.fetch_start_ms(id, shard));
        times.fold(0, u64::saturating_add)
    }

    /// The expected time for `id` to fetch the start of one shard, ms; `None` if there is none, or no link is known.
    fn fetch_start_ms(&self, id: NodeId, shard: ShardId) -> Option<u64> {
        let start = self.checkpoints.at(shard, self.start(shard))?;
        let steps_behind =
            start.checkpoint.step.saturating_sub(self.checkpoints.newest_step(shard, id));
        let whole = start.checkpoint.blob.size;
        let per_chapter = self.changes.size(shard).unwrap_or(whole);
        let bytes =
            per_chapter.saturating_mul(steps_behind.div_ceil(self.plan.chapter_steps)).min(whole);
        let source = start.holders.iter().filter_map(|holder| self.link_of(*holder)).max();
        bytes.checked_div(source.into_iter().chain(self.link_of(id)).min()?)
    }

    /// The holder to fetch `blob` from: connected, reliable and fast if possible, and not the same for all peers.
    pub(crate) fn source(
        &self,
        blob: BlobRef,
        holders: &BTreeSet<NodeId>,
    ) -> Option<(BlobRef, NodeId)> {
        let turn = usize::from(self.me.0[0] ^ blob.hash.0[0]).checked_rem(holders.len())?;
        let in_turn = holders.iter().cycle().skip(turn).take(holders.len());
        let others = in_turn.filter(|id| **id != self.me);
        let slowness = self.link_ranks();
        let best = others.min_by_key(|&&id| {
            let failures =
                self.trust.deliveries.failures.get(&id).map_or(0, |failures| failures.count);
            (!self.is_linked(id), failures, slowness(id))
        })?;
        Some((blob, *best))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Task;
    use crate::testing::{A, B, Scene, chain, change, merged};

    #[test]
    fn a_peer_that_keeps_failing_is_asked_last_and_then_ignored() {
        let mut scene = Scene::new(merged(chain(1, 40, 10), 2));
        let claim = change(0, 0, Some(0));
        scene.meet_all(&[A, B]);
        for _ in 0..MAX_FAILURES {
            scene.learn_changes(A, [claim]);
            assert!(scene.known.is_done(Task::chapter(0)));
            scene.known.note_failed_fetch(claim.blob.hash, A);
            assert_eq!(scene.known.source(claim.blob, &[A, B].into()), Some((claim.blob, B)));
            scene.wait(FAILING_MS);
        }
        scene.learn_changes(A, [claim]);
        assert!(!scene.known.is_done(Task::chapter(0)) && !scene.known.standing(A).is_trusted());
    }
}
