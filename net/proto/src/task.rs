//! The work that a lease is on.

use serde::{Deserialize, Serialize};

use crate::ShardId;

/// Work that a peer leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Task {
    /// A shard, step after step, where activation batches stream from owner to owner.
    Shard(ShardId),
    /// All shards, in turn, of one branch of a chapter.
    Branch {
        /// The chapter, from 0.
        chapter: u64,
        /// The branch of the chapter, from 0.
        branch: u16,
    },
}

impl Task {
    /// The first branch of `chapter`.
    pub const fn chapter(chapter: u64) -> Self {
        Self::Branch { chapter, branch: 0 }
    }

    /// The chapter of a branch.
    pub(crate) const fn in_chapter(self) -> Option<u64> {
        match self {
            Self::Shard(_) => None,
            Self::Branch { chapter, .. } => Some(chapter),
        }
    }

    /// The shard, unless the task is a branch.
    pub const fn shard(self) -> Option<ShardId> {
        match self {
            Self::Shard(shard) => Some(shard),
            Self::Branch { .. } => None,
        }
    }
}
