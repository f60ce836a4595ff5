//! The messages that peers send each other.
//!
//! Rule: every message is small (a few KB), may be lost, repeated or overtaken, and only
//! adds knowledge: leases merge by term, checkpoints and scores are facts. Only a verified correction
//! discards any. Payloads never travel in a message; they are fetched by hash.

use serde::{Deserialize, Serialize};

use crate::{BlobRef, Hash, NodeId, ShardId, Term};

/// Entries that one list in a message may hold; longer ones are refused before they are used.
pub const MAX_LIST: usize = 256;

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
    /// The digest of the [`Correction`]s before it; 0 for none.
    pub basis: u64,
    /// The claimed digest of its parent checkpoints; 0 if it was merged from announced changes, or is not audited.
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
    /// The digest of the [`Correction`]s before it; 0 for none.
    pub basis: u64,
    /// The claimed digest of its parent checkpoints; 0 if it is not audited.
    pub from: u64,
}

/// A recomputed chapter whose result differs from the announced one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    /// The chapter, from 0.
    pub chapter: u64,
    /// The checkpoints that it begins with, one per shard of the model; none for the first chapter.
    pub starts: Vec<Checkpoint>,
    /// The recomputed checkpoints at its end.
    pub ends: Vec<Checkpoint>,
    /// The accused peer, if known. It is reported, but is not proof.
    pub against: Option<NodeId>,
}

impl Correction {
    /// Whether the chapter ends with these checkpoints, whoever made them.
    pub(crate) fn ends_with(&self, ends: &[Checkpoint]) -> bool {
        self.ends.iter().map(|end| end.blob).eq(ends.iter().map(|end| end.blob))
    }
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

/// How much of the others' work a peer has recomputed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audits {
    /// Chapters recomputed in full.
    pub checked: u64,
    /// Chapters that were due for a check and did not get one.
    pub unchecked: u64,
    /// Parts of chapters that were recomputed to verify a peer.
    pub probed: u64,
    /// Whether the run's last chapter is among the checked ones.
    pub last: bool,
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
    /// Whether it holds every shard's last checkpoint and has nothing left to check.
    pub complete: bool,
    /// The digest of all its [`Correction`]s; 0 for none.
    pub basis: u64,
    /// Measured speed in millions of multiply-accumulates a second; 0 when unknown. After
    /// [`State::measure_link`](crate::State::measure_link), bits 40 to 62 have the link's bytes per millisecond,
    /// and bit 63 marks a wireless link.
    pub speed: u64,
    /// The current leases that it knows, of any owner.
    pub leases: Vec<Lease>,
    /// Steps done of each shard it owns.
    pub progress: Vec<(ShardId, u64)>,
    /// Checkpoints it holds: the latest ones of each shard.
    pub held: Vec<Checkpoint>,
    /// Changes it holds: those of branches, then means, each from the earliest chapter on. Entries with bit 14 in their
    /// shard follow: they are the first results of other peers that it has recomputed and found right.
    pub changes: Vec<Change>,
    /// Activation batches it holds.
    pub batches: Vec<BatchRun>,
    /// The latest scores it knows of.
    pub scores: Vec<Score>,
    /// The epoch that it is scoring, from 1; 0 for none. After
    /// [`State::share_last_score`](crate::State::share_last_score), it may be a part of the last score. Bit 62 marks a score that has
    /// proved long. `u64::MAX` stands for a long random audit, and one less for the fit of a tuning's quick model.
    pub evaluating: u64,
    /// How much it keeps, and whether it has room for more.
    pub kept: Kept,
    /// The peers that it cannot work with.
    pub avoids: Vec<NodeId>,
    /// Its audits, for display only.
    pub audits: Audits,
}

impl Heartbeat {
    /// The entries of this shard in `held` are the files of the quick model's fit.
    pub(crate) const FIT_SHARD: ShardId = ShardId(u16::MAX - 1);
}

/// The contents of [`Heartbeat::speed`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Speeds {
    /// Millions of multiply-accumulates a second; 0 when unknown.
    pub(crate) compute: u64,
    /// The link, in bytes per ms.
    pub(crate) link: Option<u64>,
    pub(crate) is_wireless: bool,
}

/// A heartbeat cannot get another field, and no honest speed needs more bits.
const SPEED_BITS: u32 = 40;
const WIRELESS: u64 = 1 << 63;
pub(crate) const MAX_SPEED: u64 = (1 << SPEED_BITS) - 1;

impl Speeds {
    pub(crate) fn unpack(packed: u64) -> Self {
        let link = (packed & !WIRELESS) >> SPEED_BITS;
        Self {
            compute: packed & MAX_SPEED,
            link: (link > 0).then_some(link),
            is_wireless: packed & WIRELESS != 0,
        }
    }

    pub(crate) fn pack(self) -> u64 {
        let link = self.link.unwrap_or(0).min(!WIRELESS >> SPEED_BITS);
        let wireless = if self.is_wireless { WIRELESS } else { 0 };
        self.compute.min(MAX_SPEED) | link << SPEED_BITS | wireless
    }
}

/// A piece of work beside the training.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Piece {
    /// The score of an epoch, from 1, or of a part of the last one.
    Score(u64),
    /// The fit of a tuning's quick model.
    Fit,
    /// A long random audit.
    Audit,
}

impl Piece {
    const FIT: u64 = u64::MAX - 1;
    const AUDIT: u64 = u64::MAX;

    /// The number that names the piece in heartbeats and in random draws.
    pub(crate) fn number(self) -> u64 {
        match self {
            Self::Score(epoch) => epoch,
            Self::Fit => Self::FIT,
            Self::Audit => Self::AUDIT,
        }
    }
}

/// The contents of [`Heartbeat::evaluating`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SideWork {
    pub(crate) piece: Option<Piece>,
    /// Whether the peer steps aside from the training for it.
    pub(crate) is_long: bool,
}

impl SideWork {
    /// The numbers of the fit and of an audit have this bit already.
    const LONG: u64 = 1 << 62;

    pub(crate) fn unpack(packed: u64) -> Self {
        let piece = match packed {
            0 | Self::LONG => None,
            Piece::FIT => Some(Piece::Fit),
            Piece::AUDIT => Some(Piece::Audit),
            _ => Some(Piece::Score(packed & !Self::LONG)),
        };
        Self { piece, is_long: packed & Self::LONG != 0 }
    }

    pub(crate) fn pack(self) -> u64 {
        let long = if self.is_long { Self::LONG } else { 0 };
        self.piece.map_or(0, Piece::number) | long
    }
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
    Announce(Vec<Batch>),
    /// To a new connection: the record of trainers. To all: those of a federated chapter that the sender has merged.
    Provenance(Vec<Span>),
    /// To all, and repeatedly to peers with another basis: a chapter was false.
    Corrected(Correction),
}

/// A message cannot get another variant, so a call is a [`Message::Provenance`] whose spans all have this shard.
const CALL_SHARD: ShardId = ShardId(u16::MAX);

impl Message {
    /// Tells nothing, except that its sender is there.
    #[doc(hidden)]
    pub fn sign_of_life() -> Self {
        Self::Leases(Vec::new())
    }

    /// Asks peers that have fallen silent for a heartbeat.
    #[doc(hidden)]
    pub fn call(peers: &[NodeId]) -> Self {
        let spans = peers.iter().map(|&by| Span { shard: CALL_SHARD, first: 0, last: 0, by });
        Self::Provenance(spans.collect())
    }

    /// The peers that it calls, if it is a call.
    #[doc(hidden)]
    pub fn called(&self) -> Option<Vec<NodeId>> {
        let Self::Provenance(spans) = self else { return None };
        let is_call = !spans.is_empty() && spans.iter().all(|span| span.shard == CALL_SHARD);
        is_call.then(|| spans.iter().map(|span| span.by).collect())
    }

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
            Self::Announce(list) => list.len() <= MAX_LIST,
            Self::Request { shards, .. } => shards.len() <= MAX_LIST,
            Self::Provenance(list) => list.len() <= MAX_LIST,
            Self::Corrected(correction) => {
                correction.starts.len().max(correction.ends.len()) <= MAX_LIST
            }
            Self::Merged { .. } | Self::Score(_) | Self::Goodbye => true,
        }
    }

    /// Bytes of the largest blob that it offers; 0 if it offers none.
    pub fn largest_blob(&self) -> u64 {
        let largest = match self {
            Self::Heartbeat(beat) => {
                let held = beat.held.iter().filter(|held| held.shard != Heartbeat::FIT_SHARD);
                let changes = beat.changes.iter().map(|change| change.blob.size);
                held.map(|held| held.blob.size).chain(changes).max()
            }
            Self::Checkpoints(list) => list.iter().map(|checkpoint| checkpoint.blob.size).max(),
            Self::Changes(list) => list.iter().map(|change| change.blob.size).max(),
            Self::Merged { checkpoint, mean } => Some(checkpoint.blob.size.max(mean.blob.size)),
            Self::Announce(list) => list.iter().map(|batch| batch.blob.size).max(),
            Self::Corrected(Correction { starts, ends, .. }) => {
                starts.iter().chain(ends).map(|checkpoint| checkpoint.blob.size).max()
            }
            Self::Leases(_)
            | Self::Score(_)
            | Self::Goodbye
            | Self::Request { .. }
            | Self::Provenance(_) => None,
        };
        largest.unwrap_or(0)
    }
}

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
            Message::Announce(vec![batch; len]),
            Message::Request { seq: 1, reader: ShardId(1), shards, from: 0, until: 1 },
            Message::Provenance(vec![span; len]),
            Message::Corrected(Correction {
                chapter: 0,
                starts: Vec::new(),
                ends: vec![checkpoint(0, 10); len],
                against: None,
            }),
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
        assert_eq!(told, 6, "two lists of a heartbeat, checkpoints, changes, batches, corrections");
        let mut large = checkpoint(0, 10);
        let mean = change(0, 0, None);
        large.blob.size = u64::MAX;
        let merged = Message::Merged { checkpoint: large, mean };
        assert_eq!(merged.largest_blob(), u64::MAX);
    }
}
