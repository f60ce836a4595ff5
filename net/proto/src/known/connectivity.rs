//! Pairs of peers that cannot work together, because of a broken link or false bytes.
//!
//! Each peer announces the peers that it avoids, so that the others can work around the pair.
//!
//! The list of a peer that avoids more than half of the others is ignored.

use std::collections::{BTreeMap, BTreeSet};

use super::Known;
use crate::{NodeId, ShardId, Time};

/// A needed peer is avoided after this long without a connection, ms. Discovery is faster.
const UNREACHABLE_MS: u64 = 5_000;

/// Peers announced as avoided, at most.
const MAX_AVOIDED: usize = 32;

/// The connected peers, and the peers that are needed but not connected.
#[derive(Debug, Default)]
pub(crate) struct Connectivity {
    links: BTreeSet<NodeId>,
    /// Since when each needed peer has been unconnected.
    unconnected: BTreeMap<NodeId, Time>,
    /// The avoided peers, as of the last update.
    avoided: Vec<NodeId>,
    version: u64,
}

impl Connectivity {
    pub(super) fn link(&mut self, peer: NodeId) {
        self.links.insert(peer);
    }

    pub(super) fn is_linked(&self, peer: NodeId) -> bool {
        self.links.contains(&peer)
    }

    pub(super) fn is_avoided(&self, peer: NodeId) -> bool {
        self.avoided.contains(&peer)
    }

    pub(super) fn unlink(&mut self, peer: NodeId) {
        self.links.remove(&peer);
    }

    /// Grows when the avoided peers change.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// Tracks the needed peers that are not connected.
    fn note(&mut self, needed: &BTreeSet<NodeId>, is_here: impl Fn(NodeId) -> bool, now: Time) {
        self.unconnected.retain(|id, _| is_here(*id) && !self.links.contains(id));
        for id in needed {
            if is_here(*id) && !self.links.contains(id) {
                self.unconnected.entry(*id).or_insert(now);
            }
        }
    }

    /// The needed peers that have been unreachable for [`UNREACHABLE_MS`].
    fn unconnected(&self, now: Time) -> impl Iterator<Item = NodeId> + '_ {
        let unconnected =
            self.unconnected.iter().filter(move |(_, since)| now.since(**since) >= UNREACHABLE_MS);
        unconnected.map(|(&id, _)| id)
    }
}

impl Known {
    /// Updates the avoided peers from the needs of the local jobs.
    pub(super) fn update_avoided(&mut self) {
        let shards = self.own.jobs.jobs.keys().filter_map(|task| task.shard());
        let near = shards.flat_map(|shard| {
            [self.plan.inputs(shard), self.plan.readers(shard), self.table_mates(shard)].concat()
        });
        let mut needed: BTreeSet<NodeId> = near.filter_map(|shard| self.owner(shard)).collect();
        needed.extend(self.branch_sources());
        needed.remove(&self.me);

        let members = &self.members;
        self.connectivity.note(&needed, |id| members.contains(id), self.now);
        let avoided = self.avoids();

        if self.connectivity.avoided != avoided {
            for id in &avoided {
                self.checkpoints.forget_peer(*id);
                self.changes.forget_peer(*id);
            }
            self.connectivity.avoided = avoided;
            self.connectivity.version += 1;
        }
    }

    /// The holders of the checkpoints that branches wait for, where none of them can be reached.
    fn branch_sources(&self) -> BTreeSet<NodeId> {
        let needs = self.branch_needs().into_iter();
        let found = needs.filter_map(|(shard, start)| self.checkpoints.at(shard, start));
        let cut = found
            .filter(|entry| !entry.holders.iter().any(|&id| id == self.me || self.is_linked(id)));
        cut.flat_map(|entry| entry.holders.iter().copied()).collect()
    }

    /// The shards that exchange tables with `shard`.
    fn table_mates(&self, shard: ShardId) -> Vec<ShardId> {
        match self.plan.feedback_shard() {
            Some(feedback) if feedback == shard => self.plan.shards_of(0).collect(),
            Some(feedback) if self.plan.layer(shard) == 0 => vec![feedback],
            _ => Vec::new(),
        }
    }

    pub(crate) fn avoids(&self) -> Vec<NodeId> {
        let unconnected = self.connectivity.unconnected(self.now);
        unconnected.chain(self.trust.excluded()).take(MAX_AVOIDED).collect()
    }

    /// Whether a worker says that it avoids anybody.
    pub(crate) fn anyone_avoids(&self) -> bool {
        self.workers().any(|(_, member)| !member.avoids.is_empty())
    }

    /// Whether some worker reports all `holders` as unreachable.
    pub(crate) fn is_cut_off(&self, holders: &BTreeSet<NodeId>) -> bool {
        let mut lonely = self.workers().filter(|(_, member)| !member.avoids.is_empty());
        lonely.any(|(id, _)| self.is_cut_from(id, holders))
    }

    /// Whether `peer` reports all `holders` as unreachable.
    pub(crate) fn is_cut_from(&self, peer: NodeId, holders: &BTreeSet<NodeId>) -> bool {
        let Some(member) = self.members.get(peer) else { return false };
        !holders.contains(&peer) && holders.iter().all(|holder| member.avoids.contains(holder))
    }

    /// The peers that a reader of `shard` cannot reach. Their batches do not count.
    pub(crate) fn avoided_by_readers(&self, shard: ShardId) -> BTreeSet<NodeId> {
        // A hot path: peers are rarely avoided, so that is tested first.
        let mut avoided = BTreeSet::new();
        for (id, member) in self.members.iter() {
            if !member.avoids.is_empty() && self.owns_reader(id, shard) {
                avoided.extend(&member.avoids);
            }
        }
        if !self.connectivity.avoided.is_empty() && self.owns_reader(self.me, shard) {
            avoided.extend(&self.connectivity.avoided);
        }
        avoided
    }

    /// Whether `id` owns a shard that reads the batches or tables of `shard`.
    fn owns_reader(&self, id: NodeId, shard: ShardId) -> bool {
        let is_feedback = self.plan.feedback_shard() == Some(shard);
        let layer = if is_feedback { 0 } else { self.plan.layer(shard) + 1 };
        self.plan.shards_of(layer).any(|reader| self.owner(reader) == Some(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;
    use crate::{Heartbeat, Role, RunPlan};

    const S0: ShardId = ShardId(0);

    /// ME reads the shard of A, which it knows only through gossip.
    fn cut() -> Scene {
        let mut scene = Scene::new(chain(2, 40, 10));
        scene.hear(A, heartbeat());
        scene.lease(&[shard_lease(0, 1, A, 0), shard_lease(1, 1, ME, 0)]);
        scene.work([job(1, 0)]);
        scene.update();
        scene
    }

    /// Time passes in which all peers are heard of.
    fn pass(scene: &mut Scene, ms: u64, peers: &[NodeId]) {
        scene.wait(ms);
        for &peer in peers {
            scene.hear(peer, heartbeat());
        }
        scene.update();
    }

    fn avoiding(avoids: &[NodeId]) -> Heartbeat {
        Heartbeat { avoids: avoids.to_vec(), ..heartbeat() }
    }

    #[test]
    fn a_needed_peer_that_stays_unreachable_is_avoided_with_its_blobs() {
        let mut scene = cut();
        scene.learn(A, [checkpoint(0, 10), checkpoint(0, 20)]);
        scene.learn(B, [checkpoint(0, 10)]);
        pass(&mut scene, UNREACHABLE_MS - 1, &[]);
        assert!(scene.known.avoids().is_empty());
        let version = scene.known.version();
        scene.wait(1);
        scene.update();
        assert!(scene.known.avoids() == [A] && !scene.known.standing(A).is_reachable());
        assert_ne!(scene.known.version(), version, "it can be given no work");
        let latest = scene.known.checkpoints().latest(S0).map(|entry| entry.checkpoint.step);
        assert_eq!(latest, Some(10));
        scene.learn(A, [checkpoint(0, 20)]);
        assert!(scene.known.checkpoints().at(S0, 20).is_none(), "it is out of reach");
    }

    #[test]
    fn a_peer_that_is_connected_again_or_gone_is_not_avoided() {
        let mut scene = cut();
        pass(&mut scene, UNREACHABLE_MS, &[A]);
        scene.known.connected(A);
        scene.update();
        assert!(scene.known.avoids().is_empty());
        scene.known.disconnected(A);
        pass(&mut scene, UNREACHABLE_MS, &[A]);
        assert!(scene.known.avoids().is_empty(), "the time counts from the new cut");
        pass(&mut scene, UNREACHABLE_MS, &[A]);
        assert_eq!(scene.known.avoids(), [A]);
        scene.known.depart(A);
        scene.update();
        assert!(scene.known.avoids().is_empty());
    }

    #[test]
    fn an_unneeded_peer_may_be_unreachable() {
        let mut scene = cut();
        scene.known.connected(A);
        scene.hear(B, heartbeat());
        pass(&mut scene, 2 * UNREACHABLE_MS, &[A, B]);
        assert!(scene.known.avoids().is_empty());
    }

    #[test]
    fn the_lowest_shards_and_the_feedback_shard_need_each_other() {
        for (mine, other) in [(0, 2), (2, 0)] {
            let mut scene = Scene::new(with_feedback(chain(3, 40, 10)));
            scene.hear(A, heartbeat());
            scene.lease(&[shard_lease(mine, 1, ME, 0), shard_lease(other, 1, A, 0)]);
            scene.work([job(mine, 0)]);
            scene.update();
            pass(&mut scene, UNREACHABLE_MS, &[A]);
            assert_eq!(scene.known.avoids(), [A], "shard {mine} and {other}");
        }
    }

    #[test]
    fn a_branch_needs_one_of_those_that_hold_its_checkpoint() {
        let plan = by_chapter(chain(2, 40, 10));
        for reached in [false, true] {
            let mut scene = Scene::new(plan.clone());
            for peer in [A, B] {
                scene.hear(peer, heartbeat());
            }
            for peer in [A, B] {
                scene.learn(peer, [checkpoint(0, 10)]);
            }
            scene.lease(&[chapter_lease(&plan, 1, 1, ME)]);
            scene.work([branch_job(1, 0, 10)]);
            if reached {
                scene.known.connected(B);
            }
            scene.update();
            scene.wait(UNREACHABLE_MS);
            scene.update();
            assert_eq!(scene.known.avoids(), if reached { vec![] } else { vec![A, B] });
        }
    }

    #[test]
    fn repeated_liars_are_avoided_up_to_a_limit() {
        let mut scene = Scene::new(chain(2, 40, 10));
        for byte in 100..200 {
            let lies = |_| scene.known.lied(NodeId([byte; 32]), "junk", &mut scene.out);
            assert_eq!((0..3).map(lies).collect::<Vec<bool>>(), [false, false, true]);
        }
        assert_eq!(scene.known.avoids().len(), MAX_AVOIDED);
    }

    #[test]
    fn a_worker_that_reaches_no_holder_is_cut_off() {
        let mut scene = Scene::new(chain(2, 40, 10));
        scene.meet_all(&[A, C]);
        assert!(!scene.known.anyone_avoids());
        scene.meet(B, avoiding(&[A]));
        assert!(scene.known.anyone_avoids());
        let cases = [(&[A][..], true), (&[A, C], false), (&[A, B], false), (&[C], false)];
        for (holders, cut) in cases {
            let holders = BTreeSet::from_iter(holders.iter().copied());
            assert_eq!(scene.known.is_cut_off(&holders), cut, "{holders:?}");
            assert_eq!(scene.known.is_cut_from(B, &holders), cut, "{holders:?}");
        }
        scene.meet(B, Heartbeat { role: Role::Observer, ..avoiding(&[A]) });
        assert!(!scene.known.anyone_avoids() && !scene.known.is_cut_off(&BTreeSet::from([A])));
    }

    #[test]
    fn batches_that_readers_cannot_reach_do_not_count() {
        let mut scene = Scene::new(chain(2, 40, 10));
        scene.lease(&[shard_lease(1, 1, B, 0)]);
        scene.meet(A, Heartbeat { batches: vec![run_of(0, 0, 8)], ..heartbeat() });
        scene.meet(C, avoiding(&[A]));
        assert_eq!(scene.known.covered(S0, 0), 8, "C does not read it");
        scene.meet(B, avoiding(&[A]));
        assert_eq!(scene.known.covered(S0, 0), 0);
        let mut own = cut();
        own.hear(A, Heartbeat { batches: vec![run_of(0, 0, 8)], ..heartbeat() });
        assert_eq!(own.known.covered(S0, 0), 8);
        own.wait(UNREACHABLE_MS);
        own.update();
        assert_eq!(own.known.covered(S0, 0), 0, "this peer reads it, and avoids A");
    }

    #[test]
    fn a_table_counts_where_its_readers_reach_a_holder() {
        let plan = RunPlan { feedback: true, ..RunPlan::example(&[2, 1, 1], 40, 10) };
        let mut scene = Scene::new(plan);
        scene.lease(&[shard_lease(1, 1, B, 0), shard_lease(2, 1, C, 0)]);
        scene.meet_all(&[A, B]);
        scene.learn(A, [checkpoint(3, 10)]);
        scene.meet(A, Heartbeat { held: vec![checkpoint(3, 10)], ..heartbeat() });
        scene.meet(C, avoiding(&[A]));
        assert!(scene.known.table(10).is_some(), "only the lowest shards read it");
        scene.meet(B, avoiding(&[A]));
        assert!(scene.known.table(10).is_none());
    }
}
