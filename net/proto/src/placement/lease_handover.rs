//! Gives leases on shards away: for balance, or because this peer leaves, pauses or is sidelined.
//!
//! A leaving or pausing peer gives its shards away at the ends of their chapters, and a shard that nobody can take
//! waits there.
//!
//! Rule: a lease moves in a heartbeat, so that the new owner also learns which blobs this peer holds.

use std::collections::{BTreeSet, VecDeque};

use super::assignment::{Assigned, time};
use super::shard_claims::vacant;
use crate::known::Known;
use crate::known::own::{JobStatus, Phase};
use crate::outbox::{Outbox, Signal};
use crate::recent::Recent;
use crate::{Lease, NodeId, ShardId, Task, Time};

/// Lost owners to remember. Each beyond two doubles a newcomer's wait.
const MAX_LOSSES: usize = 6;

/// The settling time is doubled at most this often.
const MAX_DOUBLINGS: u32 = 5;

/// Older losses are forgotten, ms.
const LOSS_MEMORY_MS: u64 = 120_000;

/// Retries after which a sidelined peer gives up a blocked shard.
const STUCK_RETRIES: u64 = 3;

/// A shard, and the peer that may get it.
pub(crate) type Move = (ShardId, NodeId);

/// The last move for balance.
#[derive(Clone, Copy, Debug)]
struct LastMove {
    at: Time,
    step: u64,
}

/// The moves for balance to one peer.
#[derive(Debug, Default)]
struct Given {
    last_at: Time,
    times: u32,
}

#[derive(Debug, Default)]
pub(crate) struct HandOver {
    last: Option<LastMove>,
    given: Recent<NodeId, Given>,
    /// When the last owners fell silent.
    losses: VecDeque<Time>,
}

impl HandOver {
    /// Gives away the shards that are assigned elsewhere and between chapters. Returns whether it did.
    pub(crate) fn settle(&mut self, known: &Known, assigned: &Assigned, out: &mut Outbox) -> bool {
        let mut given = Vec::new();
        for job in known.own().shard_jobs().filter(|job| may_give(known, assigned, job)) {
            let Some(owner) = assigned.owner(job.shard) else { continue };
            let between = job.is_ready() && is_between(known, job);
            let from = if between { job.done } else { known.start(job.shard) };
            if self.should_give(known, assigned, (job.shard, owner), from) {
                let term = known.leases().next_term(job.task);
                given.push(Lease { task: job.task, term, owner, from });
            }
        }
        if given.is_empty() {
            return false;
        }

        if known.takes_work() && !assigned.is_sidelined() {
            given.truncate(known.own().shard_jobs().count().max(2) - 1);
        }
        let owners: BTreeSet<NodeId> = given.iter().map(|lease| lease.owner).collect();
        if known.takes_work() {
            self.last = given.last().map(|lease| LastMove { at: known.now(), step: lease.from });
            for owner in &owners {
                self.note_given(*owner, known.now());
            }
        }

        out.signal(Signal::Leases(given));
        // Without the list of held batches, the new owner would roll back to recompute them.
        out.heartbeat(owners.into_iter().collect());
        true
    }

    /// Whether more shards have yet to reach the step of the last move. They follow without a margin:
    /// each move shrinks the remaining gain, which would strand them.
    pub(crate) fn is_balancing(&self, known: &Known) -> bool {
        let Some(last) = self.last else { return false };
        known.own().jobs().any(|job| job.done <= last.step)
    }

    /// Whether to give away a shard at `step` now:
    ///
    /// - always when leaving, paused or sidelined;
    /// - never while a shard is vacant, because the assignment is about to change;
    /// - to a peer without shards at once, to others once per `settle_ms`, with all shards of that step;
    /// - the last shard only to a faster peer, so that it does not bounce.
    pub(crate) fn should_give(
        &self,
        known: &Known,
        assigned: &Assigned,
        (shard, target): Move,
        step: u64,
    ) -> bool {
        let me = known.me();
        let now = known.now();
        if target == me || !known.takes_work() || assigned.is_sidelined() {
            return target != me;
        }

        if !vacant(known).is_empty() {
            return false;
        }
        let Some(member) = known.members().get(target) else { return false };
        if now.since(member.since) < self.probation_ms(known) {
            return false;
        }

        let is_faster = member.speed > known.own().speed;
        let has_no_shards = known.leases().of(target).next().is_none();
        let has_no_shards = has_no_shards && !self.given_lately(target, known);
        // A shard that arrived at this step stays, or peers that disagree would bounce it.
        let came = known.leases().get(Task::Shard(shard)).map_or(0, |lease| lease.from);
        let settle_ms = known.config().settle_ms;
        let settled = self.last.is_none_or(|last| {
            (last.step == step && came < step) || now.since(last.at) >= settle_ms
        });
        (known.own().jobs().count() > 1 || is_faster)
            && (has_no_shards || settled)
            && !overloads(known, (shard, target), member.speed)
    }

    /// Whether `target` recently got a shard. If it has none now, it could not use it.
    fn given_lately(&self, target: NodeId, known: &Known) -> bool {
        let Some(given) = self.given.get(&target) else { return false };
        known.now().since(given.last_at)
            < known.config().settle_ms << given.times.min(MAX_DOUBLINGS)
    }

    fn note_given(&mut self, target: NodeId, now: Time) {
        let given = self.given.entry(target);
        given.last_at = now;
        given.times += 1;
    }

    /// A peer timed out; only owners count.
    pub(crate) fn timed_out(&mut self, peer: NodeId, known: &Known) {
        if known.leases().of(peer).next().is_some() {
            if self.losses.len() >= MAX_LOSSES {
                self.losses.pop_front();
            }
            self.losses.push_back(known.now());
        }
    }

    /// How long a newcomer waits for shards, ms. It must first learn the readers' progress. The wait
    /// grows while owners keep timing out, which limits the cost of a flapping node.
    fn probation_ms(&self, known: &Known) -> u64 {
        let recent = self.losses.iter().filter(|at| known.now().since(**at) < LOSS_MEMORY_MS);
        let listen_ms = known.config().listen_ms;
        let settle_ms = known.config().settle_ms;
        match recent.count().checked_sub(2) {
            None => listen_ms,
            Some(doublings) => listen_ms.max(settle_ms << doublings),
        }
    }
}

/// Whether a job can stop here for a new owner.
fn may_give(known: &Known, assigned: &Assigned, job: &JobStatus) -> bool {
    let stuck = assigned.is_sidelined() && is_stuck(known, job);
    match job.phase {
        Phase::NeedsCheckpoint => true,
        Phase::Loading(_) => false,
        Phase::Ready => job.is_idle() && (stuck || is_between(known, job)),
    }
}

/// Whether a job is at a chapter's end, with its checkpoint held and all batches emitted.
fn is_between(known: &Known, job: &JobStatus) -> bool {
    job.emitted == job.done
        && known.plan().is_boundary(job.done)
        && (job.done == 0 || known.holds(job.shard, job.done))
}

/// Whether a shard has lacked inputs or readers long enough to abandon its current chapter.
fn is_stuck(known: &Known, job: &JobStatus) -> bool {
    let patience = STUCK_RETRIES * known.config().retry_ms;
    let lacking = known.own().lacking.get(&job.shard);
    lacking.is_some_and(|since| known.now().since(*since) >= patience)
}

/// Whether the shard would make `target` the busiest peer, because it has yet to pass its own shards on.
fn overloads(known: &Known, (shard, target): Move, speed: u64) -> bool {
    let open = known.open_chapters();
    let times = known.speeds().map(|(id, speed)| time(known.work_of(id, &open), speed));
    let with_shard = known.work_of(target, &open).saturating_add(known.plan().cost(shard));
    speed > 0 && times.max().is_some_and(|busiest| time(with_shard, speed) > busiest)
}

#[cfg(test)]
#[path = "tests/lease_handover.rs"]
mod tests;
