//! The messages that peers send each other.
//!
//! Rule: every message is small (a few KB), may be lost, repeated or overtaken, and only
//! adds knowledge: leases merge by term, checkpoints and scores are facts. Only a verdict of the ledger
//! discards any. Payloads never travel in a message; they are fetched by hash.

use serde::{Deserialize, Serialize};

use crate::seal::ledger::MAX_PAGE;
use crate::{BlobRef, MAX_MEMBERS, NodeId, Page, Receipt, ShardId, Task, Term};

/// Entries that one list in a message may hold; longer ones are refused before they are used.
pub const MAX_LIST: usize = 256;

/// The bytes of the details of a [`ScorePart`], at most. They fit into a broadcast.
pub const MAX_SCORE_DETAILS: usize = 12 << 10;

/// Whether a peer takes work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// Trains shards.
    #[default]
    Worker,
    /// Fetches the model when it is complete, to export it; is never given a shard.
    Observer,
    /// Only looks: fetches nothing, is never given a shard, and nobody waits for it.
    Onlooker,
    /// A worker that takes no work for now: it keeps copies and serves them.
    Paused,
}

/// The ownership of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The leased work.
    pub task: Task,
    /// A higher term fences a lower one.
    pub term: Term,
    /// The owner.
    pub owner: NodeId,
    /// Steps of the task's shards that were done when the lease was given.
    pub from: u64,
}

/// A fact: after `step` steps, `shard` has exactly these bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The shard.
    pub shard: ShardId,
    /// Steps done.
    pub step: u64,
    /// The shard's canonical bytes.
    pub blob: BlobRef,
    /// The peer that trained the chapter that ends here.
    pub by: NodeId,
    /// Mean loss over that chapter, in millionths.
    pub loss_micro: u64,
    /// The digest of the [`Discard`](crate::Discard)s before it; 0 for none.
    pub basis: u64,
    /// The digest of what it was trained from; 0 if it was merged from announced changes.
    pub from: u64,
}

/// The change that a branch made to a shard, or the mean over all branches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The shard.
    pub shard: ShardId,
    /// The chapter, from 0.
    pub chapter: u64,
    /// The branch, from 0; `None` for the mean.
    pub branch: Option<u16>,
    /// The canonical bytes.
    pub blob: BlobRef,
    /// The peer that made it.
    pub by: NodeId,
    /// Mean loss over the branch, in millionths, or over all of them.
    pub loss_micro: u64,
    /// The digest of the [`Discard`](crate::Discard)s before it; 0 for none.
    pub basis: u64,
    /// The digest of the checkpoints that it was trained from; 0 for a mean.
    pub from: u64,
}

/// A run of activation batches of `shard`, of the steps `from..until`, that a peer still holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchRun {
    /// The shard that made them.
    pub shard: ShardId,
    /// First step held.
    pub from: u64,
    /// One past the last step held.
    pub until: u64,
}

/// Data that a peer keeps so that nothing is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// Activation batches that it made, bytes.
    pub batches: u64,
    /// Checkpoints, bytes.
    pub checkpoints: u64,
    /// Whether the checkpoints are on its disk, too.
    pub on_disk: bool,
    /// Whether it has no room for further copies of others' checkpoints.
    pub full: bool,
}

/// The checks of one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audits {
    /// Checks of all layers.
    pub checked: u64,
    /// Checks that failed, and had to be done again.
    pub unchecked: u64,
    /// Checks of the first layer.
    pub probed: u64,
}

/// How well the assembled network does on the test set at the end of an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Score {
    /// The epoch, from 1.
    pub epoch: u64,
    /// The number of test samples.
    pub samples: u32,
    /// Right answers of the softmax classifier.
    pub softmax_correct: u32,
    /// Right answers of the run's other classifier; which one follows from its objective.
    pub other_correct: u32,
}

/// The score of some test samples after the last epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScorePart {
    /// Which of the [`SCORE_PARTS`](crate::SCORE_PARTS) it is.
    pub number: u8,
    /// The counts.
    pub score: Score,
    /// What the shell has found by class and by layer.
    pub details: Vec<u8>,
}

/// Everything a peer has to say about itself; sent every
/// [`heartbeat_interval_ms`](crate::Config::heartbeat_interval_ms) and to every new connection. Among more than
/// eight peers, it is sent less often unless it has news.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// Grows with every heartbeat of this peer; an overtaken one is dropped.
    pub seq: u64,
    /// Whether it takes work.
    pub role: Role,
    /// Whether it is handing its work over in order to leave.
    pub leaving: bool,
    /// Whether it holds every shard's last checkpoint, and their seal.
    pub complete: bool,
    /// The digest of all its [`Discard`](crate::Discard)s; 0 for none.
    pub basis: u64,
    /// The digest of its ledger.
    pub ledger: u64,
    /// Measured speed in millions of multiply-accumulates a second; 0 when unknown.
    pub speed: u64,
    /// The speed of its link in bytes per ms, if it has measured that.
    pub link: Option<u64>,
    /// Whether that link is Wi-Fi.
    pub is_wireless: bool,
    /// The current leases that it knows, of any owner.
    pub leases: Vec<Lease>,
    /// Steps done of each shard it owns.
    pub progress: Vec<(ShardId, u64)>,
    /// Checkpoints it holds: the latest ones of each shard.
    pub held: Vec<Checkpoint>,
    /// Changes it holds: those of branches, then means, each from the earliest chapter on.
    pub changes: Vec<Change>,
    /// Activation batches it holds.
    pub batches: Vec<BatchRun>,
    /// The latest scores it knows of.
    pub scores: Vec<Score>,
    /// Its work beside the training.
    pub side_work: SideWork,
    /// Whether it is doing a check that the seal needs.
    pub is_checking: bool,
    /// The files of the quick model's fit that it holds.
    pub fit: FitFiles,
    /// How much it keeps, and whether it has room for more.
    pub kept: Kept,
    /// The peers that it cannot work with.
    pub avoids: Vec<NodeId>,
    /// Its audits, for display only.
    pub audits: Audits,
}

/// The files of a quick model's fit that one peer holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FitFiles {
    /// What the quick model is made from.
    pub inputs: Option<BlobRef>,
    /// The quick model.
    pub result: Option<BlobRef>,
    /// Whether the holder has computed the result itself.
    pub is_computed: bool,
}

/// A piece of work beside the training.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Piece {
    /// The score of an epoch, from 1.
    Score(u64),
    /// A part of the last score.
    ScorePart(u8),
    /// The fit of a tuning's quick model.
    Fit,
    /// A long check of a sampled chapter.
    Audit,
}

impl Piece {
    /// The number that names the piece in random draws.
    pub(crate) fn number(self) -> u64 {
        match self {
            Self::Score(epoch) => epoch,
            Self::ScorePart(part) => part.into(),
            Self::Fit => u64::MAX - 1,
            Self::Audit => u64::MAX,
        }
    }
}

/// What a peer does beside the training.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SideWork {
    /// The piece that it leases.
    pub piece: Option<Piece>,
    /// Whether the peer steps aside from the training for it.
    pub is_long: bool,
}

/// Consecutive chapters of a shard that one peer trained. Merged federated runs count branches instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The shard.
    pub shard: ShardId,
    /// First chapter, or branch.
    pub first: u64,
    /// Last chapter, or branch.
    pub last: u64,
    /// The peer that trained them.
    pub by: NodeId,
}

/// An activation batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The shard that made it.
    pub shard: ShardId,
    /// Its step.
    pub step: u64,
    /// Its bytes.
    pub blob: BlobRef,
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// To all, periodically, and when leases are given away.
    Heartbeat(Heartbeat),
    /// To all: leases just taken.
    Leases(Vec<Lease>),
    /// To all: the sender holds these now.
    Checkpoints(Vec<Checkpoint>),
    /// To all: the sender holds these changes now.
    Changes(Vec<Change>),
    /// To all: the sender holds both now. One message, so that peers can choose the smaller blob.
    Merged {
        /// The checkpoint of a chapter's end.
        checkpoint: Checkpoint,
        /// The mean of the chapter's changes.
        mean: Change,
    },
    /// To all: a score just found.
    Score(Score),
    /// To all: the sender stops now.
    Goodbye,
    /// To the holders of `reader`'s inputs: it has done `from` steps and has room up to `until`.
    Request {
        /// Grows with every request of this peer; an overtaken one is dropped.
        seq: u64,
        /// The shard that reads.
        reader: ShardId,
        /// The shards it reads from, as far as they are the receiver's.
        shards: Vec<ShardId>,
        /// First step it lacks.
        from: u64,
        /// One past the last step it has room for.
        until: u64,
    },
    /// To a reader: activation batches that the sender holds.
    Announce {
        /// The sender's basis.
        basis: u64,
        /// The batches.
        batches: Vec<Batch>,
    },
    /// To a new connection: the record of trainers. To all: those of a federated chapter that the sender has merged.
    Provenance(Vec<Span>),
    /// To all: the sender has done a check.
    Receipt(Box<Receipt>),
    /// To a peer whose ledger may have more: the number of receipts that the sender has of each machine.
    LedgerWanted(Vec<(NodeId, u32)>),
    /// The answer to [`Self::LedgerWanted`].
    Ledger {
        /// The tally, and the first of the receipts that were lacking.
        page: Box<Page>,
        /// The digest of the sender's ledger.
        digest: u64,
    },
    /// To the sender's watchers: it is there, and has no news.
    Alive,
    /// To all, or to a late peer: these peers are to send a heartbeat.
    Call(Vec<NodeId>),
    /// To the members of a sweep: the sender has posted a new bulletin.
    Posted,
    /// To all: a part of the last score, just found.
    ScorePart(ScorePart),
}

impl Message {
    /// Whether every list keeps its bound; a message that does not is the sender's fault.
    pub fn is_bounded(&self) -> bool {
        match self {
            Self::Heartbeat(beat) => [
                beat.leases.len(),
                beat.progress.len(),
                beat.held.len(),
                beat.changes.len(),
                beat.batches.len(),
                beat.scores.len(),
                beat.avoids.len(),
            ]
            .iter()
            .all(|&len| len <= MAX_LIST),
            Self::Leases(list) => list.len() <= MAX_LIST,
            Self::Checkpoints(list) => list.len() <= MAX_LIST,
            Self::Changes(list) => list.len() <= MAX_LIST,
            Self::Announce { batches: list, .. } => list.len() <= MAX_LIST,
            Self::Request { shards, .. } => shards.len() <= MAX_LIST,
            Self::Provenance(list) => list.len() <= MAX_LIST,
            Self::Call(list) => list.len() <= MAX_LIST,
            Self::ScorePart(part) => part.details.len() <= MAX_SCORE_DETAILS,
            Self::Receipt(receipt) => receipt.is_bounded(),
            Self::LedgerWanted(counts) => counts.len() <= MAX_MEMBERS,
            Self::Ledger { page, .. } => {
                page.tally.is_bounded()
                    && page.receipts.len() <= MAX_PAGE
                    && page.receipts.iter().all(Receipt::is_bounded)
            }
            Self::Merged { .. } | Self::Score(_) | Self::Goodbye | Self::Alive | Self::Posted => {
                true
            }
        }
    }

    pub(crate) fn has_results(&self) -> bool {
        matches!(self, Self::Checkpoints(_) | Self::Changes(_) | Self::Merged { .. })
    }

    /// Bytes of the largest blob that it offers; 0 if it offers none.
    pub fn largest_blob(&self) -> u64 {
        let largest = match self {
            Self::Heartbeat(beat) => {
                let changes = beat.changes.iter().map(|change| change.blob.size);
                beat.held.iter().map(|held| held.blob.size).chain(changes).max()
            }
            Self::Checkpoints(list) => list.iter().map(|checkpoint| checkpoint.blob.size).max(),
            Self::Changes(list) => list.iter().map(|change| change.blob.size).max(),
            Self::Merged { checkpoint, mean } => Some(checkpoint.blob.size.max(mean.blob.size)),
            Self::Announce { batches: list, .. } => list.iter().map(|batch| batch.blob.size).max(),
            Self::Leases(_)
            | Self::Score(_)
            | Self::ScorePart(_)
            | Self::Goodbye
            | Self::Request { .. }
            | Self::Provenance(_)
            | Self::Receipt(_)
            | Self::LedgerWanted(_)
            | Self::Ledger { .. }
            | Self::Alive
            | Self::Call(_)
            | Self::Posted => None,
        };
        largest.unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    /// Each message that has a list, with that many entries in it.
    fn with_lists_of(len: usize) -> Vec<Message> {
        let beat = heartbeat;
        let lease = shard_lease(0, 1, A, 0);
        let batch = Batch { shard: ShardId(0), step: 0, blob: batch_blob(0, 0) };
        let span = Span { shard: ShardId(0), first: 0, last: 0, by: A };
        let shards = vec![ShardId(0); len];
        vec![
            Message::Heartbeat(Heartbeat { leases: vec![lease; len], ..beat() }),
            Message::Heartbeat(Heartbeat { progress: vec![(ShardId(0), 1); len], ..beat() }),
            Message::Heartbeat(Heartbeat { held: vec![checkpoint(0, 10); len], ..beat() }),
            Message::Heartbeat(Heartbeat { changes: vec![change(0, 0, None); len], ..beat() }),
            Message::Heartbeat(Heartbeat { batches: vec![run_of(0, 0, 1); len], ..beat() }),
            Message::Heartbeat(Heartbeat { scores: vec![score(1); len], ..beat() }),
            Message::Heartbeat(Heartbeat { avoids: vec![A; len], ..beat() }),
            Message::Leases(vec![lease; len]),
            Message::Checkpoints(vec![checkpoint(0, 10); len]),
            Message::Changes(vec![change(0, 0, None); len]),
            Message::Announce { basis: 0, batches: vec![batch; len] },
            Message::Request { seq: 1, reader: ShardId(1), shards, from: 0, until: 1 },
            Message::Provenance(vec![span; len]),
            Message::Call(vec![A; len]),
        ]
    }

    #[test]
    fn every_list_has_a_bound() {
        for (short, long) in with_lists_of(MAX_LIST).iter().zip(with_lists_of(MAX_LIST + 1)) {
            assert!(short.is_bounded() && !long.is_bounded(), "{long:?}");
        }
        assert!(Message::Score(score(1)).is_bounded() && Message::Goodbye.is_bounded());
    }

    #[test]
    fn whatever_offers_a_blob_tells_the_largest() {
        let told = with_lists_of(1).iter().filter(|message| message.largest_blob() > 0).count();
        assert_eq!(told, 5, "two lists of a heartbeat, checkpoints, changes, batches");
        let mut large = checkpoint(0, 10);
        let mean = change(0, 0, None);
        large.blob.size = u64::MAX;
        let merged = Message::Merged { checkpoint: large, mean };
        assert_eq!(merged.largest_blob(), u64::MAX);
    }
}
