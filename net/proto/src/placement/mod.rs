//! Gives each task an owner, by claims and hand-overs.
//!
//! Rule: a task is claimed only if its owner is gone, unreachable or not trusted. Otherwise only the
//! owner gives it away. A slow owner keeps its lease, and gets a backup.

pub(crate) mod assignment;
mod backups;
pub(crate) mod branch_claims;
mod branch_pace;
pub(crate) mod candidates;
mod finish_time;
mod lease_handover;
pub(crate) mod pace;
pub(crate) mod pieces;
pub(crate) mod shard_claims;
pub(crate) mod team;

use std::collections::BTreeSet;

use crate::known::Known;
use crate::outbox::Outbox;
use crate::{MAX_TRAIN_IN_FLIGHT, NodeId, ShardId, Task};
use assignment::Assignment;
use backups::Backups;
use branch_claims::BranchClaims;
use lease_handover::HandOver;
use shard_claims::ShardClaims;

#[derive(Debug, Default)]
pub(crate) struct Placer {
    assignment: Assignment,
    claiming: ShardClaims,
    hand_over: HandOver,
    chapters: BranchClaims,
    backups: Backups,
    moves: BTreeSet<(ShardId, u64)>,
}

impl Placer {
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        if known.plan().is_by_chapter() {
            self.backups.settle(known, out);
            return self.chapters.settle(known, out);
        }

        let margin =
            if self.hand_over.is_balancing(known) { 0 } else { known.config().margin_percent };
        let assigned = &mut self.assignment;
        let claims = self.claiming.settle(known, || assigned.current(known, margin), out);
        let gives =
            !claims && self.hand_over.settle(known, self.assignment.current(known, margin), out);
        // A hand-over changes the assignment, so no job waits for the old one.
        self.moves = if gives { BTreeSet::new() } else { self.moves_soon(known, margin) };
    }

    /// Own shards and the next steps at which they would be given away.
    fn moves_soon(&mut self, known: &Known, margin: u64) -> BTreeSet<(ShardId, u64)> {
        let plan = known.plan();
        let assigned = self.assignment.current(known, margin);
        let mut moves = BTreeSet::new();
        for job in known.own().jobs() {
            let Some(target) = assigned.owner(job.shard) else { continue };
            let soon = job.next..=job.next.saturating_add(MAX_TRAIN_IN_FLIGHT as u64);
            let ends = soon.filter(|step| plan.is_boundary(*step));
            let gives = ends.filter(|step| {
                self.hand_over.should_give(known, assigned, (job.shard, target), *step)
            });
            moves.extend(gives.map(|step| (job.shard, step)));
        }
        moves
    }

    pub(crate) fn backup(&self) -> Option<Task> {
        self.backups.own()
    }

    pub(crate) fn timed_out(&mut self, peer: NodeId, known: &Known) {
        self.hand_over.timed_out(peer, known);
    }

    /// Own shards, and the steps at which each will be given away instead of trained.
    pub(crate) fn view(&self) -> BTreeSet<(ShardId, u64)> {
        self.moves.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outbox::Signal;
    use crate::testing::*;
    use crate::{Lease, Task};

    fn settle(placement: &mut Placer, scene: &mut Scene) -> Vec<Lease> {
        scene.update();
        placement.settle(&scene.known, &mut scene.out);
        let leases = scene.signals().into_iter().filter_map(|signal| {
            if let Signal::Leases(leases) = signal { Some(leases) } else { None }
        });
        leases.flatten().collect()
    }

    /// ME has three of four shards; A could take two.
    fn scene() -> Scene {
        let mut scene = Scene::new(chain(4, 80, 4));
        scene.lease(&[0, 1, 2].map(|shard| shard_lease(shard, 1, ME, 0)));
        scene.work([job(0, 3), job(1, 4), job(2, 4)]);
        scene.hold([checkpoint(0, 4), checkpoint(1, 4), checkpoint(2, 4)]);
        scene.meet(A, heartbeat());
        scene.wait(scene.known.config().listen_ms);
        scene
    }

    #[test]
    fn claims_come_before_handovers() {
        let mut scene = scene();
        let mut placement = Placer::default();
        scene.known.depart(A);
        assert_eq!(settle(&mut placement, &mut scene), [shard_lease(3, 1, ME, 0)]);
        let mut other = self::scene();
        assert!(settle(&mut placement, &mut other).is_empty(), "the assignment names A");
        other.lease(&[shard_lease(3, 1, A, 0)]);
        assert_eq!(settle(&mut placement, &mut other), [shard_lease(2, 2, A, 4)]);
    }

    #[test]
    fn a_shard_that_shall_move_is_known_before_it_comes_to_the_chapters_end() {
        let mut scene = scene();
        let mut placement = Placer::default();
        scene.lease(&[shard_lease(3, 1, A, 0)]);
        scene.work([job(0, 1), job(1, 1), job(2, 1)]);
        assert!(settle(&mut placement, &mut scene).is_empty());
        assert!(placement.view().is_empty(), "the end is too far ahead");
        scene.work([job(0, 2), job(1, 2), job(2, 2)]);
        settle(&mut placement, &mut scene);
        assert_eq!(placement.view(), BTreeSet::from([(ShardId(2), 4)]));
        scene.work([job(0, 4), job(1, 4), job(2, 4)]);
        assert_eq!(settle(&mut placement, &mut scene).len(), 1);
        assert!(placement.view().is_empty(), "after a hand-over nothing waits for one");
    }

    #[test]
    fn owners_that_fall_silent_make_newcomers_wait() {
        let mut scene = scene();
        let mut placement = Placer::default();
        scene.lease(&[shard_lease(3, 1, A, 0)]);
        for _ in 0..3 {
            placement.timed_out(A, &scene.known);
        }
        assert!(settle(&mut placement, &mut scene).is_empty());
    }

    #[test]
    fn where_peers_own_chapters_chapters_are_taken_and_no_shards() {
        let mut scene = Scene::new(by_chapter(chain(4, 80, 4)));
        let taken = settle(&mut Placer::default(), &mut scene);
        assert_eq!(taken.iter().map(|lease| lease.task).collect::<Vec<_>>(), [Task::chapter(0)]);
    }
}
