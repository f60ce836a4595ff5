//! The recent results that this peer has heard of, with which it compares what it recomputes.
//!
//! Rule: a result stays on record when its blob is gone, because later work may rest on it.

use std::collections::BTreeMap;

use super::receipt::{Claim, Scope};
use crate::{Hash, NodeId, RunPlan, ShardId};

/// Cells on record, at most. The earliest give way, and are then checked through later ones.
const MAX_CELLS: usize = 1 << 14;

/// Results on record for one cell.
const MAX_VERSIONS: usize = 4;

/// Chapter, branch and shard.
type Cell = (u64, Option<u16>, ShardId);

#[derive(Debug, Default)]
pub(crate) struct Claims(BTreeMap<Cell, Vec<Claim>>);

impl Claims {
    /// Records a result. Returns whether it is new, and differs from the cell's first.
    pub(crate) fn add(&mut self, chapter: u64, claim: Claim) -> bool {
        let versions = self.0.entry((chapter, claim.branch, claim.shard)).or_default();
        let is_known = versions.iter().any(|old| (old.by, old.hash) == (claim.by, claim.hash));
        if is_known || versions.len() >= MAX_VERSIONS {
            return false;
        }
        versions.push(claim);
        let differs = versions[0].hash != claim.hash;
        if self.0.len() > MAX_CELLS {
            self.0.pop_first();
        }
        differs
    }

    /// The results of a cell. The first is the one that was accepted.
    pub(crate) fn of(&self, chapter: u64, branch: Option<u16>, shard: ShardId) -> &[Claim] {
        self.0.get(&(chapter, branch, shard)).map_or(&[], Vec::as_slice)
    }

    /// The results of a chapter, or of one branch of it.
    pub(crate) fn within(&self, chapter: u64, branch: Option<u16>) -> impl Iterator<Item = &Claim> {
        let last = (chapter, branch.or(Some(u16::MAX)), ShardId(u16::MAX));
        self.0.range((chapter, branch, ShardId(0))..=last).flat_map(|(_, versions)| versions)
    }

    /// Whether there is something to compare with in each shard of `scope`.
    pub(crate) fn has_all(&self, scope: Scope, plan: &RunPlan) -> bool {
        scope.shards(scope.chapter, plan).all(|shard| {
            let branch = scope.branch.filter(|_| plan.merges(shard));
            !self.of(scope.chapter, branch, shard).is_empty()
        })
    }

    pub(crate) fn has_maker(&self, scope: Scope, maker: NodeId) -> bool {
        self.within(scope.chapter, scope.branch).any(|claim| claim.by == maker)
    }

    /// The chapter of each maker's latest result.
    pub(crate) fn latest(&self) -> BTreeMap<NodeId, u64> {
        let cells = self.0.iter();
        cells.flat_map(|(cell, versions)| versions.iter().map(|claim| (claim.by, cell.0))).collect()
    }

    /// Whether a checkpoint at the end of `chapter` has versions that differ.
    pub(crate) fn has_rivals(&self, chapter: u64) -> bool {
        let mut ends = self.0.range((chapter, None, ShardId(0))..(chapter, Some(0), ShardId(0)));
        ends.any(|(_, versions)| versions.iter().any(|claim| claim.hash != versions[0].hash))
    }

    /// The first chapter from that of `scope` on whose ends are on record.
    pub(crate) fn next_with_ends(&self, scope: Scope, plan: &RunPlan) -> Option<u64> {
        self.0
            .range((scope.chapter, None, ShardId(0))..)
            .filter_map(|(&(chapter, branch, shard), _)| {
                (branch.is_none() && shard == ShardId(0)).then_some(chapter)
            })
            .find(|&chapter| self.has_all(Scope { chapter, branch: None, ..scope }, plan))
    }

    /// Forgets a result that did not decode, so that nothing rests on it.
    pub(crate) fn forget(&mut self, hash: Hash) {
        self.0.retain(|_, versions| {
            versions.retain(|claim| claim.hash != hash);
            !versions.is_empty()
        });
    }

    pub(crate) fn forget_from(&mut self, chapter: u64) {
        drop(self.0.split_off(&(chapter, None, ShardId(0))));
    }
}
