//! Detects owners that stall the work which all others wait for.
//!
//! A stalled owner's leases are ignored until it produces something new. Owners in federated runs have no time limit.
//!
//! Rule: renewing a lease does not restart an owner's time.

use std::collections::BTreeMap;

use crate::known::Known;
use crate::{MAX_MEMBERS, NodeId, ShardId, Task, Time};

/// An owner may take this many times as long for its part of a chapter as this peer would for the whole.
pub(in crate::known) const PATIENCE: u64 = 8;

/// Extra time for fetching the inputs, ms.
pub(in crate::known) const GRACE_MS: u64 = 10_000;

/// Extra time for an owner that lacks the model, as a multiple of the expected download time.
const CATCH_UP_FACTOR: u64 = 3;

/// Caps the extra time for an owner that lacks the model, ms, because the owner may lie about its link.
const MAX_CATCH_UP_MS: u64 = 60_000;

/// The work that all others wait for.
#[derive(Debug)]
pub(in crate::known) struct Awaited {
    /// The first open chapter, or the next step of the slowest shard.
    at: u64,
    /// When the wait began, counted only while this peer could work.
    since: Time,
    /// When each owner's time began.
    owners: BTreeMap<NodeId, Time>,
    /// The extra time for owners that have to fetch the model.
    catch_up_ms: u64,
}

impl Awaited {
    pub(in crate::known) fn new(now: Time) -> Self {
        Self { at: 0, since: now, owners: BTreeMap::new(), catch_up_ms: 0 }
    }
}

impl Known {
    /// Tracks the awaited work, and marks overdue owners as stalled.
    pub(in crate::known) fn detect_stalls(&mut self) {
        let (at, tasks) = self.first_tasks();
        let has_begun = self.leases.iter().next().is_some();
        let is_held_up = !self.takes_work() || self.only_listens() || self.ledger.has_backlog();
        if at != self.awaited.at || !has_begun || is_held_up {
            self.awaited = Awaited { at, ..Awaited::new(self.now) };
        }

        // Taking a chapter late gains no time.
        let begins = if self.plan.is_by_chapter() { self.awaited.since } else { self.now };
        let owners = tasks.into_iter().filter_map(|task| self.leases.owner(task));
        for owner in owners.filter(|owner| *owner != self.me).collect::<Vec<_>>() {
            if self.plan.is_by_chapter() {
                let extra_ms = self.catch_up_ms(owner).saturating_mul(CATCH_UP_FACTOR);
                self.awaited.catch_up_ms =
                    extra_ms.clamp(self.awaited.catch_up_ms, MAX_CATCH_UP_MS);
            }
            if self.awaited.owners.len() < MAX_MEMBERS {
                self.awaited.owners.entry(owner).or_insert(begins);
            }
            if self.awaited.owners.get(&owner).is_some_and(|&since| self.is_too_long(since)) {
                self.trust.note_stall(owner);
            }
        }

        let end = if self.plan.is_by_chapter() { self.plan.chapters() } else { self.plan.steps };
        if at < end && self.own.complete.is_none() && self.is_overdue() {
            self.mark_finished_peers_as_stalled();
        }
    }

    /// A peer that has the model makes no batches, tables or branches any more. One that cannot accept that model would wait
    /// for them again and again, even if the awaited work is its own or nobody's.
    fn mark_finished_peers_as_stalled(&mut self) {
        for (peer, _) in self.members.iter().filter(|(_, member)| member.complete) {
            self.trust.note_stall(peer);
        }
    }

    /// If this peer has nothing to train: the owner of the work that holds the run back.
    pub(crate) fn awaited(&self) -> Option<NodeId> {
        let is_idle = self.own.jobs.in_trainer.is_empty() && self.own.complete.is_none();
        if !is_idle {
            return None;
        }
        let (_, tasks) = self.first_tasks();
        tasks.into_iter().filter_map(|task| self.leases.owner(task)).find(|owner| *owner != self.me)
    }

    /// The run's position, and the tasks that hold it there.
    fn first_tasks(&self) -> (u64, Vec<Task>) {
        if self.plan.is_by_chapter() {
            let chapter = self.open_chapters().start;
            let tasks = self.plan.tasks_of(chapter);
            let kept = tasks.filter(|task| !self.is_done(*task) && self.is_taken(*task));
            return (chapter, kept.collect());
        }
        // At equal positions the lowest shard has its inputs, and the others wait for it.
        let shards = self.plan.model_shards().map(|shard| (self.credible_position(shard), shard));
        let last = shards.min().filter(|(step, _)| *step < self.plan.steps);
        last.map_or((self.plan.steps, Vec::new()), |(step, shard)| (step, vec![Task::Shard(shard)]))
    }

    /// The steps done of a shard, capped at one chapter beyond its latest checkpoint.
    fn credible_position(&self, shard: ShardId) -> u64 {
        let kept = self.checkpoints.latest_step(shard);
        if kept == self.plan.steps {
            return self.position(shard);
        }
        self.position(shard).min(self.plan.chapter_end(kept) - 1)
    }

    /// Whether the awaited work should have been done long ago.
    pub(in crate::known) fn is_overdue(&self) -> bool {
        self.is_too_long(self.awaited.since)
    }

    /// Whether a chapter that was begun at `since` should have been done long ago.
    fn is_too_long(&self, since: Time) -> bool {
        let late = self.now.since(since).saturating_sub(GRACE_MS + self.awaited.catch_up_ms);
        // A federated peer cannot do another's part.
        if late == 0 || self.plan.is_private() {
            return false;
        }
        self.chapter_ms().is_some_and(|ms| late > ms.saturating_mul(PATIENCE))
    }

    /// The time of a chapter's steps on this peer, once its speed is known.
    pub(crate) fn chapter_ms(&self) -> Option<u64> {
        self.plan.step_cost().saturating_mul(self.plan.chapter_steps).checked_div(self.own.speed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Heartbeat;
    use crate::testing::{A, B, ME, Scene, chain, heartbeat, shard_lease};

    #[test]
    fn an_owner_that_has_the_model_is_not_awaited_for_ever() {
        let mut scene = Scene::new(chain(3, 40, 10));
        scene.meet(A, Heartbeat { complete: true, ..heartbeat() });
        scene.meet(B, heartbeat());
        scene.lease(&[shard_lease(0, 1, ME, 0), shard_lease(1, 1, A, 0), shard_lease(2, 1, B, 0)]);
        let mut stalled_after = |ms| {
            scene.known.set_now(scene.known.now().after(ms));
            scene.known.detect_stalls();
            [A, B].map(|peer| scene.known.trust.is_stalled(peer))
        };
        assert_eq!(stalled_after(0), [false, false]);
        assert_eq!(stalled_after(2 * GRACE_MS), [true, false]);
    }
}
