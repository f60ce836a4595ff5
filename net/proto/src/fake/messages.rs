//! Arbitrary messages, decoded from arbitrary bytes.
//!
//! Rule: the corpus in `tests/fuzz/decisions.txt` depends on the order in which bytes are read.

use crate::{
    Account, Batch, BatchRun, BlobRef, Cause, Change, Checkpoint, Claim, Comparison, Depth,
    Discard, Hash, Heartbeat, Kept, Lease, Message, NodeId, Outcome, OwnWork, Page, Piece, Receipt,
    Role, Scope, Score, ShardId, SideWork, Span, Tally, Task, Term, Unkeyed,
};

/// The unread bytes; zeros follow them.
pub(crate) struct Bytes<'b>(pub(crate) &'b [u8]);

impl Bytes<'_> {
    pub(super) fn byte(&mut self) -> u8 {
        let (byte, rest) = self.0.split_first().unwrap_or((&0, &[]));
        self.0 = rest;
        *byte
    }

    pub(super) fn bit(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    /// Mostly a small number, sometimes one of the largest.
    pub(super) fn number(&mut self) -> u64 {
        match self.byte() {
            small @ 0..=239 => u64::from(small % 48),
            large => u64::MAX >> (4 * (u32::from(large) - 240)),
        }
    }

    fn short(&mut self) -> u16 {
        self.number() as u16
    }

    pub(super) fn list<T>(&mut self, mut one: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.byte() % 5).map(|_| one(self)).collect()
    }

    /// One of few peers, the first of which is this one.
    pub(super) fn peer(&mut self) -> NodeId {
        NodeId([1 + self.byte() % 5; 32])
    }

    fn shard(&mut self) -> ShardId {
        ShardId(self.short())
    }

    pub(super) fn blob(&mut self) -> BlobRef {
        BlobRef { hash: Hash([self.byte() % 32; 32]), size: self.number() }
    }

    fn task(&mut self) -> Task {
        match self.bit() {
            true => Task::Shard(self.shard()),
            false => Task::Branch { chapter: self.number(), branch: self.short() },
        }
    }

    fn lease(&mut self) -> Lease {
        let task = self.task();
        let term = Term(self.number());
        Lease { task, term, owner: self.peer(), from: self.number() }
    }

    fn checkpoint(&mut self) -> Checkpoint {
        Checkpoint {
            shard: self.shard(),
            step: self.number(),
            blob: self.blob(),
            by: self.peer(),
            loss_micro: self.number(),
            basis: self.number(),
            from: self.number(),
        }
    }

    fn change(&mut self) -> Change {
        Change {
            shard: self.shard(),
            chapter: self.number(),
            branch: self.bit().then(|| self.short()),
            blob: self.blob(),
            by: self.peer(),
            loss_micro: self.number(),
            basis: self.number(),
            from: self.number(),
        }
    }

    pub(super) fn score(&mut self) -> Score {
        let [samples, softmax_correct, other_correct] = [(); 3].map(|()| self.number() as u32);
        Score { epoch: self.number(), samples, softmax_correct, other_correct }
    }

    fn batches(&mut self) -> BatchRun {
        BatchRun { shard: self.shard(), from: self.number(), until: self.number() }
    }

    fn heartbeat(&mut self) -> Heartbeat {
        let roles = [Role::Worker, Role::Observer, Role::Onlooker, Role::Paused];
        Heartbeat {
            seq: self.number(),
            role: roles[usize::from(self.byte() % 4)],
            leaving: self.bit(),
            complete: self.bit(),
            basis: self.number(),
            speed: self.number(),
            leases: self.list(Self::lease),
            progress: self.list(|bytes| (bytes.shard(), bytes.number())),
            held: self.list(Self::checkpoint),
            changes: self.list(Self::change),
            batches: self.list(Self::batches),
            scores: self.list(Self::score),
            side_work: SideWork { piece: Some(Piece::Score(self.number())), is_long: false },
            kept: Kept {
                batches: self.number(),
                checkpoints: self.number(),
                on_disk: self.bit(),
                full: self.bit(),
            },
            avoids: self.list(Self::peer),
            ..Heartbeat::default()
        }
    }

    fn scope(&mut self) -> Scope {
        let depths = [Depth::KnownAnswer, Depth::FirstLayer, Depth::AllLayers];
        Scope {
            chapter: self.number() % 5,
            since: self.number() % 3,
            depth: depths[usize::from(self.byte() % 3)],
            branch: self.bit().then(|| self.short() % 3),
        }
    }

    /// A receipt that is signed for the run whose id is zero.
    fn receipt(&mut self) -> Receipt {
        let Change { shard, branch, by, from, blob, .. } = self.change();
        let claim = Claim { shard, branch, by, from, hash: blob.hash };
        let comparison = Comparison {
            claim,
            found: self.blob().hash,
            starts: 0,
            is_direct: self.bit(),
            is_contested: false,
        };
        let outcomes = [Outcome::Equal, Outcome::Unconfirmed, Outcome::WrongAnswer];
        let receipt = Receipt {
            checker: self.peer(),
            machine: self.peer().0,
            number: (self.byte() % 2).into(),
            scope: self.scope(),
            basis: 0,
            outcome: outcomes[usize::from(self.byte()) % outcomes.len()],
            comparison: self.bit().then_some(comparison),
            makers: Vec::new(),
            own_work: OwnWork::Absent,
            signature: Vec::new(),
        };
        receipt.signed(Hash([0; 32]), &Unkeyed)
    }

    fn page(&mut self) -> Page {
        let discards = self
            .list(|bytes| Discard { chapter: bytes.number(), cause: Cause::Machine(bytes.peer()) });
        let tally = Tally {
            accounts: self.list(|bytes| Account {
                machine: bytes.peer(),
                first: bytes.scope(),
                last: bytes.scope(),
            }),
            covered: self.list(|bytes| bytes.number() % 5 * 6),
            inherited: self.number() % 2 * 6,
            rates: self
                .list(|bytes| (u64::from(bytes.byte() % 101), bytes.number()))
                .into_iter()
                .collect(),
            discards: discards.into_iter().collect(),
        };
        Page { tally, receipts: self.list(Self::receipt) }
    }

    pub(crate) fn message(&mut self) -> Message {
        match self.byte() % 12 {
            0 | 1 => Message::Heartbeat(self.heartbeat()),
            2 => Message::Leases(self.list(Self::lease)),
            3 => Message::Checkpoints(self.list(Self::checkpoint)),
            4 => Message::Changes(self.list(Self::change)),
            5 => Message::Merged { checkpoint: self.checkpoint(), mean: self.change() },
            6 => Message::Score(self.score()),
            7 => Message::Goodbye,
            8 => Message::Request {
                seq: self.number(),
                reader: self.shard(),
                shards: self.list(Self::shard),
                from: self.number(),
                until: self.number(),
            },
            9 => Message::Announce {
                basis: 0,
                batches: self.list(|bytes| Batch {
                    shard: bytes.shard(),
                    step: bytes.number(),
                    blob: bytes.blob(),
                }),
            },
            10 => Message::Provenance(self.list(|bytes| Span {
                shard: bytes.shard(),
                first: bytes.number(),
                last: bytes.number(),
                by: bytes.peer(),
            })),
            _ => match self.byte() % 4 {
                0 => Message::Receipt(Box::new(self.receipt())),
                1 => Message::Ledger { page: Box::new(self.page()), digest: self.number() },
                2 => Message::LedgerWanted(self.list(|bytes| (bytes.peer(), bytes.byte().into()))),
                _ => Message::Call(self.list(Self::peer)),
            },
        }
    }
}
