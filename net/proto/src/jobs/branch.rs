//! Jobs whose task is a branch of a chapter: the all-layers placement (the paper, section 4.2).
//!
//! The owner trains each shard in turn from the previous chapter's checkpoints. Activations stay local,
//! so a lost branch restarts. A refreshed shard that is already trained only recomputes its outputs,
//! which preserves the work of other federated peers.
//!
//! The checkpoints of the higher shards are fetched in advance. Local batches are not hashed.

use std::ops::Range;

use super::job::{Job, LoadPoint, Unread, Work};
use super::trainer::InTrainer;
use crate::known::Known;
use crate::known::own::{JobStatus, Phase};
use crate::outbox::{Outbox, Signal};
use crate::{BlobRef, Change, Hash, Output, ShardId, Task};

pub(super) fn chapter(task: Task) -> u64 {
    task.in_chapter().unwrap_or(0)
}

fn number(task: Task) -> u16 {
    match task {
        Task::Branch { branch, .. } => branch,
        Task::Shard(_) => 0,
    }
}

/// The lowest chapter goes first, then the lowest shard, because the next chapter waits for its merge. With one branch,
/// the cell with the longest way to the run's end goes first: no other peer could begin while its low shards wait.
pub(super) fn urgency(job: &Job, known: &Known) -> impl Ord + use<> {
    let JobStatus { task, shard, .. } = job.status;
    let is_pipelined = known.plan().merged && known.plan().branches == 1;
    let diagonal = is_pipelined.then(|| chapter(task) + u64::from(shard.0));
    (diagonal, chapter(task), shard)
}

pub(super) fn new(task: Task, known: &Known) -> Job {
    let start = known.plan().branch_steps(chapter(task), number(task)).start;
    Job::new(task, ShardId(0), start, Work::Branch(Unread::default()))
}

/// The steps of a job's branch.
fn steps(job: &Job, known: &Known) -> Range<u64> {
    let task = job.status.task;
    known.plan().branch_steps(chapter(task), number(task))
}

/// In a repeated chapter, skips the shards that are done and whose batches nobody needs. Returns
/// whether a shard is left.
pub(super) fn skip(job: &mut Job, known: &Known) -> bool {
    let start = known.plan().chapter_start(chapter(job.status.task));
    let from = job.status.shard.index();
    let next = known
        .plan()
        .shards()
        .skip(from)
        .find(|&shard| start < known.plan().end(shard) && known.start(shard) <= start);
    job.status.shard = next.unwrap_or(job.status.shard);
    next.is_some()
}

/// Whether the job awaits loading and its checkpoint is here.
pub(super) fn can_load(job: &Job, known: &Known) -> bool {
    let at = known.entry_step(job.status.shard, chapter(job.status.task));
    !job.is_loaded() && (at == 0 || known.holds(job.status.shard, at))
}

pub(super) fn load(job: &mut Job, known: &Known, trainer: &mut InTrainer, out: &mut Outbox) {
    let at = known.entry_step(job.status.shard, chapter(job.status.task));
    let start = steps(job, known).start;
    job.load(LoadPoint { at, begin: at.max(start), emitted: start }, known, trainer, out);
}

pub(super) fn lacks_table(job: &Job, known: &Known) -> bool {
    !job.has_table(steps(job, known).start, known)
}

/// The next step to train or refresh.
pub(super) fn due(job: &Job, known: &Known) -> Option<u64> {
    let JobStatus { shard, done, next, next_refresh, .. } = job.status;
    let end = steps(job, known).end;
    if !job.status.is_ready() || lacks_table(job, known) {
        return None;
    }
    if next < end {
        return Some(next);
    }
    let refreshes = known.plan().is_refreshed(shard) && done == end && next_refresh < end;
    refreshes.then_some(next_refresh)
}

/// The inputs of `step`; `None` if one was lost.
pub(super) fn reads(job: &Job, step: u64, known: &Known) -> Option<Vec<Hash>> {
    let Work::Branch(made) = &job.work else { return None };
    let sources = known.plan().inputs(job.status.shard).into_iter();
    sources.map(|source| made.get(source, step)).collect()
}

/// Records a trained step. Returns false if another peer's checkpoint wins, since the shards above must read from that one.
pub(super) fn trained(
    job: &mut Job,
    step: u64,
    batch: Option<BlobRef>,
    checkpoint: Option<(BlobRef, u64)>,
    known: &Known,
    out: &mut Outbox,
) -> bool {
    job.status.done = step + 1;
    if let Some(blob) = batch {
        put(job, step, blob, out);
    }
    if let Some(made) = checkpoint {
        if known.plan().merges(job.status.shard) {
            changed(job, made, known, out);
        } else if !job.made(step, made, known, out) {
            return false;
        }
    }

    if !known.plan().is_refreshed(job.status.shard) {
        finish_step(job, step, known, out);
    }
    true
}

fn changed(job: &Job, (blob, loss_micro): (BlobRef, u64), known: &Known, out: &mut Outbox) {
    let shard = job.status.shard;
    let task = job.status.task;
    let by = known.me();
    let chapter = chapter(task);
    let branch = Some(number(task));
    let basis = known.basis_at(known.plan().chapter_start(chapter + 1));
    let from = job.parents();
    out.signal(Signal::MadeChange(Change {
        shard,
        chapter,
        branch,
        blob,
        by,
        loss_micro,
        basis,
        from,
    }));
}

pub(super) fn refreshed(job: &mut Job, step: u64, batch: BlobRef, known: &Known, out: &mut Outbox) {
    put(job, step, batch, out);
    finish_step(job, step, known, out);
}

fn put(job: &mut Job, step: u64, batch: BlobRef, out: &mut Outbox) {
    let shard = job.status.shard;
    let Work::Branch(made) = &mut job.work else { return };
    if let Some(old) = made.insert(shard, step, batch) {
        out.release(old);
    }
}

/// Nothing of `step` is left to do in its shard.
fn finish_step(job: &mut Job, step: u64, known: &Known, out: &mut Outbox) {
    job.status.emitted = step + 1;
    discard_read(job, step, known, out);
    if step + 1 == steps(job, known).end {
        next_shard(job, known, out);
    }
}

/// Releases a layer's batches of `step` after their last reader.
fn discard_read(job: &mut Job, step: u64, known: &Known, out: &mut Outbox) {
    let shard = job.status.shard;
    let sources = known.plan().inputs(shard);
    let readers = sources.first().map(|source| known.plan().readers(*source));
    if readers.and_then(|readers| readers.last().copied()) != Some(shard) {
        return;
    }
    let Work::Branch(made) = &mut job.work else { return };
    out.release_all(sources.iter().filter_map(|source| made.remove(*source, step)));
}

fn next_shard(job: &mut Job, known: &Known, out: &mut Outbox) {
    let shard = job.status.shard;
    job.status.shard = ShardId(shard.0 + 1);
    job.status.phase = Phase::NeedsCheckpoint;
    if known.plan().layer(job.status.shard) > 0 {
        job.drop_table(out);
    }
    out.push(Output::Unload { shard });
}

/// The trainer refused a step. Only a table can be invalid, because the branch made its other inputs itself.
pub(super) fn refused(job: &Job, bad: Option<Hash>, known: &Known, out: &mut Outbox) {
    if let Some(table) = job.table
        && bad == Some(table.hash)
        && let Some(feedback) = known.plan().feedback_shard()
    {
        out.signal(Signal::Unreadable(feedback, table.step));
    }
}

/// Whether the job has yet to read a blob.
pub(super) fn needs(job: &Job, hash: Hash) -> bool {
    let Work::Branch(made) = &job.work else { return false };
    job.table.is_some_and(|table| table.hash == hash) || made.hashes().any(|own| own == hash)
}

/// Bytes of unread activation batches.
pub(super) fn bytes(job: &Job) -> u64 {
    let Work::Branch(made) = &job.work else { return 0 };
    made.bytes()
}

pub(super) fn close(mut job: Job, out: &mut Outbox) {
    if let Work::Branch(made) = &job.work {
        out.release_all(made.hashes());
    }
    job.drop_table(out);
    if job.is_loaded() {
        out.push(Output::Unload { shard: job.status.shard });
    }
}
