//! The batches that a branch has made and not yet read.

use std::collections::BTreeMap;

use crate::{BlobRef, Hash, ShardId};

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
