//! The trainer's commands and replies. Each shard load has a number, so stale replies can be recognised.

use std::time::Duration;

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Checkpoint, Hash, ShardId};

use crate::ff::{Fault, Shard};

#[derive(Debug)]
pub(crate) enum Command {
    /// Load a shard's checkpoint at `step`, or its initial state. Training starts at `begin`.
    Load {
        shard: ShardId,
        load: u64,
        step: u64,
        begin: u64,
        checkpoint: Option<Bytes>,
    },
    Train {
        shard: ShardId,
        load: u64,
        step: u64,
        inputs: Vec<Bytes>,
        /// The feedback shard's table, for a shard of the first layer.
        feedback: Option<Bytes>,
        emit: bool,
        checkpoint: bool,
    },
    /// Compute the activations of a step of the chapter just trained, with the weights at its end.
    Refresh {
        shard: ShardId,
        load: u64,
        step: u64,
        inputs: Vec<Bytes>,
        feedback: Option<Bytes>,
    },
    /// Apply changes to an earlier checkpoint or the initial state: either one chapter's branches,
    /// or the means of several chapters.
    Merge {
        shard: ShardId,
        step: u64,
        /// The step of `start`.
        from: u64,
        start: Option<Bytes>,
        changes: Vec<Bytes>,
        are_means: bool,
    },
    /// Train and merge all branches of a chapter.
    Chapter {
        chapter: u64,
        starts: Vec<(Checkpoint, Bytes)>,
    },
    Unload {
        shard: ShardId,
    },
}

/// A new blob with its bytes.
pub(crate) type Blob = (BlobRef, Bytes);

/// What a shard's last step of a branch leaves.
#[derive(Debug)]
pub(crate) struct BranchEnd {
    /// The encoded change if tasks are branches, otherwise the checkpoint from which the shard continues.
    pub(crate) blob: Blob,
    /// The mean loss in millionths.
    pub(crate) loss_micro: u64,
}

impl BranchEnd {
    pub(super) fn new(blob: Blob, loss: f64) -> Self {
        Self { blob, loss_micro: (loss.max(0.0) * 1e6) as u64 }
    }
}

/// The result of a merge.
#[derive(Debug)]
pub(crate) struct Merged {
    pub(crate) checkpoint: Blob,
    /// The mean change.
    pub(crate) mean: Blob,
}

#[derive(Debug)]
pub(crate) enum Reply {
    Loaded {
        shard: ShardId,
        load: u64,
        ok: bool,
    },
    Trained {
        shard: ShardId,
        load: u64,
        step: u64,
        batch: Option<Blob>,
        checkpoint: Option<BranchEnd>,
        took: Duration,
    },
    Refreshed {
        shard: ShardId,
        load: u64,
        step: u64,
        batch: Blob,
    },
    /// The error is an invalid input's hash, or `None` on divergence.
    Merged {
        shard: ShardId,
        step: u64,
        outcome: Result<Merged, Option<Hash>>,
    },
    /// The checkpoints at a whole chapter's end; none if its training failed.
    Chapter {
        chapter: u64,
        ends: Vec<BranchEnd>,
        took: Duration,
    },
    /// The step is out of order, or an input does not belong to this run.
    Refused {
        shard: ShardId,
        load: u64,
        step: u64,
        bad: Option<Hash>,
    },
    /// The shard's numbers went out of range.
    Diverged {
        shard: Shard,
        /// Steps done.
        step: u64,
        fault: Fault,
        /// The reply that fails the command.
        refusal: Box<Self>,
    },
    /// Millions of multiply-accumulates a second while training.
    Speed(u64),
}
