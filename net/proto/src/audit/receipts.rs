//! The results that were announced for a chapter, and their comparison with the recomputed ones.
//!
//! Rule: a result stays on record when it is withdrawn, because later work may rest on it.

use std::collections::{BTreeMap, BTreeSet};

use crate::known::Known;
use crate::{Change, Checkpoint, Hash, NodeId, Recomputed, ShardId};

/// Different results recorded for one part. Of two, at least one is false.
const MAX_VERSIONS: usize = 2;

/// A part of a shard's chapter. A false branch makes a false end, so branches come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Branch(u16),
    End,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Receipt {
    pub(super) shard: ShardId,
    hash: Hash,
    pub(super) by: NodeId,
    /// The peer that announced it first.
    pub(super) announcer: NodeId,
    /// The digest of the checkpoints that it claims to be trained from.
    pub(super) from: u64,
    loss_micro: u64,
}

#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// The false results, causes first.
    pub(super) wrong: Vec<Receipt>,
    /// The peers that trained a true result.
    pub(super) right: BTreeSet<NodeId>,
}

#[derive(Debug, Default)]
pub(super) struct Receipts(BTreeMap<(Part, ShardId), Vec<Receipt>>);

impl Receipts {
    /// Records the accepted results of a chapter. Returns whether any is new.
    pub(super) fn gather(&mut self, chapter: u64, known: &Known) -> bool {
        let plan = known.plan();
        let mut is_new = false;
        for shard in plan.model_shards() {
            if let Some(entry) = known.checkpoints().at(shard, plan.chapter_start(chapter + 1)) {
                let Checkpoint { blob, by, from, loss_micro, .. } = entry.checkpoint;
                let hash = blob.hash;
                let announcer = entry.announcer;
                is_new |=
                    self.add(Part::End, Receipt { shard, hash, by, announcer, from, loss_micro });
            }
            for branch in 0..plan.branches_of(chapter) {
                let Some(entry) = known.changes().at(chapter, shard, Some(branch)) else {
                    continue;
                };
                let Change { blob, by, from, loss_micro, .. } = entry.change;
                let hash = blob.hash;
                let announcer = entry.announcer;
                let receipt = Receipt { shard, hash, by, announcer, from, loss_micro };
                is_new |= self.add(Part::Branch(branch), receipt);
            }
        }
        is_new
    }

    fn add(&mut self, part: Part, receipt: Receipt) -> bool {
        let versions = self.0.entry((part, receipt.shard)).or_default();
        let is_new = versions.len() < MAX_VERSIONS
            && versions.iter().all(|version| version.hash != receipt.hash);
        if is_new {
            versions.push(receipt);
        }
        is_new
    }

    fn end(&self, shard: ShardId) -> Option<&Receipt> {
        self.0.get(&(Part::End, shard))?.first()
    }

    /// Whether the lowest `shards` shards have announced ends.
    pub(super) fn has_ends(&self, shards: usize) -> bool {
        (0..shards).all(|shard| self.end(ShardId(shard as u16)).is_some())
    }

    /// Whether `peer` announced everything first. Anybody can put its name into `by`.
    pub(super) fn is_all_from(&self, peer: NodeId) -> bool {
        self.0.values().flatten().all(|receipt| receipt.announcer == peer)
    }

    /// The announced mean loss of a shard, in millionths.
    pub(super) fn loss_micro(&self, shard: ShardId) -> u64 {
        self.end(shard).map_or(0, |receipt| receipt.loss_micro)
    }

    /// The false results of one branch, given its recomputed changes by shard.
    pub(super) fn wrong_in_branch(&self, branch: u16, changes: &[Hash]) -> Vec<Receipt> {
        let mut wrong = Vec::new();
        for (shard, right) in (0..).map(ShardId).zip(changes) {
            let versions = self.0.get(&(Part::Branch(branch), shard)).into_iter().flatten();
            wrong.extend(versions.filter(|receipt| receipt.hash != *right));
        }
        wrong
    }

    /// Compares the shards that were recomputed.
    pub(super) fn compare(&self, made: &Recomputed) -> Comparison {
        let mut found = Comparison::default();
        let has_branches = self.0.keys().any(|(part, _)| *part != Part::End);
        let mut has_false_branch = false;
        for ((part, shard), versions) in &self.0 {
            let shard = shard.index();
            let Some(end) = made.ends.get(shard) else { continue };
            let right = match part {
                Part::Branch(at) => made.changes.get(usize::from(*at) * made.ends.len() + shard),
                // Merging a false branch is not the merger's fault.
                Part::End if has_false_branch => continue,
                Part::End => Some(&end.hash),
            };
            for receipt in versions {
                if right != Some(&receipt.hash) {
                    has_false_branch |= *part != Part::End;
                    found.wrong.push(*receipt);
                } else if *part != Part::End
                    || made.changes.is_empty()
                    || (receipt.from != 0 && !has_branches)
                {
                    found.right.insert(receipt.by);
                }
            }
        }
        found
    }
}
