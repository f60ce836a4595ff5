//! The interface between the state machine and the shell that carries out its decisions.
//!
//! Rule: the shell decides nothing. It answers every [`Output::Load`], [`Output::Train`],
//! [`Output::Refresh`], [`Output::Merge`], [`Output::Fetch`], [`Output::Evaluate`] and [`Output::Check`]
//! with exactly one [`Input`] that repeats its keys. The trainer accepts steps
//! only in order ([`RunPlan::can_train`], [`RunPlan::can_refresh`]), so one refusal also fails the steps
//! queued behind it. An unreadable blob is reported as [`Input::Lost`], and the job that needed it
//! fails.

#[cfg(doc)]
use crate::RunPlan;
use crate::{BlobRef, Checkpoint, Hash, Lease, Message, NodeId, Page, Role, Scope, Score, ShardId};

/// An event for the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "an input is handled at once, and is mostly a heartbeat"
)]
pub enum Input {
    /// The moment named by `next_wakeup` has come (a spurious one is harmless).
    Wakeup,
    /// A peer of the same run can be reached.
    Connected(NodeId),
    /// A peer cannot be reached any more.
    Disconnected(NodeId),
    /// A message arrived; the shell has authenticated `from`.
    Received {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// Answer to [`Output::Load`]: the trainer has the shard at the asked step, or could not read
    /// the checkpoint.
    Loaded {
        /// The shard.
        shard: ShardId,
        /// The load it answers.
        load: u64,
        /// False when the checkpoint was not usable.
        ok: bool,
    },
    /// Answer to [`Output::Train`]: one step is done.
    Trained {
        /// The shard.
        shard: ShardId,
        /// The load under which it was asked.
        load: u64,
        /// The step that was done.
        step: u64,
        /// The activation batch, when one was asked for; it is in the store.
        batch: Option<BlobRef>,
        /// The checkpoint or the change at a branch's end, with the branch's mean loss in millionths; it
        /// is in the store.
        checkpoint: Option<(BlobRef, u64)>,
    },
    /// Answer to [`Output::Refresh`]: the activation batch of one step; it is in the store.
    Refreshed {
        /// The shard.
        shard: ShardId,
        /// The load under which it was asked.
        load: u64,
        /// The step.
        step: u64,
        /// The batch.
        batch: BlobRef,
    },
    /// The other answer to [`Output::Train`] and [`Output::Refresh`]: the step was not done.
    Refused {
        /// The shard.
        shard: ShardId,
        /// The load under which it was asked.
        load: u64,
        /// The step that was not done.
        step: u64,
        /// The batch or table that did not decode; `None` if the step was out of order or a blob was lost.
        bad: Option<Hash>,
    },
    /// Numbers overflowed. Precedes the answer to the failed job.
    Diverged {
        /// The step after which that was noticed.
        step: u64,
    },
    /// Answer to [`Output::Merge`].
    Merged {
        /// The shard.
        shard: ShardId,
        /// Steps done at the chapter's end.
        step: u64,
        /// The checkpoint and the mean, or a reason why there are none.
        outcome: Merge,
    },
    /// Answer to [`Output::Fetch`]: the blob is in the store, verified.
    Fetched {
        /// Its name.
        hash: Hash,
    },
    /// Answer to [`Output::Fetch`]: `from` did not deliver.
    FetchFailed {
        /// The blob's name.
        hash: Hash,
        /// The peer that was asked.
        from: NodeId,
        /// Whether it sent bytes that do not match the hash.
        lied: bool,
    },
    /// Answer to [`Output::Evaluate`]; without samples when it could not be done. A part comes with its details.
    Evaluated(Score, Vec<u8>),
    /// Answer to [`Output::Check`].
    Checked {
        /// The check's number.
        number: u64,
        /// The result; `None` if the check could not be done.
        made: Option<Recomputed>,
    },
    /// A stored blob has become unreadable. Precedes the answer to the job that needed it.
    Lost {
        /// Its name.
        hash: Hash,
    },
    /// A checkpoint matches its hash but is not valid for this run.
    Unusable {
        /// The shard.
        shard: ShardId,
        /// Steps done, as it was announced.
        step: u64,
    },
    /// Answer to [`Notice::Complete`]. An invalid checkpoint gives [`Input::Unusable`] instead.
    Assembled,
    /// The trainer's speed, in millions of multiply-accumulates a second.
    Speed(u64),
    /// The ledger that was on disk when the node started. It comes before the checkpoints.
    RestoredLedger(Box<Page>),
    /// A checkpoint that was on disk when the node started; it is in the store.
    Restored(Checkpoint),
    /// The user wants this node to leave: hand over, then finish.
    Leave,
    /// The user wants this node to take no work until [`Input::Resume`]: hand over, and stay.
    Pause,
    /// The user wants this paused node to take work again.
    Resume,
}

/// What a check has computed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recomputed {
    /// The hash of each result of its last chapter, with its shard and branch. A checkpoint has no branch.
    pub results: Vec<(ShardId, Option<u16>, Hash)>,
    /// Whether a small fixed cell still gives the bytes that every machine knows.
    pub knows_answer: bool,
}

/// Changes that lead from one checkpoint to a later one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parts {
    /// The changes of all branches of one chapter, in order.
    Branches(Vec<Hash>),
    /// The means of consecutive chapters.
    Means(Vec<Hash>),
}

impl Parts {
    /// The hashes of the changes.
    pub fn hashes(&self) -> &[Hash] {
        match self {
            Self::Branches(list) | Self::Means(list) => list,
        }
    }
}

/// The outcome of [`Output::Merge`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merge {
    /// The merge succeeded.
    Made {
        /// The checkpoint of the chapter's end, in the store.
        checkpoint: BlobRef,
        /// The mean of the branches' changes, in the store; the last one, where means were given.
        mean: BlobRef,
    },
    /// The merge failed because this blob is invalid, or (`None`) because a blob was lost.
    Refused(Option<Hash>),
}

/// A command for the shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Gossip a message to every peer of the run. It may be lost.
    Broadcast(Message),
    /// Send a message to one peer. It may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Bring the shard into the trainer: from a checkpoint in the store, or as it is initialised.
    Load {
        /// The shard.
        shard: ShardId,
        /// Names this load in the answers.
        load: u64,
        /// Steps done at that state.
        step: u64,
        /// The step from which it is trained: beyond `step` in all branches of a chapter but the first.
        begin: u64,
        /// The checkpoint, or `None` for step 0.
        checkpoint: Option<Hash>,
    },
    /// Do one step of a loaded shard.
    Train {
        /// The shard.
        shard: ShardId,
        /// The load it belongs to.
        load: u64,
        /// The step.
        step: u64,
        /// The activation batches to read, one per shard of the layer below, in order; all are in
        /// the store.
        inputs: Vec<Hash>,
        /// The feedback shard's checkpoint to read, in the store; only for shards of the lowest layer.
        feedback: Option<Hash>,
        /// Whether anyone reads the outputs of the training pass.
        emit: bool,
        /// Whether a branch ends with this step, so that its change or checkpoint is due.
        checkpoint: bool,
    },
    /// Recompute a step's activation batch with the weights of the chapter's end. These come in order,
    /// between the [`Output::Train`]s of that chapter and of the next.
    Refresh {
        /// The shard.
        shard: ShardId,
        /// The load it belongs to.
        load: u64,
        /// The step.
        step: u64,
        /// The activation batches that the step read, in the store.
        inputs: Vec<Hash>,
        /// The table that the step read, in the store.
        feedback: Option<Hash>,
    },
    /// Apply changes to an earlier checkpoint. All inputs are in the store.
    Merge {
        /// The shard.
        shard: ShardId,
        /// Steps done at the chapter's end.
        step: u64,
        /// Steps done where the first of its chapters starts.
        from: u64,
        /// The checkpoint there, or `None` for step 0.
        start: Option<Hash>,
        /// The changes from there on.
        parts: Parts,
    },
    /// Stop: the run overflows on any machine.
    Diverged,
    /// Forget the shard in the trainer.
    Unload {
        /// The shard.
        shard: ShardId,
    },
    /// Fetch a blob from a peer, verify it, put it into the store.
    Fetch {
        /// The blob.
        blob: BlobRef,
        /// Its holder.
        from: NodeId,
    },
    /// The store may forget a blob.
    Drop(Hash),
    /// Keep this checkpoint on disk until it is dropped.
    Keep(Checkpoint),
    /// Keep the ledger on disk, before any later checkpoint. The page adds to the earlier ones ([`Page::append`]).
    KeepLedger(Box<Page>),
    /// Score the network made of these checkpoints (one per shard of the model, in order) on the
    /// test set.
    Evaluate {
        /// The epoch, from 1.
        epoch: u64,
        /// The part of the last score; `None` for all test samples.
        part: Option<u8>,
        /// One checkpoint per shard of the model; all are in the store.
        checkpoints: Vec<Hash>,
    },
    /// Recompute some work, beside the training.
    Check {
        /// Names this check in its answer.
        number: u64,
        /// The work.
        scope: Scope,
        /// The checkpoints and tables that it begins with, in the store; none in the first chapter.
        starts: Vec<Checkpoint>,
    },
    /// The current check is of no use any more, and needs no answer.
    StopCheck,
    /// The current score is long, and this peer cannot step aside for it: give it the same priority as training.
    HurryScore,
    /// Tell the user.
    Notify(Notice),
    /// The node may stop.
    Finished,
}

/// News for the user or a script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A peer of this run is here.
    PeerJoined {
        /// The peer.
        peer: NodeId,
        /// Its role.
        role: Role,
    },
    /// A peer said goodbye, or was silent for too long.
    PeerLeft {
        /// The peer.
        peer: NodeId,
        /// Its last announced role.
        role: Role,
        /// True when it said goodbye.
        goodbye: bool,
    },
    /// A task has a new owner.
    Owner(Lease),
    /// A chapter is done.
    Chapter(Checkpoint),
    /// An epoch's accuracy is known.
    Score(Score),
    /// A result was wrong. The run trains this chapter and all later ones again.
    Discarded {
        /// The chapter, from 0.
        chapter: u64,
    },
    /// A machine, perhaps this one, was proved to compute wrongly. It gets no more work.
    Faulty(NodeId),
    /// Two machines got different results, and none that is present can decide.
    Undecided {
        /// The chapter, from 0.
        chapter: u64,
    },
    /// This peer holds the whole trained model, and [its seal](crate::State::seal): one checkpoint per shard of it, in order.
    Complete(Vec<Checkpoint>),
    /// A peer said something that an honest one would not.
    Blame {
        /// The peer.
        peer: NodeId,
        /// The reason.
        reason: &'static str,
    },
}
