//! One job: a task of this peer, and the progress in it.
//!
//! Shards and branches share loading and stepping. They differ in the source of their inputs ([`Work`]).

use std::collections::{BTreeMap, BTreeSet};

use super::inputs::Inputs;
use super::trainer::InTrainer;
use crate::known::Known;
use crate::known::own::{JobStatus, Phase};
use crate::outbox::{Outbox, Signal};
use crate::seal::{parents_digest, stream_digest};
use crate::{BlobRef, Checkpoint, Hash, NodeId, Output, ShardId, Task};

#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) status: JobStatus,
    /// The current chapter's table, which is held.
    pub(super) table: Option<Table>,
    pub(super) work: Work,
    /// The digest of the checkpoints from which it has trained its shards so far.
    parents: u64,
    /// For a shard, the checkpoint with which its chapter began.
    start: Option<Hash>,
    /// For a shard, the peers whose batches it has read in this chapter.
    pub(super) senders: BTreeSet<NodeId>,
    /// Whether its last load failed, and gets a second try.
    retries_load: bool,
}

/// A checkpoint of the feedback shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct Table {
    pub(super) step: u64,
    pub(super) hash: Hash,
}

/// The steps at which a job takes up a shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct LoadPoint {
    /// The step of the checkpoint to load; 0 for the initial state.
    pub(super) at: u64,
    /// The first step to train.
    pub(super) begin: u64,
    /// The steps that have emitted their batches.
    pub(super) emitted: u64,
}

/// The source of a job's batches.
#[derive(Clone, Debug)]
pub(super) enum Work {
    /// Batches announced by the owners of the layer below.
    Shard(Inputs),
    /// The branch's own batches.
    Branch(Unread),
}

impl Job {
    pub(super) fn new(task: Task, shard: ShardId, start: u64, work: Work) -> Self {
        let status = JobStatus {
            task,
            shard,
            phase: Phase::NeedsCheckpoint,
            load: 0,
            done: start,
            next: start,
            emitted: start,
            next_refresh: start,
        };
        Self {
            status,
            table: None,
            work,
            parents: 0,
            start: None,
            senders: BTreeSet::new(),
            retries_load: false,
        }
    }

    /// The digest that its results carry.
    pub(super) fn parents(&self) -> u64 {
        match self.work {
            Work::Branch(_) => self.parents,
            Work::Shard(_) => stream_digest(self.start, self.senders.iter().copied()),
        }
    }

    /// Whether the trainer has its shard, or is about to.
    pub(super) fn is_loaded(&self) -> bool {
        self.status.phase != Phase::NeedsCheckpoint
    }

    /// Abandons the trainer's state, so that the job restarts from a checkpoint.
    pub(super) fn reload(&mut self) {
        self.status.next = self.status.done;
        self.status.next_refresh = self.status.emitted;
        self.status.phase = Phase::NeedsCheckpoint;
    }

    /// Asks the trainer to load the shard.
    pub(super) fn load(
        &mut self,
        LoadPoint { at, begin, emitted }: LoadPoint,
        known: &Known,
        trainer: &mut InTrainer,
        out: &mut Outbox,
    ) {
        let shard = self.status.shard;
        let checkpoint = known.checkpoints().start_hash(shard, at);
        self.parents = parents_digest(self.parents, checkpoint);
        self.start = checkpoint;
        self.senders.clear();
        let load = trainer.load(checkpoint, out);

        let phase = Phase::Loading((at > 0).then_some(at));
        self.status = JobStatus {
            phase,
            load,
            done: begin,
            next: begin,
            emitted,
            next_refresh: emitted,
            ..self.status
        };

        if let Work::Shard(inputs) = &mut self.work {
            inputs.discard(begin, out);
        }
        out.push(Output::Load { shard, load, step: at, begin, checkpoint });
    }

    pub(super) fn loaded(&mut self, ok: bool, known: &Known, out: &mut Outbox) {
        let Phase::Loading(step) = self.status.phase else { return };
        self.status.phase = if ok { Phase::Ready } else { Phase::NeedsCheckpoint };
        // A federated checkpoint cannot be recomputed, so one failed read must not discard all its copies.
        self.retries_load = !ok && !self.retries_load && known.plan().is_private();
        if !ok
            && !self.retries_load
            && let Some(step) = step
        {
            out.signal(Signal::Unreadable(self.status.shard, step));
        }
    }

    /// Asks the trainer to train or refresh `step`.
    pub(super) fn begin(
        &mut self,
        step: u64,
        inputs: Vec<Hash>,
        known: &Known,
        trainer: &mut InTrainer,
        out: &mut Outbox,
    ) {
        let feedback = self.use_table(step, known, out);
        let plan = known.plan();
        let JobStatus { shard, load, next, .. } = self.status;
        let reads = inputs.iter().copied().chain(feedback).collect();
        trainer.begin(load, step, reads, out);

        if step == next {
            self.status.next = step + 1;
            let emit = !plan.is_refreshed(shard) && !plan.readers(shard).is_empty();
            let checkpoint = plan.ends_branch(step + 1);
            out.push(Output::Train { shard, load, step, inputs, feedback, emit, checkpoint });
        } else {
            self.status.next_refresh = step + 1;
            out.push(Output::Refresh { shard, load, step, inputs, feedback });
        }
    }

    pub(super) fn has_table(&self, step: u64, known: &Known) -> bool {
        let Some(table) = known.plan().table_of(self.status.shard, step) else { return true };
        let in_use = self.table.is_some_and(|held| held.step == table);
        in_use || known.plan().feedback_shard().is_some_and(|feedback| known.holds(feedback, table))
    }

    /// The table for `step`. It stays held, so that a chapter is trained and refreshed with the same one.
    fn use_table(&mut self, step: u64, known: &Known, out: &mut Outbox) -> Option<Hash> {
        let table = known.plan().table_of(self.status.shard, step)?;
        if let Some(held) = self.table
            && held.step == table
        {
            return Some(held.hash);
        }
        // It is here, even if other peers cannot reach it.
        let feedback = known.plan().feedback_shard()?;
        let hash = known.checkpoints().at(feedback, table)?.checkpoint.blob.hash;
        out.hold(hash);
        self.drop_table(out);
        self.table = Some(Table { step: table, hash });
        Some(hash)
    }

    pub(super) fn drop_table(&mut self, out: &mut Outbox) {
        if let Some(table) = self.table.take() {
            out.release(table.hash);
        }
    }

    /// Reports a new checkpoint. Returns false if another peer's wins.
    pub(super) fn made(
        &mut self,
        step: u64,
        (blob, loss_micro): (BlobRef, u64),
        known: &Known,
        out: &mut Outbox,
    ) -> bool {
        let shard = self.status.shard;
        let by = known.me();
        let basis = known.basis_at(step + 1);
        let checkpoint =
            Checkpoint { shard, step: step + 1, blob, by, loss_micro, basis, from: self.parents() };
        self.start = Some(blob.hash);
        self.senders.clear();
        if known.gives_way(&checkpoint) {
            out.release(blob.hash);
            return false;
        }
        out.signal(Signal::Made(checkpoint));
        true
    }
}

/// The batches that a branch has made and not yet read.
#[derive(Clone, Debug, Default)]
pub(super) struct Unread {
    /// The batches by shard and step.
    batches: BTreeMap<(ShardId, u64), BlobRef>,
    /// The total size of the batches. It is read after every step, and a chapter can have thousands of them.
    bytes: u64,
}

impl Unread {
    pub(super) fn get(&self, shard: ShardId, step: u64) -> Option<Hash> {
        self.batches.get(&(shard, step)).map(|batch| batch.hash)
    }

    /// Adds a batch. Returns the one that it replaces.
    pub(super) fn insert(&mut self, shard: ShardId, step: u64, batch: BlobRef) -> Option<Hash> {
        let old = self.remove(shard, step);
        self.batches.insert((shard, step), batch);
        self.bytes = self.bytes.saturating_add(batch.size);
        old
    }

    pub(super) fn remove(&mut self, shard: ShardId, step: u64) -> Option<Hash> {
        let batch = self.batches.remove(&(shard, step))?;
        self.bytes = self.bytes.saturating_sub(batch.size);
        Some(batch.hash)
    }

    pub(super) fn hashes(&self) -> impl Iterator<Item = Hash> {
        self.batches.values().map(|batch| batch.hash)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_follows_every_insertion_replacement_and_removal() {
        let mut unread = Unread::default();
        for seed in 0..500u64 {
            let hash = Hash::of(&seed.to_le_bytes());
            let [shard, step, size, action, ..] = hash.0;
            let shard = ShardId(u16::from(shard % 2));
            let step = u64::from(step % 5);
            let before = unread.get(shard, step);
            let old = match action % 3 {
                0 => unread.remove(shard, step),
                _ => unread.insert(shard, step, BlobRef { hash, size: size.into() }),
            };
            assert_eq!(old, before);
            assert_eq!(
                unread.bytes(),
                unread.batches.values().map(|batch| batch.size).sum::<u64>()
            );
        }
    }
}
