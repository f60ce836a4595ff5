//! What a check recomputes, and the signed statement of what it found.

use std::fmt::Debug;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{Hash, MachineKey, NodeId, RunPlan, ShardId};

/// The bytes of a signature, at most.
const MAX_SIGNATURE: usize = 128;

/// The machines whose accounts one receipt settles, at most.
pub(super) const MAX_MAKERS: usize = 32;

/// The layers that a check recomputes. Each depth includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Depth {
    /// None: only the small fixed cell whose result every machine knows.
    KnownAnswer,
    /// The first layer, which needs no other's activations.
    FirstLayer,
    /// All layers, and the feedback shard.
    AllLayers,
}

/// The work that a check recomputes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Scope {
    /// The chapter whose results are compared.
    pub chapter: u64,
    /// The chapter at whose start it begins. That is an earlier one if checkpoints or results are gone.
    pub since: u64,
    /// The layers.
    pub depth: Depth,
    /// The only branch; `None` for all branches and their merge.
    pub branch: Option<u16>,
}

impl Scope {
    /// All work of one chapter.
    pub fn whole(chapter: u64) -> Self {
        Self { chapter, since: chapter, depth: Depth::AllLayers, branch: None }
    }

    /// The least work that recomputes a result of `shard`.
    pub(crate) fn of(chapter: u64, shard: ShardId, branch: Option<u16>, plan: &RunPlan) -> Self {
        let depth = if plan.layer(shard) == 0 { Depth::FirstLayer } else { Depth::AllLayers };
        Self { chapter, since: chapter, depth, branch }
    }

    pub(crate) fn is_valid(self, plan: &RunPlan) -> bool {
        self.since <= self.chapter
            && self.chapter < plan.chapters()
            && self.branch.is_none_or(|branch| {
                plan.merged && self.since == self.chapter && branch < plan.branches_of(self.chapter)
            })
    }

    pub(crate) fn includes(self, other: Self) -> bool {
        self.since <= other.since
            && other.chapter <= self.chapter
            && other.depth <= self.depth
            && (self.branch.is_none() || self.branch == other.branch)
    }

    /// The shards that it trains in `chapter`.
    pub fn shards(self, chapter: u64, plan: &RunPlan) -> impl Iterator<Item = ShardId> + '_ {
        let count = match self.depth {
            Depth::KnownAnswer => 0,
            Depth::FirstLayer => plan.shards_of(0).len(),
            Depth::AllLayers => plan.shard_count(),
        };
        let start = plan.chapter_start(chapter);
        plan.shards().take(count).filter(move |shard| start < plan.end(*shard))
    }

    /// The checkpoints and tables that it begins with, by shard and step.
    pub fn starts(self, plan: &RunPlan) -> Vec<(ShardId, u64)> {
        let step = plan.chapter_start(self.since);
        if step == 0 || self.depth == Depth::KnownAnswer {
            return Vec::new();
        }

        let mut cells = Vec::from_iter(self.shards(self.since, plan).map(|shard| (shard, step)));
        if let Some(feedback) = plan.feedback_shard() {
            let read = (self.since..=self.chapter).filter_map(|at| plan.feedback_step(at));
            cells.extend(read.take_while(|table| *table <= step).map(|table| (feedback, table)));
        }
        cells.sort_unstable();
        cells.dedup();
        cells
    }

    /// The steps that it trains.
    pub(crate) fn steps(self, plan: &RunPlan) -> Range<u64> {
        match self.branch {
            Some(branch) => plan.branch_steps(self.chapter, branch),
            None => plan.chapter_start(self.since)..plan.chapter_start(self.chapter + 1),
        }
    }

    /// Thousands of multiply-accumulates.
    pub(crate) fn work(self, plan: &RunPlan) -> u64 {
        let steps = self.steps(plan);
        let step: u64 = self.shards(self.since, plan).map(|shard| plan.cost(shard)).sum();
        step.saturating_mul(steps.end - steps.start)
    }
}

/// A result of a chapter, as its maker announced it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Claim {
    /// The shard.
    pub shard: ShardId,
    /// The branch of a change; `None` for the checkpoint at the chapter's end.
    pub branch: Option<u16>,
    /// Its maker.
    pub by: NodeId,
    /// The digest of what it was made from.
    pub from: u64,
    /// Its bytes.
    pub hash: Hash,
}

/// A result that is in dispute, and what a check computed in its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Comparison {
    /// The announced result.
    pub claim: Claim,
    /// The recomputed result.
    pub found: Hash,
    /// The digest of the check's starts.
    pub starts: u64,
    /// Whether the check had the maker's inputs, so that a difference is the fault of one of the two.
    pub is_direct: bool,
    /// Whether any machine had confirmed the result by then, or its maker was at work on an answer.
    pub is_contested: bool,
}

impl Comparison {
    pub(crate) fn differs(&self) -> bool {
        self.found != self.claim.hash
    }
}

/// What a check found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// All results have equal bytes.
    Equal,
    /// A result differs, or is unknown to the checking machine.
    Unconfirmed,
    /// The checking machine got the known answer wrong.
    WrongAnswer,
}

/// Whether a machine has checked results of its own, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OwnWork {
    /// It has not.
    Absent,
    /// They lay among the results of others.
    Included,
    /// No other machine could check them in time.
    Unavoidable,
    /// No other machine was there.
    Alone,
}

/// A machine's signed statement of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The node that has checked.
    pub checker: NodeId,
    /// Its machine, which has signed. A machine has a new node at every start, and may have several at once.
    pub machine: MachineKey,
    /// Counts its receipts, from 0.
    pub number: u32,
    /// The recomputed work.
    pub scope: Scope,
    /// The digest of the work that was discarded before the results were made.
    pub basis: u64,
    /// What it found.
    pub outcome: Outcome,
    /// The lowest result that differs, or the one whose dispute it is to decide.
    pub comparison: Option<Comparison>,
    /// The machines whose first or last result it vouches for, by the first bytes of their keys.
    pub makers: Vec<u64>,
    /// Whether the work was its own.
    pub own_work: OwnWork,
    /// Made by [`Signer::sign`].
    pub signature: Vec<u8>,
}

impl Receipt {
    /// The hash that is signed.
    pub fn statement(&self, run: Hash) -> Hash {
        let Scope { chapter, since, depth, branch } = self.scope;
        let number_of = |branch: Option<u16>| branch.map_or(u64::MAX, u64::from);
        let mut numbers = vec![self.number.into(), chapter, since, number_of(branch), self.basis];
        numbers.extend([depth as u64, self.outcome as u64, self.own_work as u64]);
        numbers.push(self.makers.len() as u64);
        numbers.extend(&self.makers);
        let mut hashes = vec![run.0, self.checker.0];
        if let Some(Comparison { claim, found, starts, is_direct, is_contested }) = self.comparison
        {
            numbers.extend([claim.shard.0.into(), number_of(claim.branch), claim.from]);
            numbers.extend([starts, is_direct.into(), is_contested.into()]);
            hashes.extend([claim.by.0, claim.hash.0, found.0]);
        }

        let mut bytes = hashes.concat();
        bytes.extend(numbers.into_iter().flat_map(u64::to_le_bytes));
        Hash::of(&bytes)
    }

    /// The receipt as this machine's, with its signature.
    #[must_use]
    pub fn signed(self, run: Hash, signer: &dyn Signer) -> Self {
        let machine = signer.machine().unwrap_or(self.machine);
        Self { machine, signature: signer.sign(self.statement(run)), ..self }
    }

    pub(crate) fn is_bounded(&self) -> bool {
        self.signature.len() <= MAX_SIGNATURE && self.makers.len() <= MAX_MAKERS
    }
}

/// The shell's key, with which it signs receipts.
pub trait Signer: Debug + Send + Sync {
    /// This machine; `None` if each node is to count as one.
    fn machine(&self) -> Option<MachineKey>;

    /// Signs as this machine.
    fn sign(&self, statement: Hash) -> Vec<u8>;

    /// Whether `machine` has made this signature.
    fn verify(&self, machine: MachineKey, statement: Hash, signature: &[u8]) -> bool;
}

/// Stands in for a key where peers share one process. It shows that a receipt is intact, but not who made it.
#[derive(Clone, Copy, Debug)]
pub struct Unkeyed;

impl Signer for Unkeyed {
    fn machine(&self) -> Option<MachineKey> {
        None
    }

    fn sign(&self, statement: Hash) -> Vec<u8> {
        statement.0.to_vec()
    }

    fn verify(&self, _: MachineKey, statement: Hash, signature: &[u8]) -> bool {
        statement.0 == signature
    }
}
