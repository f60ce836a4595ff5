//! The duties' outputs and signals, and the reference counts of blobs.
//!
//! Rule: a duty changes only itself. Its other effects are queued here, and applied in order before the
//! next duty runs.

use std::collections::{BTreeMap, VecDeque};

use crate::{
    Batch, Change, Checkpoint, Hash, Lease, Message, NodeId, Notice, Output, Receipt, Scope, Score,
    ScorePart, ShardId,
};

/// An internal event: a duty's finding or request. New blobs in it are already held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    /// A peer has held the run up again and again.
    Straggler(NodeId),
    /// This peer took these leases, or gave them away.
    Leases(Vec<Lease>),
    /// The trainer made a checkpoint.
    Made(Checkpoint),
    /// The trainer finished a branch in one shard.
    MadeChange(Change),
    /// The trainer made a checkpoint and its mean.
    Merged(Checkpoint, Change),
    /// Drop this peer's copy of a change.
    DropChange(Change),
    /// A change matches its hash but does not decode.
    FalseChange(Hash),
    /// The trainer made a batch for the shard's readers.
    MadeBatch(Batch),
    /// A job has ended its shard, so the shards below need not wait for it.
    Ended(ShardId),
    /// A job restarted or closed, so its readers will be fed again.
    Restarted(ShardId),
    /// Request the inputs of this step again after a pause.
    AskLater(ShardId, u64),
    /// Request a job's inputs again at once.
    AskAgain(ShardId),
    /// A checkpoint matches its hash but does not decode.
    Unreadable(ShardId, u64),
    /// Drop this peer's copy of a checkpoint.
    DropCheckpoint(ShardId, u64),
    /// The first table that any shard could need.
    FirstTable(u64),
    /// No holder delivers the batch or table of this shard and step.
    Undelivered(ShardId, u64),
    /// Tables that could not be read may be tried again.
    Retry(ShardId),
    /// A blob that was to be fetched is here already.
    Here(Hash),
    /// A blob made here is corrupt.
    Corrupt(Hash),
    /// A peer sent an undecodable batch.
    FalseBatch(NodeId),
    /// This peer should recompute this work itself.
    Recompute(Scope),
    /// This peer has done a check. The receipt is not signed yet.
    Checked(Receipt),
    /// A peer holds a checkpoint that the ledger does not cover.
    Uncovered(NodeId),
    /// This peer found the score of an epoch.
    Scored(Score),
    ScoredPart(ScorePart),
    /// This peer holds the whole model.
    Complete,
    /// No check of that model is open.
    Sealed,
}

/// An entry of the queue.
#[derive(Debug)]
pub(crate) enum Effect {
    Output(Output),
    Signal(Signal),
    /// An early heartbeat, to these peers and then to all.
    Heartbeat(Vec<NodeId>),
}

/// The queue of effects, and the held blobs.
#[derive(Debug)]
pub(crate) struct Outbox {
    me: NodeId,
    /// The reference count of each blob in the store.
    references: BTreeMap<Hash, usize>,
    effects: VecDeque<Effect>,
    /// Messages of this peer to itself: it may own neighbouring shards.
    inbox: Vec<Message>,
}

impl Outbox {
    pub(crate) fn new(me: NodeId) -> Self {
        Self { me, references: BTreeMap::new(), effects: VecDeque::new(), inbox: Vec::new() }
    }

    pub(crate) fn push(&mut self, output: Output) {
        self.effects.push_back(Effect::Output(output));
    }

    pub(crate) fn notify(&mut self, notice: Notice) {
        self.push(Output::Notify(notice));
    }

    pub(crate) fn broadcast(&mut self, message: Message) {
        self.push(Output::Broadcast(message));
    }

    /// Sends a message to one peer, which may be this one.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        if to == self.me {
            self.inbox.push(message);
        } else {
            self.push(Output::Send { to, message });
        }
    }

    pub(crate) fn signal(&mut self, signal: Signal) {
        self.effects.push_back(Effect::Signal(signal));
    }

    /// Sends an early heartbeat to these peers, and then to all.
    pub(crate) fn heartbeat(&mut self, to: Vec<NodeId>) {
        self.effects.push_back(Effect::Heartbeat(to));
    }

    /// Adds a reference to a blob.
    pub(crate) fn hold(&mut self, hash: Hash) {
        *self.references.entry(hash).or_default() += 1;
    }

    pub(crate) fn hold_all(&mut self, hashes: impl IntoIterator<Item = Hash>) {
        for hash in hashes {
            self.hold(hash);
        }
    }

    /// Removes a reference; the last one drops the blob.
    pub(crate) fn release(&mut self, hash: Hash) {
        let Some(count) = self.references.get_mut(&hash) else { return };
        *count -= 1;
        if *count == 0 {
            self.references.remove(&hash);
            self.push(Output::Drop(hash));
        }
    }

    pub(crate) fn release_all(&mut self, hashes: impl IntoIterator<Item = Hash>) {
        for hash in hashes {
            self.release(hash);
        }
    }

    pub(crate) fn holds(&self, hash: Hash) -> bool {
        self.references.contains_key(&hash)
    }

    pub(crate) fn next(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Takes this peer's messages to itself.
    pub(crate) fn take_loopback(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.inbox)
    }
}

#[cfg(test)]
impl Outbox {
    pub(crate) fn drain(&mut self) -> (Vec<Output>, Vec<Signal>) {
        let mut outputs = Vec::new();
        let mut signals = Vec::new();
        while let Some(effect) = self.next() {
            match effect {
                Effect::Output(output) => outputs.push(output),
                Effect::Signal(signal) => signals.push(signal),
                Effect::Heartbeat(_) => {}
            }
        }
        (outputs, signals)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId([1; 32]);

    #[test]
    fn a_blob_is_dropped_with_the_last_reason() {
        let mut out = Outbox::new(ME);
        let hash = Hash([7; 32]);
        for _ in 0..2 {
            out.hold(hash);
        }
        out.release(hash);
        assert!(out.holds(hash) && out.drain().0.is_empty());
        out.release(hash);
        assert!(!out.holds(hash));
        assert_eq!(out.drain().0, [Output::Drop(hash)]);
    }

    #[test]
    fn an_unheld_blob_is_not_dropped() {
        let mut out = Outbox::new(ME);
        let hash = Hash([7; 32]);
        out.release(hash);
        assert!(out.drain().0.is_empty() && !out.holds(hash));
    }
}
