//! The record of a federated run: batches, which must stay on their machine, and rival checkpoints.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Hash, Input, ShardId};

#[derive(Debug, Default)]
pub(crate) struct Made {
    batches: BTreeSet<Hash>,
    checkpoints: BTreeMap<(ShardId, u64), Hash>,
    /// Checkpoints that differ from the first one of their cell.
    pub(crate) rivals: u64,
}

impl Made {
    pub(crate) fn note(&mut self, answer: &Input) {
        if let Input::Refreshed { batch, .. } = answer {
            self.batches.insert(batch.hash);
        } else if let &Input::Trained { shard, step, batch, checkpoint, .. } = answer {
            self.batches.extend(batch.map(|blob| blob.hash));
            let Some((blob, _)) = checkpoint else { return };
            let first = *self.checkpoints.entry((shard, step)).or_insert(blob.hash);
            self.rivals += u64::from(first != blob.hash);
        }
    }

    pub(crate) fn is_batch(&self, hash: &Hash) -> bool {
        self.batches.contains(hash)
    }
}
