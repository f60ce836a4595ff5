//! The checkpoints from which a chapter is recomputed.
//!
//! Each is held from the moment it is here, because no other duty needs it for long.

use std::collections::{BTreeMap, BTreeSet};

use super::parents_digest;
use crate::known::Known;
use crate::outbox::Outbox;
use crate::{BlobRef, Checkpoint, Hash, MAX_MEMBERS, NodeId, ShardId};

#[derive(Debug)]
struct Start {
    checkpoint: Checkpoint,
    is_held: bool,
    /// Present and former holders. A former one may keep it for an audit of its own.
    holders: BTreeSet<NodeId>,
}

/// The start of each shard; empty for the first chapter.
#[derive(Debug, Default)]
pub(super) struct Starts(BTreeMap<ShardId, Start>);

impl Starts {
    /// Sets the start of a shard, and holds it if it is here. Returns whether it is new.
    pub(super) fn set(
        &mut self,
        checkpoint: Checkpoint,
        holders: impl IntoIterator<Item = NodeId>,
        out: &mut Outbox,
    ) -> bool {
        let Checkpoint { shard, blob, .. } = checkpoint;
        // By hash alone: a false size must not release the bytes.
        let is_new = self.0.get(&shard).is_none_or(|start| start.checkpoint.blob.hash != blob.hash);
        if is_new
            && let Some(old) = self.0.remove(&shard)
            && old.is_held
        {
            out.release(old.checkpoint.blob.hash);
        }

        let new = Start { checkpoint, is_held: false, holders: BTreeSet::new() };
        let known = &mut self.0.entry(shard).or_insert(new).holders;
        if known.len() >= MAX_MEMBERS {
            known.clear();
        }
        known.extend(holders);
        if out.holds(blob.hash) {
            self.fetched(blob.hash, out);
        }
        is_new
    }

    fn lowest(&self, shards: usize) -> impl Iterator<Item = &Start> {
        self.0.values().filter(move |start| start.checkpoint.shard.index() < shards)
    }

    /// The held checkpoints of the lowest `shards` shards.
    pub(super) fn held(&self, shards: usize) -> Vec<Checkpoint> {
        self.lowest(shards).filter(|start| start.is_held).map(|start| start.checkpoint).collect()
    }

    /// The missing starts of the lowest `shards` shards, each with a peer to ask.
    pub(super) fn sources(&self, shards: usize, known: &Known) -> Vec<(BlobRef, NodeId)> {
        let missing = self.lowest(shards).filter(|start| !start.is_held);
        missing.filter_map(|start| known.source(start.checkpoint.blob, &start.holders)).collect()
    }

    /// A blob is here. Returns whether it was missing.
    pub(super) fn fetched(&mut self, hash: Hash, out: &mut Outbox) -> bool {
        let mut was_missing = false;
        for start in self.named(hash).filter(|start| !start.is_held) {
            out.hold(hash);
            start.is_held = true;
            was_missing = true;
        }
        was_missing
    }

    pub(super) fn not_delivered(&mut self, hash: Hash, holder: NodeId) {
        for start in self.named(hash) {
            start.holders.remove(&holder);
        }
    }

    /// The store lost a blob: it is fetched again.
    pub(super) fn lost(&mut self, hash: Hash, out: &mut Outbox) {
        for start in self.named(hash).filter(|start| start.is_held) {
            start.is_held = false;
            out.release(hash);
        }
    }

    fn named(&mut self, hash: Hash) -> impl Iterator<Item = &mut Start> {
        self.0.values_mut().filter(move |start| start.checkpoint.blob.hash == hash)
    }

    /// Bytes that are held or soon will be.
    pub(super) fn bytes(&self) -> u64 {
        self.0.values().fold(0, |sum, start| sum.saturating_add(start.checkpoint.blob.size))
    }

    /// The digest of the starts of `shard` and of the shards below it.
    pub(super) fn digest(&self, shard: ShardId) -> u64 {
        (0..=shard.0).fold(0, |before, at| {
            parents_digest(before, self.0.get(&ShardId(at)).map(|start| start.checkpoint.blob.hash))
        })
    }

    pub(super) fn release(self, out: &mut Outbox) {
        out.release_all(self.held(usize::MAX).iter().map(|start| start.blob.hash));
    }
}
