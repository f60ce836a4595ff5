//! Decides when this peer forgets a checkpoint, a table or a change.
//!
//! Rule: a checkpoint is kept while any shard could have to resume from it, whichever peer is lost.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use crate::known::Known;
use crate::outbox::{Outbox, Signal};
use crate::{Checkpoint, Role, ShardId};

/// Unscored epochs whose checkpoints are kept. Several short ones can be in the pipeline at once.
const MAX_UNSCORED: usize = 8;

/// Old checkpoints of a shard that wait for replicas, which a weak link may never deliver.
const MAX_BACKLOG: usize = 8;

pub(crate) fn settle(known: &Known, out: &mut Outbox) {
    let copies = known.wanted_holders();
    let floors = floors(known, &needed_steps(known, copies), copies);
    if let Some(feedback) = known.plan().feedback_shard() {
        out.signal(Signal::FirstTable(floors[feedback.index()]));
    }
    for change in
        known.changes().held_by(known.me()).filter(|change| known.is_obsolete(change, copies))
    {
        out.signal(Signal::DropChange(change));
    }
    for (shard, step) in stale_checkpoints(known, &floors) {
        out.signal(Signal::DropCheckpoint(shard, step));
    }
}

/// For each shard, the step before which no inputs are needed: it has passed that step, has a
/// replicated checkpoint there, and need not roll back for a reader.
pub(crate) fn needed_steps(known: &Known, copies: usize) -> Vec<u64> {
    known
        .plan()
        .shards()
        .map(|shard| {
            if known.plan().feedback_shard() == Some(shard) {
                return needed_tables(known, shard, copies);
            }
            let stable = known.checkpoints().stable(shard, copies);
            stable.min(known.need(shard)).min(known.start(shard))
        })
        .collect()
}

/// The step before which the feedback shard needs no inputs. Its needed tables must all be replicated.
fn needed_tables(known: &Known, feedback: ShardId, copies: usize) -> u64 {
    let plan = known.plan();
    let unstable = known
        .tables_needed()
        .find(|&step| known.table(step).is_none_or(|table| table.holders.len() < copies));
    let Some(step) = unstable else { return plan.steps };
    plan.chapter_start(plan.chapter_ending(step))
        .min(known.start(feedback))
        .min(known.need(feedback))
}

/// For each shard, the oldest checkpoint to keep: the fully replicated one from which it would resume.
/// For the feedback shard, at most the first table that would then be read.
fn floors(known: &Known, needed: &[u64], copies: usize) -> Vec<u64> {
    let plan = known.plan();
    let mut floor = vec![0; plan.shard_count()];
    for shard in plan.shards().rev() {
        let above = plan.readers(shard).into_iter().map(|reader| floor[reader.index()]).min();
        let limit = above.unwrap_or(u64::MAX).min(needed[shard.index()]);
        let is_over = plan.feedback_shard() == Some(shard) && limit == plan.steps;
        floor[shard.index()] =
            if is_over { limit } else { known.checkpoints().stable_until(shard, copies, limit) };
    }

    if let Some(feedback) = plan.feedback_shard() {
        let lowest = plan.shards_of(0).map(|shard| floor[shard.index()]);
        let first = lowest.min().and_then(|step| plan.tables_from(step).next());
        let own = floor[feedback.index()];
        floor[feedback.index()] = first.map_or(own, |first| first.min(own));
    }
    floor
}

/// Whether a checkpoint is long over and has never got its replicas. They would take a newer one.
pub(super) fn is_backlog(known: &Known, shard: ShardId, step: u64) -> bool {
    let is_over = |step: u64| step.saturating_add(known.history_steps()) < known.start(ShardId(0));
    let held = known.checkpoints().of(shard).filter(|entry| entry.holders.contains(&known.me()));
    let newer = held.filter(|entry| entry.checkpoint.step > step && is_over(entry.checkpoint.step));
    known.plan().is_by_chapter() && is_over(step) && newer.count() >= MAX_BACKLOG
}

/// The steps whose checkpoints are kept here for a score.
fn steps_to_score(known: &Known) -> Vec<u64> {
    let plan = known.plan();
    let steps: BTreeSet<u64> =
        known.checkpoints().held_by(known.me()).map(|held| held.step).collect();
    let unscored = steps
        .into_iter()
        .filter(|&step| plan.epochs_ending(step).any(|epoch| known.awaits_score(epoch)));
    let scorable = unscored.filter(|&step| {
        plan.model_shards().all(|shard| {
            // News of a checkpoint may arrive after news of later steps.
            let done = known.need(shard);
            let may_come = done < plan.steps && done <= step.saturating_add(known.config().window);
            may_come || known.checkpoints().at(shard, step).is_some()
        })
    });
    scorable.take(MAX_UNSCORED).collect()
}

/// This peer's checkpoints below the floors or in the backlog, except the ones that a score or a check needs.
fn stale_checkpoints(known: &Known, floor: &[u64]) -> Vec<(ShardId, u64)> {
    let plan = known.plan();
    let me = known.me();
    let history = known.history_steps();
    // A worker rebuilds later checkpoints from its newest.
    let keeps_newest = plan.merged && known.role() == Role::Worker;
    let pinned = LazyCell::new(|| steps_to_score(known));
    let copied = LazyCell::new(|| known.steps_for_copiers());
    let read_tables = LazyCell::new(|| {
        let lowest = known.checkpoints().held_by(me).filter(|held| held.shard == ShardId(0));
        BTreeSet::from_iter(
            lowest.flat_map(|held| known.whole_step(held.step)).map(|(_, step)| step),
        )
    });

    let mut stale = Vec::new();
    for Checkpoint { shard, step, .. } in known.checkpoints().held_by(me) {
        let is_table = plan.feedback_shard() == Some(shard);
        let is_unneeded = if step <= floor[shard.index()] {
            step.saturating_add(history) < floor[shard.index()]
        } else if is_table {
            is_backlog(known, ShardId(0), step) && !read_tables.contains(&step)
        } else {
            is_backlog(known, shard, step) && !copied.contains(&step)
        };
        if !is_unneeded || (keeps_newest && known.checkpoints().newest_step(shard, me) == step) {
            continue;
        }
        if (is_table || !pinned.contains(&step)) && !begins_check(known, shard, step) {
            stale.push((shard, step));
        }
    }
    stale
}

/// Whether an open check begins with this checkpoint, or would if its own start were lost elsewhere.
fn begins_check(known: &Known, shard: ShardId, step: u64) -> bool {
    let mut later = known.own().check_starts.range((shard, step)..=(shard, u64::MAX));
    let Some(&(_, start)) = later.next() else { return false };
    let held = known.checkpoints().of(shard).filter(|entry| entry.holders.contains(&known.me()));
    !held.map(|entry| entry.checkpoint.step).any(|newer| step < newer && newer <= start)
}

#[cfg(test)]
#[path = "tests/checkpoint_eviction.rs"]
mod tests;
