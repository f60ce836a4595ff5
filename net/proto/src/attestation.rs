//! A witness's word for a result, and its place in a heartbeat.

use crate::{BlobRef, Change, Hash, NodeId, ShardId};

/// A heartbeat cannot get another field, so it lists attestations as changes whose shard has this bit.
const ATTESTATION_BIT: u16 = 1 << 14;

/// A witness has recomputed this result of `peer`, and got the same bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Attestation {
    pub(crate) peer: NodeId,
    pub(crate) chapter: u64,
    pub(crate) shard: ShardId,
    /// The branch; `None` for the checkpoint at the chapter's end.
    pub(crate) branch: Option<u16>,
    pub(crate) hash: Hash,
}

impl Attestation {
    /// Reads an entry of a heartbeat's changes; `None` if it is an ordinary change.
    pub(crate) fn from_listed(entry: &Change) -> Option<Self> {
        let Change { shard, chapter, branch, blob, by, .. } = *entry;
        if shard.0 & ATTESTATION_BIT == 0 {
            return None;
        }
        let shard = ShardId(shard.0 ^ ATTESTATION_BIT);
        Some(Self { peer: by, chapter, shard, branch, hash: blob.hash })
    }

    pub(crate) fn listed(&self) -> Change {
        Change {
            shard: ShardId(self.shard.0 | ATTESTATION_BIT),
            chapter: self.chapter,
            branch: self.branch,
            blob: BlobRef { hash: self.hash, size: 0 },
            by: self.peer,
            loss_micro: 0,
            basis: 0,
            from: 0,
        }
    }
}
