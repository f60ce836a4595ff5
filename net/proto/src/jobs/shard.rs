//! Jobs whose task is a shard.
//!
//! A refreshed shard's window is at least two chapters, and it changes owner only after the recomputation: overlapping
//! would need two states of the shard. If the owner dies in between, the next one trains the chapter again.
//!
//! Rule: a refreshed shard trains a whole chapter, then recomputes its outputs, and only then begins
//! the next. The chapter's inputs are held until then.

use super::inputs::Inputs;
use super::job::{Job, LoadPoint, Work};
use super::trainer::InTrainer;
use crate::known::Known;
use crate::known::own::{JobStatus, Phase};
use crate::outbox::{Outbox, Signal};
use crate::{Batch, BlobRef, Hash, Output, ShardId, Task};

pub(super) fn new(shard: ShardId, known: &Known) -> Job {
    let inputs = Inputs::new(known.plan().inputs(shard));
    Job::new(Task::Shard(shard), shard, 0, Work::Shard(inputs))
}

pub(super) fn inputs(job: &mut Job) -> Option<&mut Inputs> {
    if let Work::Shard(inputs) = &mut job.work { Some(inputs) } else { None }
}

/// Whether a finished shard must restart because a reader lacks batches that nobody holds.
pub(super) fn must_reopen(shard: ShardId, known: &Known) -> bool {
    known.owner(shard) == Some(known.me())
        && known.start(shard) < known.plan().steps
        && known.own().starving.contains(&shard)
}

/// Loads the shard, or reloads it if it must skip ahead or roll back. Returns whether it is finished.
pub(super) fn settle(
    job: &mut Job,
    known: &Known,
    trainer: &mut InTrainer,
    out: &mut Outbox,
) -> bool {
    let plan = known.plan();
    let JobStatus { shard, done, emitted, .. } = job.status;
    let start = known.start(shard);
    let starving = known.own().starving.contains(&shard);
    let over = start == plan.steps && plan.feedback_shard() == Some(shard);
    let behind = is_far_behind(&job.status, known)
        || (start > done && (over || known.is_unfed(shard, done)));
    let ahead = starving && start < emitted && !known.feeds_from(shard, emitted);

    if job.status.is_ready() && job.status.is_idle() && (behind || ahead) {
        out.signal(Signal::Restarted(shard));
        job.status.phase = Phase::NeedsCheckpoint;
    }

    if job.is_loaded() {
        return false;
    }
    if start == plan.steps {
        // Others have finished it, and nobody needs its batches.
        return true;
    }
    // A missing checkpoint is being fetched.
    if start == 0 || known.holds(shard, start) {
        job.load(LoadPoint { at: start, begin: start, emitted: start }, known, trainer, out);
    }
    false
}

/// Whether to skip ahead to a known checkpoint. Over a shorter distance, training may be faster than fetching.
fn is_far_behind(status: &JobStatus, known: &Known) -> bool {
    known.start(status.shard) > status.done.saturating_add(known.plan().chapter_steps / 2)
}

/// The next step to refresh or train. A step queued behind a refused one waits for its own refusal.
pub(super) fn due(job: &Job, known: &Known, trainer: &InTrainer) -> Option<(u64, Vec<Hash>)> {
    let Work::Shard(inputs) = &job.work else { return None };
    if !job.status.is_ready() {
        return None;
    }
    let step =
        if can_refresh(&job.status, known) { job.status.next_refresh } else { job.status.next };
    if step == job.status.next && !can_train(job, inputs, known) {
        return None;
    }
    if trainer.has(job.status.load, step) {
        return None;
    }
    Some((step, inputs.here(step).unwrap_or_default()))
}

/// Whether the next step has its inputs, room for its outputs, and no reason to wait.
fn can_train(job: &Job, inputs: &Inputs, known: &Known) -> bool {
    let plan = known.plan();
    let JobStatus { shard, next, emitted, .. } = job.status;
    // A job can skip ahead only once its steps have left the trainer.
    if next >= plan.end(shard) || !job.has_table(next, known) || is_far_behind(&job.status, known) {
        return false;
    }

    let begins = plan.is_boundary(next);
    let refreshed = plan.is_refreshed(shard);
    if refreshed && begins && emitted < next {
        return false;
    }

    let fed = inputs.here(next).is_some();
    let room = known.has_room(shard, next) && (refreshed || known.has_room_to_keep(shard, next));
    // A shard stops between chapters for a pause, for its move, or for open checks.
    let waits = begins
        && (known.own().paused
            || known.own().moves.contains(&(shard, next))
            || (plan.layer(shard) == 0 && known.ledger().holds_back(plan.chapter_of(next))));
    fed && room && !waits
}

/// Whether a job has finished a chapter and can refresh its next step.
fn can_refresh(status: &JobStatus, known: &Known) -> bool {
    let JobStatus { shard, done, next, next_refresh, .. } = *status;
    known.plan().is_refreshed(shard)
        && next == done
        && next_refresh < done
        && known.plan().is_boundary(done)
        && known.has_room_to_keep(shard, next_refresh)
}

/// Records a trained step. Returns whether the shard is finished.
pub(super) fn trained(
    job: &mut Job,
    step: u64,
    batch: Option<BlobRef>,
    checkpoint: Option<(BlobRef, u64)>,
    known: &Known,
    out: &mut Outbox,
) -> bool {
    job.status.done = step + 1;
    let shard = job.status.shard;
    if let Work::Shard(inputs) = &job.work {
        job.senders.extend(inputs.senders(step).map(|sender| sender.unwrap_or(known.me())));
    }
    if let Some(blob) = batch {
        out.signal(Signal::MadeBatch(Batch { shard, step, blob }));
    }
    if let Some(made) = checkpoint {
        job.made(step, made, known, out);
    }

    if known.plan().is_refreshed(shard) {
        return false;
    }
    job.status.next_refresh = step + 1;
    finish_step(job, step, known, out)
}

/// Records a refreshed step. Returns whether the shard is finished.
pub(super) fn refreshed(
    job: &mut Job,
    step: u64,
    blob: BlobRef,
    known: &Known,
    out: &mut Outbox,
) -> bool {
    out.signal(Signal::MadeBatch(Batch { shard: job.status.shard, step, blob }));
    finish_step(job, step, known, out)
}

/// Releases the inputs of a finished step. Returns whether it was the last.
fn finish_step(job: &mut Job, step: u64, known: &Known, out: &mut Outbox) -> bool {
    job.status.emitted = step + 1;
    if let Some(inputs) = inputs(job) {
        inputs.discard(step + 1, out);
    }
    step + 1 == known.plan().steps
}

/// The trainer refused a step. Only the first refused step says anything about its inputs. If a refresh fails,
/// training has already used the bad input, so the shard restarts from a checkpoint.
pub(super) fn refused(
    job: &mut Job,
    step: u64,
    bad: Option<Hash>,
    known: &Known,
    out: &mut Outbox,
) {
    if step < job.status.done {
        return job.reload();
    }
    job.status.next = job.status.next.min(step);
    if let Some(bad) = bad
        && step == job.status.done
    {
        refuse_input(job, step, bad, known, out);
    }
}

/// Blames the senders of a bad input and requests it again after a pause. A local one is recomputed.
fn refuse_input(job: &mut Job, step: u64, bad: Hash, known: &Known, out: &mut Outbox) {
    let shard = job.status.shard;
    if job.table.is_some_and(|table| table.hash == bad) {
        job.drop_table(out);
        let plan = known.plan();
        if let (Some(table), Some(feedback)) = (plan.table_of(shard, step), plan.feedback_shard()) {
            out.signal(Signal::Unreadable(feedback, table));
        }
        return;
    }

    out.signal(Signal::AskLater(shard, step));
    let Some(inputs) = inputs(job) else { return };
    let refusal = inputs.refuse(step, bad, out);
    if refusal.is_own {
        out.signal(Signal::Corrupt(bad));
    }
    for sender in refusal.senders {
        out.signal(Signal::FalseBatch(sender));
    }
}

/// Restarts from a checkpoint if the lost blob was still needed for refreshing.
pub(super) fn lost(job: &mut Job, hash: Hash, known: &Known, out: &mut Outbox) {
    let JobStatus { shard, done, emitted, .. } = job.status;
    let refreshes = known.plan().is_refreshed(shard);
    let steps = inputs(job).map(|inputs| inputs.lost(hash, out)).unwrap_or_default();
    if !steps.is_empty() {
        out.signal(Signal::AskAgain(shard));
    }

    let mut again = refreshes && steps.into_iter().any(|step| step < done);
    if job.table.is_some_and(|table| table.hash == hash) {
        job.drop_table(out);
        again |= refreshes && emitted < done;
    }
    if again && job.status.is_ready() {
        job.reload();
    }
}

/// Stops working on a shard: it is finished, or somebody else's.
pub(super) fn close(mut job: Job, out: &mut Outbox) {
    if let Some(inputs) = inputs(&mut job) {
        inputs.discard(u64::MAX, out);
    }
    job.drop_table(out);
    out.signal(Signal::Restarted(job.status.shard));
    out.push(Output::Unload { shard: job.status.shard });
}
